/**
 * Reads the whole store of a running daemon. It checks the checksum of every record, the hash of every item, and their sums
 * and count (R8 loss-detection). `hearsay verify` does it at once, and the scrub does it slowly in
 * the background.
 *
 * Disks lose data. If nobody reads a damaged record, the damage is found only at the next start, when the memory is gone.
 * While the daemon runs, memory has everything, so a damaged store is written again from there, and nothing is lost.
 * `store/level-store.ts` describes what a running store does not read again.
 *
 * During a check a snapshot of the store exists: until it ends, the disk keeps what was overwritten meanwhile. That is at
 * most the size of the store at the beginning.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { setImmediate, setTimeout as wait } from 'node:timers/promises'
import { Loader } from '../../core/map/records/loader.ts'
import type { Hash } from '../../core/items/item.ts'
import type { StoreCheck } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { errorCodeOf } from '../../store/durable-files.ts'
import type { Store } from '../../store/store.ts'
import { REWRITTEN } from './load-engine.ts'
import { stoppingError } from './core-driver.ts'

/** Records that are checked without a pause: about a millisecond for small records. */
const STEP_RECORDS = 128
/** The speed of the scrub, bytes per second: a hundredth of what a disk can read. */
const SCRUB_RATE_MIN = 4 * 1024 * 1024
/** If a store is too large for that speed, it is read within this part of the interval. */
const SCRUB_PART = 0.5
/** The delay before the check of a store that the start has not read: clients and peers go first. */
const UNCHECKED_DELAY_MS = 10_000
/** How often a failed check is retried. */
const ATTEMPTS_MAX = 3
/** The delay before a retry. */
const RETRY_MS = 500
/**
 * A damaged store that could not be written again is checked again after this time, milliseconds, unless the interval is
 * shorter.
 */
const FAILED_RETRY_MS = 10 * 60_000
/** Node's timers take at most 31 bits of milliseconds. */
const TIMER_MAX_MS = 2 ** 31 - 1

export interface StoreCheckHost {
  /** The store in use. It is another one after each reopening. */
  store(): Store
  hash: Hash
  /** Writes the store again from memory. False if `damaged` is no longer in use. */
  rewrite(damaged: Store): Promise<boolean>
  log: Log
  /** Time between two checks, milliseconds; 0 for none. */
  intervalMs: number
  /** The start has not read all records. They are then checked soon, whatever the interval is. */
  isUnchecked?: boolean
  /** Evenly distributed in [0, 1). */
  random(): number
}

export class StoreChecker {
  readonly #host: StoreCheckHost
  readonly #stop = new AbortController()
  readonly #counts = { storeChecks: 0, storeChecksDamaged: 0, storeRewrites: 0 }
  #verifying: Promise<StoreCheck> | undefined
  #scrubbing: Promise<void> | undefined
  #latest: StoreCheck | undefined

  constructor(host: StoreCheckHost) {
    this.#host = host
    if (host.intervalMs > 0 || host.isUnchecked === true) this.#scrubbing = this.#scrub()
  }

  get latest(): StoreCheck | undefined {
    return this.#latest
  }

