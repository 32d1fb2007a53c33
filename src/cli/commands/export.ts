import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { KEY_BYTES_MAX } from '../../api/limits.ts'
import { parseKey } from '../options/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { print, say, warnIfIncomplete } from '../output/output.ts'
import { writeOutputFile } from '../output/output-file.ts'
import type { Write } from '../output/output-file.ts'
import { Progress } from '../output/progress.ts'
import { count } from '../../text/quantities.ts'

interface Options extends GlobalOptions {
  prefix?: string
}

const LINE_FEED = 0x0a

export function exportCommand(): Command {
  const command = new Command('export')
    .description('write every key with all its values, one JSON object per line')
    .argument('[file]', '"-", the default, is standard output', '-')
    .option('--prefix <prefix>', 'only the keys that "list PREFIX" shows')
    .action(async (file: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      const prefix = parseKey(options.prefix ?? '', 'text', '--prefix')
      await withClient(options, (client) => runExport(client, file, prefix))
    })
    .addHelpText(
      'after',
      `
The export keeps expiry times and concurrent values, and "import" reads them. A
new file gets its name when it is complete, and only you can read it. Links are
followed, and pipes and devices are written to. The export is no snapshot: a key
that changes meanwhile is written with its value at that time.

If concurrent writes gave a key several types, only the type that "get" shows is
written. "get --all" shows the others, and "hearsay backup" keeps them.`,
    )
  return withExamples(command, [
    'hearsay export backup.ndjson',
    'hearsay export --prefix shop/ shop.ndjson',
    'hearsay export | gzip > backup.ndjson.gz',
    "hearsay export | jq -r 'select(.siblings | length > 1) | .key'    # keys with concurrent values",
  ])
}

async function runExport(client: ControlClient, file: string, prefix: Uint8Array): Promise<void> {
  if (file === '-') {
    await writeKeys(client, print, prefix)
    return
  }
  const keys = await writeOutputFile(file, (write) => writeKeys(client, write, prefix))
  say(`exported ${count(keys, 'key')} to ${file}`)
}

async function writeKeys(client: ControlClient, write: Write, prefix: Uint8Array): Promise<number> {
  const bytes = await client.exportBytes()
  warnIfIncomplete(bytes.completeness)
  const bar = process.stderr.isTTY && !process.stdout.isTTY
  const total = bar && prefix.length === 0 ? (await client.status()).keys : undefined
  const progress = bar ? new Progress('exporting', total) : undefined
  const counter = new KeyCounter()
  try {
    for await (const chunk of prefix.length === 0 ? bytes : linesWithPrefix(bytes, prefix)) {
      await write(chunk)
      counter.add(chunk)
      progress?.at(counter.keys, counter.keys)
    }
  } finally {
    progress?.stop()
  }
  return counter.keys
}

/** Each line begins with its key. */
const LINE_KEY = /^\{"key(Base64)?":("(?:[^"\\]|\\.)*")/
/** Holds the longest key, with each byte escaped as \u0000. */
const HEAD_BYTES = 6 * KEY_BYTES_MAX + 32

/** The daemon exports only the whole map. A line can be longer than a string, so only its beginning is held. */
async function* linesWithPrefix(
  chunks: AsyncIterable<Uint8Array>,
  prefix: Uint8Array,
): AsyncGenerator<Uint8Array> {
  let head: Uint8Array = new Uint8Array(0)
  /** Undefined until the key of the current line is known. */
  let isWanted: boolean | undefined
  for await (const chunk of chunks) {
    const wanted: Uint8Array[] = []
    for (let at = 0; at < chunk.length;) {
      const end = chunk.indexOf(LINE_FEED, at) + 1
      let part = chunk.subarray(at, (at = end === 0 ? chunk.length : end))
      if (isWanted === undefined) {
        part = head = Buffer.concat([head, part])
        if (end === 0 && head.length < HEAD_BYTES) continue
        isWanted = Buffer.compare(keyOfLine(head).subarray(0, prefix.length), prefix) === 0
        head = new Uint8Array(0)
      }
      if (isWanted) wanted.push(part)
      if (end !== 0) isWanted = undefined
    }
    if (wanted.length > 0) yield Buffer.concat(wanted)
  }
}

function keyOfLine(head: Uint8Array): Buffer {
  const [, base64, json = '""'] =
    LINE_KEY.exec(Buffer.from(head.subarray(0, HEAD_BYTES)).toString()) ?? []
  return Buffer.from(JSON.parse(json) as string, base64 === undefined ? 'utf8' : 'base64')
}

/** How the lines of a large collection end, except its first. */
const CONTINUED = Buffer.from(',"continued":true}\n')

/** Counts the keys of an export without parsing it. */
export class KeyCounter {
  keys = 0
  /** The last bytes so far: a chunk can end anywhere. */
  #tail = Buffer.alloc(0)

  add(chunk: Uint8Array): void {
    const bytes = Buffer.concat([this.#tail, chunk])
    this.keys += occurrences(bytes, LINE_FEED, this.#tail.length) - occurrences(bytes, CONTINUED, 0)
    this.#tail = bytes.subarray(1 - CONTINUED.length)
  }
}

function occurrences(bytes: Buffer, of: Buffer | number, from: number): number {
  let found = 0
  for (let at = bytes.indexOf(of, from); at !== -1; at = bytes.indexOf(of, at + 1)) found++
  return found
}
