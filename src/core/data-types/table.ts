/**
 * The data types, as far as code outside of their modules (`types/`) knows them. The core, HTTP, the command line, the client,
 * export, import, restore, COPY and the web UI read these tables. It imports nothing, so that all of them can.
 *
 * A new collection is a module in `types/`, a row in `ROWS`, and a row in `ARGUMENTS` for each of its writes.
 * All steps: docs/internals/architecture.md#add-a-data-type
 */

/** A key that consists of parts, each in a cell of its own. */
export interface CollectionRow {
  /** For people. */
  readonly label: string
  /**
   * Of its cells (`cells/cells.ts`). Its first character is its own, from `f` to `s`: the cells of TTLs sort before and after. Since
   * format 2 it is a word, so that no binary key of an earlier release is taken for a cell.
   */
  readonly tag: string
  /** One part, for people. */
  readonly part: string
  /** Its parts in JSON and in URLs. */
  readonly parts: string
  /** The JSON fields of a part: the name of its cell, unless that is internal, and its value, if it has one. */
  readonly name?: 'field' | 'member'
  readonly value?: 'value' | 'score'
  /** The operations that take these fields to add a part, and the name to remove it. */
  readonly add: string
  readonly remove?: string
  /** The method of the client that reads it. */
  readonly reader: string
  /** Whether readers see the concurrent values of a part. Its `name` must then be `field`. */
  readonly hasSiblings: boolean
  /** Whether a part can be a counter. A tombstone can then hide the items beside it. */
  readonly hasCounters: boolean
  /** What orders its parts, if they have ranks (`read/ordered.ts`). */
  readonly order?: 'score' | 'name'
  /** The first format that has it. */
  readonly format: 1 | 2
}

/** If concurrent writes leave several types in one key, a string or a counter is shown, otherwise the first of these. */
const ROWS = {
  hash: {
    label: 'hash',
    tag: 'f',
    part: 'field',
    parts: 'fields',
    name: 'field',
    value: 'value',
    add: 'hset',
    remove: 'hdel',
    reader: 'hgetall',
    hasSiblings: true,
    hasCounters: true,
    format: 1,
  },
  set: {
    label: 'set',
    tag: 'm',
    part: 'member',
    parts: 'members',
    name: 'member',
    add: 'sadd',
    remove: 'srem',
    reader: 'smembers',
    hasSiblings: false,
    hasCounters: false,
    format: 1,
  },
  zset: {
    label: 'sorted set',
    tag: 'score',
    part: 'member',
    parts: 'scores',
    name: 'member',
    value: 'score',
    add: 'zadd',
    remove: 'zrem',
    reader: 'zrange',
    hasSiblings: false,
    hasCounters: true,
    order: 'score',
    format: 2,
  },
  list: {
    label: 'list',
    tag: 'list',
    part: 'element',
    parts: 'elements',
    value: 'value',
    add: 'rpush',
    reader: 'lrange',
    hasSiblings: false,
    hasCounters: false,
    order: 'name',
    format: 2,
  },
} as const satisfies Record<string, CollectionRow>

export type Collection = keyof typeof ROWS
export type PartTag = (typeof ROWS)[Collection]['tag']
export type PartsName = (typeof ROWS)[Collection]['parts']

export interface CollectionType extends CollectionRow {
  readonly kind: Collection
  readonly tag: PartTag
  readonly parts: PartsName
  readonly add: OperationName
  readonly remove?: OperationName
}

export const COLLECTION_KINDS = Object.keys(ROWS) as Collection[]
export const COLLECTION_TYPES: readonly CollectionType[] = COLLECTION_KINDS.map((kind) => ({
  kind,
  ...ROWS[kind],
}))
export const PART_TAGS = COLLECTION_TYPES.map(({ tag }) => tag)

function indexBy<K extends 'kind' | 'tag' | 'parts'>(
  column: K,
): Readonly<Record<CollectionType[K], CollectionType>> {
  const entries = COLLECTION_TYPES.map((type) => [type[column], type])
  return Object.fromEntries(entries) as Record<CollectionType[K], CollectionType>
}

export const COLLECTIONS = indexBy('kind')
export const BY_TAG = indexBy('tag')
export const BY_PARTS = indexBy('parts')

