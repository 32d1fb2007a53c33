/** Reads lines of any bytes in batches, with bounded memory. */
import { PassThrough, pipeline } from 'node:stream'
import type { Readable } from 'node:stream'

import { VALUE_BYTES_MAX } from '../api/limits.ts'
import { BATCH_VALUES } from '../control/client/producer.ts'
import { LINE_FEED, splitLines } from '../control/format/append.ts'

/** Input that is buffered while the consumer is busy. It becomes the next batches, so no timer is needed. */
const READ_AHEAD_BYTES = 256 * 1024

/** Yields lines as soon as they are complete, and `too-long` in the place of one that no value can hold. */
export async function* readLineBatches(input: Readable): AsyncGenerator<Buffer[] | 'too-long'> {
  // An error of the input destroys the buffer, so the loop throws it.
  const buffered = pipeline(input, new PassThrough({ highWaterMark: READ_AHEAD_BYTES }), () => {})
  let unfinished: Buffer[] = []
  let unfinishedBytes = 0
  for await (let chunk of buffered as AsyncIterable<Buffer>) {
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
  if (isTooLong(unfinishedBytes)) yield 'too-long'
  else yield* splitIntoLineBatches(Buffer.concat(unfinished))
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
