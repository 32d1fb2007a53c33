/**
 * Maintains the roster of a running daemon: each change is enforced at once, saved, confirmed, and passed on. A member
 * confirms with a *receipt*, its signed statement of its addresses and of the removals that it has saved. A *successor*
 * is the roster of a new admin key.
 */
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { Log } from '../log.ts'
import type { PeerId } from '../net/transport.ts'
import { formatTruncatedList } from '../text/some-of.ts'
import { stateAfterAdoption } from './protocol/adoption.ts'
import type { RosterFiles, RosterState } from './files/files.ts'
import { withLineageFirst } from './first-records.ts'
import { isDismissed, openChanges, subjectOf, withReport } from './records/lost-changes.ts'
import type { LostChange, ReceiptBody } from './records/records.ts'
import type { Roster } from './records/roster.ts'
import { sign } from './records/signed.ts'
import { assertNotRemoved } from './files/standing.ts'

/** New receipts without new records are saved only at this interval, because members resend any that a crash loses. */
const SAVE_INTERVAL_MS = 5_000

export interface RosterMaintainerHost {
  /** Called after new records, to close the connections that they forbid. */
  disconnectUnlistedPeers(): void
  /** Called when peers may lack records, receipts, or this daemon's report of changes that the roster has lost. */
  broadcastUpdates(): void
  /** Called when new records are on disk. */
  onRecordsSaved(): void
  /** Where this daemon can be dialled. */
  addresses(): string[]
}

export class RosterMaintainer {
  readonly self: PeerId
  readonly files: RosterFiles
  readonly #identity: PrivateKey
  readonly #log: Log
  #state: RosterState | undefined
  #host: RosterMaintainerHost | undefined
  #timer: NodeJS.Timeout | undefined
  #queue: Promise<unknown> = Promise.resolve()
  #isScheduled = false
  #recheckedAtSize = -1
  #saved = { size: -1, revision: -1 }
  /** The addresses in the latest receipt that this process has signed for the roster in force. */
  #announcedAddresses: string | undefined

  constructor(files: RosterFiles, identity: PrivateKey, state: RosterState | undefined, log: Log) {
    this.files = files
    this.#identity = identity
    this.self = peerIdFromPrivateKey(identity).toString()
    this.#log = log
    if (state !== undefined) this.#setState(state)
  }

  get state(): RosterState | undefined {
    return this.#state
  }

  async start(host: RosterMaintainerHost): Promise<void> {
    this.#host = host
    await this.#tryApplyAndSave()
  }

