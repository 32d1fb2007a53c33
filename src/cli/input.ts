/** Reads standard input or a request body into memory. */
import { createInterface } from 'node:readline'

/** Asks on standard error. Anything but yes is no, also the end of the input. */
export async function confirm(question: string): Promise<boolean> {
  process.stderr.write(`hearsay: ${question} [y/N] `)
  for await (const line of createInterface({ input: process.stdin }))
    return /^y(es)?$/i.test(line.trim())
  process.stderr.write('\n')
  return false
}

/** Undefined as soon as the stream has more than `bytesMax` bytes. */
export async function readAtMost(
  stream: AsyncIterable<Buffer>,
  bytesMax: number,
): Promise<Buffer | undefined> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of stream) {
    length += chunk.length
    if (length > bytesMax) return undefined
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
