/** Generates the codec of the peer messages. It runs before the compiler in `npm run build`, so it is plain JavaScript. */
import { readFile, writeFile } from 'node:fs/promises'
import { generate } from 'protons'

const CODEC = 'src/core/wire/messages.ts'
const HEADER =
  '// @ts-nocheck: generated from messages.proto; the generator does not know exactOptionalPropertyTypes\n'

await generate('src/core/wire/messages.proto', {})
await writeFile(CODEC, HEADER + (await readFile(CODEC, 'utf8')))