  counters(): Record<string, number> {
    return { ...this.#counts }
  }

  /** Checks now, as fast as the disk can read. If this is called again during the check, both calls get the same answer. */
  verify(): Promise<StoreCheck> {
    this.#verifying ??= this.#checkStore(() => undefined).finally(
      () => (this.#verifying = undefined),
    )
    return this.#verifying
  }

  /** Stops the current check. */
  async stop(): Promise<void> {
    this.#stop.abort(stoppingError())
    await Promise.allSettled([this.#scrubbing, this.#verifying])
  }

  /** If the whole store was checked when it was opened, the first check comes after most of an interval, at a random time. */
  async #scrub(): Promise<void> {
    const { isUnchecked, log } = this.#host
    const intervalMs = this.#host.intervalMs || Infinity
    let pause = intervalMs * (0.5 + 0.5 * this.#host.random())
    if (isUnchecked === true) pause = Math.min(pause, UNCHECKED_DELAY_MS)
    while (pause < Infinity && (await this.#sleep(pause))) {
      pause = intervalMs
      try {
        const sizeBytes = await this.#host.store().sizeBytes()
        const check = await this.#checkStore(
          createPacer(scrubRate(sizeBytes, intervalMs), this.#stop.signal),
        )
        if (check.failure !== undefined) pause = Math.min(intervalMs, FAILED_RETRY_MS)
      } catch (error) {
        if (!this.#stop.signal.aborted) log.error({ err: error }, 'the store could not be checked')
      }
    }
  }

  /** Waits, and returns false if the daemon stops in the meantime. */
  async #sleep(ms: number): Promise<boolean> {
    const { signal } = this.#stop
    try {
      await wait(Math.min(ms, TIMER_MAX_MS), undefined, { ref: false, signal })
      return true
    } catch {
      return false
    }
  }

  async #checkStore(pace: Pace): Promise<StoreCheck> {
    for (let attempt = 1; ; attempt++) {
      const store = this.#host.store()
      const since = performance.now()
      try {
        const found = await scanForDamage(store, this.#host.hash, pace, this.#stop.signal)
        const check = await this.#repair(store, found)
        if (check === undefined) continue
        this.#counts.storeChecks++
        this.#latest = { ...check, at: Date.now(), durationMs: performance.now() - since }
        return this.#latest
      } catch (error) {
        this.#stop.signal.throwIfAborted()
        if (attempt === ATTEMPTS_MAX) {
          const isOfDisk = !(error instanceof HearsayError) && errorCodeOf(error) !== undefined
          throw isOfDisk ? unreadableStoreError(error) : error
        }
        // After a failed commit the store was closed during the check. It is open again a moment later.
        await this.#sleep(RETRY_MS)
      }
    }
  }

  /** Writes a damaged store again. Returns undefined if another store has replaced it meanwhile, which must then be checked. */
  async #repair(
    store: Store,
    found: Found,
  ): Promise<Omit<StoreCheck, 'at' | 'durationMs'> | undefined> {
    if (found.damage.length === 0) return { ...found, rewritten: false }
    this.#counts.storeChecksDamaged++
    const { log } = this.#host
    const fields = { code: 'STORE_DAMAGED', damage: found.damage }
    try {
      if (!(await this.#host.rewrite(store))) return undefined
      this.#counts.storeRewrites++
      log.error(fields, REWRITTEN)
      return { ...found, rewritten: true }
    } catch (error) {
      const failure = error instanceof Error ? error.message : String(error)
      log.error(
        { ...fields, err: error },
        'the store is damaged and could not be written again. The daemon continues with it, but damaged records will be lost here at the next start',
      )
      return { ...found, rewritten: false, failure }
    }
  }
}

type Found = Pick<StoreCheck, 'records' | 'bytes' | 'damage'>
/** Called with the bytes read so far. The reading continues when it resolves. */
type Pace = (bytes: number) => Promise<unknown> | undefined

async function scanForDamage(
  store: Store,
  hash: Hash,
  pace: Pace,
  signal: AbortSignal,
): Promise<Found> {
  const loader = new Loader(hash, false)
  let read = 0
  let unreadable = false
  const damaged = (what: string): void => {
    unreadable = true
    loader.damaged(what)
  }
  for await (const chunk of store.inspect(damaged)) {
    signal.throwIfAborted()
    await pace((read += chunk))
  }
  if (unreadable) return { records: 0, bytes: 0, damage: [...loader.check()] }
  let bytes = 0
  for await (const slice of store.load((what) => loader.damaged(what))) {
    for (let at = 0; at < slice.length; at += STEP_RECORDS) {
      loader.add(slice.slice(at, at + STEP_RECORDS))
      await setImmediate()
    }
    for (const { key, value } of slice) bytes += key.length + value.length
    signal.throwIfAborted()
    await pace(read + bytes)
  }
  // A daemon writes some records at its first start, so a store in use is never empty.
  if (loader.records === 0) loader.damaged('it is empty')
  return { records: loader.records, bytes, damage: [...loader.check()] }
}

/** Bytes per second. */
function scrubRate(sizeBytes: number, intervalMs: number): number {
  return Math.max(SCRUB_RATE_MIN, (1000 * sizeBytes) / (SCRUB_PART * intervalMs))
}

/** Pauses that keep the reading at this speed. */
export function createPacer(bytesPerSecond: number, signal: AbortSignal): Pace {
  const since = performance.now()
  return (bytes) => {
    const ahead = (1000 * bytes) / bytesPerSecond - (performance.now() - since)
    return ahead < 1 ? undefined : wait(ahead, undefined, { ref: false, signal })
  }
}

function unreadableStoreError(cause: unknown): HearsayError {
  const message = `the store cannot be read: ${(cause as Error).message}. Check the disk`
  return new HearsayError('STORE_FAILED', message, { cause })
}
