import { Readable } from 'node:stream'
import { Command } from 'commander'

import type { ControlClient, Stream } from '../../control/client/client.ts'
import { isKeyRangeRestricted } from '../../control/format/headers.ts'
import type { Completeness } from '../../api/daemon.ts'
import { matchesMapPattern } from '../../api/maps.ts'
import { HearsayError } from '../../errors.ts'
import { parseKeyRange, withKeyRangeOptions } from '../options/key-range.ts'
import type { KeyRangeOptions } from '../options/key-range.ts'
import { daemonAddress, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { afterFirstSync, parseFirstSyncTimeout } from '../first-sync.ts'
import { print, printToStderr, warnIfNotFullySynced } from '../../terminal/output.ts'
import { writeOutputFile } from '../output/output-file.ts'
import type { Write } from '../output/output-file.ts'
import { Progress } from '../output/progress.ts'
import { formatCount } from '../../text/quantities.ts'

type Options = GlobalOptions & KeyRangeOptions & { allowIncomplete?: boolean; timeout?: string }

type Open = (client: ControlClient) => Promise<Stream<Uint8Array>>

const LINE_FEED = 0x0a

export function exportCommand(): Command {
  const command = new Command('export')
    .description('write every key with all its values, one JSON object per line')
    .argument('[file]', '"-", the default, is standard output', '-')
    .option('--prefix <prefix>', 'only the keys that "list PREFIX" shows')
    .option('--allow-incomplete', 'do not wait for the first sync, and leave out hidden types')
    .option('--timeout <duration>', 'how long to wait for a daemon that is syncing (1m)')
    .action(async (file: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      const range = { ...parseKeyRange(options, 'text'), allowIncomplete: options.allowIncomplete }
      const timeoutMs = parseFirstSyncTimeout(options.timeout)
      const open: Open = (client) => afterFirstSync(() => client.exportBytes(range), timeoutMs)
      const chosen = { ...options, takesPattern: true }
      const { map } = daemonAddress(chosen)
      await withClient(chosen, (client) =>
        runExport(file, (write) =>
          map?.endsWith('*') === true
            ? writeMaps(client, map, write, open)
            : writeKeys(client, write, open, isKeyRangeRestricted(range)),
        ),
      )
    })
    .addHelpText(
      'after',
      `
The export keeps expiry times and concurrent values, and "import" reads them. A
new file gets its name when it is complete, and only you can read it. Links are
followed, and pipes and devices are written to. The export is no snapshot: a key
that changes meanwhile is written with its value at that time. It waits for the
first sync of a new daemon; after --timeout the exit code is 5.

If concurrent writes gave a key several types, the export fails and names the
key. --allow-incomplete writes only the type that "get" shows. "get --all" shows
the others, and "hearsay backup" keeps them.

With a pattern in --map, all maps that match are written, and each line names
its map in the field "map". "import" takes the lines of one map, without it.`,
    )
  return withExamples(withKeyRangeOptions(command), [
    'hearsay export backup.ndjson',
    'hearsay export --prefix shop/ shop.ndjson',
    "hearsay --map 'pump-*' export pumps.ndjson",
    'hearsay export | gzip > backup.ndjson.gz',
    "hearsay export | jq -r 'select(.siblings | length > 1) | .key'    # keys with concurrent values",
  ])
}

async function runExport(file: string, fill: (write: Write) => Promise<number>): Promise<void> {
  if (file === '-') {
    await fill(print)
    return
  }
  const keys = await writeOutputFile(file, fill)
  printToStderr(`exported ${formatCount(keys, 'key')} to ${file}`)
}

/** Throws NO_SUCH_MAP. */
async function writeMaps(
  client: ControlClient,
  pattern: string,
  write: Write,
  open: Open,
): Promise<number> {
  // Loaded only here, because their schemas would slow down the start of every command.
  const { addMapNameToLines } = await import('../../control/server/many-maps.ts')
  const { worstCompleteness } = await import('../../api/status.ts')
  const names = (await client.mapNames()).filter((name) => matchesMapPattern(pattern, name)).sort()
  if (names.length === 0) {
    const message = `no map here matches ${JSON.stringify(pattern)}: "hearsay map list" shows all`
    throw new HearsayError('NO_SUCH_MAP', message)
  }
  const counter = new KeyCounter()
  const states: Completeness[] = []
  for (const name of names) {
    const bytes = await open(client.map(name))
    states.push(bytes.completeness)
    const lines = Readable.from(bytes, { objectMode: false }).setEncoding('utf8')
    for await (const text of addMapNameToLines(name, lines)) {
      const chunk = Buffer.from(text)
      await write(chunk)
      counter.add(chunk)
    }
  }
  warnIfNotFullySynced(worstCompleteness(states.map((state) => ({ completeness: () => state }))))
  return counter.keys
}

async function writeKeys(
  client: ControlClient,
  write: Write,
  open: Open,
  isRange: boolean,
): Promise<number> {
  const bytes = await open(client)
  warnIfNotFullySynced(bytes.completeness)
  const bar = process.stderr.isTTY && !process.stdout.isTTY
  const total = bar && !isRange ? (await client.status()).keys : undefined
  const progress = bar ? new Progress('exporting', total) : undefined
  const counter = new KeyCounter()
  try {
    for await (const chunk of bytes) {
      await write(chunk)
      counter.add(chunk)
      progress?.update(counter.keys, counter.keys)
    }
  } finally {
    progress?.stop()
  }
  return counter.keys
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
    this.keys +=
      countOccurrences(bytes, LINE_FEED, this.#tail.length) - countOccurrences(bytes, CONTINUED, 0)
    this.#tail = bytes.subarray(1 - CONTINUED.length)
  }
}

function countOccurrences(bytes: Buffer, of: Buffer | number, from: number): number {
  let found = 0
  for (let at = bytes.indexOf(of, from); at !== -1; at = bytes.indexOf(of, at + 1)) found++
  return found
}
