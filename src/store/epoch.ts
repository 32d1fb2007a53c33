/**
 * The epoch of a map's directory: it changes when a run may have shown commits that never reached
 * the disk (R18 sync-before-send).
 *
 * A watcher of that run may know a key of which the store has no trace. If its writer has deleted it meanwhile, no later change
 * names it. So a cursor counts only in its epoch, and such a watcher gets the whole map.
 *
 * The file has the epoch in hex. Without the file it is zero, as the cursors of earlier releases are. A run empties the file before
 * it shows the first such commit, and writes it again when it stops with everything on disk.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { errorCodeOf, writeFileAtomic } from './durable-files.ts'
import type { IoQueue } from './io-threads.ts'

const EPOCH_FILE = 'epoch'
const EPOCH_BYTES = 8
const EPOCH_LINE = /^[\da-f]{16}\n$/

export interface Epoch {
  readonly id: Uint8Array
  /** Whether a crash would end this epoch. The first call begins to make it so, and returns false. */
  endsAtCrash(): boolean
  /** Lets the next run continue this epoch. Call it last, and only if all that was shown is on disk. */
  keep(): Promise<void>
}

export async function readEpoch(directory: string, io: IoQueue = (task) => task()): Promise<Epoch> {
  const file = path.join(directory, EPOCH_FILE)
  const line = await readFile(file, 'latin1').catch((error: unknown) =>
    errorCodeOf(error) === 'ENOENT' ? `${'00'.repeat(EPOCH_BYTES)}\n` : '',
  )
  const isKept = EPOCH_LINE.test(line)
  const id = isKept ? Buffer.from(line.trimEnd(), 'hex') : randomBytes(EPOCH_BYTES)
  // A failure costs only speed, or a listing after the next start.
  const write = (text: string): Promise<boolean> =>
    io(() => writeFileAtomic(file, text, 0o600)).then(
      () => true,
      () => false,
    )
  let emptying: Promise<unknown> | undefined
  let isEmpty = false
  // A new epoch is saved at once, so that it outlasts the crash of a run that shows nothing early.
  if (!isKept) await write(`${id.toString('hex')}\n`)
  return {
    id,
    endsAtCrash() {
      emptying ??= write('').then((isWritten) => (isEmpty = isWritten))
      return isEmpty
    },
    async keep() {
      if (emptying === undefined) return
      await emptying
      isEmpty = false
      await write(`${id.toString('hex')}\n`)
    },
  }
}
