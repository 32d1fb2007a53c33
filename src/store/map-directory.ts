/**
 * The directories of named maps: `maps/ID` in the data directory, where ID is the map's id in hexadecimal. A name would not do,
 * because some file systems ignore case.
 *
 * Each has a `store/` and perhaps an `image`, as the data directory has, and `map.json`. The lock of the data directory covers them.
 */
import { readdir, rename, rm } from 'node:fs/promises'
import path from 'node:path'
import * as z from 'zod'
import { HearsayError } from '../errors.ts'
import { makeDirectory, sweepTemporaryFiles, unlessMissing } from './durable-files.ts'
import { queueIo } from './io-threads.ts'
import { StateFile } from './state-file.ts'
import type { StoreResourceShare } from './store-budget.ts'
import {
  NEW_STORE_DIRECTORY,
  OpenStoreDirectory,
  openStoreIfReadOnly,
  openStoreIn,
} from './store-directory.ts'
import type { StoreDirectory } from './store-directory.ts'
import { readEpoch } from './epoch.ts'

const MAPS_DIRECTORY = 'maps'
const METADATA_FILE = 'map.json'
const DROPPED_SUFFIX = '.dropped'
const DIRECTORY_MODE = 0o700

const MapMetadata = z.object({
  name: z.string(),
  /** In which role the store was last opened. */
  role: z.enum(['member', 'writer', 'reader']),
  /** How many of the roster's resync records a reader has obeyed. A former writer owes one more, so it has -1. */
  resyncs: z.number().int(),
  /** The size that the map had in the backup from which it was restored. */
  restoredBytesMax: z.number().int().optional(),
})
export type MapMetadata = z.infer<typeof MapMetadata>

export const mapPath = (data: string, id: Uint8Array): string =>
  path.join(data, MAPS_DIRECTORY, Buffer.from(id).toString('hex'))

/**
 * Opens the directory of a named map, and creates it if it is missing. `takeShare`: see
 * `StoreResourceBudget.allocateToStore`.
 */
export async function openMapDirectory(
  at: string,
  takeShare?: () => StoreResourceShare,
): Promise<StoreDirectory> {
  const isNew = await makeDirectory(at, DIRECTORY_MODE)
  const open = () => openStoreIn(at, takeShare)
  const readOnly = await openStoreIfReadOnly(at)
  if (!isNew && readOnly === undefined) await sweepTemporaryFiles(at)
  const epoch = await readEpoch(at, queueIo)
  const directory = new OpenStoreDirectory(
    { path: at, epoch, store: readOnly ?? (await open()) },
    open,
  )
  // After the opening, which finishes a replacement that was complete.
  await rm(path.join(at, NEW_STORE_DIRECTORY), { recursive: true, force: true }).catch(() => {})
  return directory
}

async function listDirectories(maps: string): Promise<string[]> {
  return (await unlessMissing(readdir(maps))) ?? []
}

export async function listMapDirectories(data: string): Promise<string[]> {
  const maps = path.join(data, MAPS_DIRECTORY)
  return (await listDirectories(maps)).map((name) => path.join(maps, name))
}

/** The maps in a data directory, except those with these ids. */
export async function findStoredMaps(
  data: string,
  except: Iterable<Uint8Array>,
): Promise<(MapMetadata & { at: string })[]> {
  const maps = path.join(data, MAPS_DIRECTORY)
  const skipped = new Set(Array.from(except, (id) => mapPath(data, id)))
  const found = []
  for (const entry of await listDirectories(maps)) {
    const at = path.join(maps, entry)
    if (skipped.has(at) || !/^[\da-f]+$/.test(entry)) continue
    const note = await readMapMetadata(at)
    if (note !== undefined) found.push({ at, ...note })
  }
  return found
}

/** Deletes these maps. Each is renamed first, so a crash leaves no half store under its id. */
export async function removeMapDirectories(data: string, ids: Iterable<Uint8Array>): Promise<void> {
  const maps = path.join(data, MAPS_DIRECTORY)
  const names = await listDirectories(maps)
  const dropped = new Set(Array.from(ids, (id) => path.basename(mapPath(data, id))))
  for (const name of names) {
    const at = path.join(maps, name)
    if (dropped.has(name)) await rename(at, at + DROPPED_SUFFIX)
    else if (!name.endsWith(DROPPED_SUFFIX)) continue
    await rm(dropped.has(name) ? at + DROPPED_SUFFIX : at, { recursive: true, force: true })
  }
}

/** Undefined if the directory has no note yet. Throws STORE_DAMAGED. */
export function readMapMetadata(at: string): Promise<MapMetadata | undefined> {
  const file = mapMetadataFile(at)
  return file.read((cause) => {
    const message = `${file.path} cannot be read. Delete it: it is written again`
    throw new HearsayError('STORE_DAMAGED', message, { cause })
  })
}

export function writeMapMetadata(at: string, note: MapMetadata): Promise<void> {
  return mapMetadataFile(at).write(note)
}

function mapMetadataFile(at: string): StateFile<MapMetadata> {
  return new StateFile(path.join(at, METADATA_FILE), {
    decode: (json) => MapMetadata.parse(json),
    encode: (note) => `${JSON.stringify(note)}\n`,
  })
}
