/** When a backup was last restored into a data directory. Garbage collection must know that the store may lack own writes. */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { errorCodeOf, writeFileAtomic } from './durable-files.ts'

const FILE = 'restored-at'

export function writeRestoredAt(directory: string, wallMs: number): Promise<void> {
  return writeFileAtomic(path.join(directory, FILE), `${wallMs}\n`, 0o600)
}

/** Wall-clock milliseconds. Undefined if there was no restore, or if the file is damaged. */
export async function readRestoredAt(directory: string): Promise<number | undefined> {
  try {
    const text = await readFile(path.join(directory, FILE), 'utf8')
    return /^\d{1,15}\n$/.test(text) ? Number(text) : undefined
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw error
  }
}
