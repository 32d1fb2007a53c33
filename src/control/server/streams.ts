/**
 * The bodies of listings, exports and watches, as generators that continue only while the reader reads. A reader that stops
 * costs one chunk of text and at most the values of one key: between two chunks nothing of the map is kept in memory, and a
 * listing continues after the last key. So a listing is not a snapshot: it shows each key as it is at that moment.
 */
import { setImmediate } from 'node:timers/promises'
import type { Daemon, EntryView, ScanOptions, WatchEvent } from '../../api/daemon.ts'
import { failureLine } from '../format/http-errors.ts'
import { changeJsonPieces } from '../format/entry-json.ts'
import { CHUNK_BYTES, SCAN_KEYS_MAX } from '../format/limits.ts'

export interface Pages extends Omit<ScanOptions, 'limit'> {
  limit?: number
  signal: AbortSignal
  /** One line without its line feed, in pieces. No piece is longer than one value. */
  line: (entry: EntryView) => Iterable<string>
  /** Whether the line of an entry is much longer than its values. */
  isLong?: (entry: EntryView) => boolean
}

/** The text of the next chunk and the number of its keys, or one key that is too large for a chunk. */
type Step = { text: string; taken: number; last: Uint8Array } | { large: EntryView }

/** One listing after the other. */
export async function* scanned(daemon: Daemon, ...listings: Pages[]): AsyncGenerator<string> {
  try {
    for (const pages of listings) yield* listing(daemon, pages)
  } catch (error) {
    yield failureLine(error)
  }
}

async function* listing(daemon: Daemon, pages: Pages): AsyncGenerator<string> {
  const { prefix, signal } = pages
  let after = pages.after
  let left = pages.limit ?? Number.POSITIVE_INFINITY
  let scanKeys = SCAN_KEYS_MAX
  while (left > 0) {
    signal.throwIfAborted()
    const step = nextStep(daemon, pages, {
      limit: Math.min(scanKeys, left),
      ...(prefix === undefined ? {} : { prefix }),
      ...(after === undefined ? {} : { after }),
    })
    if (step === undefined) return
    if ('large' in step) {
      yield* pages.line(step.large)
      yield '\n'
      after = step.large.key
      left -= 1
    } else {
      yield step.text
      after = step.last
      left -= step.taken
    }
    // The number of keys that fill a chunk: looking at more of them would be wasted work.
    scanKeys = 'large' in step ? 1 : Math.min(SCAN_KEYS_MAX, 2 * step.taken)
    await setImmediate()
  }
}

function nextStep(daemon: Daemon, pages: Pages, options: ScanOptions): Step | undefined {
  const entries = daemon.scan(options)
  let text = ''
  let taken = 0
  let last: Uint8Array | undefined
  for (const entry of entries) {
    if (valueBytes(entry) > CHUNK_BYTES || pages.isLong?.(entry) === true) {
      if (last === undefined) return { large: entry }
      break
    }
    for (const piece of pages.line(entry)) text += piece
    text += '\n'
    taken += 1
    last = entry.key
    if (text.length >= CHUNK_BYTES) break
  }
  return last === undefined ? undefined : { text, taken, last }
}

function valueBytes(entry: EntryView): number {
  return entry.siblings.reduce((sum, { value }) => sum + value.length, 0)
}

/** Sends a blank line first, when every later change is certain to be sent, and then another after each silence. */
export async function* watched(
  daemon: Daemon,
  options: { prefix: Uint8Array; after?: string; signal: AbortSignal; heartbeatMs: number },
): AsyncGenerator<string> {
  const { signal, heartbeatMs } = options
  const events = daemon.watch(options.prefix, signal, options.after)[Symbol.asyncIterator]()
  try {
    let next = new Awaited(events.next())
    yield '\n'
    for (;;) {
      const result = await next.within(heartbeatMs)
      if (result === undefined) {
        yield '\n'
        continue
      }
      if (result.done === true) break
      yield* changeJsonPieces(result.value)
      yield '\n'
      next = new Awaited(events.next())
    }
    signal.throwIfAborted()
  } catch (error) {
    yield failureLine(error)
  } finally {
    await events.return?.()
  }
}

/** A promise that can be awaited many times without a growing list of listeners. */
class Awaited {
  #settled: (() => IteratorResult<WatchEvent>) | undefined
  #wake: () => void = () => {}

  constructor(promise: Promise<IteratorResult<WatchEvent>>) {
    promise.then(
      (result) => this.#settle(() => result),
      (error: unknown) =>
        this.#settle(() => {
          throw error
        }),
    )
  }

  /** Undefined if it has not settled in time. */
  async within(ms: number): Promise<IteratorResult<WatchEvent> | undefined> {
    if (this.#settled === undefined) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, ms)
        this.#wake = () => {
          clearTimeout(timer)
          resolve()
        }
      })
    }
    return this.#settled?.()
  }

  #settle(settled: () => IteratorResult<WatchEvent>): void {
    this.#settled = settled
    this.#wake()
  }
}
