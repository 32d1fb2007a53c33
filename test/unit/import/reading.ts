/** Reads a file as `import` does, and returns its keys or its refusal as text. */
import assert from 'node:assert/strict'
import { BadLine, SkipReport } from '../../../src/import/file-key.ts'
import type { FileKeys, ReadOptions } from '../../../src/import/file-key.ts'
import { readKeys } from '../../../src/import/read-file.ts'
import { HearsayError } from '../../../src/errors.ts'

interface Read {
  form: string
  keys: Record<string, string>
  lines: number[]
  leftOut: string[]
}

/** Bytes in pieces of `size`, as a pipe may give them. */
export async function* pieces(bytes: Uint8Array, size: number): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += size) yield Buffer.from(bytes.subarray(at, at + size))
}

export async function read(
  content: string | Uint8Array,
  size = 1000,
  options: ReadOptions = {},
): Promise<Read> {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content
  const leftOut = new SkipReport()
  const { form, keys } = await readKeys(pieces(bytes, size), leftOut, options)
  const found: Read = { form, keys: {}, lines: [], leftOut: [] }
  for await (const { line, key } of keys) {
    const values = key.siblings.map(({ value }) => Buffer.from(value).toString())
    found.keys[Buffer.from(key.key).toString()] = values.join('|')
    found.lines.push(line)
  }
  found.leftOut = Array.from(leftOut.counts, ({ noun: one, count }) => `${count} ${one}`)
  return found
}

export async function refusal(
  content: string | Uint8Array,
  options: ReadOptions = {},
): Promise<{ line?: number; message: string }> {
  try {
    await read(content, 1000, options)
  } catch (error) {
    assert(error instanceof HearsayError, String(error))
    assert.equal(error.code, 'BAD_IMPORT_LINE')
    return { message: error.message, ...(error instanceof BadLine ? { line: error.line } : {}) }
  }
  throw new assert.AssertionError({ message: `taken: ${String(content)}` })
}

/** Strings as Latin-1, collections as sorted lists; with an expiry, the pair of value and expiry. */
export async function readRedis({ form, keys, close }: FileKeys, leftOut: SkipReport) {
  const found: Record<string, unknown> = {}
  const lines: number[] = []
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')
  let parts: string[] = []
  try {
    for await (const { line, key } of keys) {
      const [value] = key.siblings
      if (key.continued !== true) parts = []
      for (const { field, member, value: bytes, score } of key.parts ?? []) {
        if (key.kind === 'hash') parts.push(`${text(field!)}=${text(bytes!)}`)
        if (key.kind === 'set') parts.push(text(member!))
        if (key.kind === 'zset') parts.push(`${text(member!)}:${score}`)
        if (key.kind === 'list') parts.push(`${parts.length}:${text(bytes!)}`)
      }
      const shown = key.parts === undefined ? text(value!.value) : parts.sort()
      found[text(key.key)] = value?.expiresAt === undefined ? shown : [shown, value.expiresAt]
      lines.push(line)
    }
  } finally {
    close?.()
  }
  const missing = Array.from(leftOut.counts, ({ noun: one, why, count }) => `${count} ${one}${why}`)
  return { form, found, lines, leftOut: missing }
}
