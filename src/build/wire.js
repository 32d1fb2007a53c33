/** Generates the codec of the peer messages. It runs before the compiler in `npm run build`, so it is plain JavaScript. */
import { readFile, writeFile } from 'node:fs/promises'
import { generate } from 'protons'

const CODEC = 'src/core/wire/messages.ts'
const HEADER =
  '// @ts-nocheck: generated from messages.proto; the generator does not know exactOptionalPropertyTypes\n'
const ALLOC_IMPORT = /^import .* from 'uint8arrays\/alloc'$/m

await generate('src/core/wire/messages.proto', {})
// The decoder allocates an empty default for each field of bytes. One can serve them all.
const code = (await readFile(CODEC, 'utf8')).replaceAll('uint8ArrayAlloc(0)', 'NO_BYTES')
await writeFile(CODEC, HEADER + code.replace(ALLOC_IMPORT, 'const NO_BYTES = new Uint8Array(0)'))
