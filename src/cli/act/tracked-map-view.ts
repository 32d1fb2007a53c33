/** Reads keys and remembers their values, so that it can tell a change from a TTL renewal. */
import type {
  ControlClient,
  DelimitedListOptions,
  ListedFolder,
  ListedKey,
} from '../../control/client/client.ts'
import type { Stream } from '../../control/client/requests.ts'
import type { JsonObject } from '../../control/format/json.ts'
import { parseElementJson } from '../../control/format/collection-json.ts'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection, Part } from '../../api/data-types.ts'
import type { Completeness, RangeOptions, SiblingView, WatchEvent } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { latin1Of } from '../../util/latin1.ts'
import { formatByteSize } from '../../text/quantities.ts'

/** A view is held in memory as a whole. */
const VIEW_BYTES_MAX = 256 * 1024 * 1024
const NO_BYTES = new Uint8Array()

/** A key with the value that `get` shows. */
export interface Item {
  key: Uint8Array
  kind: SiblingView['kind']
  /** Empty for a collection. */
  value: Uint8Array
  parts?: Part[]
  /** It stands for all keys that begin with `key`. */
  isFolder?: true
}

/** Reads throw NOT_HERE_YET while the daemon is syncing. In the maps, keys are bytes as Latin-1. */
export class TrackedMapView {
  readonly #client: ControlClient
  readonly #lists = new Map<string, Map<string, Item>>()
  readonly #keys = new Map<string, Item | undefined>()
  /** The prefixes of queries. Any change under one may change its result, also that of a key that it left out. */
  readonly #queried = new Set<string>()
  #bytes = 0
  #name: string | undefined

  constructor(client: ControlClient) {
    this.#client = client
  }

  /** Watches of these prefixes see every change of what was read. */
  get prefixesToWatch(): string[] {
    return [...this.#lists.keys(), ...this.#keys.keys(), ...this.#queried]
  }

  /** The keys with a prefix, in their order. */
  async list(prefix: Uint8Array): Promise<Item[]> {
    let items = this.#lists.get(latin1Of(prefix))
    if (items === undefined) {
      items = new Map()
      const listed = await this.#collectStream(
        this.#client.list({ prefix, values: true }),
        listEntryBytes,
      )
      for (const { key, kind = 'register', value = NO_BYTES } of listed) {
        const item = await this.#loadCollectionElements({ key, kind, value })
        if (item !== undefined) items.set(latin1Of(key), item)
      }
      this.#lists.set(latin1Of(prefix), items)
    }
    return [...items.values()]
  }

  /** Some of the keys with a prefix, or their folders. */
  async queryKeys(prefix: Uint8Array, options: DelimitedListOptions): Promise<Item[]> {
    this.#queried.add(latin1Of(prefix))
    const asked = this.#client.list({ ...options, prefix, values: true, fields: true })
    const items: Item[] = []
    for (const listed of await this.#collectStream(asked, listEntryBytes)) {
      if ('folder' in listed) {
        items.push({ key: listed.folder, kind: 'register', value: NO_BYTES, isFolder: true })
        continue
      }
      const { key, kind = 'register', value = NO_BYTES, fields: parts } = listed
      const item = parts
        ? { key, kind, value, parts }
        : await this.#loadCollectionElements({ key, kind, value })
      if (item !== undefined) items.push(item)
    }
    return items
  }

  async count(prefix: Uint8Array, options?: DelimitedListOptions): Promise<number> {
    this.#queried.add(latin1Of(prefix))
    const { completeness, count } = await this.#client.count({ ...options, prefix })
    throwIfSyncing(completeness)
    return count
  }

  /** A range of a sorted set; empty if the key is absent. Throws WRONG_KIND. */
  async zrange(key: Uint8Array, range: RangeOptions): Promise<Item> {
    this.#queried.add(latin1Of(key))
    const parts = await this.#fetchElements(key, 'zset', range).catch(async (error: unknown) => {
      if (!(error instanceof HearsayError && error.code === 'NOT_FOUND')) throw error
      throwIfSyncing((await this.#client.ready()).completeness)
      return []
    })
    return { key, kind: 'zset', value: NO_BYTES, parts }
  }

