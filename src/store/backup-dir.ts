/**
 * A backup: a directory with a store of the usual layout and a manifest.
 *
 * | name            | what                                                                                           |
 * |-----------------|------------------------------------------------------------------------------------------------|
 * | `store/`        | the records, in a store like that of a data directory                                          |
 * | `store.N/`      | the same for each further map, by its place in the manifest, from 1                            |
 * | `identity.key`  | the peer's private key, only where it was asked for                                            |
 * | `roster.json`   | of a member with a roster; with the secrets of its tickets only where they were asked for      |
 * | `*.key`         | `network.key` and `admin.key`, only where they were asked for                                  |
 * | `manifest.json` | of which map, of when, how much, and a checksum over all records; written last, so that a      |
 * |                 | directory without it is no backup                                                              |
 *
 * A member's `default` alone has a plain manifest, which every release reads. Any other backup has `{ format: 3, maps }`, with
 * one plain manifest for each map. Older releases refuse that: they would restore a part, or make a member of a reader's copy.
 *
 * The checksum is SHA-256 over every record in the order of keys. Key and value each come after their length (4 bytes,
 * big-endian). It needs no network key: everybody who has the backup can check whether it is complete.
 *
 * Reading changes nothing in the directory. It may be on a read-only medium, and belong to another user.
 */
import { createHash } from 'node:crypto'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import * as z from 'zod'
import type { BackupManifest } from '../api/daemon.ts'
import { HearsayError } from '../errors.ts'
import {
  errorCodeOf,
  isPermissionError,
  permissionErrorAdvice,
  unlessMissing,
} from './durable-files.ts'
import { openLevelStore } from './level-store.ts'
import { shallowCopyStore } from './store-copy.ts'
import type { Store, StoreRecord } from './store.ts'

export const MANIFEST_FILE = 'manifest.json'
export const IDENTITY_FILE = 'identity.key'

const MAPS_FORMAT = 3

/** The store of the map that has this place in the manifest. */
export const pathOfMapStore = (directory: string, mapIndex: number): string =>
  path.join(directory, mapIndex === 0 ? 'store' : `store.${mapIndex}`)

/** The contents of the manifest file. */
export function combineManifests(maps: readonly BackupManifest[]): object {
  const [only] = maps
  const isPlain = maps.length === 1 && only?.mapName === undefined && only?.role === undefined
  return isPlain ? only! : { format: MAPS_FORMAT, maps }
}

export class RecordsChecksum {
  readonly #hash = createHash('sha256')
  #records = 0

  get recordCount(): number {
    return this.#records
  }

  add({ key, value }: StoreRecord): void {
    this.#records++
    for (const bytes of [key, value]) this.#hash.update(encodeLengthPrefix(bytes)).update(bytes)
  }

  /** Hexadecimal; can be called once. */
  digest(): string {
    return this.#hash.digest('hex')
  }
}

function encodeLengthPrefix(bytes: Uint8Array): Uint8Array {
  const length = Buffer.allocUnsafe(4)
  length.writeUInt32BE(bytes.length)
  return length
}

const count = z.int().min(0)
const Manifest = z.object({
  format: z.literal([1, 2]),
  at: count,
  version: z.string(),
  name: z.string(),
  peerId: z.string(),
  cluster: z.string(),
  map: z.string(),
  completeness: z.union([
    z.object({ state: z.literal('complete') }),
    z.object({ state: z.literal('complete-as-of'), asOf: count }),
    z.object({ state: z.literal('syncing') }),
  ]),
  records: count,
  items: count,
  dots: count,
  actors: count,
  context: z.string(),
  fingerprint: z.string(),
  checksum: z.string(),
  mapName: z.string().exactOptional(),
  bytesMax: count.exactOptional(),
  role: z.enum(['writer', 'reader']).exactOptional(),
})
const Manifests = z.union([
  Manifest.transform((only) => [only]),
  z
    .object({ format: z.literal(MAPS_FORMAT), maps: z.array(Manifest).min(1) })
    .transform(({ maps }) => maps),
])

/** A map in a backup. */
export interface BackedUpMap {
  /** That of the backup. */
  directory: string
  place: number
  manifest: BackupManifest
}

