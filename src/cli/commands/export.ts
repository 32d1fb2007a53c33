import { Command } from 'commander'

import type { ControlClient, Stream } from '../../control/client/client.ts'
import { isPartial } from '../../control/format/headers.ts'
import type { KeyRange } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { parseKeyRange, withBoundOptions } from '../options/key-range.ts'
import type { KeyRangeOptions } from '../options/key-range.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { print, say, warnIfIncomplete } from '../output/output.ts'
import { linesWithPrefix } from '../output/export-filter.ts'
import { writeOutputFile } from '../output/output-file.ts'
import type { Write } from '../output/output-file.ts'
import { Progress } from '../output/progress.ts'
import { count } from '../../text/quantities.ts'

type Options = GlobalOptions & KeyRangeOptions

const LINE_FEED = 0x0a

export function exportCommand(): Command {
  const command = new Command('export')
    .description('write every key with all its values, one JSON object per line')
    .argument('[file]', '"-", the default, is standard output', '-')
    .option('--prefix <prefix>', 'only the keys that "list PREFIX" shows')
    .action(async (file: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      const range = parseKeyRange(options, 'text')
      await withClient(options, (client) => runExport(client, file, range))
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
  return withExamples(withBoundOptions(command), [
    'hearsay export backup.ndjson',
    'hearsay export --prefix shop/ shop.ndjson',
    'hearsay export | gzip > backup.ndjson.gz',
    "hearsay export | jq -r 'select(.siblings | length > 1) | .key'    # keys with concurrent values",
  ])
}

async function runExport(client: ControlClient, file: string, range: KeyRange): Promise<void> {
  if (file === '-') {
    await writeKeys(client, print, range)
    return
  }
  const keys = await writeOutputFile(file, (write) => writeKeys(client, write, range))
  say(`exported ${count(keys, 'key')} to ${file}`)
}

async function writeKeys(client: ControlClient, write: Write, range: KeyRange): Promise<number> {
  const bytes = await exportOf(client, range)
  warnIfIncomplete(bytes.completeness)
  const bar = process.stderr.isTTY && !process.stdout.isTTY
  const total = bar && !isPartial(range) ? (await client.status()).keys : undefined
  const progress = bar ? new Progress('exporting', total) : undefined
  const counter = new KeyCounter()
  try {
    for await (const chunk of bytes) {
      await write(chunk)
      counter.add(chunk)
      progress?.at(counter.keys, counter.keys)
    }
  } finally {
    progress?.stop()
  }
  return counter.keys
}

async function exportOf(client: ControlClient, range: KeyRange): Promise<Stream<Uint8Array>> {
  try {
    return await client.exportBytes(range)
  } catch (error) {
    const isRefused = error instanceof HearsayError && error.code === 'BAD_REQUEST'
    const { prefix, from, before } = range
    if (!isRefused || prefix === undefined || (from ?? before) !== undefined) throw error
    const whole = await client.exportBytes()
    return { ...whole, [Symbol.asyncIterator]: () => linesWithPrefix(whole, prefix) }
  }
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
