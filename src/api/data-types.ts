/**
 * The data types, as far as code outside of their modules (`core/data-types/types`) knows them. The core, HTTP, the command line, the client,
 * export, import, restore, COPY and the web UI read these tables. It imports nothing, so that all of them can.
 *
 * A new collection is a module there, a row in `ROWS`, and a row in `ARGUMENTS` for each of its writes.
 * All steps: docs/internals/extending.md#add-a-data-type
 */

/** A key that consists of parts, each in a subkey of its own. */
export interface CollectionRow {
  /** The name of the type in messages. */
  readonly label: string
  /**
   * The tag in the names of its subkeys (`core/data-types/keys/subkeys.ts`). Its first character is its own, from `f` to `s`: the subkeys of TTLs sort before and after. Since
   * format 2 it is a word, so that no binary key of an earlier release is taken for a subkey.
   */
  readonly tag: string
  /** What one part is called in messages. */
  readonly part: string
  /** What its parts are called in JSON and in URLs. */
  readonly parts: string
  /** The JSON fields of a part: the name of its subkey, unless that is internal, and its value, if it has one. */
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
  /** What orders its parts, if they have ranks (`core/data-types/read/rank-access.ts`). */
  readonly order?: 'score' | 'name'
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

export function isOrderedPartTag(tag: string): tag is 'list' | 'score' {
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

/**
 * The writes with their arguments besides the key; `?` marks an optional one. Put and delete are not here: they have a path of
 * their own. Editors show these comments for the types that are derived from the table.
 */
const ARGUMENTS = {
  incr: {
    /** Added to a counter, or to a string that is an integer. 1 if absent. */
    by: 'integer?',
  },
  hincr: {
    field: 'bytes',
    /** 1 if absent. */
    by: 'integer?',
  },
  hset: {
    field: 'bytes',
    value: 'bytes',
    /** The values that the field has stay, as concurrent ones. */
    beside: 'flag?',
  },
  hdel: { field: 'bytes' },
  sadd: { member: 'bytes' },
  srem: { member: 'bytes' },
  incrfloat: {
    /** In decimal or scientific notation. The sum is exact. */
    by: 'decimal',
  },
  hincrfloat: { field: 'bytes', by: 'decimal' },
  zadd: {
    member: 'bytes',
    score: 'score',
    /** Only raises the score. Of concurrent scores the greatest stays. */
    greater: 'flag?',
    /** Only lowers the score. Of concurrent scores the least stays. */
    less: 'flag?',
  },
  zincr: { member: 'bytes', by: 'score?' },
  zrem: { member: 'bytes' },
  lpush: { value: 'bytes' },
  rpush: { value: 'bytes' },
  lpop: {},
  rpop: {},
  ltrim: {
    /** The first index to keep. A negative one counts from the end. */
    start: 'index',
    /** The last index to keep. */
    stop: 'index',
  },
  lrem: {
    value: 'bytes',
    /** Removes the first `count` elements with the value; the last ones if it is negative, all if it is 0 or absent. */
    count: 'index?',
    /** Spares this many elements with the value first, from the same end. */
    skip: 'index?',
  },
  expire: {
    /** Absolute expiry of the whole key, wall-clock milliseconds. */
    expiresAt: 'moment',
  },
  persist: {},
} as const satisfies Record<string, Record<string, ArgumentType | `${ArgumentType}?`>>

export type OperationName = keyof typeof ARGUMENTS

/** What a program gives for each type of argument. */
export interface ArgumentValues {
  bytes: Uint8Array
  integer: bigint
  decimal: string
  score: number
  index: number
  moment: number
  flag: boolean
}

/** The arguments of one write, as properties with the types of `Values`. */
export type ArgumentsOf<
  Op extends OperationName,
  Values extends Record<ArgumentType, unknown> = ArgumentValues,
  Row = (typeof ARGUMENTS)[Op],
> = {
  -readonly [N in keyof Row as Row[N] extends ArgumentType ? N : never]: Values[Row[N] &
    ArgumentType]
} & {
  -readonly [
    N in keyof Row as Row[N] extends ArgumentType ? never : N
  ]?: Row[N] extends `${infer T extends ArgumentType}?` ? Values[T] : never
}

/** Makes editors show an intersection as one plain object. */
export type Flat<T> = { [K in keyof T]: T[K] } & {}

interface AnySiblings {
  /** With `beside`: `limits.siblings` does not apply. */
  anySiblings?: boolean
}

/**
 * One change of a counter or a collection, or of the TTL of any key. Each creates its key if it is absent, where that makes
 * sense. docs/concepts/data-types.md says how they merge.
 */
export type KindMutation = {
  [Op in OperationName]: Flat<
    { op: Op; key: Uint8Array } & ArgumentsOf<Op> & (Op extends 'hset' ? AnySiblings : unknown)
  >
}[OperationName]

/** What a `KindMutation` returns in addition to the result of every write. */
export interface KindWritten {
  /**
   * After an increment: the sum as this daemon knows it, in decimal digits, because it may have 64 bits. After `zadd`: the score.
   * After a pop: the element, if it is UTF-8.
   */
  value?: string
  /** After a pop: the element, if it is not UTF-8. */
  valueBase64?: string
  /** After `hset`, `sadd` and `zadd`: whether the field or member was not there before. */
  added?: boolean
  /** After a push: the length of the list. */
  size?: number
  /** After `ltrim` and `lrem`: how many elements were removed. */
  count?: number
}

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
export function getArgumentValue(write: object, { name }: Pick<Argument, 'name'>): unknown {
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
export function formatScore(score: number): string {
  return Number.isFinite(score) ? String(score) : score > 0 ? 'inf' : '-inf'
}

/** Undefined if it is no number, or a finite one that a double cannot hold. */
export function parseScoreText(text: string): number | undefined {
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return text.startsWith('-') ? -Infinity : Infinity
  const score = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i.test(text) ? Number(text) : NaN
  // Adding 0 turns -0 into 0.
  return Number.isFinite(score) ? score + 0 : undefined
}
