/**
 * What the routes accept and return, as JSON schema. Requests are checked against these schemas. The OpenAPI description is
 * made from them, and a test compares every answer with it. Answers are not changed to fit them, so the test can fail.
 */
import type { SiblingView, WatchEvent, Written } from '../../api/daemon.ts'
import { WAIT_MS_MAX } from '../format/limits.ts'
import { DAEMON_SCHEMAS } from './daemon-schemas.ts'
import {
  bytes,
  choice,
  count,
  flag,
  hex32,
  listOf,
  ms,
  object,
  objectWithBytes,
  optional,
  ref,
  text,
  wallClock,
} from './schema-objects.ts'

const Dot = object({ actor: hex32, counter: { type: 'integer', minimum: 1 } })
const Time = object({ ms, tick: count })
const stamp = { dot: ref('Dot'), time: ref('Time'), writer: text, expiresAt: optional(wallClock) }

export const KINDS = choice<SiblingView['kind']>({
  register: true,
  counter: true,
  hash: true,
  set: true,
  unknown: true,
}).enum
const kind = {
  enum: KINDS,
  description:
    'register: a string; counter: the value has its decimal digits; hash and set: the whole key, with an empty value',
}
const size = { ...count, description: 'fields of a hash, members of a set' }

const Sibling = objectWithBytes(['value'], { kind, size: optional(size), ...stamp })

const siblings = listOf(ref('Sibling'))

const Entry = objectWithBytes(['key'], { token: text, siblings: { ...siblings, minItems: 1 } })
const Whole = {
  ...object({ kind: { enum: ['hash', 'set'] }, size, ...stamp }),
  description: 'a hash or a set in an export, without a value',
}
const beside = {
  type: 'boolean',
  description: 'the values that the field has stay, as concurrent ones',
}
const partial = {
  description:
    'for a hash or a set; if there are many, the rest is in the next lines, which say continued',
}
const ExportedKey = objectWithBytes(['key'], {
  siblings: { ...listOf({ anyOf: [ref('Sibling'), ref('Whole')] }), minItems: 1 },
  fields: optional({
    ...listOf(objectWithBytes(['field', 'value'], { beside: optional(beside) })),
    ...partial,
  }),
  members: optional({ ...listOf(objectWithBytes(['member'], {})), ...partial }),
  continued: optional({ const: true }),
})
const Change = {
  ...objectWithBytes(['key'], {
    token: optional(text),
    siblings,
    cursor: optional(text),
    notice: optional(choice<NonNullable<WatchEvent['notice']>>({ anew: true, 'caught-up': true })),
  }),
  description:
    'the key after its change; no siblings and no token if nothing of it is visible any more. If the key is empty, this is a notice; only a watch with "after" gets notices',
}

const siblingCount = { type: 'integer', minimum: 1 }
const listed = {
  siblingCount,
  token: text,
  ...stamp,
  kind: optional(kind),
  size: optional(size),
}
const ListedKey = {
  ...objectWithBytes(['key'], listed),
  description:
    "the key's winner; its value, or valueBase64, if values=true; its kind if it is not a plain string",
}
Object.assign(ListedKey.properties, bytes('value').properties)

const ErrorBody = object({ code: text, message: text })
const Failure = {
  ...object({ error: ref('ErrorBody') }),
  description: 'last line of a stream that could not continue',
}

const Written = object<Written>({
  dot: optional(ref('Dot')),
  token: text,
  superseded: count,
  durableOn: optional({
    ...listOf(text),
    description: 'with wait=N: the peers that have it on their disks',
  }),
  value: optional({
    ...text,
    description: 'after incr and hincr: the sum as this daemon knows it, in decimal digits',
  }),
  added: optional({
    ...flag,
    description: 'after hset and sadd: whether the field or member is new',
  }),
  clockDoubt: optional({
    ...text,
    description:
      'after a put with an expiry: why the clock of this machine may be wrong. On other machines the value may have expired already. Also in the header Hearsay-Clock-Doubt',
  }),
})
const WriteAnswer = {
  oneOf: [
    object({ line: count, written: ref('Written') }),
    object({ line: count, error: ref('ErrorBody') }),
    ref('Failure'),
  ],
}
const Part = {
  anyOf: [
    objectWithBytes(['field', 'value'], { siblingCount, kind }),
    objectWithBytes(['field'], { siblings: { ...siblings, minItems: 1 } }),
    objectWithBytes(['member'], {}),
  ],
  description: 'a field of a hash (with all its siblings if all=true), or a member of a set',
}
const by = {
  type: ['integer', 'string'],
  pattern: '^-?[0-9]{1,19}$',
  description:
    'the number to add; 1 if absent. Large numbers as text, because a JSON number would lose digits',
}
const Mutation = {
  oneOf: [
    objectWithBytes(['key', 'value'], {
      op: { const: 'put' },
      expiresAt: optional(wallClock),
      token: optional(text),
    }),
    objectWithBytes(['key'], { op: { const: 'delete' }, token: optional(text) }),
    objectWithBytes(['key'], { op: { const: 'incr' }, by: optional(by) }),
    objectWithBytes(['key', 'field'], { op: { const: 'hincr' }, by: optional(by) }),
    objectWithBytes(['key', 'field', 'value'], { op: { const: 'hset' }, beside: optional(beside) }),
    objectWithBytes(['key', 'field'], { op: { const: 'hdel' } }),
    objectWithBytes(['key', 'member'], { op: { enum: ['sadd', 'srem'] } }),
    objectWithBytes(['key'], { op: { const: 'expire' }, expiresAt: wallClock }),
    objectWithBytes(['key'], { op: { const: 'persist' } }),
  ],
}

const named: Record<string, object> = {
  ...DAEMON_SCHEMAS,
  Dot,
  Time,
  Sibling,
  Entry,
  ExportedKey,
  Change,
  ListedKey,
  ErrorBody,
  Failure,
  Written,
  WriteAnswer,
  Mutation,
  Part,
  Whole,
}

/** Schemas with their own names, for the components of the description. */
export const SHARED_SCHEMAS = Object.entries(named).map(([$id, schema]) => ({ $id, ...schema }))

/** Every route can fail with the HTTP status of its error code. */
export const ERRORS = {
  '4xx': { description: 'refused: {code, message}', ...ref('ErrorBody') },
  '5xx': { description: 'failed: {code, message}', ...ref('ErrorBody') },
}

export const COMPLETENESS_HEADERS = {
  'Hearsay-Completeness': {
    ...text,
    pattern: '^(complete|complete-as-of=[0-9]+|syncing)$',
    description: 'how far the answer can be trusted; while syncing, absent does not mean deleted',
  },
}

/** How long a request waits for other daemons. */
export const TIMEOUT = {
  type: 'integer',
  minimum: 0,
  maximum: WAIT_MS_MAX,
  description: 'how long to wait for other daemons, milliseconds',
} as const

export const EXPIRY = { type: 'integer', minimum: 1, maximum: 2 ** 48 - 1 } as const

export const KEY_PARAMS = {
  type: 'object',
  properties: { key: { type: 'string', description: 'the key, percent-encoded bytes' } },
}

export const ETAG = { ETag: { type: 'string', description: 'version token of the key' } }
