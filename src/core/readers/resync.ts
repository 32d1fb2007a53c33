/**
 * Repairs a read-only leaf that has diverged from its upstream, the cluster member that it mirrors
 * (L8 reader-divergence).
 *
 * 1. An anti-entropy session finds the current differences. The upstream must be fully synced.
 * 2. The daemon saves the items that the upstream lacks to a file. If this leaf once had write
 *    access, it may store the only copies (L9 fixed-role).
 * 3. One commit drops those items, and resets the causal context to exactly the dots of the
 *    remaining items, as after a loss of records (R8 loss-detection).
 * 4. A second session pulls the missing items. If that is interrupted, later sessions continue.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { ResyncResult } from '../answers.ts'
import type { CoreEffect } from '../events.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import type { Peer } from '../peers/peer.ts'
import type { Proofs } from '../peers/proofs.ts'
import type { CompletenessTracker } from '../self/completeness.ts'
import type { Work } from '../work.ts'
import type { Divergence } from './divergence.ts'
import type { Part } from '../life-cycle.ts'

export interface ResyncHost {
  replica: Replica
  divergence: Divergence
  completeness: CompletenessTracker
  peers: ReadonlyMap<string, Peer>
  proofs: Proofs
  now(): Now
  submit(work: Work): void
  emit(effect: CoreEffect): void
}

interface Run {
  id: number
  /** Monotonic time by which both anti-entropy sessions of the resync must have ended. */
  by: number
  /** The items that are being saved to a file before they are dropped. */
  saving: Item[] | undefined
  file: string | undefined
  itemsDropped: number
  itemsReceived: number
}

export class Resync implements Part {
  readonly #host: ResyncHost
  #run: Run | undefined

  constructor(host: ResyncHost) {
    this.#host = host
  }

  begin(id: number, withinMs: number): void {
    const by = this.#host.now().mono + withinMs
    const run = { id, by, saving: undefined, file: undefined, itemsDropped: 0, itemsReceived: 0 }
    if (this.#run !== undefined) return this.#end(run, 'busy')
    this.#run = run
    this.#syncWithMember(run, (member) => {
      if (member === undefined) this.#end(run, 'no-member')
      else if (member.complete) this.#planKeysToDrop(run)
      else this.#end(run, 'member-incomplete')
    })
  }

  /**
   * Continues the resync once the items to drop are saved. `file` is undefined if saving failed.
   */
  onKeysSaved(file: string | undefined): void {
    const run = this.#run
    if (run?.saving === undefined) return
    const items = run.saving
    run.saving = undefined
    run.file = file
    if (file === undefined) this.#end(run, 'not-saved')
    else this.#dropItems(run, items)
  }

  onCommitted({ added }: Change): void {
    if (this.#run !== undefined) this.#run.itemsReceived += added.size
  }

  /**
   * Runs a session that fetches all of the upstream's changes. `done` receives the upstream, or
   * undefined if no session completed in time.
   */
  #syncWithMember({ by }: Run, done: (member: Peer | undefined) => void): void {
    const [member] = this.#host.peers.values()
    if (member === undefined) return done(undefined)
    this.#host.proofs.requestSyncCheck(member, by, (outcome) =>
      done(outcome === 'late' || outcome === 'link-lost' ? undefined : member),
    )
  }

  #planKeysToDrop(run: Run): void {
    const { replica, divergence } = this.#host
    const [ahead, unmatched] = [divergence.ahead.latest, divergence.unmatched.latest]
    if (ahead.size + unmatched.size + replica.watermarks.outOfOrder.length === 0) {
      return this.#end(run, 'not-needed')
    }
    const items = [...new Set([...replica.heldOf(ahead), ...replica.heldOf(unmatched)])]
    if (items.length === 0) return this.#dropItems(run, items)
    run.saving = items
    this.#host.emit({ type: 'dropping', items })
  }

  #dropItems(run: Run, items: readonly Item[]): void {
    this.#abortSessions()
    this.#host.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => {
        const held = items.filter((item) => change.held(item.actor, item.counter) === item)
        for (const item of held) change.remove(item)
        run.itemsDropped = held.length
        change.forgetDeadDots()
        this.#host.completeness.reset()
      },
      done: (committed) => {
        if (!committed) return this.#end(run, 'not-saved')
        run.itemsReceived = 0
        this.#abortSessions()
        this.#host.completeness.reset()
        this.#host.divergence.clear()
        this.#syncWithMember(run, () => this.#end(run, 'resynced'))
      },
    })
  }

  /**
   * Aborts running sessions: results based on the old causal context are invalid after its reset.
   */
  #abortSessions(): void {
    for (const peer of this.#host.peers.values()) peer.session?.fail('resync', this.#host.now())
  }

  #end(run: Run, outcome: ResyncResult['outcome']): void {
    const { id, file, itemsDropped, itemsReceived } = run
    if (this.#run === run) this.#run = undefined
    const isComplete = this.#host.completeness.wasEverComplete && !this.#host.divergence.isSuspected
    const result = { outcome, itemsDropped, itemsReceived, isComplete, ...(file && { file }) }
    if (outcome === 'resynced') {
      const message = 'resync: this copy has dropped what the members lack'
      this.#host.emit({ type: 'log', level: 'info', message, fields: result })
    }
    this.#host.emit({ type: 'resynced', id, result })
  }
}
