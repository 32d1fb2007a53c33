/**
 * Repairs a read-only leaf that has diverged from its upstream, the cluster member that it mirrors
 * (L8 reader-divergence).
 *
 * 1. Find the current differences in an anti-entropy session. The upstream must be fully synced.
 * 2. Write a backup file of the items that only the leaf has. If the leaf once had write access,
 *    these may be the last copies of its writes (L9 fixed-role).
 * 3. In one commit, drop those items, and reset the causal context to exactly the dots of the
 *    remaining items, as after a loss of records (R8 loss-detection).
 * 4. Pull the missing items in a second session. After an interruption, later sessions continue.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { EngineContext } from '../context/engine-context.ts'
import type { ResyncResult } from '../contract/query-results.ts'
import type { CatchUpChecks } from '../convergence/catch-up-checks.ts'
import { countDots } from '../dots/context.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../items/item.ts'
import { ItemSet } from '../items/item-identity.ts'
import type { Peer } from '../peers/peer.ts'
import type { DivergenceDetector } from './divergence.ts'

/** The heap that a dropped item takes until its commit ends. */
const DROPPED_ITEM_BYTES = 1_000

interface ResyncRun {
  id: number
  /** Monotonic time by which both anti-entropy sessions of the resync must have ended. */
  by: number
  /** The items that are being saved to a file before they are dropped. */
  saving: Item[] | undefined
  file: string | undefined
  itemsDropped: number
  itemsReceived: number
}

export class ReaderResync {
  readonly #engine: EngineContext
  readonly #divergence: DivergenceDetector
  readonly #catchUpChecks: CatchUpChecks
  #run: ResyncRun | undefined

  constructor(engine: EngineContext, divergence: DivergenceDetector, catchUpChecks: CatchUpChecks) {
    this.#engine = engine
    this.#divergence = divergence
    this.#catchUpChecks = catchUpChecks
  }

  start(id: number, withinMs: number): void {
    const by = this.#engine.now().mono + withinMs
    const run = { id, by, saving: undefined, file: undefined, itemsDropped: 0, itemsReceived: 0 }
    if (this.#run !== undefined) return this.#finishRun(run, 'busy')
    this.#run = run
    this.#syncWithUpstream(run, (upstream) => {
      if (upstream === undefined) this.#finishRun(run, 'no-member')
      else if (upstream.complete) this.#saveAndDropDivergedItems(run)
      else this.#finishRun(run, 'member-incomplete')
    })
  }

  /**
   * Continues the resync once the items to drop are saved. `file` is undefined if saving failed.
   */
  onDivergedItemsSaved(file: string | undefined): void {
    const run = this.#run
    if (run?.saving === undefined) return
    const items = run.saving
    run.saving = undefined
    run.file = file
    if (file === undefined) this.#finishRun(run, 'not-saved')
    else this.#dropItems(run, items)
  }

  onCommitted({ added }: Change): void {
    if (this.#run !== undefined) this.#run.itemsReceived += added.size
  }

  /**
   * Runs a session that fetches all of the upstream's changes. `done` receives the upstream, or
   * undefined if no session completed in time.
   */
  #syncWithUpstream({ by }: ResyncRun, done: (upstream: Peer | undefined) => void): void {
    const [upstream] = this.#engine.peers.values()
    if (upstream === undefined) return done(undefined)
    this.#catchUpChecks.requestCheck(upstream, by, (outcome) =>
      done(outcome === 'late' || outcome === 'link-lost' ? undefined : upstream),
    )
  }

  #saveAndDropDivergedItems(run: ResyncRun): void {
    const { replica } = this.#engine
    const divergence = this.#divergence
    const [localOnly, unmatched] = [divergence.localOnly.latest, divergence.unmatched.latest]
    if (localOnly.size + unmatched.size + replica.watermarks.outOfOrderActors.length === 0) {
      return this.#finishRun(run, 'not-needed')
    }
    const count =
      countDots(replica.heldDotsOf(localOnly)) + countDots(replica.heldDotsOf(unmatched))
    if (!replica.memory.requests.fits({ heap: count * DROPPED_ITEM_BYTES, external: 0 }))
      return this.#finishRun(run, 'no-memory')
    const items = [...new ItemSet([...replica.heldOf(localOnly), ...replica.heldOf(unmatched)])]
    if (items.length === 0) return this.#dropItems(run, items)
    run.saving = items
    this.#engine.emit({ type: 'dropping', items })
  }

  #dropItems(run: ResyncRun, items: readonly Item[]): void {
    this.#abortSessions()
    this.#engine.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => {
        const stored = items.filter((item) => change.isStored(item))
        for (const item of stored) change.remove(item)
        run.itemsDropped = stored.length
        change.resetContextToStoredDots()
        this.#engine.completeness.reset()
      },
      done: (committed) => {
        if (!committed) return this.#finishRun(run, 'not-saved')
        run.itemsReceived = 0
        this.#abortSessions()
        this.#engine.completeness.reset()
        this.#divergence.clear()
        this.#syncWithUpstream(run, () => this.#finishRun(run, 'resynced'))
      },
    })
  }

  /** Aborts running sessions, because resetting the causal context invalidates their results. */
  #abortSessions(): void {
    for (const peer of this.#engine.peers.values()) peer.session?.fail('resync', this.#engine.now())
  }

  #finishRun(run: ResyncRun, outcome: ResyncResult['outcome']): void {
    const { id, file, itemsDropped, itemsReceived } = run
    if (this.#run === run) this.#run = undefined
    const isComplete =
      this.#engine.completeness.hasFinishedInitialSync && !this.#divergence.isSuspected
    const result = { outcome, itemsDropped, itemsReceived, isComplete, ...(file && { file }) }
    if (outcome === 'resynced') {
      const message = 'resync: this copy has dropped what the members lack'
      this.#engine.emit({ type: 'log', level: 'info', message, fields: result })
    }
    this.#engine.emit({ type: 'resynced', id, result })
  }
}
