/**
 * Brings together the items of each key, of a backup and of a snapshot of the daemon. Both come in the
 * order of their dots and may not fit into memory, so a temporary LevelDB sorts them. They come back a
 * few keys at a time, in replicas, where they can be read as a daemon reads them.
 */
import { rmSync } from 'node:fs'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { userKeyOf } from '../../core/data-types/keys/subkeys.ts'
import type { Item } from '../../core/items/item.ts'
import { decodeRecordContent, ITEM_RECORD } from '../../core/map/records/record-layout.ts'
import { Replica } from '../../core/map/replica.ts'
import { deriveClusterIdentity } from '../../daemon/engine/cluster.ts'
import { HearsayError } from '../../errors.ts'
import { innermostErrorText } from '../../store/level-errors.ts'
import { openLevel } from '../../store/level-open.ts'
import type { Level } from '../../store/level-open.ts'
import type { StoreRecord } from '../../store/store.ts'
import { VALUE_FILE, ValueFile } from '../../store/value-file.ts'

const MiB = 1024 * 1024
/** A group ends before the key that exceeds one of these. A larger key is a group of its own. */
const GROUP = { entries: 4_096, bytes: 2 * MiB }
/** Beyond this much memory, the values of a large key move to a temporary file, as in a daemon. */
const RESIDENT_BYTES = 16 * MiB
const MEMTABLE_BYTES = 8 * MiB

/** The key of an entry is its escaped user key, two zeros, its tag, and its position in the input. */
const TAGS = { backup: 0, daemon: 1, note: 2 }
const POSITION_BYTES = 6
const ITEM_KEY = Uint8Array.of(ITEM_RECORD)

type Entry = [key: Uint8Array, value: Uint8Array]

/** All that was added of some keys. */
export interface KeyGroup {
  backup: Replica
  daemon: Replica
  /** In the order of their user keys. A later note has a higher position. */
  notes: { name: string; position: number }[]
}

/** A set of keys in constant memory: a Bloom filter with one hash. */
export class KeyFilter {
  readonly #bits = new Uint8Array(2 * MiB)
  isEmpty = true

  add(key: string): void {
    const hash = crc32(key)
    this.#bits[hash >>> 11]! |= 1 << (hash & 7)
    this.isEmpty = false
  }

  mayHave(key: string): boolean {
    const hash = crc32(key)
    return (this.#bits[hash >>> 11]! & (1 << (hash & 7))) !== 0
  }
}

/** Runs `task` with a sorter whose files are in `scratch`. */
export async function withKeySorter<T>(
  scratch: string,
  task: (sorter: KeySorter) => Promise<T>,
): Promise<T> {
  const level = await inScratch(scratch, openLevel(path.join(scratch, 'sorted'), MEMTABLE_BYTES))
  try {
    return await task(new KeySorter(level, scratch))
  } finally {
    await level.close()
  }
}

class KeySorter {
  /** The user keys that have notes. */
  readonly noted = new KeyFilter()
  readonly #level: Level
  readonly #scratch: string
  readonly #hash = deriveClusterIdentity(undefined).hash
  #unwritten: Entry[] = []
  #position = 0

  constructor(level: Level, scratch: string) {
    this.#level = level
    this.#scratch = scratch
  }

  async addItems(
    source: 'backup' | 'daemon',
    slices: AsyncIterable<StoreRecord[]> | Iterable<StoreRecord[]>,
    isWanted: (key: string, item: Item) => boolean,
  ): Promise<void> {
    for await (const records of slices) {
      for (const record of records) {
        const item = itemOf(record)
        if (item === undefined) continue
        const key = userKeyOf(item.key)
        if (isWanted(key, item)) this.#add(key, TAGS[source], record.value)
      }
      await this.writeIfDue(0)
    }
  }

  /** Adds an internal key to the notes of its group. It stays in memory until `writeIfDue`. */
  note(name: string): void {
    const key = userKeyOf(name)
    this.noted.add(key)
    this.#add(key, TAGS.note, Buffer.from(name, 'latin1'))
  }

