/**
 * Subkeys: the internal keys under which the elements and the TTL of a user key are stored.
 *
 * A string or a counter is stored under the user key itself. Each element of a collection, such as
 * a hash field, has a subkey of its own, and so does TTL metadata. To replication, a subkey is an
 * ordinary key, with siblings, gossip and anti-entropy. Its bytes are:
 *
 *     00 FF, key, 00, type tag, field
 *
 * A zero byte in the key is escaped as `00 FF`. So subkeys sort by key and then by field, and the
 * encoding is unambiguous.
 *
 * | tag | subkey | value |
 * |---|---|---|
 * | `e` | expiry records; the field is a key incarnation id | empty (`key-incarnation.ts`) |
 * | `f` to `s` | an element of a collection (`api/data-types.ts`) | see its module in `types/` |
 * | `t` | TTL in data format 1 | Unix milliseconds as text; 0 for none (`format1/expiry.ts`) |
 */
import { INCARNATION_BYTES } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { copyBinaryString } from '../../dots/bytes.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'

const SUBKEY_MARKER = '\0\xff'

/** What a subkey stores: a collection element, or a TTL (`t` in data format 1, `e` in format 2). */
export type SubkeyTag = 'e' | PartTag | 't'

const TAGS_BY_FIRST_CHARACTER = new Map(
  (['e', ...PART_TAGS, 't'] as const).map((tag) => [tag.charAt(0), tag]),
)

export interface ParsedSubkey {
  key: string
  tag: SubkeyTag
  field: string
}

/**
 * A fast test for subkeys, which runs for every item: it checks only for the prefix `00 FF`. The
 * keys of Redis databases 1 to 15 have that prefix too. Use `parseSubkey` where the difference
 * matters.
 */
export function isSubkey(internalKey: string): boolean {
  return internalKey.charCodeAt(0) === 0 && internalKey.charCodeAt(1) === 0xff
}

/**
 * Whether an item is anything other than a plain string: it has counter state (increments or
 * resets), or `isSubkey` is true for its key. Unlike in Redis, a counter is a type of its own here.
 */
export function isNonStringItem({ key, hasCounts }: Item): boolean {
  return hasCounts || isSubkey(key)
}

/**
 * One-entry caches of the subkey prefix that was built last, and of the prefix that was parsed
 * last. A large write needs the same prefix many times. Returning the same string object also
 * speeds up `Map` lookups, because V8 stores a string's hash in the object, and lets indexes share it.
 */
let lastBuiltPrefixes: { key: string; byTag: Record<string, string> } = { key: '', byTag: {} }
let lastParsed: { prefix: string; key: string; tag: SubkeyTag } | undefined

/**
 * Returns the common prefix of all subkeys of `key`. With `tag`, the prefix matches only the
 * subkeys of that type, such as the hash fields.
 */
export function subkeyPrefix(key: string, tag = ''): string {
  if (key !== lastBuiltPrefixes.key) lastBuiltPrefixes = { key, byTag: {} }
  let prefix = lastBuiltPrefixes.byTag[tag]
  if (prefix === undefined) {
    const escaped = key.includes('\0') ? key.replaceAll('\0', SUBKEY_MARKER) : key
    lastBuiltPrefixes.byTag[tag] = prefix = `${SUBKEY_MARKER}${escaped}\0${tag}`
  }
  return prefix
}

export function encodeSubkey(key: string, tag: SubkeyTag, field = ''): string {
  return subkeyPrefix(key, tag) + field
}

/** Splits a subkey into user key, type tag and field. Undefined for any other internal key. */
export function parseSubkey(internalKey: string): ParsedSubkey | undefined {
  if (!isSubkey(internalKey)) return undefined
  if (lastParsed === undefined || !internalKey.startsWith(lastParsed.prefix)) {
    const parsed = parsePrefix(internalKey)
    if (parsed === undefined) return undefined
    lastParsed = parsed
  }
  const { prefix, key, tag } = lastParsed
  const field = internalKey.slice(prefix.length)
  if (tag === 't' && field !== '') return undefined
  if (tag === 'e' && field.length !== INCARNATION_BYTES) return undefined
  return { key, tag, field }
}

