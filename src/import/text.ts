/**
 * Turns the bytes of every file into UTF-8 text: gzip is unpacked, UTF-16 is converted, a byte-order mark is skipped. Other
 * archives are refused with their name.
 *
 * Text in an older code page is converted only if the user names it, because nothing in the file says which one it is.
 */
import { Readable, pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'

import { badFileError } from './file-key.ts'

export type Chunks = AsyncIterable<Buffer>

/** Enough bytes to recognise every kind below. */
const MARK_BYTES = 6

const ARCHIVES: [name: string, mark: number[]][] = [
  ['a zip archive or a spreadsheet', [0x50, 0x4b, 0x03, 0x04]],
  ['compressed with zstd', [0x28, 0xb5, 0x2f, 0xfd]],
  ['compressed with xz', [0xfd, 0x37, 0x7a, 0x58, 0x5a]],
  ['compressed with bzip2', [0x42, 0x5a, 0x68]],
]

export async function* decodeToUtf8(input: Chunks, encoding?: string): Chunks {
  const { head, all } = await peek(input, (bytes) => bytes.length >= MARK_BYTES)
  const begins = (...mark: number[]): boolean => mark.every((byte, i) => head[i] === byte)
  if (begins(0x1f, 0x8b)) yield* decodeToUtf8(gunzipChunks(all), encoding)
  else if (begins(0xef, 0xbb, 0xbf)) yield* skipBytes(3, all)
  else if (begins(0xff, 0xfe) || (head[0] !== 0 && head[1] === 0 && head[3] === 0)) {
    yield* transcodeToUtf8(all, 'utf-16le')
  } else if (begins(0xfe, 0xff) || (head[0] === 0 && head[1] !== 0 && head[2] === 0)) {
    yield* transcodeToUtf8(all, 'utf-16be')
  } else {
    const archive = ARCHIVES.find(([, mark]) => begins(...mark))
    if (archive !== undefined) {
      throw badFileError(
        `it is ${archive[0]}: unpack it first, or save it as text; gzip is read as it is`,
      )
    }
    yield* encoding === undefined ? all : transcodeToUtf8(all, encoding)
  }
}

/** Reads the beginning until there is enough of it or the file ends. Returns it together with the rest. */
export async function peek(
  input: Chunks,
  enough: (head: Buffer) => boolean,
): Promise<{ head: Buffer; all: Chunks }> {
  const rest = input[Symbol.asyncIterator]()
  let head: Buffer = Buffer.alloc(0)
  let ended = false
  while (!ended && !enough(head)) {
    const next = await rest.next()
    if (next.done === true) ended = true
    else head = head.length === 0 ? next.value : Buffer.concat([head, next.value])
  }
  async function* yieldPeekedThenUnreadChunks(): Chunks {
    try {
      if (head.length > 0) yield head
      if (ended) return
      for (;;) {
        const next = await rest.next()
        if (next.done === true) return
        yield next.value
      }
    } finally {
      await rest.return?.()
    }
  }
  return { head, all: yieldPeekedThenUnreadChunks() }
}

async function* gunzipChunks(packed: Chunks): Chunks {
  const gunzip = createGunzip()
  // An error of the source or of the unpacking is thrown in this loop.
  pipeline(Readable.from(packed), gunzip, () => undefined)
  try {
    for await (const chunk of gunzip) yield chunk as Buffer
  } catch (cause) {
    if (!String((cause as NodeJS.ErrnoException).code).startsWith('Z_')) throw cause
    throw badFileError('the gzip file is incomplete or damaged')
  }
}

async function* skipBytes(bytes: number, chunks: Chunks): Chunks {
  let left = bytes
  for await (const chunk of chunks) {
    yield chunk.subarray(left)
    left = Math.max(0, left - chunk.length)
  }
}

async function* transcodeToUtf8(chunks: Chunks, encoding: string): Chunks {
  const decoder = new TextDecoder(encoding, { fatal: true })
  try {
    for await (const chunk of chunks) yield Buffer.from(decoder.decode(chunk, { stream: true }))
    yield Buffer.from(decoder.decode())
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause
    const name = encoding.startsWith('utf-16') ? 'UTF-16' : encoding
    throw badFileError(`the ${name} text is incomplete or damaged: save it as UTF-8`)
  }
}