  async stop(): Promise<void> {
    clearTimeout(this.#timer)
    this.#host = undefined
    await this.#tryApplyAndSave()
  }

  /**
   * Runs a task after all earlier ones, and before any later one. Local changes and all saves go through this queue.
   * Records and successors from peers take effect outside it, even while a task runs.
   */
  runExclusively<T>(task: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(task)
    this.#queue = done.catch(() => undefined)
    return done
  }

  /** Puts another roster in force, which must be on disk already. Call it inside `runExclusively`. */
  async replaceRoster(state: RosterState): Promise<void> {
    this.#setState(state)
    this.#host?.onRecordsSaved()
    await this.applyAndSave()
  }

  /** Puts a successor in force at once and saves it afterwards, as is done with a record from a peer. */
  adopt(successor: Roster): void {
    const before = this.#state!.roster
    const state = stateAfterAdoption(this.#state!, successor, this.self)
    this.#setState(state)
    this.#saved = { size: -1, revision: -1 }
    this.#recheckPeersIfChanged()
    this.#scheduleApplyAndBroadcast()
    const lost = openChanges(state).map(subjectOf)
    const facts = { admin: successor.label, before: before.label }
    if (state.losses === undefined && lost.length === 0)
      return this.#log.info(facts, 'a new admin key was adopted')
    this.#log.warn(
      { ...facts, rival: state.losses?.rival, lost: formatTruncatedList(lost) },
      'a new admin key was adopted, whose roster lacks changes that this daemon knew',
    )
  }

  /** The admin key, for a change of the roster in force. Throws NOT_A_MEMBER, NO_ADMIN_KEY. */
  async adminKey(): Promise<PrivateKey> {
    assertNotRemoved(this.#state!, this.self)
    return this.files.readAdminKey(this.#state!.roster)
  }

  /** Saves a peer's report of changes that the roster lacks, and passes the new ones on to the other members. */
  noteReport(report: readonly LostChange[], reporter: PeerId): void {
    const state = this.#state!
    const lostChanges = withReport(state, report, reporter)
    if (lostChanges === undefined) return
    state.lostChanges = lostChanges
    state.roster.revision++
    const level = report.every((one) => isDismissed(state.roster, one)) ? 'debug' : 'warn'
    this.#log[level](
      { peer: reporter, changes: formatTruncatedList(report.map(subjectOf)) },
      'a peer knows of changes that the roster lacks: see "hearsay fleet review"',
    )
    this.#host?.broadcastUpdates()
    void this.#tryApplyAndSave()
  }

  /** Enforces and saves the state, and signs a receipt for it. Call it inside `runExclusively`. Throws STORE_FAILED. */
  async applyAndSave(): Promise<void> {
    if (this.#state?.lacksLineage === true) await this.#restoreLineage(this.#state)
    const state = this.#state
    if (state === undefined) return
    this.#recheckPeersIfChanged()
    this.#scheduleBroadcastAndSave()
    const { roster } = state
    const { size, revision } = roster
    // A receipt promises that a removal survives a crash, so it names only what this write has.
    const saved = { removals: roster.removals.size, latest: roster.headsOfRemovalRecords() }
    if (revision !== this.#saved.revision) await this.files.write(state)
    // If `adopt` has replaced the roster during the write, it has scheduled its own save.
    if (roster !== this.#state?.roster) return
    const hasNewRecords = size !== this.#saved.size
    this.#saved = { size, revision }
    if (hasNewRecords) this.#host?.onRecordsSaved()
    await this.#signRemovalReceipt(state, saved)
  }

  async #restoreLineage(state: RosterState): Promise<void> {
    if (state.roster.size === this.#saved.size) return
    const roster = await withLineageFirst(state.roster)
    if (roster === undefined || state !== this.#state) return
    this.#setState({ ...state, roster, lacksLineage: undefined })
    this.#saved = { size: -1, revision: -1 }
    this.#log.info(
      { origin: roster.lineage.origin },
      'a peer has brought the lineage of the admin key',
    )
  }

  #setState(state: RosterState): void {
    const { size, revision } = state.roster
    this.#state = state
    this.#saved = { size, revision }
    this.#recheckedAtSize = -1
    this.#announcedAddresses = undefined
    state.roster.onChange = () => this.#scheduleApplyAndBroadcast()
  }

  /** Defers the work to the next turn of the event loop, so that it runs once for all records of a message. */
  #scheduleApplyAndBroadcast(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      if (this.#host === undefined) return
      this.#recheckPeersIfChanged()
      this.#host.broadcastUpdates()
      if (this.#state?.roster.size !== this.#saved.size) void this.#tryApplyAndSave()
    })
  }

  #recheckPeersIfChanged(): void {
    const size = this.#state?.roster.size ?? -1
    if (this.#host === undefined || size === this.#recheckedAtSize) return
    this.#recheckedAtSize = size
    this.#host.disconnectUnlistedPeers()
  }

  #scheduleBroadcastAndSave(): void {
    clearTimeout(this.#timer)
    if (this.#host === undefined) return
    this.#timer = setTimeout(() => {
      this.#host?.broadcastUpdates()
      void this.#tryApplyAndSave()
    }, SAVE_INTERVAL_MS)
  }

  #tryApplyAndSave(): Promise<void> {
    return this.runExclusively(() => this.applyAndSave()).catch((err: unknown) =>
      this.#log.error(
        { err },
        'the roster was not saved; it is in force, and saved when the disk works',
      ),
    )
  }

  async #signRemovalReceipt(
    { roster, losses }: RosterState,
    saved: Pick<ReceiptBody, 'removals' | 'latest'>,
  ) {
    if (roster.membershipOf(this.self) !== 'member') return
    const addresses = this.#host?.addresses()
    if (addresses === undefined) return
    const before = roster.removalReceiptOf(this.self)
    // The addresses are compared with those that this process last announced. Otherwise two clones of one daemon would
    // replace each other's receipt for ever.
    const hasNewAddresses =
      addresses.join() !== (this.#announcedAddresses ?? before?.addresses.join())
    if (before !== undefined && before.removals >= saved.removals && !hasNewAddresses) return
    this.#announcedAddresses = addresses.join()
    const version = (before?.version ?? 0) + 1
    const body: ReceiptBody = { peer: this.self, ...saved, addresses, losses, version }
    await roster.mergeRemovalReceipt(await sign(this.#identity, 'receipt', body))
  }
}
