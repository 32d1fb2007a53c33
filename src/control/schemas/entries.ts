/**
 * Keys, values and mutations as JSON. The types in `api/` have bytes here; JSON has text, or base64 under a second name.
 * `format/` reads and writes these lines by hand, for speed, and a test compares its output with the schemas.
 */
import * as z from 'zod'
import { DotView, WriteResult } from '../../api/daemon.ts'
import type { Written as WrittenType } from '../../api/daemon.ts'
import { count, flag, ms, text, wallClock } from '../../api/fields.ts'
import { OrderState } from '../../api/status.ts'
import {
  COLLECTION_KINDS,
  COLLECTION_TYPES,
  OPERATIONS,
  VALUE_KINDS,
} from '../../api/data-types.ts'
import type { Argument, ArgumentType, OperationName } from '../../api/data-types.ts'
import type { BytesName } from '../format/json.ts'
import { EXISTING_KEY_POLICIES, RESTORE_ID, SKIP_CAUSES } from '../../api/key-restore.ts'
import { RESTORE_PARTS_MAX } from '../format/limits.ts'
import { RESTORED_KINDS } from '../format/restore-json.ts'

export const ErrorBody = z.strictObject({ code: text, message: text })
export const Failure = z
  .strictObject({ error: ErrorBody })
  .describe('last line of a stream that could not continue')

export const base64 = text.meta({ contentEncoding: 'base64' })

function bytesFieldSchemas(name: BytesName) {
  return {
    [name]: text.describe('bytes that are UTF-8 text').exactOptional(),
    [`${name}Base64`]: base64.describe('any bytes').exactOptional(),
  }
}

/** An object that has each of `binaryFieldNames` either as text or as base64, never both. */
function schemaWithBinaryFields(
  binaryFieldNames: BytesName[],
  otherFields: z.ZodRawShape = {},
): z.ZodType {
  const shape = Object.assign(
    {},
    ...binaryFieldNames.map(bytesFieldSchemas),
    otherFields,
  ) as z.ZodRawShape
  const allOf = binaryFieldNames.map((name) => ({
    oneOf: [{ required: [name] }, { required: [`${name}Base64`] }],
  }))
  return z.strictObject(shape).meta({ allOf })
}

export const Time = z.strictObject({ ms, tick: count })
const stamp = {
  dot: DotView,
  time: Time,
  writer: text.describe(
    'The peer id of the writer, or 16 hex digits of its hash until this daemon has met it since its start.',
  ),
  expiresAt: wallClock.exactOptional(),
  fixed: z.literal(true).describe('The TTL is fixed.').exactOptional(),
}

const kind = z
  .enum(VALUE_KINDS)
  .describe(
    'register: a string; counter: the value has its decimal digits; a collection: the whole key, with an empty value',
  )
const size = count.describe('how many fields, members or elements a collection has')
const siblingCount = z.int().min(1)

const ARGUMENTS: Record<Exclude<ArgumentType, 'bytes'>, z.ZodType> = {
  integer: z.unknown().meta({
    type: ['integer', 'string'],
    pattern: '^-?[0-9]{1,19}$',
    description:
      'the number to add; 1 if absent. Large numbers as text, because a JSON number would lose digits',
  }),
  decimal: z
    .union([z.number(), text])
    .describe('the number to add; as text it keeps all its digits'),
  score: z
    .union([z.number(), text])
    .describe('a double, also as text; "inf" and "-inf" only as text'),
  index: z.int(),
  moment: wallClock,
  flag,
}

/** An object with the arguments of a write, and also the byte fields `names` and the other `fields`. */
function operationSchema(
  op: OperationName,
  names: BytesName[] = [],
  fields: z.ZodRawShape = {},
): z.ZodType {
  const all: readonly Argument[] = OPERATIONS[op]
  const bytes = all.filter(({ type }) => type === 'bytes').map(({ name }) => name as BytesName)
  const others = all.flatMap(({ name, type, isOptional }) => {
    if (type === 'bytes') return []
    return [[name, isOptional ? ARGUMENTS[type].exactOptional() : ARGUMENTS[type]] as const]
  })
  return schemaWithBinaryFields([...names, ...bytes], { ...fields, ...Object.fromEntries(others) })
}

export const Sibling = schemaWithBinaryFields(['value'], {
  kind,
  size: size.exactOptional(),
  ...stamp,
})
const siblings = z.array(Sibling)

export const Entry = schemaWithBinaryFields(['key'], { token: text, siblings: siblings.min(1) })

export const Whole = z
  .strictObject({ kind: z.enum(COLLECTION_KINDS), size, ...stamp })
  .describe('a collection in an export, without a value')

const collectionElementsSchema = (element: z.ZodType) =>
  z
    .array(element)
    .describe(
      'for a collection; if there are many, the rest is in the next lines, which say continued',
    )
    .exactOptional()

export const ExportedKey = schemaWithBinaryFields(['key'], {
  siblings: z.array(z.union([Sibling, Whole])).min(1),
  ...Object.fromEntries(
    COLLECTION_TYPES.map(({ parts, add }) => [
      parts,
      collectionElementsSchema(operationSchema(add)),
    ]),
  ),
  continued: z.literal(true).exactOptional(),
})

const map = text.describe('only with a pattern of maps in the path').exactOptional()

