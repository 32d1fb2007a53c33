/**
 * The elements of a collection as lines of JSON, in both directions. A line has the arguments of
 * the write that adds the element:
 *
 *     member   {"member":M}
 *     score    {"member":M,"score":1.5}, or "inf" or "-inf"
 *     element  {"value":V}
 *     field    {"field":F,"siblingCount":1,"kind":"register","value":V}, or with all values {"field":F,"siblings":[S, …]}
 *
 * S is as in `entry-json.ts`. They are read in steps, like a listing.
 */
import { setImmediate } from 'node:timers/promises'
import { COLLECTIONS, parseScoreText } from '../../api/data-types.ts'
import type { CollectionType, Part } from '../../api/data-types.ts'
import type { DaemonMap, PartView, SiblingView } from '../../api/daemon.ts'
import { formatStreamError } from './http-errors.ts'
import { formatSiblingJsonChunks, parseSiblingJson } from './entry-json.ts'
import { formatBytesField, requireBytesField } from './json.ts'
import type { JsonObject } from './json.ts'
import { CHUNK_BYTES, SCAN_KEYS_MAX } from './limits.ts'
import { formatArguments, parseOpArguments } from './mutation-json.ts'
import { formatInSlices } from './value-slices.ts'

/** A field of a hash with the value that is shown. */
export interface Field {
  field: Uint8Array
  value: Uint8Array
  kind: SiblingView['kind']
  siblingCount: number
}

export function formatElementJson({ add }: CollectionType, element: Part): string {
  return `{${formatArguments(add, element).join(',')}}`
}

export function formatElementJsonChunks(type: CollectionType, element: Part): Iterable<string> {
  if (element.value === undefined) return [formatElementJson(type, element)]
  return formatInSlices(element.value, (value) => formatElementJson(type, { ...element, value }))
}

export function parseElementJson({ add }: CollectionType, object: JsonObject): Part {
  return parseOpArguments(add, object)
}

export function makeCollectionElement(
  type: CollectionType,
  name: Uint8Array,
  value: Uint8Array | undefined,
): Part {
  const held = type.value === 'score' ? parseScoreText(Buffer.from(value!).toString()) : value
  return { ...(type.name && { [type.name]: name }), ...(type.value && { [type.value]: held }) }
}

/** The writes that restore an element: one for each of its concurrent values, the winner last. */
export function toOneWritePerSibling(
  type: CollectionType,
  { name, siblings, value }: PartView,
): Part[] {
  const [shown, ...others] = siblings
  if (shown === undefined) return [makeCollectionElement(type, name, value)]
  // Counts that a string hides would come back as strings.
  const strings = others.filter(({ kind }) => kind === 'register')
  return [...strings.reverse(), shown].map((one, at) => ({
    ...makeCollectionElement(type, name, one.value),
    ...(at > 0 && { beside: true }),
  }))
}

function formatElementLine(
  type: CollectionType,
  { name, siblings, value }: PartView,
  withSiblings: boolean,
): Iterable<string> {
  const [shown] = siblings
  if (shown === undefined)
    return formatElementJsonChunks(type, makeCollectionElement(type, name, value))
  if (withSiblings) return formatFieldSiblings(name, siblings)
  return formatInSlices(shown.value, (bytes) =>
    formatFieldJson({ kind: shown.kind, field: name, value: bytes, siblingCount: siblings.length }),
  )
}

function* formatFieldSiblings(name: Uint8Array, siblings: SiblingView[]): Generator<string> {
  let before = `{${formatBytesField('field', name)},"siblings":[`
  for (const sibling of siblings) {
    yield* formatSiblingJsonChunks(sibling, before)
    before = ','
  }
  yield ']}'
}

export function formatFieldJson({ field, value, kind, siblingCount }: Field): string {
  const about = `"siblingCount":${siblingCount},"kind":"${kind}"`
  return `{${formatBytesField('field', field)},${about},${formatBytesField('value', value)}}`
}

/** All elements in the byte order of their names, some at a time. */
export function* paginateElements(
  collections: Pick<DaemonMap['kinds'], 'parts'>,
  key: Uint8Array,
  { kind }: CollectionType,
): Generator<PartView[]> {
  let page = collections.parts(key, kind, { limit: SCAN_KEYS_MAX })
  yield page
  while (page.length === SCAN_KEYS_MAX) {
    page = collections.parts(key, kind, { limit: SCAN_KEYS_MAX, after: page.at(-1)!.name })
    yield page
  }
}

/** Adds the fields of a hash to its line in a listing, in pieces of about one chunk. */
export function* appendHashFields(line: string, pages: Iterable<PartView[]>): Generator<string> {
  let text = `${line.slice(0, -1)},"fields":[`
  let comma = ''
  for (const page of pages) {
    for (const { name, siblings } of page) {
      text += comma
      comma = ','
      const field = { field: name, value: siblings[0]!.value }
      for (const piece of formatElementJsonChunks(COLLECTIONS.hash, field)) {
        text += piece
        if (text.length < CHUNK_BYTES) continue
        yield text
        text = ''
      }
    }
  }
  yield `${text}]}`
}

export async function* streamElementLines(
  pages: Iterable<PartView[]>,
  { type, all, signal }: { type: CollectionType; all: boolean; signal: AbortSignal },
): AsyncGenerator<string> {
  try {
    signal.throwIfAborted()
    for (const page of pages) {
      let text = ''
      for (const part of page) {
        for (const piece of formatElementLine(type, part, all)) {
          if (text.length >= CHUNK_BYTES) {
            yield text
            text = ''
            await setImmediate()
          }
          text += piece
        }
        text += '\n'
        if (text.length < CHUNK_BYTES) continue
        yield text
        text = ''
      }
      if (text !== '') yield text
      await setImmediate()
      signal.throwIfAborted()
    }
  } catch (error) {
    yield formatStreamError(error)
  }
}

export function parseFieldJson(object: JsonObject): Field {
  const { kind, siblingCount } = object as unknown as Field
  return {
    field: requireBytesField(object, 'field'),
    value: requireBytesField(object, 'value'),
    kind,
    siblingCount,
  }
}

/** A field with all its values. */
export function parseFieldSiblings(object: JsonObject): PartView {
  const siblings = (object.siblings as JsonObject[]).map(parseSiblingJson)
  return { name: requireBytesField(object, 'field'), siblings }
}

export function parseSetMemberJson(object: JsonObject): Uint8Array {
  return requireBytesField(object, 'member')
}
