/**
 * Subkeys: the internal keys that make up one user-visible key.
 *
 * A string or a counter is stored under the key's own name. Each element of a collection, such as a
 * hash field, has a subkey of its own, and so does TTL metadata. To the core, a subkey is an ordinary
 * key, with siblings, gossip and anti-entropy. Its name is:
 *
 *     00 FF, key, 00, tag, field
 *
 * A zero byte in the key is escaped as `00 FF`. So subkeys sort by key and then by field, and every
 * name is unambiguous.
 *
 * | tag | subkey | value |
 * |---|---|---|
 * | `e` | expiry records of the generation that the field names | empty (`generation.ts`) |
 * | `f` to `s` | an element of a collection (`api/data-types.ts`) | see its module in `types/` |
 * | `t` | TTL of format 1 | Unix milliseconds as text; 0 for none (`format1/expiry.ts`) |
 */
import { GENERATION_BYTES } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'

const MARK = '\0\xff'

export type Tag = 'e' | PartTag | 't'

const BY_FIRST_CHARACTER = new Map(
  (['e', ...PART_TAGS, 't'] as const).map((tag) => [tag.charAt(0), tag]),
)

export interface Subkey {
  key: string
  tag: Tag
  field: string
}

/**
 * Whether a name begins with the subkey prefix. It runs for every item, so it only compares two
 * bytes.
 */
export function isSubkey(name: string): boolean {
  return name.charCodeAt(0) === 0 && name.charCodeAt(1) === 0xff
}

/** Whether an item belongs to anything other than a plain string. */
export function isNonStringItem({ key, hasCounts }: Item): boolean {
  return hasCounts || isSubkey(key)
}

/**
 * One-entry caches of the subkey prefix that was built last, and of the one that was parsed last. A
 * large write needs the same prefix many times, and V8 hashes a reused string only once for all
 * `Map` lookups.
 */
let prefixes: { key: string; byTag: Record<string, string> } = { key: '', byTag: {} }
let parsed: { prefix: string; key: string; tag: PartTag } | undefined

/** The prefix of the names of all subkeys of a key, or of those with one tag. */
export function subkeyPrefix(key: string, tag = ''): string {
  if (key !== prefixes.key) prefixes = { key, byTag: {} }
  let prefix = prefixes.byTag[tag]
  if (prefix === undefined) {
    const escaped = key.includes('\0') ? key.replaceAll('\0', MARK) : key
    prefixes.byTag[tag] = prefix = `${MARK}${escaped}\0${tag}`
  }
  return prefix
}

export function encodeSubkey(key: string, tag: Tag, field = ''): string {
  return subkeyPrefix(key, tag) + field
}

/** Splits a subkey name into key, tag and field. Returns undefined for a plain key. */
export function parseSubkey(name: string): Subkey | undefined {
  if (!isSubkey(name)) return undefined
  if (parsed !== undefined && name.startsWith(parsed.prefix)) {
    return { key: parsed.key, tag: parsed.tag, field: name.slice(parsed.prefix.length) }
  }
  let end = name.indexOf('\0', MARK.length)
  while (end !== -1 && name[end + 1] === '\xff') end = name.indexOf('\0', end + 2)
  const tag = end === -1 ? undefined : BY_FIRST_CHARACTER.get(name.charAt(end + 1))
  if (tag === undefined || !name.startsWith(tag, end + 1)) return undefined
  const field = name.slice(end + 1 + tag.length)
  if (tag === 't' && field !== '') return undefined
  if (tag === 'e' && field.length !== GENERATION_BYTES) return undefined
  const key = name.slice(MARK.length, end).replaceAll(MARK, '\0')
  if (tag !== 'e' && tag !== 't') {
    parsed = { prefix: name.slice(0, name.length - field.length), key, tag }
  }
  return { key, tag, field }
}

/** The `subkeyPrefix` of an already parsed name. */
export function prefixOfSubkey(name: string, { key, tag, field }: Subkey): string {
  if (parsed?.key === key && parsed.tag === tag) return parsed.prefix
  return name.slice(0, name.length - field.length)
}

/** Whether an internal key holds the TTL changes (EXPIRE, PERSIST) of a user-visible key. */
export function isExpiryRecordName(name: string): boolean {
  return isSubkey(name) && name.at(-GENERATION_BYTES - 1) === 'e' && parseSubkey(name)?.tag === 'e'
}

/** The user-visible key to which an internal name belongs. */
export function userKeyOf(name: string): string {
  return parseSubkey(name)?.key ?? name
}

/** Iterates the names of non-empty subkeys with `prefix` in byte order, after `after`. */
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

/** One count for each collection type, indexed by the type's subkey tag. */
export type ByTag = Record<PartTag, number>

const ZEROS = Object.fromEntries(PART_TAGS.map((tag) => [tag, 0])) as ByTag

export function emptyCountsByTag(): ByTag {
  return { ...ZEROS }
}

export function sumByTag(counts: Readonly<ByTag>): number {
  let sum = 0
  for (const tag of PART_TAGS) sum += counts[tag]
  return sum
}

const NONE: ReadonlySet<string> = new Set()

/** A set of changed subkey names, grouped by the prefix of their key and tag. */
export class ChangedSubkeys {
  /** Allocated lazily, because writes of plain strings never need it. */
  #names: Map<string, Set<string>> | undefined
  #logs: Map<string, string[]> | undefined

  /** Records a change of a subkey. Plain keys are ignored. */
  add(name: string): void {
    const subkey = isSubkey(name) ? parseSubkey(name) : undefined
    if (subkey === undefined) return
    const prefix = prefixOfSubkey(name, subkey)
    this.#names ??= new Map()
    const names = this.#names.get(prefix)
    if (names === undefined) this.#names.set(prefix, new Set([name]))
    else names.add(name)
    this.#logs ??= new Map()
    const log = this.#logs.get(prefix)
    if (log === undefined) this.#logs.set(prefix, [name])
    else log.push(name)
  }

  /** The append-only log of changed names with this prefix, one entry per change. */
  changeLogFor(prefix: string): readonly string[] | undefined {
    return this.#logs?.get(prefix)
  }

  namesWithPrefix(prefix: string): ReadonlySet<string> {
    return this.#names?.get(prefix) ?? NONE
  }
}
