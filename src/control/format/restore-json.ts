/**
 * A whole key as a line of a streaming write with `whole-keys`:
 *
 *     {"op":"restore","key":K,"kind":"hash","existing":"keep","expiresAt":E,"parts":[{"field":F,"value":V}, …]}
 *
 * A key that is too large for one line has several, with `id`, `offset` and `more`.
 */
import { COLLECTIONS, isCollection, OPERATIONS, VALUE_KINDS } from '../../api/data-types.ts'
import type { CollectionType } from '../../api/data-types.ts'
import { EXISTING_KEY_POLICIES, RESTORE_ID, RESTORE_ID_LENGTH } from '../../api/key-restore.ts'
import type { KeyRestore, RestoredPart } from '../../api/key-restore.ts'
import { formatElementJson, parseElementJson } from './collection-json.ts'
import {
  badRequest,
  formatBytesField,
  formatExpiryFields,
  parseFixedTtlFlag,
  parseRequestExpiry,
  refuseUnknownFields,
  requireBytesField,
  requireObject,
} from './json.ts'
import type { JsonObject } from './json.ts'
import { RESTORE_PARTS_MAX } from './limits.ts'

export const RESTORED_KINDS = VALUE_KINDS.filter((kind) => kind !== 'unknown')

const FIELDS = new Set('op key keyBase64 kind existing parts expiresAt id offset more'.split(' '))
const COUNTER_FIELDS = new Set(['value', 'valueBase64'])
const SIBLING_FIELDS = new Set([...COUNTER_FIELDS, 'expiresAt', 'fixed'])
/** A field of a hash with `beside` has nine. */
export const RESTORE_TOKENS_MAX = 10 * RESTORE_PARTS_MAX

export function formatRestoreJson(restore: KeyRestore): string {
  const { key, kind, existing, parts, id, offset = 0, more } = restore
  const formatPart = (part: RestoredPart): string =>
    isCollection(kind)
      ? formatElementJson(COLLECTIONS[kind], part)
      : `{${formatBytesField('value', part.value!)}${formatExpiryFields(part)}}`
  return (
    `{"op":"restore",${formatBytesField('key', key)},"kind":"${kind}","existing":"${existing}"` +
    formatExpiryFields(restore) +
    (id === undefined ? '' : `,"id":${JSON.stringify(id)}`) +
    (offset === 0 ? '' : `,"offset":${offset}`) +
    (more === true ? ',"more":true' : '') +
    `,"parts":[${parts.map(formatPart).join(',')}]}`
  )
}

/** Throws BAD_REQUEST. */
export function parseRestoreObject(object: JsonObject): KeyRestore {
  const { op, id, offset = 0, more = false, parts } = object
  if (op !== 'restore') throw badRequest('with whole-keys, "op" must be "restore"')
  refuseUnknownFields(object, FIELDS)
  const kind = requireChoice(object, 'kind', RESTORED_KINDS)
  if (!Array.isArray(parts) || parts.length === 0 || parts.length > RESTORE_PARTS_MAX)
    throw badRequest(`"parts" must be a list of 1 to ${RESTORE_PARTS_MAX} objects`)
  if (typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0)
    throw badRequest('"offset" must be a number of parts')
  if (typeof more !== 'boolean') throw badRequest('"more" must be true or false')
  const isSplit = more || offset > 0
  if ((id !== undefined || isSplit) && !(typeof id === 'string' && RESTORE_ID.test(id)))
    throw badRequest(`"id" must be ${RESTORE_ID_LENGTH} letters or digits`)
  if (kind === 'counter' && (isSplit || parts.length > 1))
    throw badRequest('a counter has one part')
  if (kind === 'register' && 'expiresAt' in object)
    throw badRequest('a string has "expiresAt" in each of its parts')
  const known = isCollection(kind)
    ? elementFields(COLLECTIONS[kind])
    : kind === 'counter'
      ? COUNTER_FIELDS
      : SIBLING_FIELDS
  const parsePart = (one: unknown): RestoredPart => {
    const part = requireObject(one, 'one of "parts"')
    refuseUnknownFields(part, known)
    return isCollection(kind) ? parseElementJson(COLLECTIONS[kind], part) : parseValue(part)
  }
  return {
    op,
    key: requireBytesField(object, 'key'),
    kind,
    existing: requireChoice(object, 'existing', EXISTING_KEY_POLICIES),
    parts: parts.map(parsePart),
    offset,
    more,
    ...parseRequestExpiry(object),
    ...(typeof id === 'string' && { id }),
  }
}

function parseValue(object: JsonObject): RestoredPart {
  const value = requireBytesField(object, 'value')
  const part = { value, ...parseRequestExpiry(object), ...parseFixedTtlFlag(object) }
  if (part.fixed && part.expiresAt === undefined) throw badRequest('"fixed" needs a TTL')
  return part
}

function elementFields({ add }: CollectionType): Set<string> {
  return new Set(
    OPERATIONS[add].flatMap(({ name, type }) =>
      type === 'bytes' ? [name, `${name}Base64`] : name,
    ),
  )
}

function requireChoice<T>(object: JsonObject, name: string, choices: readonly T[]): T {
  if (choices.includes(object[name] as T)) return object[name] as T
  throw badRequest(`"${name}" must be one of ${choices.join(', ')}`)
}
