/**
 * Decides which data format this daemon writes, and when a fleet switches to the next format
 * (E13 format-switch).
 *
 * Each member advertises ("offers") the highest format that it is ready to use. When all members
 * offer the next format, any fully synced daemon may switch. An absent member that has not offered
 * it blocks the switch, until that member has been silent for `members.forgetAfter`. A daemon also
 * switches as soon as a peer has switched. From then on, the fleet rejects daemons that cannot read
 * the new format.
 *
 * A daemon that knows no other member switches at once, but only provisionally. It may be a seed
 * node that has lost its disk, in a fleet that still uses the old format. If the first peer to
 * connect uses the old format, the daemon converts the local values back before sending any.
 *
 * Leaves and named maps require data format 2, so a fleet with either never downgrades
 * (L3 leaf-prerequisites).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../context/engine-context.ts'
import { makeFormatDowngradeCommand } from '../data-types/format1/index.ts'
import type { Format } from '../items/item.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'
import type { MemberEntry } from '../members/member-entry.ts'
import type { Hello } from '../wire/messages.ts'
import type { LocalWrites } from '../writes/local-writes.ts'

/**
 * A daemon that starts with existing data waits this many anti-entropy intervals before it upgrades
 * the data format. This gives members that run an old release time to connect and block the
 * upgrade. They may be unknown until then, because release 0.1.0 stored no member list.
 */
const STARTUP_WAIT_INTERVALS = 3

export type FormatOffer = Pick<Hello, 'versionMin' | 'versionMax' | 'isNew' | 'isProvisional'>

export interface FormatState {
  active: Format
  offered: Format
  /** The members that block the upgrade, because they have not offered the next data format. */
  heldBy: { peer: string; name: string }[]
}

interface Dependencies {
  /** Whether the member lists of all linked peers have arrived. */
  hasPeerMemberLists(): boolean
  /** Announces the new data format to the peers, and disconnects those that do not support it. */
  onUpgraded(): void
}

export class DataFormatSwitch {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  readonly #deps: Dependencies
  /**
   * Whether peers may have received items in the active data format, which rules out a downgrade.
   * False only after a daemon without peers has provisionally upgraded to data format 2.
   */
  #isShared: boolean
  #isDowngrading = false
  /**
   * The key that made the last downgrade fail, because data format 1 cannot store it. Remembered to
   * avoid retrying in a loop, and warning twice about the same key.
   */
  #blockingKey: string | undefined
  /**
   * Whether this daemon has met a peer that still uses the old data format. If so, it must not
   * upgrade on its own while it has no peers.
   */
  #hasMetOldFormatPeer = false
  /**
   * Monotonic time before which this daemon does not start the fleet's upgrade to data format 2.
   */
  readonly #earliestUpgradeAt: number
  #blockingMembersCache = { revision: -1, by: [] as MemberEntry[] }

  constructor(engine: EngineContext, writes: LocalWrites, meta: ReplicaMeta, deps: Dependencies) {
    const { options, replica } = engine
    this.#engine = engine
    this.#writes = writes
    this.#deps = deps
    const isOldFormat = meta.format2 === undefined
    this.#isShared = isOldFormat || meta.format2?.isShared === true
    if (!isOldFormat) replica.format = 2
    if (this.#mustUpgrade) this.#upgradePermanently()
    const waitMs =
      replica.context.dots === 0 ? 0 : STARTUP_WAIT_INTERVALS * options.settings.repair.interval
    this.#earliestUpgradeAt = engine.now().mono + waitMs
    this.#advertiseFormat()
    replica.whyFormat1 = () => this.#explainWhyNotUpgraded()
  }

  get #activeFormat(): Format {
    return this.#engine.replica.format
  }