  async writeIfDue(entriesMax = GROUP.entries): Promise<void> {
    if (this.#unwritten.length <= entriesMax) return
    const batch = this.#level.batch()
    for (const [key, value] of this.#unwritten.splice(0)) batch.put(key, value)
    await inScratch(this.#scratch, batch.write())
  }

  #add(key: string, tag: number, value: Uint8Array): void {
    const escaped = key.replaceAll('\0', '\0\xff')
    const bytes = Buffer.allocUnsafe(escaped.length + 3 + POSITION_BYTES)
    const end = bytes.write(`${escaped}\0\0`, 'latin1')
    bytes[end] = tag
    bytes.writeUIntBE(this.#position++, end + 1, POSITION_BYTES)
    this.#unwritten.push([bytes, value])
  }

  /** In the byte order of the user keys. */
  async *groups(): AsyncGenerator<KeyGroup> {
    for (let from: Uint8Array = Uint8Array.of(0); ;) {
      await this.writeIfDue(0)
      const entries: Entry[] = []
      let [bytes, isLast] = [0, true]
      for await (const slice of this.#read(from)) {
        for (const entry of slice) bytes += entry[0].length + entry[1].length
        entries.push(...slice)
        isLast = entries.length < GROUP.entries && bytes < GROUP.bytes
        if (!isLast) break
      }
      if (isLast) return yield await this.#load([entries])
      from = prefixOf(entries.at(-1)!)
      const whole = entries.filter(([key]) => Buffer.compare(key, from) < 0)
      if (whole.length > 0) yield await this.#load([whole])
      else {
        const end = Buffer.concat([from, Uint8Array.of(0xff)])
        yield await this.#load(this.#read(from, end))
        from = end
      }
    }
  }

  async *#read(gte: Uint8Array, lt?: Uint8Array): AsyncGenerator<Entry[]> {
    const range = { gte, ...(lt && { lt }), highWaterMarkBytes: GROUP.bytes / 4 }
    const iterator = this.#level.iterator(range)
    try {
      for (;;) {
        const slice = await inScratch(this.#scratch, iterator.nextv(GROUP.entries / 4))
        if (slice.length === 0) return
        yield slice
      }
    } finally {
      await iterator.close()
    }
  }

  /** Items must be staged in the order of their dots, so several slices may have only one key. */
  async #load(slices: AsyncIterable<Entry[]> | Iterable<Entry[]>): Promise<KeyGroup> {
    const group: KeyGroup = { backup: this.#newReplica(), daemon: this.#newReplica(), notes: [] }
    for await (const slice of slices) {
      const items: { position: number; to: Replica; value: Uint8Array }[] = []
      for (const [key, value] of slice) {
        const tag = key.at(-1 - POSITION_BYTES)
        const position = key.subarray(-POSITION_BYTES).reduce((sum, byte) => 256 * sum + byte, 0)
        if (tag === TAGS.note)
          group.notes.push({ name: Buffer.from(value).toString('latin1'), position })
        else items.push({ position, to: tag === TAGS.backup ? group.backup : group.daemon, value })
      }
      items.sort((a, b) => a.position - b.position)
      for (const { to, value } of items) to.stage(itemOf({ key: ITEM_KEY, value })!)
    }
    group.backup.load([])
    group.daemon.load([])
    return group
  }

  #newReplica(): Replica {
    const disk = createValueFile(this.#scratch)
    return new Replica(this.#hash, { disk, excessBytes: (bytes) => bytes - RESIDENT_BYTES })
  }
}

export type { KeySorter }

/** What the entries of one user key begin with. */
function prefixOf([key]: Entry): Uint8Array {
  return key.subarray(0, -1 - POSITION_BYTES)
}

function itemOf(record: StoreRecord): Item | undefined {
  const content = decodeRecordContent(record)
  return typeof content !== 'string' && 'item' in content ? content.item : undefined
}

function inScratch<T>(directory: string, work: Promise<T>): Promise<T> {
  return work.catch((cause: unknown) => {
    throw scratchError(directory, cause)
  })
}

function scratchError(directory: string, cause: unknown): HearsayError {
  const message = `the keys of the backup cannot be sorted in ${directory}: ${innermostErrorText(cause)}. Make room there, or set TMPDIR to another disk`
  return new HearsayError('STORE_FAILED', message, { cause })
}

function createValueFile(directory: string): ValueFile {
  return new ValueFile(directory, {
    // The open file needs no name, so the next one can have it.
    created: () => rmSync(path.join(directory, VALUE_FILE)),
    // What the disk refuses stays in memory.
    writeFailed: () => undefined,
    keepFailed: () => undefined,
    readFailed(cause) {
      throw scratchError(directory, cause)
    },
  })
}
