/**
 * Turns the bytes of every file into UTF-8: gzip is unpacked, and the encoding that a byte-order mark or the user names is
 * converted. Other archives are refused with their name. Other bytes pass unchanged, because a snapshot of Redis is no text.
 */
import { Readable, pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'

import { badFileError } from './file-key.ts'
import { encodingByMark } from '../util/decode-text.ts'

export type Chunks = AsyncIterable<Buffer>

/** Enough bytes to recognise every kind below. */
const SIGNATURE_BYTES = 10

/** In hexadecimal. Each is long enough that no file of text begins with it. */
const ARCHIVES = {
  'a zip archive or a spreadsheet': /^504b0304/,
  'compressed with zstd': /^28b52ffd/,
  'compressed with xz': /^fd377a585a/,
  'compressed with bzip2': /^425a683[1-9](?:314159265359|177245385090)/,
}

export async function* decodeToUtf8(input: Chunks, named?: string): Chunks {
  const { head, all } = await peek(input, (bytes) => bytes.length >= SIGNATURE_BYTES)
  const signature = head.toString('hex', 0, SIGNATURE_BYTES)
  for (const [name, pattern] of Object.entries(ARCHIVES)) {
    if (pattern.test(signature))
      throw badFileError(
        `it is ${name}: unpack it first, or save it as text; gzip is read as it is`,
      )
  }
  const encoding = encodingByMark(head) ?? named
  if (signature.startsWith('1f8b')) yield* decodeToUtf8(gunzipChunks(all), named)
  else yield* encoding === undefined ? all : transcodeToUtf8(all, encoding)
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

async function* transcodeToUtf8(chunks: Chunks, encoding: string): Chunks {
  const decoder = new TextDecoder(encoding, { fatal: true })
  try {
    for await (const chunk of chunks) yield Buffer.from(decoder.decode(chunk, { stream: true }))
    yield Buffer.from(decoder.decode())
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause
    throw badFileError(
      `the ${encoding.toUpperCase()} text is incomplete or damaged: save it as UTF-8`,
    )
  }
}
