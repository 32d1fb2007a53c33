/** Reads a file as `import` does, and returns its keys or its refusal as text. */
import assert from 'node:assert/strict'
import { BadLine, LeftOut } from '../../../src/cli/import/file-key.ts'
import { readKeys } from '../../../src/cli/import/read-file.ts'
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

export async function read(content: string | Uint8Array, size = 1000): Promise<Read> {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content
  const leftOut = new LeftOut()
  const { form, keys } = await readKeys(pieces(bytes, size), leftOut)
  const found: Read = { form, keys: {}, lines: [], leftOut: [] }
  for await (const { line, key } of keys) {
    const values = key.siblings.map(({ value }) => Buffer.from(value).toString())
    found.keys[Buffer.from(key.key).toString()] = values.join('|')
    found.lines.push(line)
  }
  found.leftOut = Array.from(leftOut.counts, ({ one, count }) => `${count} ${one}`)
  return found
}

export async function refusal(
  content: string | Uint8Array,
): Promise<{ line?: number; message: string }> {
  try {
    await read(content)
  } catch (error) {
    assert(error instanceof HearsayError, String(error))
    assert.equal(error.code, 'BAD_IMPORT_LINE')
    return { message: error.message, ...(error instanceof BadLine ? { line: error.line } : {}) }
  }
  throw new assert.AssertionError({ message: `taken: ${String(content)}` })
}
