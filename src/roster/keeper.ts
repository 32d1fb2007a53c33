/** Keeps the roster of a running daemon: each change is enforced at once, saved, confirmed by a receipt, and passed on. */
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { Log } from '../log.ts'
import type { PeerId } from '../net/transport.ts'
import type { RosterFiles, RosterState } from './files.ts'
import type { ReceiptBody } from './records.ts'
import { sign } from './signed.ts'

/** Receipts alone are saved only periodically: members send them again. */
const UPKEEP_MS = 5_000

export interface KeeperHost {
  /** There are new records: close what they forbid. */
  enforce(): void
  /** There is something that peers may lack. */
  spread(): void
  /** New records are on disk. */
  saved(): void
  /** Where this daemon can be dialled. */
  addresses(): string[]
}

export class Keeper {
  readonly self: PeerId
  readonly files: RosterFiles
  readonly #identity: PrivateKey
  readonly #log: Log
  #state: RosterState | undefined
  #host: KeeperHost | undefined
  #timer: NodeJS.Timeout | undefined
  #queue: Promise<unknown> = Promise.resolve()
  #isScheduled = false
  #enforcedSize = -1
  #saved = { size: -1, revision: -1 }
  /** The addresses of the latest receipt of this run. */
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

  async start(host: KeeperHost): Promise<void> {
    this.#host = host
    await this.#runMaintenance()
  }

  async stop(): Promise<void> {
    clearTimeout(this.#timer)
    this.#host = undefined
    await this.#runMaintenance()
  }

  /** Runs a task after all earlier ones, and before any later one. Every change of the roster goes through here. */
  runExclusively<T>(task: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(task)
    this.#queue = done.catch(() => undefined)
    return done
  }

  /** Puts another roster in force, which must be on disk already. Call it inside `runExclusively`. */
  async replaceRoster(state: RosterState): Promise<void> {
    this.#setState(state)
    this.#host?.saved()
    await this.commit()
  }

  /** Enforces and saves the state, and signs a receipt for it. Call it inside `runExclusively`. Throws STORE_FAILED. */
  async commit(): Promise<void> {
    const state = this.#state
    if (state === undefined) return
    this.#enforceRosterIfChanged()
    this.#scheduleMaintenance()
    const { roster } = state
    const { size, revision } = roster
    // A receipt promises that a removal survives a crash, so it names only what this write has.
    const saved = { removals: roster.removals.size, latest: roster.latestRemovals() }
    if (revision !== this.#saved.revision) await this.files.write(state)
    const hasNewRecords = size !== this.#saved.size
    this.#saved = { size, revision }
    if (hasNewRecords) this.#host?.saved()
    await this.#signReceipt(state, saved)
  }

  #setState(state: RosterState): void {
    const { size, revision } = state.roster
    this.#state = state
    this.#saved = { size, revision }
    this.#enforcedSize = -1
    this.#announcedAddresses = undefined
    state.roster.onChange = () => this.#onRosterChange()
  }

  /** Reacts in the next turn of the event loop, so once for all records of a message. */
  #onRosterChange(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      if (this.#host === undefined) return
      this.#enforceRosterIfChanged()
      this.#host.spread()
      if (this.#state?.roster.size !== this.#saved.size) void this.#runMaintenance()
    })
  }

  #enforceRosterIfChanged(): void {
    const size = this.#state?.roster.size ?? -1
    if (this.#host === undefined || size === this.#enforcedSize) return
    this.#enforcedSize = size
    this.#host.enforce()
  }

  #scheduleMaintenance(): void {
    clearTimeout(this.#timer)
    if (this.#host === undefined) return
    this.#timer = setTimeout(() => {
      this.#host?.spread()
      void this.#runMaintenance()
    }, UPKEEP_MS)
  }

  #runMaintenance(): Promise<void> {
    return this.runExclusively(() => this.commit()).catch((err: unknown) =>
      this.#log.error(
        { err },
        'the roster was not saved; it is in force, and saved when the disk works',
      ),
    )
  }

  async #signReceipt({ roster }: RosterState, saved: Pick<ReceiptBody, 'removals' | 'latest'>) {
    if (roster.membershipOf(this.self) !== 'member') return
    const addresses = this.#host?.addresses()
    if (addresses === undefined) return
    const before = roster.receiptOf(this.self)
    // Only a change here counts: two copies of one daemon must not outbid each other forever.
    const isMoved = addresses.join() !== (this.#announcedAddresses ?? before?.addresses.join())
    if (before !== undefined && before.removals >= saved.removals && !isMoved) return
    this.#announcedAddresses = addresses.join()
    const version = (before?.version ?? 0) + 1
    const body: ReceiptBody = { peer: this.self, ...saved, addresses, version }
    await roster.mergeReceipt(await sign(this.#identity, 'receipt', body))
  }
}
