/**
 * Decides which data format this daemon writes, and when a fleet switches to the next one
 * (E13 format-switch).
 *
 * Each member offers a format in its member record. A fully synced daemon switches when all
 * members, including absent ones, have offered the format. The others follow any peer that has
 * switched. From then on the fleet rejects daemons that cannot read the format.
 *
 * A daemon that knows no other member switches at once, but only provisionally: it may be the seed
 * node of an old fleet, with a new disk. If its first peer has not switched, it rewrites its values
 * in the old format before it sends any.
 *
 * Leaves and named maps require data format 2, so a fleet with either never downgrades
 * (L3 leaf-prerequisites).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { CoreEffect } from '../events.ts'
import { revertToFormat1Command } from '../data-types/format1/index.ts'
import type { Command } from '../data-types/write/transaction.ts'
import type { Format } from '../map/item.ts'
import type { Meta } from '../map/records/record-layout.ts'
import type { Replica } from '../map/replica.ts'
import type { MemberEntry } from '../members/member-list.ts'
import type { Now } from '../now.ts'
import type { Peer } from '../peers/peer.ts'
import type { EngineOptions } from '../settings.ts'
import type { Hello } from '../wire/messages.ts'
import type { Part } from '../life-cycle.ts'

/**
 * A daemon that starts with existing data waits this many anti-entropy intervals before it upgrades
 * the data format. Release 0.1.0 stored no member list, so members that are too old for the upgrade
 * may be unknown until they connect.
 */
const SETTLE_INTERVALS = 3

export type FormatOffer = Pick<Hello, 'versionMin' | 'versionMax' | 'isNew' | 'isProvisional'>

export interface FormatState {
  active: Format
  offered: Format
  /** The members that block the upgrade, because they have not offered the next data format. */
  heldBy: { peer: string; name: string }[]
}

export interface FormatHost {
  options: EngineOptions
  replica: Replica
  now(): Now
  emit(effect: CoreEffect): void
  peers(): Iterable<Peer>
  isComplete(): boolean
  /** Whether the commit queue is idle. */
  isIdle(): boolean
  /** Whether the member lists of all linked peers have arrived. */
  knowsMembers(): boolean
  /** Requests a commit, which persists the active data format in the replica's metadata. */
  store(): void
  /** Announces the new data format to the peers, and disconnects those that do not support it. */
  switched(): void
  /** Runs a command while client writes are blocked. */
  runExclusively(command: Command<void>, done: () => void): void
}

export class FormatSwitch implements Part {
  readonly #host: FormatHost
  /** Whether a peer may have seen items in the active data format. Always true in data format 1. */
  #isShared: boolean
  #isReverting = false
  /** The key that blocked the last downgrade to data format 1. */
  #blockingKey: string | undefined
  /**
   * Whether this daemon has met a peer that still uses the old data format. If so, it must not
   * upgrade on its own while it has no peers.
   */
  #hasMetFormat1 = false
  /**
   * Monotonic time before which this daemon does not start the fleet's upgrade to data format 2.
   */
  readonly #settledAt: number
  #held = { revision: -1, by: [] as MemberEntry[] }

  constructor(host: FormatHost, meta: Meta) {
    const { options, replica } = host
    this.#host = host
    const isOld = meta.format2 === undefined
    this.#isShared = isOld || meta.format2?.isShared === true
    if (!isOld) replica.format = 2
    if (this.#mustSwitchToFormat2) this.#finalizeFormat2()
    const waitMs =
      replica.context.dots === 0 ? 0 : SETTLE_INTERVALS * options.settings.repair.interval
    this.#settledAt = host.now().mono + waitMs
    this.#advertiseFormat()
    replica.whyFormat1 = () => this.#reasonForFormat1()
  }

  get #activeFormat(): Format {
    return this.#host.replica.format
  }

