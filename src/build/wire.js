/** Generates the codec of the peer messages. It runs before the compiler in `npm run build`, so it is plain JavaScript. */
import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { generate } from 'protons'

const CODEC = 'src/core/wire/messages.ts'
const HEADER =
  '// @ts-nocheck: generated from messages.proto; the generator does not know exactOptionalPropertyTypes\n'
const ALLOC_IMPORT = /^import .* from 'uint8arrays\/alloc'$/m

await generate('src/core/wire/messages.proto', {})
// The decoder allocates an empty default for each field of bytes. One can serve them all.
const code = (await readFile(CODEC, 'utf8')).replaceAll('uint8ArrayAlloc(0)', 'NO_BYTES')
assert.match(code, ALLOC_IMPORT, 'protons generates other code than this script edits')
await writeFile(CODEC, HEADER + code.replace(ALLOC_IMPORT, 'const NO_BYTES = new Uint8Array(0)'))