export function isCollection(kind: unknown): kind is Collection {
  return typeof kind === 'string' && Object.hasOwn(COLLECTIONS, kind)
}

export function isPartTag(tag: string | undefined): tag is PartTag {
  return PART_TAGS.includes(tag as PartTag)
}

export function isOrdered(tag: string): tag is PartTag {
  return isPartTag(tag) && BY_TAG[tag].order !== undefined
}

/** What a reader is shown. `register` is a string; `unknown` was written by a later version. */
export const VALUE_KINDS = ['register', 'counter', ...COLLECTION_KINDS, 'unknown'] as const
export type ValueKind = (typeof VALUE_KINDS)[number]

/** The name of a type for people. */
export function labelOf(kind: ValueKind | 'string'): string {
  if (isCollection(kind)) return COLLECTIONS[kind].label
  return kind === 'register' ? 'string' : kind
}

/** `integer`: 64 bits. `decimal`: exact, as text. `score`: a double, but not NaN. `moment`: wall-clock milliseconds. */
export type ArgumentType = 'bytes' | 'integer' | 'decimal' | 'score' | 'index' | 'moment' | 'flag'

/** The arguments of each write besides its key. Put and delete are not here: they have a path of their own. */
const ARGUMENTS = {
  incr: { by: 'integer?' },
  hincr: { field: 'bytes', by: 'integer?' },
  hset: { field: 'bytes', value: 'bytes', beside: 'flag?' },
  hdel: { field: 'bytes' },
  sadd: { member: 'bytes' },
  srem: { member: 'bytes' },
  incrfloat: { by: 'decimal' },
  hincrfloat: { field: 'bytes', by: 'decimal' },
  zadd: { member: 'bytes', score: 'score', greater: 'flag?', less: 'flag?' },
  zincr: { member: 'bytes', by: 'score?' },
  zrem: { member: 'bytes' },
  lpush: { value: 'bytes' },
  rpush: { value: 'bytes' },
  lpop: {},
  rpop: {},
  ltrim: { start: 'index', stop: 'index' },
  lrem: { value: 'bytes', count: 'index?' },
  expire: { expiresAt: 'moment' },
  persist: {},
} as const satisfies Record<string, Record<string, ArgumentType | `${ArgumentType}?`>>

export type OperationName = keyof typeof ARGUMENTS

export interface Argument {
  readonly name: string
  readonly type: ArgumentType
  readonly isOptional: boolean
}

export const OPERATIONS = Object.fromEntries(
  Object.entries(ARGUMENTS).map(([op, all]) => [
    op,
    Object.entries<string>(all).map(([name, type]) => ({
      name,
      type: type.replace('?', ''),
      isOptional: type.endsWith('?'),
    })),
  ]),
) as Readonly<Record<OperationName, Argument[]>>

export function isOperationName(op: unknown): op is OperationName {
  return typeof op === 'string' && Object.hasOwn(OPERATIONS, op)
}

/** The value of an argument, in a write or in a part. */
export function argumentOf(write: object, { name }: Pick<Argument, 'name'>): unknown {
  return (write as Record<string, unknown>)[name]
}

/** One part of a collection, as the arguments of the write that adds it. */
export interface Part {
  field?: Uint8Array
  member?: Uint8Array
  value?: Uint8Array
  score?: number
  /** One more concurrent value of the same field. */
  beside?: boolean
}

export type Column = NonNullable<CollectionRow['name' | 'value']>

/** The fields of a part, in the order in which people read them. */
export function columnsOf({ name, value }: CollectionType): Column[] {
  return [name, value].filter((column) => column !== undefined)
}

/** The shortest text that gives the same double, as Redis writes it. */
export function scoreText(score: number): string {
  return Number.isFinite(score) ? String(score) : score > 0 ? 'inf' : '-inf'
}

/** Undefined if it is no number, or a finite one that a double cannot hold. */
export function scoreOfText(text: string): number | undefined {
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return text.startsWith('-') ? -Infinity : Infinity
  const score = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i.test(text) ? Number(text) : NaN
  // Adding 0 turns -0 into 0.
  return Number.isFinite(score) ? score + 0 : undefined
}
