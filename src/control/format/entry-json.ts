/**
 * Keys with their values as lines of JSON, in both directions. K, V, T: as in `json.ts`.
 *
 *     entry     {"key":K,"token":T,"siblings":[S, …]}   the winner is first; an export has no token
 *     S         {"value":V,"kind":"register","time":{"ms":1,"tick":0},"dot":{"actor":A,"counter":1},"writer":W,
 *                "expiresAt":E,"fixed":true}; a counter has its digits as value; a collection has an empty value and "size":N
 *     change    an entry, and "cursor":C; "siblings":[] and no token if nothing of the key is visible any more
 *     notice    {"key":"","siblings":[],"notice":"caught-up","cursor":C}; a checkpoint also has "order"
 *     listed    {"key":K,"siblingCount":1,"token":T,"time":…,"dot":…,"writer":W,"expiresAt":E,"value":V,
 *                "fields":[{"field":F,"value":V}, …]}
 *     folder    {"folder":K}
 *     summary   {"count":3,"scanned":1000}              the last line of a listing that counts or filters
 */
import type { DotView, EntryView, SiblingView, WatchEvent } from '../../api/daemon.ts'
import type { ReconnectingWatchEvent } from '../client/reconnecting-watch.ts'
import {
  formatBytesField,
  parseBytesField,
  formatExpiryFields,
  parseExpiryField,
  parseFixedTtlFlag,
  parseObject,
  requireBytesField,
  parseTokenField,
} from './json.ts'
import type { JsonObject } from './json.ts'
import { formatInSlices } from './value-slices.ts'

/** One key of a listing: its winner, without the value unless the caller asked for it. */
export interface ListedKey {
  /** Only with a pattern of maps. */
  map?: string
  key: Uint8Array
  siblingCount: number
  token: string
  dot: DotView
  time: { ms: number; tick: number }
  writer: string
  expiresAt?: number
  fixed?: true
  /** Absent for a plain string. */
  kind?: SiblingView['kind']
  /** The number of elements of a collection. */
  size?: number
  value?: Uint8Array
  /** The fields of a hash, if the caller asked for them. */
  fields?: { field: Uint8Array; value: Uint8Array }[]
}

/** Stands for all keys of a listing that begin with it. It ends with the delimiter. */
export interface ListedFolder {
  /** Only with a pattern of maps. */
  map?: string
  folder: Uint8Array
}

export interface ListingSummary {
  /** How many keys and folders the listing has. */
  count: number
  /** How many keys the daemon read for it. */
  scanned: number
  /** Only if a filter found nothing: 0 if none of those keys had the type that it is for. */
  candidates?: number
}

function formatTypeAndSizeFields({ kind, size }: Pick<SiblingView, 'kind' | 'size'>): string {
  return size === undefined ? `"kind":"${kind}"` : `"kind":"${kind}","size":${size}`
}

function formatVersionFields(
  sibling: Pick<SiblingView, 'time' | 'dot' | 'writer' | 'expiresAt' | 'fixed'>,
): string {
  const { time, dot, writer } = sibling
  return (
    `"time":{"ms":${time.ms},"tick":${time.tick}},` +
    `"dot":{"actor":${JSON.stringify(dot.actor)},"counter":${dot.counter}},` +
    `"writer":${JSON.stringify(writer)}${formatExpiryFields(sibling)}`
  )
}

/** A sibling in pieces, after the text `before`. */
export function formatSiblingJsonChunks(sibling: SiblingView, before: string): Iterable<string> {
  return formatInSlices(
    sibling.value,
    (value) => `${before}{${formatBytesField('value', value)},${formatMetadataFields(sibling)}}`,
  )
}

/** The JSON fields of a sibling, except its value. */
export function formatMetadataFields(sibling: SiblingView): string {
  return `${formatTypeAndSizeFields(sibling)},${formatVersionFields(sibling)}`
}

/**
 * An entry in pieces, at least one for each sibling. Siblings from peers are always accepted, so a whole entry can be longer than
 * the longest string.
 */
export function* formatEntryJsonChunks(
  entry: { key: Uint8Array; siblings: SiblingView[] },
  token?: string,
  moreFields = '',
): Generator<string> {
  const opening = token === undefined ? '' : `"token":${JSON.stringify(token)},`
  let piece = `{${formatBytesField('key', entry.key)},${opening}"siblings":[`
  for (const sibling of entry.siblings) {
    yield* formatSiblingJsonChunks(sibling, piece)
    piece = ','
  }
  yield `${entry.siblings.length === 0 ? piece : ''}]${moreFields}}`
}