  get #mustSwitchToFormat2(): boolean {
    const isFinal = this.#isShared && this.#activeFormat === 2
    return !isFinal && !this.#isReverting && this.#host.options.isFormatFinal?.() === true
  }

  /**
   * The highest data format that this daemon offers to its peers. Once a peer may have seen items
   * in data format 2, no setting can lower the offer.
   */
  get #maxOfferedFormat(): Format {
    return this.#isShared && this.#activeFormat === 2 ? 2 : (this.#host.options.formatMax ?? 1)
  }

  /** Whether the upgrade to data format 2 may still be undone. No data may be sent meanwhile. */
  get isProvisional(): boolean {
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

  /** The format fields of a hello. */
  buildOffer(): FormatOffer {
    const isNew =
      this.#maxOfferedFormat === 2 &&
      !this.#host.isComplete() &&
      this.#membersBlockingUpgrade().length === 0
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
        this.#switchToFormat2('a peer has switched')
      return true
    }
    const mayFollow =
      theirs.versionMin >= 2 || theirs.isProvisional === true || theirs.isNew === true
    if (mayFollow && !this.#isReverting) {
      this.#switchToFormat2('it has its first peer')
      return true
    }
    this.#hasMetFormat1 = true
    this.#revertToFormat1()
    return this.#isShared
  }

  /** Upgrades to data format 2, or downgrades to data format 1, if that is due. */
  afterEvents(): void {
    if (this.#mustSwitchToFormat2) this.#switchToFormat2('the fleet has leaves or named maps')
    if (!this.#isShared && this.#maxOfferedFormat === 1 && this.#blockingKey === undefined)
      this.#revertToFormat1()
    if (this.#activeFormat === 2 || this.#maxOfferedFormat === 1 || !this.#host.isComplete()) return
    const { members } = this.#host.options
    if (members === undefined || this.#membersBlockingUpgrade().length > 0) return
    const peers = [...this.#host.peers()]
    if (peers.length === 0) {
      if (!members.hasOthers && !this.#hasMetFormat1) this.#useFormat2Provisionally()
    } else if (this.#host.now().mono >= this.#settledAt && this.#host.knowsMembers()) {
      if (peers.every(({ formatMax }) => formatMax >= 2))
        this.#switchToFormat2('all members can read it')
    }
  }

  /** Upgrades because a peer's item in data format 2 arrived before the hello that announces it. */
  followPeerUpgrade(): void {
    this.#switchToFormat2('a peer has switched')
  }

  #membersBlockingUpgrade(): MemberEntry[] {
    const { members } = this.#host.options
    if (members === undefined) return []
    if (this.#held.revision !== members.revision) {
      const by = members.expected().filter(({ record }) => record.format < 2)
      this.#held = { revision: members.revision, by }
    }
    return this.#held.by
  }

  #reasonForFormat1(): string {
    if (this.#maxOfferedFormat === 1) return 'this daemon has the setting upgrade.format: 1'
    const names = this.#membersBlockingUpgrade().map(({ record }) => record.name || record.peer)
    if (names.length === 0)
      return 'this daemon has not met all of its fleet yet: try again when it is ready'
    return `these members are too old for it, or have upgrade.format: 1: ${names.join(', ')}`
  }

  #advertiseFormat(): void {
    this.#host.options.members?.describe({ format: this.#maxOfferedFormat })
  }

  #useFormat2Provisionally(): void {
    this.#host.replica.format = 2
    this.#isShared = false
    this.#host.store()
  }

  #finalizeFormat2(): void {
    this.#host.replica.format = 2
    this.#isShared = true
    this.#advertiseFormat()
    this.#host.store()
  }

  #switchToFormat2(reason: string): void {
    const level = this.#isShared ? 'info' : 'debug'
    this.#finalizeFormat2()
    this.#host.emit({ type: 'log', level, message: `switched to format 2: ${reason}`, fields: {} })
    this.#host.switched()
  }

  #revertToFormat1(): void {
    const { replica } = this.#host
    if (this.#isReverting) return
    this.#isReverting = true
    let blockingKey: string | undefined
    const done = (): void => {
      if (blockingKey !== undefined) return this.#cancelRevert(blockingKey)
      if (replica.hasFormat2) {
        const message =
          'the values cannot be written again in format 1, so older daemons stay out: free memory and restart'
        return this.#host.emit({ type: 'log', level: 'warn', message, fields: {} })
      }
      this.#isReverting = false
      this.#isShared = true
      replica.format = 1
      // The removal log may list keys that data format 1 cannot represent. Clearing it is safe:
      // this daemon has sent no items yet, so no peer needs to learn of their removal.
      replica.removals.clear()
      this.#host.store()
      const message = 'went back to format 1, which no peer had left'
      this.#host.emit({ type: 'log', level: 'info', message, fields: {} })
    }
    // If no item needs converting, downgrade synchronously, so that the peer that is connecting
    // need not wait.
    if (!replica.hasFormat2 && this.#host.isIdle()) done()
    else
      this.#host.runExclusively(
        revertToFormat1Command((key) => (blockingKey = key)),
        done,
      )
  }

  /**
   * Cancels a downgrade because data format 1 cannot store `key`. The daemon retries at the next
   * hello from a peer in data format 1. If it first meets a peer in data format 2, it keeps that.
   */
  #cancelRevert(key: string): void {
    this.#isReverting = false
    if (key === this.#blockingKey) return
    this.#blockingKey = key
    const message =
      'this daemon cannot join a fleet of format 1, which cannot hold one of its keys: upgrade the fleet, or delete its sorted sets, lists, float counters and keys of nearly 1,024 bytes'
    this.#host.emit({ type: 'log', level: 'warn', message, fields: { code: 'NEEDS_UPGRADE', key } })
  }
}
