/** Reads lines of any bytes in batches, with bounded memory. */
import { read, ReadStream, readSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { promisify } from 'node:util'

import { VALUE_BYTES_MAX } from '../api/limits.ts'
import { BATCH_VALUES } from '../control/client/producer.ts'
import { LINE_FEED, splitLines } from '../control/format/append.ts'

/** Of one read. A stream buffers less than two of them while its consumer is busy. */
const CHUNK_BYTES = 64 * 1024

/** Lines, or what stands in the place of one: no value can hold it, or a stop has cut it off. */
export type LineBatch = Buffer[] | 'too-long' | 'unfinished'

type Input = Readable & { fd?: number; isTTY?: boolean }

/** Yields lines as soon as they are complete. After `stop` it yields those that it has taken from the input, and ends. */
export async function* readLineBatches(input: Input, stop: AbortSignal): AsyncGenerator<LineBatch> {
  let unfinished: Buffer[] = []
  let unfinishedBytes = 0
  const file = input instanceof ReadStream ? (input as Input).fd : undefined
  for await (let chunk of file === undefined ? readStream(input, stop) : readFile(file, stop)) {
    const end = chunk.lastIndexOf(LINE_FEED) + 1
    const rest = chunk.subarray(end)
    if (end > 0) {
      chunk = chunk.subarray(0, end)
      if (isTooLong(unfinishedBytes)) {
        yield 'too-long'
        chunk = chunk.subarray(chunk.indexOf(LINE_FEED) + 1)
      }
      yield* splitIntoLineBatches(Buffer.concat([...unfinished, chunk]))
      unfinished = []
      unfinishedBytes = 0
    }
    unfinishedBytes += rest.length
    if (isTooLong(unfinishedBytes)) unfinished = []
    else unfinished.push(rest)
  }
  const isCutOff = stop.aborted && unfinishedBytes > 0 && !input.readableEnded
  const rest = isCutOff ? readRestOfLine(input) : Buffer.alloc(0)
  if (isTooLong(unfinishedBytes)) yield 'too-long'
  else if (rest === undefined) yield 'unfinished'
  else yield* splitIntoLineBatches(Buffer.concat([...unfinished, rest]))
}

/** Not through its stream, which may have a read in flight at any moment. */
async function* readFile(fd: number, stop: AbortSignal): AsyncGenerator<Buffer> {
  while (!stop.aborted) {
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
    const { bytesRead } = await promisify(read)(fd, chunk, 0, CHUNK_BYTES, null)
    if (bytesRead === 0) return
    yield chunk.subarray(0, bytesRead)
  }
}

/** What a stream buffers meanwhile becomes the next batches, so no timer is needed. */
async function* readStream(input: Readable, stop: AbortSignal): AsyncGenerator<Buffer> {
  const buffered: Buffer[] = []
  const takeBuffered = (): void => {
    for (let chunk: unknown; (chunk = input.read()) !== null;) buffered.push(chunk as Buffer)
    input.destroy()
  }
  if (stop.aborted) takeBuffered()
  stop.addEventListener('abort', takeBuffered)
  try {
    yield* input as AsyncIterable<Buffer>
  } catch (error) {
    if (!stop.aborted) throw error
  } finally {
    stop.removeEventListener('abort', takeBuffered)
  }
  yield* buffered
}

/** Reads single bytes, so that the next reader of the input begins with a whole line. Undefined if the end is not there yet. */
function readRestOfLine({ fd, isTTY }: Input): Buffer | undefined {
  // A terminal would block. A pipe throws EAGAIN.
  if (fd === undefined || isTTY === true) return undefined
  const rest = Buffer.alloc(CHUNK_BYTES)
  try {
    for (let at = 0; at < rest.length; at++) {
      if (readSync(fd, rest, at, 1, null) === 0) return rest.subarray(0, at)
      if (rest[at] === LINE_FEED) return rest.subarray(0, at + 1)
    }
  } catch {
    // The caller reports the line.
  }
  return undefined
}

/** The last byte may be the CR of a line end. */
function isTooLong(bytes: number): boolean {
  return bytes > VALUE_BYTES_MAX + 1
}

function* splitIntoLineBatches(bytes: Buffer): Generator<Buffer[]> {
  let batch: Buffer[] = []
  for (const line of splitLines(bytes)) {
    if (batch.push(line) < BATCH_VALUES) continue
    yield batch
    batch = []
  }
  if (batch.length > 0) yield batch
}
