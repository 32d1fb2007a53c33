/**
 * One page of a listing as a JSON document, for clients that cannot read NDJSON. It is streamed like
 * any listing. A failure aborts the response, so a part of a page never parses as a whole one.
 */
import type { MapReader } from '../../api/daemon.ts'
import { badRequest } from '../format/json.ts'
import { PAGE_BYTES, PAGE_ITEMS } from '../format/limits.ts'
import { addMapNameToLines } from './many-maps.ts'
import { streamListingLines, initialListingProgress } from './streams.ts'
import type { KeyListingOptions } from './streams.ts'

/** The listing of one map. `name` is only given with a pattern. */
export interface MapListing {
  name?: string
  map: MapReader
  options: KeyListingOptions
}

/** A cursor names the last key of its page, so it needs no state and works on every daemon. */
interface Cursor {
  name: string
  key: Uint8Array
}

function encodeCursor({ name, key }: Cursor): string {
  return Buffer.concat([Buffer.from(`${name}/`), key]).toString('base64url')
}

/** Throws BAD_REQUEST. */
export function decodeCursor(text: string): Cursor {
  const bytes = Buffer.from(text, 'base64url')
  const slash = bytes.indexOf('/')
  if (slash === -1 || bytes.toString('base64url') !== text)
    throw badRequest('cursor: expected the "next" of the previous page')
  return { name: bytes.toString('utf8', 0, slash), key: bytes.subarray(slash + 1) }
}

export async function* streamListingPage(
  listings: MapListing[],
  cursor?: Cursor,
  sessionToken?: () => string | undefined,
): AsyncGenerator<string> {
  const { countsOnly = false, limit = countsOnly ? Infinity : PAGE_ITEMS } = listings[0]!.options
  const rest = listings
    .filter(({ name = '' }) => name >= (cursor?.name ?? ''))
    .toSorted(({ name: a = '' }, { name: b = '' }) => (a < b ? -1 : 1))
  const total = { count: 0, scanned: 0 }
  let separator = ''
  let bytes = 0
  let next: string | undefined
  yield '{"items":['
  for (const listing of rest) {
    const { name, map } = listing
    const after = cursor?.name === (name ?? '') ? cursor.key : listing.options.after
    const options = { ...listing.options, after, limit: limit - total.count }
    const progress = initialListingProgress(options)
    const lines = streamListingLines(map, options, progress)
    // JSON has no line feed within a value, and a chunk may end anywhere in a line.
    for await (const chunk of name === undefined ? lines : addMapNameToLines(name, lines)) {
      const endsItem = chunk.endsWith('\n')
      yield separator + (endsItem ? chunk.slice(0, -1) : chunk).replaceAll('\n', ',')
      separator = endsItem ? ',' : ''
      bytes += Buffer.byteLength(chunk)
      if (endsItem && bytes >= PAGE_BYTES) break
    }
    total.count += progress.count
    total.scanned += progress.scanned
    if (total.count < limit && bytes < PAGE_BYTES) continue
    const hasMore =
      listing !== rest.at(-1) ||
      map.scan({ ...options, after: progress.after, limit: 1 }).length > 0
    if (hasMore) next = encodeCursor({ name: name ?? '', key: progress.lastListed! })
    break
  }
  yield `],${JSON.stringify({ ...total, next, session: sessionToken?.() }).slice(1)}`
}
