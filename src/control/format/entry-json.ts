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
import type { FollowEvent } from '../client/follow.ts'
import {
  bytesField,
  bytesOf,
  expiryField,
  expiryOf,
  fixedOf,
  parseObject,
  requiredBytes,
  tokenOf,
} from './json.ts'
import type { JsonObject } from './json.ts'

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
  /** The number of parts of a collection. */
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
  /** Only if a filter found nothing: how many of the keys had the type that it is for. */
  candidates?: number
}

function kindFields({ kind, size }: Pick<SiblingView, 'kind' | 'size'>): string {
  return size === undefined ? `"kind":"${kind}"` : `"kind":"${kind}","size":${size}`
}

function stampFields(
  sibling: Pick<SiblingView, 'time' | 'dot' | 'writer' | 'expiresAt' | 'fixed'>,
): string {
  const { time, dot, writer } = sibling
  return (
    `"time":{"ms":${time.ms},"tick":${time.tick}},` +
    `"dot":{"actor":${JSON.stringify(dot.actor)},"counter":${dot.counter}},` +
    `"writer":${JSON.stringify(writer)}${expiryField(sibling)}`
  )
}

export function siblingJson(sibling: SiblingView): string {
  return `{${bytesField('value', sibling.value)},${metadataFields(sibling)}}`
}

/** The JSON fields of a sibling, except its value. */
export function metadataFields(sibling: SiblingView): string {
  return `${kindFields(sibling)},${stampFields(sibling)}`
}

/**
 * An entry in pieces, one for each sibling. Siblings from peers are always accepted, so a whole entry can be longer than
 * the longest string.
 */
export function* entryJsonPieces(
  entry: { key: Uint8Array; siblings: SiblingView[] },
  token?: string,
  moreFields = '',
): Generator<string> {
  const opening = token === undefined ? '' : `"token":${JSON.stringify(token)},`
  let piece = `{${bytesField('key', entry.key)},${opening}"siblings":[`
  for (const sibling of entry.siblings) {
    yield piece + siblingJson(sibling)
    piece = ','
  }
  yield `${entry.siblings.length === 0 ? piece : ''}]${moreFields}}`
}

export function changeJsonPieces(event: FollowEvent): Generator<string> {
  const { key, entry, cursor, notice, order, map } = event
  const fields =
    textField('cursor', cursor) +
    textField('notice', notice) +
    textField('order', order) +
    textField('map', map)
  return entryJsonPieces(entry ?? { key, siblings: [] }, entry?.token, fields)
}

function textField(name: string, text: string | undefined): string {
  return text === undefined ? '' : `,"${name}":${JSON.stringify(text)}`
}

export function listedJson(entry: EntryView, options: { values: boolean }): string {
  const winner = entry.siblings[0]
  if (winner === undefined) throw new TypeError('an entry without siblings is no entry')
  const value = options.values ? `,${bytesField('value', winner.value)}` : ''
  // A plain string is listed as it always was.
  const kind = winner.kind === 'register' ? '' : `,${kindFields(winner)}`
  return (
    `{${bytesField('key', entry.key)},"siblingCount":${entry.siblings.length},` +
    `"token":${JSON.stringify(entry.token)},${stampFields(winner)}${kind}${value}}`
  )
}

/** Parses a sibling in a response. Only its bytes are checked: a test compares the responses with their schemas. */
export function siblingOf(object: JsonObject): SiblingView {
  const { kind, size, dot, time, writer } = object as unknown as SiblingView
  const value = requiredBytes(object, 'value')
  const sized = size === undefined ? {} : { size }
  return { dot, kind, ...sized, value, time, writer, ...expiryOf(object), ...fixedOf(object) }
}

export function entryOfJson(object: JsonObject): WatchEvent {
  const key = requiredBytes(object, 'key')
  const siblings = (object.siblings as JsonObject[]).map(siblingOf)
  const { cursor, notice, order } = object as Pick<WatchEvent, 'cursor' | 'notice' | 'order'>
  return {
    key,
    ...(siblings.length === 0
      ? {}
      : { entry: { key, siblings, token: tokenOf(object).token ?? '' } }),
    ...(cursor === undefined ? {} : { cursor }),
    ...(notice === undefined ? {} : { notice }),
    ...(order === undefined ? {} : { order }),
    ...mapOf(object),
  }
}

const mapOf = ({ map }: JsonObject): { map?: string } => (typeof map === 'string' ? { map } : {})

export function listingLineOfJson(text: string): ListedKey | ListedFolder | ListingSummary {
  const object = parseObject(text)
  if ('scanned' in object) return object as unknown as ListingSummary
  const folder = bytesOf(object, 'folder')
  return { ...mapOf(object), ...(folder === undefined ? listedOfJson(object) : { folder }) }
}

function listedOfJson(object: JsonObject): ListedKey {
  const fields = (object.fields as JsonObject[] | undefined)?.map((one) => ({
    field: requiredBytes(one, 'field'),
    value: requiredBytes(one, 'value'),
  }))
  const { siblingCount, token, dot, time, writer, kind, size } = object as unknown as ListedKey
  const value = bytesOf(object, 'value')
  return {
    key: requiredBytes(object, 'key'),
    siblingCount,
    token,
    dot,
    time,
    writer,
    ...expiryOf(object),
    ...fixedOf(object),
    ...(kind === undefined ? {} : { kind }),
    ...(size === undefined ? {} : { size }),
    ...(value === undefined ? {} : { value }),
    ...(fields === undefined ? {} : { fields }),
  }
}
