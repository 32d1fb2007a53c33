/** Empty or one-line files in the data directory, each of which says one thing to the next start. */
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { unlessMissing, writeFileAtomic } from './durable-files.ts'

/**
 * - `restored-at`: when a backup was last restored into this store, in wall-clock milliseconds.
 * - `awaits-fleet`: the store is from a backup, which has no member list, and no member has been met since.
 * - `duplicate`: the peer id under which this daemon was stopped, because another process had it too.
 */
type Marker = 'restored-at' | 'awaits-fleet' | 'duplicate'

export function writeMarker(directory: string, name: Marker, line = ''): Promise<void> {
  return writeFileAtomic(path.join(directory, name), line && `${line}\n`, 0o600)
}

/** Its line. Undefined if there is no such file. */
export async function readMarker(directory: string, name: Marker): Promise<string | undefined> {
  return (await unlessMissing(readFile(path.join(directory, name), 'utf8')))?.replace(/\n$/, '')
}

export function removeMarker(directory: string, name: Marker): Promise<void> {
  return rm(path.join(directory, name), { force: true })
}

/**
 * Garbage collection must know that the store may lack own writes. Undefined if there was no
 * restore, or if the file is damaged.
 */
export async function readRestoredAt(directory: string): Promise<number | undefined> {
  const line = await readMarker(directory, 'restored-at')
  return line !== undefined && /^\d{1,15}$/.test(line) ? Number(line) : undefined
}