/** Throws BAD_ARGUMENT, STORE_DAMAGED. */
export async function readBackupMaps(directory: string): Promise<BackedUpMap[]> {
  return (await readManifests(directory)).map((manifest, place) => ({ directory, place, manifest }))
}

async function makeTempDirectory(): Promise<string> {
  try {
    return await mkdtemp(path.join(tmpdir(), 'hearsay-restore-'))
  } catch (cause) {
    const message = `a backup is read in a temporary directory, but none can be made: ${(cause as Error).message}. Set TMPDIR to a writable directory`
    throw new HearsayError('BAD_ARGUMENT', message, { cause })
  }
}

/** One map of a backup, open for reading. */
export class Backup {
  readonly directory: string
  readonly manifest: BackupManifest
  /** A separate directory with links to the tables; `close` removes it. */
  readonly scratch: string
  readonly #store: Store

  private constructor(directory: string, manifest: BackupManifest, store: Store, scratch: string) {
    this.directory = directory
    this.manifest = manifest
    this.#store = store
    this.scratch = scratch
  }

  static async open({ directory, place, manifest }: BackedUpMap): Promise<Backup> {
    const scratch = await makeTempDirectory()
    try {
      await copyStoreOfBackup(pathOfMapStore(directory, place), scratch)
      return new Backup(directory, manifest, await openLevelStore(scratch), scratch)
    } catch (error) {
      await rm(scratch, { recursive: true, force: true })
      throw error
    }
  }

  /** Every record in ascending order of keys. Throws STORE_DAMAGED if the backup is not intact, at the latest at the end. */
  async *records(): AsyncGenerator<StoreRecord[]> {
    const checksum = new RecordsChecksum()
    const refuse = (what: string): never => {
      const { mapName } = this.manifest
      const where = mapName === undefined ? '' : ` in the map ${mapName}`
      throw new HearsayError(
        'STORE_DAMAGED',
        `the backup in ${this.directory} is damaged${where}: ${what}. Use another one`,
      )
    }
    for await (const records of this.#store.load(refuse)) {
      for (const record of records) checksum.add(record)
      yield records
    }
    const { records, checksum: expected } = this.manifest
    if (checksum.recordCount !== records) {
      refuse(`it has ${checksum.recordCount} records, but should have ${records}`)
    }
    if (checksum.digest() !== expected) refuse('its checksum is wrong')
  }

  async close(): Promise<void> {
    await this.#store.close()
    await rm(this.scratch, { recursive: true, force: true })
  }
}

/** Contents of the identity file; undefined if the backup was made without it. */
export function readBackupIdentity(directory: string): Promise<Uint8Array | undefined> {
  return unlessMissing(readFile(path.join(directory, IDENTITY_FILE)))
}

async function copyStoreOfBackup(from: string, to: string): Promise<void> {
  try {
    await shallowCopyStore(from, to)
  } catch (error) {
    const message = `the backup's ${from} cannot be read: ${(error as Error).message}`
    if (isPermissionError(error)) throw accessDeniedError(message, error)
    throw new HearsayError('STORE_DAMAGED', message, { cause: error })
  }
}

function accessDeniedError(message: string, cause: unknown): HearsayError {
  return new HearsayError('BAD_ARGUMENT', `${message}. ${permissionErrorAdvice()}`, { cause })
}

async function readManifests(directory: string): Promise<BackupManifest[]> {
  const file = path.join(directory, MANIFEST_FILE)
  let text: string
  try {
    text = await readFile(file, 'utf8')
  } catch (error) {
    if (isPermissionError(error))
      throw accessDeniedError(`${file} cannot be read: permission denied`, error)
    const what = errorCodeOf(error) === 'ENOENT' ? 'it is missing' : String(error)
    throw new HearsayError(
      'BAD_ARGUMENT',
      `${directory} is not a backup: it needs the file ${MANIFEST_FILE}: ${what}`,
      { cause: error },
    )
  }
  try {
    return Manifests.parse(JSON.parse(text))
  } catch (error) {
    throw new HearsayError(
      'STORE_DAMAGED',
      `${file} cannot be read: the backup is damaged, or a later version made it`,
      { cause: error },
    )
  }
}