  async get(key: Uint8Array): Promise<Item | undefined> {
    const name = latin1Of(key)
    // A template may get a key for each of thousands that it has listed.
    for (let length = 0; length < name.length; length++) {
      const listed = this.#lists.get(name.slice(0, length))
      if (listed !== undefined) return listed.get(name)
    }
    if (!this.#keys.has(name)) {
      const { completeness, entry } = await this.#client.getAll(key)
      throwIfSyncing(completeness)
      const shown = entry?.siblings[0]
      this.#chargeAgainstSizeLimit(key.length + (shown?.value.length ?? 0))
      const item =
        shown && (await this.#loadCollectionElements({ key, kind: shown.kind, value: shown.value }))
      this.#keys.set(name, item)
    }
    return this.#keys.get(name)
  }

  async daemonName(): Promise<string> {
    return (this.#name ??= (await this.#client.id()).name)
  }

  /** Whether another reading could have another result after this change. */
  isOutdatedBy({ key, entry }: Pick<WatchEvent, 'key' | 'entry'>): boolean {
    const name = latin1Of(key)
    const now = entry?.siblings[0]
    if (this.#keys.has(name) && mayValueHaveChanged(this.#keys.get(name), now)) return true
    for (const [prefix, items] of this.#lists) {
      if (name.startsWith(prefix) && mayValueHaveChanged(items.get(name), now)) return true
    }
    return [...this.#queried].some((prefix) => name.startsWith(prefix))
  }

  /** Undefined if the key was deleted or replaced meanwhile; a watch reports that. */
  async #loadCollectionElements(item: Item): Promise<Item | undefined> {
    if (!isCollection(item.kind)) return item
    try {
      return { ...item, parts: await this.#fetchElements(item.key, item.kind) }
    } catch (error) {
      const code = error instanceof HearsayError ? error.code : undefined
      if (code === 'NOT_FOUND' || code === 'WRONG_KIND') return undefined
      throw error
    }
  }

  async #fetchElements(key: Uint8Array, kind: Collection, range?: RangeOptions): Promise<Part[]> {
    const type = COLLECTIONS[kind]
    const lines = await this.#collectStream(
      this.#client.kinds.lines(key, type, range),
      jsonLineBytes,
    )
    return lines.map((line) => parseElementJson(type, line))
  }

  async #collectStream<T>(asked: Promise<Stream<T>>, bytesOf: (one: T) => number): Promise<T[]> {
    const stream = await asked
    const all: T[] = []
    for await (const one of stream) {
      // Inside the loop, because leaving the loop is what ends the request.
      throwIfSyncing(stream.completeness)
      this.#chargeAgainstSizeLimit(bytesOf(one))
      all.push(one)
    }
    throwIfSyncing(stream.completeness)
    return all
  }

  #chargeAgainstSizeLimit(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes <= VIEW_BYTES_MAX) return
    throw new HearsayError(
      'VALUE_TOO_LARGE',
      `the keys and values have more than ${formatByteSize(VIEW_BYTES_MAX)}: choose a longer prefix`,
    )
  }
}

function listEntryBytes(entry: ListedKey | ListedFolder): number {
  if ('folder' in entry) return entry.folder.length
  const { key, value = NO_BYTES, fields = [] } = entry
  const own = key.length + value.length
  return fields.reduce((sum, one) => sum + one.field.length + one.value.length, own)
}

function jsonLineBytes(line: JsonObject): number {
  return Object.values(line).reduce<number>((sum, value) => sum + String(value).length, 0)
}

export function throwIfSyncing({ state }: Completeness): void {
  if (state === 'syncing') throw new HearsayError('NOT_HERE_YET', 'the daemon is still syncing')
}

/** A collection always counts as changed, because its watch event does not have its elements. */
function mayValueHaveChanged(cached: Item | undefined, current: SiblingView | undefined): boolean {
  if (cached === undefined || current === undefined) return cached !== current
  if (cached.kind !== current.kind || isCollection(current.kind)) return true
  return Buffer.compare(cached.value, current.value) !== 0
}
