/**
 * What a line of an import asks for. It is an entry (`entry-json.ts`), of which only the key, the values and the expiry are
 * used, or {"key":K,"value":V,"expiresAt":E}.
 */
import { COLLECTION_TYPES, COLLECTIONS, isCollection, VALUE_KINDS } from '../../api/data-types.ts'
import type { Collection, CollectionType, Part } from '../../api/data-types.ts'
import {
  parseRequestExpiry,
  parseFixedTtlFlag,
  badRequest,
  requireObject,
  refuseUnknownFields,
  requireBytesField,
} from './json.ts'
import type { JsonObject } from './json.ts'
import { parseElementJson } from './collection-json.ts'

/** Several values are written as siblings. */
export interface ImportedKey {
  key: Uint8Array
  siblings: ImportedValue[]
  /** Absent for a string. Any other key has the value and the TTL of its first sibling. */
  kind?: 'counter' | Collection
  /** The elements of a collection; empty if the line does not contain them. */
  parts?: Part[]
  /** How many elements the collection has in all its lines, if the source says so. */
  size?: number
  /** As in `KeyRestore`, if the source can tell that a later run brings the same contents. */
  id?: string
  /** This line has more of the key of the previous line. */
  continued?: true
}

export interface ImportedValue {
  value: Uint8Array
  expiresAt?: number
  fixed?: true
  /** Written by a later version: this version does not know its value. */
  unknownKind?: true
}

const BYTE_FIELDS = ['key', 'keyBase64', 'value', 'valueBase64']
const STAMP_FIELDS = ['kind', 'size', 'time', 'dot', 'writer', 'expiresAt', 'fixed']
/** The fields of a mutation, a listed key, and a plain pair. */
const VALUE_FIELDS = new Set([...BYTE_FIELDS, ...STAMP_FIELDS, 'op', 'token', 'siblingCount'])
/** The fields of a line of export or watch, and of what `get --json` prints. */
const ENTRY_FIELDS = new Set([
  'key',
  'keyBase64',
  'siblings',
  'token',
  'completeness',
  'cursor',
  'notice',
  ...COLLECTION_TYPES.map(({ parts }) => parts),
  'continued',
])
const SIBLING_FIELDS = new Set(['value', 'valueBase64', ...STAMP_FIELDS])

/** Whether it is meant for `parseImportedKey`. */
export function isImportable(object: JsonObject): boolean {
  return 'siblings' in object || BYTE_FIELDS.some((name) => name in object)
}

/** `missing`: concurrent values of the key that are not in the object, as in a listing. Throws BAD_REQUEST. */
export function parseImportedKey(object: JsonObject): ImportedKey & { missing: number } {
  if (!('siblings' in object)) {
    refuseUnknownFields(object, VALUE_FIELDS)
    if ((object.op ?? 'put') !== 'put')
      throw badRequest('"op" must be "put": import deletes nothing')
    const key = requireBytesField(object, 'key')
    const missing = Math.max(0, Number(object.siblingCount ?? 1) - 1)
    const siblings = [parseImportedValue(object)]
    return { key, siblings, missing, ...parseCounterOrCollection(object, object) }
  }
  refuseUnknownFields(object, ENTRY_FIELDS)
  const key = requireBytesField(object, 'key')
  const { siblings } = object
  if (!Array.isArray(siblings) || siblings.length === 0) {
    throw badRequest('"siblings" must be a list of at least one value')
  }
  const values = siblings.map((sibling) => {
    const one = requireObject(sibling, 'a sibling')
    refuseUnknownFields(one, SIBLING_FIELDS)
    return parseImportedValue(one)
  })
  const restorable = parseCounterOrCollection(requireObject(siblings[0], 'a sibling'), object)
  return { key, siblings: values, missing: 0, ...restorable }
}

/** `entry`: the object with the fields or members of the key. Only an export has them. */
function parseCounterOrCollection(
  { kind, size }: JsonObject,
  entry: JsonObject,
): Pick<ImportedKey, 'kind' | 'parts' | 'size' | 'continued'> {
  if (!isCollection(kind)) return kind === 'counter' ? { kind } : {}
  return {
    kind,
    parts: parseCollectionElements(entry, COLLECTIONS[kind]),
    ...(typeof size === 'number' && { size }),
    ...(entry.continued === true && { continued: true }),
  }
}

function parseCollectionElements(object: JsonObject, type: CollectionType): Part[] {
  const list = object[type.parts] ?? []
  if (!Array.isArray(list)) throw badRequest(`"${type.parts}" must be a list`)
  return list.map((one) => parseElementJson(type, requireObject(one, `one of "${type.parts}"`)))
}

const KNOWN_KINDS = new Set<unknown>(VALUE_KINDS.filter((kind) => kind !== 'unknown'))

/** An export gives no value to a collection. */
function parseValue(object: JsonObject): Uint8Array {
  return isCollection(object.kind) ? new Uint8Array(0) : requireBytesField(object, 'value')
}

function parseImportedValue(object: JsonObject): ImportedValue {
  const value = parseValue(object)
  const isKnown = object.kind === undefined || KNOWN_KINDS.has(object.kind)
  const unknown = isKnown ? {} : { unknownKind: true as const }
  return { value, ...parseRequestExpiry(object), ...parseFixedTtlFlag(object), ...unknown }
}