export const Change = schemaWithBinaryFields(['key'], {
  map,
  token: text.exactOptional(),
  siblings,
  cursor: text.exactOptional(),
  notice: z.enum(['anew', 'caught-up', 'checkpoint']).exactOptional(),
  order: OrderState.exactOptional(),
}).describe(
  'the key after its change; no siblings and no token if nothing of it is visible any more. If the key is empty, this is a notice; only a watch with "after" or "checkpoints" gets notices',
)

export const ListedKey = schemaWithBinaryFields(['key'], {
  map,
  siblingCount,
  token: text,
  ...stamp,
  kind: kind.exactOptional(),
  size: size.exactOptional(),
  ...bytesFieldSchemas('value'),
  fields: z
    .array(schemaWithBinaryFields(['field', 'value']))
    .describe('of a hash, if fields=true')
    .exactOptional(),
}).describe(
  "the key's winner; its value, or valueBase64, if values=true; its kind if it is not a plain string",
)

export const ListedFolder = schemaWithBinaryFields(['folder'], { map }).describe(
  'with delimiter: all keys that begin with this',
)

export const ListingSummary = z
  .strictObject({
    map,
    count: count.describe('how many keys and folders the listing has'),
    scanned: count.describe('how many keys were read for it'),
    candidates: count
      .describe(
        'if a filter found nothing: 0 if no key that was read is a hash, or with where-json a hash or JSON',
      )
      .exactOptional(),
  })
  .describe('with a filter or count: the last line')

export const Page = z
  .strictObject({
    items: z.array(z.union([ListedKey, ListedFolder])),
    count: count.describe('how many keys and folders the page has, or with count=true would have'),
    scanned: count.describe('how many keys were read for it'),
    next: text.describe('the cursor of the next page; absent on the last').exactOptional(),
    session: text
      .describe('with Hearsay-Token-In-Body: the session token, if the header has no exact one')
      .exactOptional(),
  })
  .describe('a part of a listing')

export const Part = z
  .union([
    schemaWithBinaryFields(['field', 'value'], { siblingCount, kind }),
    schemaWithBinaryFields(['field'], { siblings: siblings.min(1) }),
    ...COLLECTION_TYPES.filter(({ hasSiblings }) => !hasSiblings).map(({ add }) =>
      operationSchema(add),
    ),
  ])
  .describe(
    'a field of a hash (with all its siblings if all=true), or a part of another collection',
  )

const token = text.exactOptional()
const ttlMs = z
  .int()
  .min(1)
  .describe("time to live from now on the daemon's clock, milliseconds; not with expiresAt")

export const Mutation = z.xor([
  schemaWithBinaryFields(['key', 'value'], {
    op: z.literal('put'),
    expiresAt: wallClock.exactOptional(),
    ttlMs: ttlMs.exactOptional(),
    fixed: z.boolean().describe('Makes the TTL a fixed one.').exactOptional(),
    token,
  }),
  schemaWithBinaryFields(['key'], { op: z.literal('delete'), token }),
  ...(Object.keys(OPERATIONS) as OperationName[]).map((op) =>
    operationSchema(op, ['key'], { op: z.literal(op) }),
  ),
  schemaWithBinaryFields(['key'], { op: z.literal('expire'), ttlMs }),
])

export const WantedKey = schemaWithBinaryFields(['key'])

export const KeyRestore = schemaWithBinaryFields(['key'], {
  op: z.literal('restore'),
  kind: z.enum(RESTORED_KINDS),
  existing: z.enum(EXISTING_KEY_POLICIES).describe('what happens if the key exists'),
  parts: z
    .array(
      z.union([
        schemaWithBinaryFields(['value'], {
          expiresAt: wallClock.exactOptional(),
          fixed: z.boolean().exactOptional(),
        }),
        ...COLLECTION_TYPES.map(({ add }) => operationSchema(add)),
      ]),
    )
    .min(1)
    .max(RESTORE_PARTS_MAX),
  expiresAt: wallClock.exactOptional(),
  id: text.regex(RESTORE_ID).describe('the same in all lines of a key').exactOptional(),
  offset: count.describe('how many parts its earlier lines have').exactOptional(),
  more: z.boolean().describe('another line of the key follows').exactOptional(),
}).describe('a line of a write with whole-keys')

export const Written = WriteResult.extend({
  value: text
    .describe(
      'after an increment: the sum as this daemon knows it, in decimal digits; after zadd: the score; after a pop: the element',
    )
    .exactOptional(),
  valueBase64: base64.describe('after a pop: an element that is not UTF-8').exactOptional(),
  added: flag
    .describe('after hset, sadd and zadd: whether the field or member is new')
    .exactOptional(),
  size: count.describe('after a push: the length of the list').exactOptional(),
  count: count
    .describe('after ltrim and lrem: how many were removed; absent for none')
    .exactOptional(),
}) satisfies z.ZodType<WrittenType>

export const WrittenRun = z.strictObject({
  line: count.describe('the last line of the run'),
  writes: count.describe('how many mutations the run has; all are on disk'),
  changed: count.describe('how many of them changed anything'),
  skipped: z.enum(SKIP_CAUSES).describe('with whole-keys: why none was written').exactOptional(),
  clockDoubt: text
    .describe('after a write with an expiry: why the clock of this machine may be wrong')
    .exactOptional(),
})

export const WriteAnswer = z.xor([
  z.strictObject({ line: count, written: Written }),
  z.strictObject({ line: count, error: ErrorBody }),
  Failure,
])
