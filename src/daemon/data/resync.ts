/** The resync of a reader (L8 reader-divergence), as clients see it. */
import path from 'node:path'
import type { DaemonMap, EntryView, Resynced } from '../../api/daemon.ts'
import { userKeyOf } from '../../core/data-types/index.ts'
import { fromBinaryString } from '../../core/dots/bytes.ts'
import type { Item } from '../../core/items/item.ts'
import { HearsayError } from '../../errors.ts'
import { appendDurably } from '../../store/durable-files.ts'
import type { CoreDriver } from '../engine/core-driver.ts'

/** How long a resync waits for its member, and for the pull. */
const RESYNC_MS = 20_000

/** The file of dropped keys is written in pieces of about this size. */
const PIECE_BYTES = 4 * 1024 * 1024

/** The lines of a key in an export, in pieces, without the last line feed. */
export type ExportedLines = (map: DaemonMap, entry: EntryView) => Iterable<string>

const REFUSALS = {
  'no-member': ['TIMEOUT', 'no member has answered'],
  'member-incomplete': ['NOT_READY', 'its member is not complete, and may lack what it would drop'],
  'not-saved': ['STORE_FAILED', 'what it would drop could not be saved: check the disk'],
  'no-memory': [
    'MEMORY_FULL',
    'that takes about 1 KB of memory for each value: restart it with more memory for the resync',
  ],
  busy: ['BUSY', 'another resync is running'],
} as const

/** Throws TIMEOUT, NOT_READY, STORE_FAILED, MEMORY_FULL, BUSY. Nothing was dropped then. */
export async function resync(driver: Pick<CoreDriver, 'submitQuery'>): Promise<Resynced> {
  const { outcome, ...result } = (await driver.submitQuery({ type: 'resync', withinMs: RESYNC_MS }))
    .result
  if (outcome === 'resynced' || outcome === 'not-needed')
    return { ...result, changed: outcome === 'resynced' }
  const [code, reason] = REFUSALS[outcome]
  throw new HearsayError(code, `the reader has dropped nothing, because ${reason}`)
}

/** Saves the keys of these items as the reader shows them, in a file that `hearsay import` reads. Returns its path. */
export async function exportKeysToFile(
  map: DaemonMap & { path: string },
  items: readonly Item[],
  exportedLines: ExportedLines,
): Promise<string> {
  const file = path.join(map.path, `resync-${new Date().toISOString().replaceAll(':', '')}.jsonl`)
  let text = ''
  for (const key of new Set(items.map((item) => userKeyOf(item.key)))) {
    const entry = map.get(fromBinaryString(key))
    if (entry === undefined) continue
    for (const piece of exportedLines(map, entry)) {
      text += piece
      if (text.length < PIECE_BYTES) continue
      await appendDurably(file, text, 0o600)
      text = ''
    }
    text += '\n'
  }
  await appendDurably(file, text, 0o600)
  return file
}
