/**
 * A version token from another daemon may name values that have not arrived here. A write replaces only what this daemon
 * holds, because nothing else proves that a dot belongs to its key. So such a write waits a moment for them. Those that
 * do not come in time stay as siblings.
 *
 * Later writes of the same key, or of the same stream, wait behind it. Other writes do not.
 */
import type { LocalOperation } from '../../core/data-types/index.ts'
import type { Dot } from '../../core/items/item.ts'
import { AWAITED_DOTS_MAX } from '../../core/convergence/write-confirmations.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** Long enough to fetch a write that gossip has lost. */
const TOKEN_WAIT_MS = 2_000

export class WriteDependencyWaiter {
  readonly #driver: () => Pick<CoreDriver, 'map' | 'submitQuery'>
  /** By key or stream: resolves when its latest waiting write has started. */
  readonly #lastWaiting = new Map<string | object, Promise<void>>()

  constructor(driver: () => Pick<CoreDriver, 'map' | 'submitQuery'>) {
    this.#driver = driver
  }

  /**
   * Calls `start` when the values that the tokens name have arrived, and earlier writes of the same keys or stream have
   * started. If there is nothing to wait for, it calls it synchronously.
   */
  runAfterDependencies<T>(
    operations: readonly LocalOperation[],
    stream: object | undefined,
    start: () => Promise<T>,
  ): Promise<T> {
    const dots = this.#dotsNotYetReceived(operations)
    if (dots.length === 0 && this.#lastWaiting.size === 0) return start()
    const lanes = [...operations.map(({ key }) => key), ...(stream ? [stream] : [])]
    const awaited: Promise<unknown>[] = lanes.flatMap((lane) => this.#lastWaiting.get(lane) ?? [])
    if (dots.length > 0) {
      const target = { dots, gone: [] }
      awaited.push(this.#driver().submitQuery({ type: 'await', target, withinMs: TOKEN_WAIT_MS }))
    }
    if (awaited.length === 0) return start()
    // If the question fails, the daemon is stopping or its store has failed. The write says so itself.
    const turn = Promise.allSettled(awaited)
    const written = turn.then(start)
    const started: Promise<void> = turn.then(() => {
      for (const lane of lanes)
        if (this.#lastWaiting.get(lane) === started) this.#lastWaiting.delete(lane)
    })
    for (const lane of lanes) this.#lastWaiting.set(lane, started)
    return written
  }

  /** The dots that the tokens name and this daemon has not seen. */
  #dotsNotYetReceived(operations: readonly LocalOperation[]): Dot[] {
    const missing: Dot[] = []
    for (const operation of operations) {
      if (operation.op === 'typed' || operation.observed === undefined) continue
      const { context } = this.#driver().map
      for (const dot of operation.observed) {
        if (!context.covers(dot.actor, dot.counter)) missing.push(dot)
      }
      if (missing.length >= AWAITED_DOTS_MAX) break
    }
    return missing
  }
}