function parsePrefix(internalKey: string): typeof lastParsed {
  let end = internalKey.indexOf('\0', SUBKEY_MARKER.length)
  while (end !== -1 && internalKey[end + 1] === '\xff') end = internalKey.indexOf('\0', end + 2)
  const tag = end === -1 ? undefined : TAGS_BY_FIRST_CHARACTER.get(internalKey.charAt(end + 1))
  if (tag === undefined || !internalKey.startsWith(tag, end + 1)) return undefined
  const escaped = internalKey.slice(SUBKEY_MARKER.length, end)
  // Indexes keep the key, and a mere slice would keep the whole subkey in memory.
  const key = copyBinaryString(
    escaped.includes('\0') ? escaped.replaceAll(SUBKEY_MARKER, '\0') : escaped,
  )
  return { prefix: internalKey.slice(0, end + 1 + tag.length), key, tag }
}

/** Strips the field from a parsed subkey, which leaves the encoded user key and the type tag. */
export function prefixOfParsedSubkey(
  internalKey: string,
  { key, tag, field }: ParsedSubkey,
): string {
  if (lastParsed?.key === key && lastParsed.tag === tag) return lastParsed.prefix
  return internalKey.slice(0, internalKey.length - field.length)
}

/** Whether an internal key holds the TTL changes (EXPIRE, PERSIST) of a user key. */
export function isExpiryRecordSubkey(internalKey: string): boolean {
  return (
    isSubkey(internalKey) &&
    internalKey.at(-INCARNATION_BYTES - 1) === 'e' &&
    parseSubkey(internalKey)?.tag === 'e'
  )
}

/** Whether an internal key holds the TTL of a user key in data format 1. */
export function isFormat1TtlSubkey(internalKey: string): boolean {
  return isSubkey(internalKey) && internalKey.endsWith('t') && parseSubkey(internalKey)?.tag === 't'
}

/** The user key to which an internal key belongs. */
export function userKeyOf(internalKey: string): string {
  return parseSubkey(internalKey)?.key ?? internalKey
}

/** Iterates the stored internal keys with `prefix` in byte order, starting after `after`. */
export function* subkeysWithPrefix(
  items: { fromKey(key: string): Iterable<Item> },
  prefix: string,
  after = '',
): Generator<string> {
  let name = ''
  for (const item of items.fromKey(after >= prefix ? `${after}\0` : prefix)) {
    if (!item.key.startsWith(prefix)) return
    if (item.key === name) continue
    name = item.key
    yield name
  }
}

/** One count for each collection type (hash, set, sorted set, list), indexed by its type tag. */
export type CountsByType = Record<PartTag, number>

const ZEROS = Object.fromEntries(PART_TAGS.map((tag) => [tag, 0])) as CountsByType

export function zeroCountsByType(): CountsByType {
  return { ...ZEROS }
}

export function sumOverTypes(counts: Readonly<CountsByType>): number {
  let sum = 0
  for (const tag of PART_TAGS) sum += counts[tag]
  return sum
}

const NONE: ReadonlySet<string> = new Set()

/** A set of modified subkeys, grouped by user key and type tag. */
export class ChangedSubkeys {
  /** Allocated lazily, because writes of plain strings never need it. */
  #subkeysByPrefix: Map<string, Set<string>> | undefined
  #logsByPrefix: Map<string, string[]> | undefined

  /** Records that an element or a TTL was modified. Ignores the keys of strings and counters. */
  add(internalKey: string): void {
    const subkey = isSubkey(internalKey) ? parseSubkey(internalKey) : undefined
    if (subkey === undefined) return
    const prefix = prefixOfParsedSubkey(internalKey, subkey)
    this.#subkeysByPrefix ??= new Map()
    const names = this.#subkeysByPrefix.get(prefix)
    if (names === undefined) this.#subkeysByPrefix.set(prefix, new Set([internalKey]))
    else names.add(internalKey)
    this.#logsByPrefix ??= new Map()
    const log = this.#logsByPrefix.get(prefix)
    if (log === undefined) this.#logsByPrefix.set(prefix, [internalKey])
    else log.push(internalKey)
  }

  /** The append-only log of modified subkeys with this prefix, one entry per modification. */
  changeLogFor(prefix: string): readonly string[] | undefined {
    return this.#logsByPrefix?.get(prefix)
  }

  withPrefix(prefix: string): ReadonlySet<string> {
    return this.#subkeysByPrefix?.get(prefix) ?? NONE
  }
}
