/** One run of `append`: feeds a producer, reports its progress, and stops gracefully after a signal. */
import { VALUE_BYTES_MAX } from '../api/limits.ts'
import type { ControlClient } from '../control/client/client.ts'
import { Producer } from '../control/client/producer.ts'
import type { ProducerOptions } from '../control/client/producer.ts'
import { HearsayError } from '../errors.ts'
import { formatCount } from '../text/quantities.ts'
import { formatErrorLine } from '../terminal/exit.ts'
import {
  printLine,
  printToStderr,
  printIfTerminal,
  warnIfClockSuspect,
} from '../terminal/output.ts'
import { withGracefulStop } from './graceful-stop.ts'
import type { LineBatch } from './input-lines.ts'

/** A notice that goes on being true is repeated after this time. */
const NOTICE_INTERVAL_MS = 60_000

export interface RunSettings extends ProducerOptions {
  isJson: boolean
  stopTimeoutMs: number
}

type Batches = AsyncIterableIterator<LineBatch> | IterableIterator<Uint8Array[]>

const AWAITED: Partial<Record<HearsayError['code'], string>> = {
  MEMORY_FULL: 'room in the map',
  NOT_READY: 'the first sync',
}

export class AppendRun {
  readonly client: ControlClient
  readonly prefix: Uint8Array
  readonly settings: RunSettings
  readonly producer: Producer
  /** When each kind of notice was last written. */
  readonly #saidAt = new Map<string, number>()
  /** The input of `storeLines`. Unlike the journal, it cannot be read again. */
  #batches: Batches = [].values()
  #linesRead = 0
  #skipped = 0
  #droppedSaid = 0
  #hasSaidWait = false

  constructor(client: ControlClient, prefix: Uint8Array, settings: RunSettings) {
    this.client = client
    this.prefix = prefix
    this.settings = settings
    this.producer = new Producer(client, prefix, {
      ...settings,
      onWait: (cause) => this.noteWait(cause),
      onStored: () => this.#onStored(),
      onTooLarge: ({ message }) => this.skipLine(message.replace(/^write \d+ of \d+: /, '')),
    })
  }

  /** Runs `feed`, which must take no further input after `stop`, and reports the result. */
  async perform(feed: (stop: AbortSignal) => Promise<void>): Promise<void> {
    const work = async (stop: AbortSignal): Promise<void> => {
      try {
        await feed(stop)
      } catch (error) {
        if (!stop.aborted) printToStderr(`stopped: ${this.#formatSummary()}`)
        throw error
      } finally {
        await this.producer.close()
      }
    }
    await withGracefulStop(work, this.settings.stopTimeoutMs, () => this.#reportInterruption())
    const { stored, dropped } = this.producer.total
    if (stored === 0 || this.#skipped > 0) await this.#printTotals()
    if (this.#skipped > 0) throw new HearsayError('VALUE_TOO_LARGE', this.#formatSummary())
    if (dropped > 0) printToStderr(this.#formatSummary())
    else if (!this.settings.isJson) printIfTerminal(this.#formatSummary())
  }

  async storeLines(batches: Batches): Promise<void> {
    this.#batches = batches
    // A failure must not close `batches`, because the report counts the rest.
    for (let next; (next = await batches.next()).done !== true;) {
      const batch = next.value
      this.#linesRead += countLines(batch)
      if (batch === 'too-long') this.skipLine()
      else if (batch !== 'unfinished') await this.producer.send(batch)
    }
  }

  skipLine(reason = `it has more than ${VALUE_BYTES_MAX} bytes`): void {
    printToStderr(`skipped line ${this.producer.total.stored + ++this.#skipped}: ${reason}`)
  }

  noteWait(cause: HearsayError): void {
    const what = AWAITED[cause.code] ?? 'the daemon'
    if (!this.#passesNoticeRateLimit(what)) return
    printToStderr(`waiting for ${what}: ${formatErrorLine(cause)}`)
    this.#hasSaidWait = true
  }

  async #reportInterruption(): Promise<void> {
    for await (const batch of this.#batches) this.#linesRead += countLines(batch)
    const { total, inDoubt } = this.producer
    const lost = this.#linesRead - total.stored - this.#skipped - inDoubt
    const loss = lost > 0 ? `; lost ${formatCount(lost, 'line')} that it had read` : ''
    printToStderr(`interrupted: ${this.#formatSummary()}${loss}`)
  }

  #formatSummary(): string {
    const { total, inDoubt } = this.producer
    return [
      `stored ${formatCount(total.stored, 'line')}`,
      ...(this.#skipped > 0 ? [`skipped ${formatCount(this.#skipped, 'long line')}`] : []),
      ...(total.dropped > 0 ? [`dropped ${formatCount(total.dropped, 'old key')}`] : []),
      ...(inDoubt > 0 ? [`the next ${formatCount(inDoubt, 'line')} may be stored too`] : []),
    ].join('; ')
  }

  async #onStored(): Promise<void> {
    const { dropped, clockDoubt } = this.producer.total
    if (this.#hasSaidWait) printToStderr('appending again')
    this.#hasSaidWait = false
    if (dropped > this.#droppedSaid && this.#passesNoticeRateLimit('dropped')) {
      printToStderr(`the map is full: dropped ${formatCount(dropped, 'old key')} so far`)
      this.#droppedSaid = dropped
    }
    if (
      clockDoubt !== undefined &&
      !this.#saidAt.has('clock') &&
      this.#passesNoticeRateLimit('clock')
    )
      warnIfClockSuspect(clockDoubt)
    await this.#printTotals()
  }

  async #printTotals(): Promise<void> {
    if (!this.settings.isJson) return
    const { stored, dropped, last } = this.producer.total
    await printLine(JSON.stringify({ stored, skipped: this.#skipped, dropped, last }))
  }

  /** True at most once per interval for each kind of notice. The caller must then print it. */
  #passesNoticeRateLimit(noticeKind: string): boolean {
    const now = performance.now()
    if (now - (this.#saidAt.get(noticeKind) ?? -Infinity) < NOTICE_INTERVAL_MS) return false
    this.#saidAt.set(noticeKind, now)
    return true
  }
}

function countLines(batch: Uint8Array[] | LineBatch): number {
  return typeof batch === 'string' ? 1 : batch.length
}