export function formatChangeJsonChunks(event: ReconnectingWatchEvent): Generator<string> {
  const { key, entry, cursor, notice, order, map } = event
  const fields =
    formatTextField('cursor', cursor) +
    formatTextField('notice', notice) +
    formatTextField('order', order) +
    formatTextField('map', map)
  return formatEntryJsonChunks(entry ?? { key, siblings: [] }, entry?.token, fields)
}

function formatTextField(name: string, text: string | undefined): string {
  return text === undefined ? '' : `,"${name}":${JSON.stringify(text)}`
}

export function formatListedKeyJson(entry: EntryView, options: { values: boolean }): string {
  const winner = entry.siblings[0]
  if (winner === undefined) throw new TypeError('an entry without siblings is no entry')
  const value = options.values ? `,${formatBytesField('value', winner.value)}` : ''
  // A plain string is listed as it always was.
  const kind = winner.kind === 'register' ? '' : `,${formatTypeAndSizeFields(winner)}`
  return (
    `{${formatBytesField('key', entry.key)},"siblingCount":${entry.siblings.length},` +
    `"token":${JSON.stringify(entry.token)},${formatVersionFields(winner)}${kind}${value}}`
  )
}

export function formatListedKeyJsonChunks(
  entry: EntryView,
  options: { values: boolean },
): Iterable<string> {
  const winner = entry.siblings[0]
  if (!options.values || winner === undefined) return [formatListedKeyJson(entry, options)]
  const { value: whole, ...metadata } = winner
  return formatInSlices(whole, (value) =>
    formatListedKeyJson(
      { ...entry, siblings: entry.siblings.with(0, { ...metadata, value }) },
      options,
    ),
  )
}

/** Parses a sibling in a response. Only its bytes are checked: a test compares the responses with their schemas. */
export function parseSiblingJson(object: JsonObject): SiblingView {
  const { kind, size, dot, time, writer } = object as unknown as SiblingView
  const value = requireBytesField(object, 'value')
  const sized = size === undefined ? {} : { size }
  return {
    dot,
    kind,
    ...sized,
    value,
    time,
    writer,
    ...parseExpiryField(object),
    ...parseFixedTtlFlag(object),
  }
}

export function parseWatchEventJson(object: JsonObject): WatchEvent {
  const key = requireBytesField(object, 'key')
  const siblings = (object.siblings as JsonObject[]).map(parseSiblingJson)
  const { cursor, notice, order } = object as Pick<WatchEvent, 'cursor' | 'notice' | 'order'>
  return {
    key,
    ...(siblings.length === 0
      ? {}
      : { entry: { key, siblings, token: parseTokenField(object).token ?? '' } }),
    ...(cursor === undefined ? {} : { cursor }),
    ...(notice === undefined ? {} : { notice }),
    ...(order === undefined ? {} : { order }),
    ...parseMapField(object),
  }
}

const parseMapField = ({ map }: JsonObject): { map?: string } =>
  typeof map === 'string' ? { map } : {}

export function parseListingLine(text: string): ListedKey | ListedFolder | ListingSummary {
  const object = parseObject(text)
  if ('scanned' in object) return object as unknown as ListingSummary
  const folder = parseBytesField(object, 'folder')
  return {
    ...parseMapField(object),
    ...(folder === undefined ? parseListedKeyJson(object) : { folder }),
  }
}

function parseListedKeyJson(object: JsonObject): ListedKey {
  const fields = (object.fields as JsonObject[] | undefined)?.map((one) => ({
    field: requireBytesField(one, 'field'),
    value: requireBytesField(one, 'value'),
  }))
  const { siblingCount, token, dot, time, writer, kind, size } = object as unknown as ListedKey
  const value = parseBytesField(object, 'value')
  return {
    key: requireBytesField(object, 'key'),
    siblingCount,
    token,
    dot,
    time,
    writer,
    ...parseExpiryField(object),
    ...parseFixedTtlFlag(object),
    ...(kind === undefined ? {} : { kind }),
    ...(size === undefined ? {} : { size }),
    ...(value === undefined ? {} : { value }),
    ...(fields === undefined ? {} : { fields }),
  }
}