  get #mustUpgrade(): boolean {
    const isFinal = this.#isShared && this.#activeFormat === 2
    return !isFinal && !this.#isDowngrading && this.#engine.options.isFormatFinal?.() === true
  }

  /**
   * The highest data format that this daemon advertises to its peers. Normally a setting decides.
   * Once a peer may have received items in data format 2, the result is always 2.
   */
  get #maxOfferedFormat(): Format {
    return this.#isShared && this.#activeFormat === 2 ? 2 : (this.#engine.options.formatMax ?? 1)
  }

  /**
   * Whether the upgrade to data format 2 can still be undone, because no peer has seen that format
   * yet. While this is true, callers must not send any items.
   */
  get mayUndoUpgrade(): boolean {
    return !this.#isShared
  }

  state(): FormatState {
    const heldBy = this.#activeFormat === 2 ? [] : this.#membersBlockingUpgrade()
    return {
      active: this.#activeFormat,
      offered: this.#maxOfferedFormat,
      heldBy: heldBy.map(({ record: { peer, name } }) => ({ peer, name })),
    }
  }

  /** Builds the part of a hello message that says which data formats this daemon can use. */
  buildOffer(recipient?: string): FormatOffer {
    // The recipient's record may be outdated. It cannot renew it while it refuses the link.
    const isNew =
      this.#maxOfferedFormat === 2 &&
      this.#membersBlockingUpgrade().every(({ record }) => record.peer === recipient) &&
      (!this.#engine.completeness.hasFinishedInitialSync || this.#mayStartUpgrade(recipient))
    return {
      versionMin: this.#isShared ? this.#activeFormat : 1,
      versionMax: this.#maxOfferedFormat,
      ...(isNew ? { isNew } : {}),
      ...(this.#isShared ? {} : { isProvisional: true }),
    }
  }

  /**
   * Negotiates the data format with a peer whose supported versions overlap this daemon's. Returns
   * false if this daemon must downgrade to data format 1 before it can use the link.
   */
  negotiateFormat(theirs: FormatOffer): boolean {
    if (this.#isShared) {
      if (theirs.versionMin >= 2 && this.#activeFormat === 1)
        this.#upgradeAndAnnounce('a peer has switched')
      return true
    }
    const mayFollow =
      theirs.versionMin >= 2 || theirs.isProvisional === true || theirs.isNew === true
    if (mayFollow && !this.#isDowngrading) {
      this.#upgradeAndAnnounce('it has its first peer')
      return true
    }
    this.#hasMetOldFormatPeer = true
    this.#downgradeFormat()
    return this.#isShared
  }

  /** Upgrades to data format 2, or downgrades to data format 1, if that is due. */
  afterEvents(): void {
    if (this.#mustUpgrade) this.#upgradeAndAnnounce('the fleet has leaves or named maps')
    if (!this.#isShared && this.#maxOfferedFormat === 1 && this.#blockingKey === undefined)
      this.#downgradeFormat()
    if (
      this.#activeFormat === 2 ||
      this.#maxOfferedFormat === 1 ||
      !this.#engine.completeness.hasFinishedInitialSync
    )
      return
    const { members } = this.#engine.options
    if (members === undefined || this.#membersBlockingUpgrade().length > 0) return
    if (this.#engine.peers.size === 0) {
      if (!members.hasOthers && !this.#hasMetOldFormatPeer) this.#upgradeReversibly()
    } else if (this.#mayStartUpgrade()) this.#upgradeAndAnnounce('all members can read it')
  }

  /** Whether old members have had time to appear, and all linked peers but one offer format 2. */
  #mayStartUpgrade(except?: string): boolean {
    return (
      this.#activeFormat === 1 &&
      this.#engine.now().mono >= this.#earliestUpgradeAt &&
      this.#deps.hasPeerMemberLists() &&
      [...this.#engine.peers.values()].every(({ id, formatMax }) => id === except || formatMax >= 2)
    )
  }

  /**
   * Switches this daemon to data format 2, because a peer has sent an item in that format. Such an
   * item can arrive before the peer's announcement of the switch.
   */
  onNewerFormatItemReceived(): void {
    this.#upgradeAndAnnounce('a peer has switched')
  }

  #membersBlockingUpgrade(): MemberEntry[] {
    const { members } = this.#engine.options
    if (members === undefined) return []
    if (this.#blockingMembersCache.revision !== members.revision) {
      const by = members.expected().filter(({ record }) => record.format < 2)
      this.#blockingMembersCache = { revision: members.revision, by }
    }
    return this.#blockingMembersCache.by
  }

  #explainWhyNotUpgraded(): string {
    if (this.#maxOfferedFormat === 1) return 'this daemon has the setting upgrade.format: 1'
    const names = this.#membersBlockingUpgrade().map(({ record }) => record.name || record.peer)
    if (names.length === 0)
      return 'this daemon has not met all of its fleet yet: try again in a moment'
    return `these members are too old for it, or have upgrade.format: 1: ${names.join(', ')}`
  }

  #advertiseFormat(): void {
    this.#engine.options.members?.describe({ format: this.#maxOfferedFormat })
  }

  #upgradeReversibly(): void {
    this.#engine.replica.format = 2
    this.#isShared = false
    this.#engine.persistMeta()
  }

  #upgradePermanently(): void {
    this.#engine.replica.format = 2
    this.#isShared = true
    this.#advertiseFormat()
    this.#engine.persistMeta()
  }

  #upgradeAndAnnounce(reason: string): void {
    const level = this.#isShared ? 'info' : 'debug'
    this.#upgradePermanently()
    this.#engine.emit({
      type: 'log',
      level,
      message: `switched to format 2: ${reason}`,
      fields: {},
    })
    this.#deps.onUpgraded()
  }

  #downgradeFormat(): void {
    const { replica } = this.#engine
    if (this.#isDowngrading) return
    this.#isDowngrading = true
    let blockingKey: string | undefined
    const done = (): void => {
      if (blockingKey !== undefined) return this.#cancelDowngradeAndWarn(blockingKey)
      if (replica.hasFormat2) {
        const message =
          'the values cannot be written again in format 1, so older daemons stay out: free memory and restart'
        return this.#engine.emit({ type: 'log', level: 'warn', message, fields: {} })
      }
      this.#isDowngrading = false
      this.#isShared = true
      replica.format = 1
      // The log of recent deletes may list keys that data format 1 cannot represent. Clearing it is
      // safe: no peer has the items written since the upgrade, and range reconciliation finds
      // missed deletes without the log.
      replica.removals.clear()
      this.#engine.persistMeta()
      const message = 'went back to format 1, which no peer had left'
      this.#engine.emit({ type: 'log', level: 'info', message, fields: {} })
    }
    // If no item needs converting, downgrade synchronously, so that the peer that is connecting
    // need not wait.
    if (!replica.hasFormat2 && this.#engine.commits.isIdle) done()
    else
      this.#writes.runExclusively(
        makeFormatDowngradeCommand((key) => (blockingKey = key)),
        done,
      )
  }

  /**
   * Cancels a downgrade because data format 1 cannot store `key`. The next hello from a format 1
   * peer starts another downgrade. But if a format 2 peer connects first, this daemon shares format
   * 2 items with that peer, and can never downgrade again.
   */
  #cancelDowngradeAndWarn(key: string): void {
    this.#isDowngrading = false
    if (key === this.#blockingKey) return
    this.#blockingKey = key
    const message =
      'this daemon cannot join a fleet of format 1, which cannot hold one of its keys: upgrade the fleet, or delete its sorted sets, lists, float counters and keys of nearly 1,024 bytes'
    this.#engine.emit({
      type: 'log',
      level: 'warn',
      message,
      fields: { code: 'NEEDS_UPGRADE', key },
    })
  }
}
