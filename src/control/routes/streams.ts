/** Listing, export and watch: NDJSON with one object for each key or change, unless asked otherwise. */
import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import * as z from 'zod'
import type { EntryView, KeyRange, MapReader, WatchEvent } from '../../api/daemon.ts'
import { COLLECTIONS } from '../../api/data-types.ts'
import { count, flag, text, texts } from '../../api/fields.ts'
import { DATABASE_COUNT, DATABASES_PREFIX, databasePrefix } from '../../core/data-types/index.ts'
import { fromBinaryString } from '../../core/dots/bytes.ts'
import { HearsayError } from '../../errors.ts'
import { quoteBytes } from '../../text/escapes.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { formatListedKeyJson, formatListedKeyJsonChunks } from '../format/entry-json.ts'
import {
  formatExportLines,
  hasUnexportedValues,
  isLargeCollection,
} from '../format/export-lines.ts'
import {
  END_MARKER,
  END_MARKER_HEADER,
  EVENT_STREAM,
  isKeyRangeRestricted,
  NDJSON,
  PARTIAL_HEADER,
  UNBUFFERED,
} from '../format/headers.ts'
import { badRequest, formatBytesField } from '../format/json.ts'
import { PAGE_ITEMS, READ_AHEAD_BYTES } from '../format/limits.ts'
import { appendHashFields, paginateElements } from '../format/collection-json.ts'
import { queryParamBytes, queryParamValues } from '../format/percent.ts'
import {
  acceptsOnlyEventStream,
  LINES,
  resolveResumeCursor,
  SERVER_SENT_EVENTS,
} from '../format/watch-framing.ts'
import type { App } from '../schemas/openapi.ts'
import { ViewId } from '../schemas/parameters.ts'
import {
  jsonOrErrorResponse,
  COMPLETENESS_HEADERS,
  ndjsonOrErrorResponse,
  componentRef,
  ndjsonLineOrErrorSchema,
} from '../schemas/responses.ts'
import { parseFilter } from '../server/conditions.ts'
import type { ControlContext } from '../server/context.ts'
import { requireFirstSync } from '../server/first-sync.ts'
import type { ValueHolder } from '../server/held-values.ts'
import { rejectUnsupportedQueryParameters } from '../server/ignored-parameters.ts'
import { decodeCursor, streamListingPage } from '../server/listing-page.ts'
import type { MapListing } from '../server/listing-page.ts'
import { mapsMatching, MultiMapWatch, addMapNameToLines } from '../server/many-maps.ts'
import { endStreamOfSession, isInSession, withSessionToken } from '../server/sessions.ts'
import { streamListings, WatchBody } from '../server/streams.ts'
import type { KeyListingOptions } from '../server/streams.ts'

const SHORT_SCAN_MS = 1_000

const prefixBytes = text.describe('percent-encoded bytes').exactOptional()

/** Produces text only as fast as it is read. */
export function sendNdjson(
  reply: FastifyReply,
  chunks: Iterable<string> | AsyncIterable<string>,
  type: string = NDJSON,
): void {
  const { httpVersion, headers } = reply.request.raw
  const isMarked = httpVersion === '1.0' && headers[END_MARKER_HEADER] !== undefined
  if (isMarked) void reply.header(END_MARKER_HEADER, 'true')
  const body = isInSession(reply) ? withSessionToken(reply, chunks) : chunks
  const all = isMarked ? concatStreams([body, [END_MARKER]]) : body
  void reply
    .type(type)
    .send(Readable.from(all, { objectMode: false, highWaterMark: READ_AHEAD_BYTES }))
}

/** A lookup ends first, and so takes fewer writes. In a session a short scan does too, so that its header has the exact token. */
function flushHeaders(reply: FastifyReply): void {
  const { raw } = reply
  const waitMs = isInSession(reply) ? SHORT_SCAN_MS : 0
  const timer = setTimeout(() => raw.headersSent || raw.flushHeaders(), waitMs)
  raw.once('close', () => clearTimeout(timer))
}

const RANGE = {
  prefix: prefixBytes,
  from: text.describe('percent-encoded bytes; only this key and greater ones').exactOptional(),
  before: text.describe('percent-encoded bytes; only lesser keys').exactOptional(),
}

const ListQuery = z.strictObject({
  ...RANGE,
  reverse: flag.describe('the greatest key first').exactOptional(),
  after: text
    .describe('percent-encoded bytes; the last key or folder of the previous page')
    .exactOptional(),
  limit: z.int().min(1).exactOptional(),
  delimiter: text
    .describe('percent-encoded bytes; keys that have them after the prefix are listed as folders')
    .exactOptional(),
  where: texts
    .describe('only hashes that meet all these conditions, such as category=shoes or price<50')
    .exactOptional(),
  'where-json': texts
    .describe(
      'only JSON values and hashes that meet all these conditions, such as size.width<50, added>=2026-03-01 or tags=sale',
    )
    .exactOptional(),
  siblings: flag
    .describe('only keys that have siblings, also in a field of a hash')
    .exactOptional(),
  values: flag.describe("whether to send the winners' values").exactOptional(),
  fields: flag.describe('whether to send the fields of hashes').exactOptional(),
  count: flag.describe('send only the summary').exactOptional(),
  view: ViewId,
  database: count
    .max(DATABASE_COUNT - 1)
    .describe('keys that Redis clients wrote after SELECT; 0 has all others')
    .exactOptional(),
})

const PageQuery = ListQuery.extend({
  limit: ListQuery.shape.limit.describe(`${PAGE_ITEMS} if absent`),
  count: flag.describe('send no items, and count without the default limit').exactOptional(),
  cursor: text.describe('the `next` of the previous page; it wins over after').exactOptional(),
})

/** A bound outside of the prefix is refused: it would select all or nothing, and was probably meant to follow the prefix. */
function parseKeyRange(url: string): KeyRange & { prefix: Uint8Array } {
  const prefix = queryParamBytes(url, 'prefix') ?? new Uint8Array()
  const bound = (name: string): Uint8Array | undefined => {
    const key = queryParamBytes(url, name)
    if (key === undefined || Buffer.compare(key.subarray(0, prefix.length), prefix) === 0)
      return key
    throw badRequest(`${name} must be a whole key, which begins with the prefix`)
  }
  return { prefix, from: bound('from'), before: bound('before') }
}

function parseListingOptions(
  { kinds }: MapReader,
  url: string,
  query: z.infer<typeof ListQuery>,
  holder: ValueHolder,
): Omit<KeyListingOptions, 'signal'> {
  const { limit, reverse, values = false, fields = false, count: countsOnly = false } = query
  const start = fromBinaryString(databasePrefix(query.database ?? 0))
  const inDatabase = (key: Uint8Array | undefined) => key && Buffer.concat([start, key])
  const { prefix, from, before } = parseKeyRange(url)
  const delimiter = queryParamBytes(url, 'delimiter')
  if (delimiter?.length === 0) throw badRequest('delimiter is empty')
  const hasFields = (entry: EntryView): boolean => fields && entry.siblings[0]?.kind === 'hash'
  return {
    prefix: inDatabase(prefix),
    from: inDatabase(from),
    before: inDatabase(before),
    after: inDatabase(queryParamBytes(url, 'after')),
    limit,
    reverse,
    countsOnly,
    omitsValues: !values,
    filter: parseFilter(
      kinds,
      [...queryParamValues(url, 'where')],
      [...queryParamValues(url, 'where-json')],
      query.siblings === true,
    ),
    folders: delimiter && {
      delimiter,
      line: (folder) => `{${formatBytesField('folder', folder.subarray(start.length))}}`,
    },
    line: (entry) => {
      const listed = { ...entry, key: entry.key.subarray(start.length) }
      return hasFields(entry)
        ? appendHashFields(
            formatListedKeyJson(listed, { values }),
            paginateElements(holder.holdingElements(kinds), entry.key, COLLECTIONS.hash),
          )
        : formatListedKeyJsonChunks(listed, { values })
    },
    isLong: (entry) => hasFields(entry) && isLargeCollection(entry),
  }
}

async function* concatStreams(
  bodies: (Iterable<string> | AsyncIterable<string>)[],
): AsyncGenerator<string> {
  for (const body of bodies) yield* body
}

function listingLinesOfMap({ name, map, options }: MapListing): AsyncIterable<string> {
  const body = streamListings(map, options)
  return name === undefined ? body : addMapNameToLines(name, body)
}

const ONLY_RANGE =
  'an export takes only prefix, from and before; /v1/keys has pages, filters, read views and databases'

export function streamRoutes(app: App, context: ControlContext): void {
  const { daemon } = context

  /** One for each map of a listing. Also prepares the reply. */
  function resolveMapsToList(reply: FastifyReply, query: z.infer<typeof ListQuery>): MapListing[] {
    const signal = context.createStreamSignal(reply)
    const holder = context.createValueHolder(reply)
    const filterMemory = context.createMemoryReservation(reply)
    const listingOf = (map: MapReader): MapListing => ({
      map,
      options: {
        ...parseListingOptions(map, reply.request.originalUrl, query, holder),
        signal,
        holder,
        filterMemory,
      },
    })
    const pattern = context.mapPatternOf(reply.request)
    const listings =
      pattern === undefined || query.view !== undefined
        ? [listingOf(context.resolveMapToRead(reply, query.view))]
        : mapsMatching(daemon, pattern).map((name) => ({ name, ...listingOf(daemon.map(name)) }))
    // A scan may find its first line later than a client waits for the headers.
    if (
      query.count === true ||
      query.siblings === true ||
      (query.where ?? query['where-json']) !== undefined
    ) {
      void reply.headers(UNBUFFERED)
      reply.raw.once('pipe', () => flushHeaders(reply))
    }
    return listings
  }

  app.get(
    '/v1/keys',
    {
      schema: {
        summary: 'Keys in byte order, one line each; not a snapshot without `view`',
        querystring: ListQuery,
        response: ndjsonOrErrorResponse(
          'one line for each key',
          ndjsonLineOrErrorSchema('ListedKey', 'ListedFolder', 'ListingSummary'),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    (request, reply) => {
      sendNdjson(
        reply,
        concatStreams(resolveMapsToList(reply, request.query).map(listingLinesOfMap)),
      )
    },
  )

  // A route of its own, because a generated client has one result type for each operation.
  app.get(
    '/v1/page',
    {
      schema: {
        summary: 'A listing as one JSON document, with a cursor for the next page',
        querystring: PageQuery,
        response: jsonOrErrorResponse('one page', componentRef('Page'), COMPLETENESS_HEADERS),
      },
    },
    ({ query }, reply) => {
      const cursor = query.cursor ? decodeCursor(query.cursor) : undefined
      sendNdjson(
        reply,
        streamListingPage(resolveMapsToList(reply, query), cursor, () => endStreamOfSession(reply)),
        'application/json',
      )
    },
  )

  app.get(
    '/v1/export',
    {
      onRequest: rejectUnsupportedQueryParameters({
        after: ONLY_RANGE,
        limit: ONLY_RANGE,
        where: ONLY_RANGE,
        'where-json': ONLY_RANGE,
        siblings: ONLY_RANGE,
        view: ONLY_RANGE,
        database: ONLY_RANGE,
      }),
      schema: {
        summary: 'Every key with all its siblings and their expiry; not a snapshot',
        querystring: z.looseObject({
          ...RANGE,
          'allow-incomplete': flag
            .describe(
              'answer during the first sync, and leave out hidden types instead of ending with WRONG_KIND',
            )
            .exactOptional(),
        }),
        response: ndjsonOrErrorResponse(
          'one line for each key',
          ndjsonLineOrErrorSchema('ExportedKey'),
          {
            ...COMPLETENESS_HEADERS,
            'Hearsay-Partial': z.enum(['true', 'false']).describe('whether a range was applied'),
          },
        ),
      },
    },
    (request, reply) => {
      const map = context.mapOf(request)
      const range = parseKeyRange(request.originalUrl)
      const allowsIncomplete = request.query['allow-incomplete'] === true
      if (!allowsIncomplete) requireFirstSync(map, 'an export')
      const holder = context.createValueHolder(reply)
      const kinds = holder.holdingElements(map.kinds)
      const incomplete = new Set<string>()
      const line = (entry: EntryView): Iterable<string> => {
        if (hasUnexportedValues(entry)) incomplete.add(quoteBytes(Buffer.from(entry.key)))
        return formatExportLines({ kinds }, entry)
      }
      const onEnd = (): void => {
        if (incomplete.size === 0 || allowsIncomplete) return
        const message = `concurrent writes gave several types to ${formatTruncatedList([...incomplete])}, and an export has only the one that is shown. "hearsay get KEY --all" shows the others: write the key again, or leave them out with --allow-incomplete`
        throw new HearsayError('WRONG_KIND', message)
      }
      const options = {
        signal: context.createStreamSignal(reply),
        holder,
        line,
        isLong: isLargeCollection,
      }
      void reply.header(PARTIAL_HEADER, String(isKeyRangeRestricted(range)))
      if (isKeyRangeRestricted(range))
        return sendNdjson(reply, streamListings(map, { ...options, ...range, onEnd }))
      // A listing has keys of the other databases of Redis clients only where it is asked for them.
      sendNdjson(
        reply,
        streamListings(map, options, {
          ...options,
          prefix: fromBinaryString(DATABASES_PREFIX),
          onEnd,
        }),
      )
    },
  )

  app.get(
    '/v1/watch',
    {
      schema: {
        summary:
          'Changes from now on; a blank line comes first, and again whenever there is nothing to send for a while',
        description:
          'Every change after the first blank line is sent. If a key changes several times before it is read, only its ' +
          'latest state is sent. A reader that is too far behind gets WATCH_OVERFLOW as the last line, and must read ' +
          'everything again. With `after`, a reader first gets what has changed since then, never overflows, and gets notices.',
        querystring: z.strictObject({
          prefix: prefixBytes,
          after: text
            .describe(
              'the cursor of the last change that was read, even before a restart of the daemon; empty: every key of the ' +
                'map first; now: changes from now on',
            )
            .exactOptional(),
          checkpoints: flag
            .describe('send a notice wherever the changes so far give the keys of one moment')
            .exactOptional(),
          'keys-only': flag.describe('send no siblings, for any key').exactOptional(),
        }),
        headers: z.object({
          'last-event-id': text
            .describe(`with Accept: ${EVENT_STREAM}, the id of the last event; it wins over after`)
            .exactOptional(),
        }),
        response: ndjsonOrErrorResponse(
          'one line for each change',
          ndjsonLineOrErrorSchema('Change'),
          COMPLETENESS_HEADERS,
          {
            [EVENT_STREAM]: {
              schema: text.describe(
                'if Accept has only this type: the data of each event is a Change',
              ),
            },
          },
        ),
      },
    },
    (request, reply) => {
      const prefix = queryParamBytes(request.originalUrl, 'prefix') ?? new Uint8Array()
      const signal = context.createStreamSignal(reply)
      const pattern = context.mapPatternOf(request)
      const { query, headers } = request
      const isEvents = acceptsOnlyEventStream(headers.accept)
      const after = isEvents
        ? resolveResumeCursor(headers['last-event-id'], query.after)
        : query.after
      const framing = isEvents ? SERVER_SENT_EVENTS : LINES
      const notices = { checkpoints: query.checkpoints, keysOnly: query['keys-only'] }
      const events =
        pattern === undefined
          ? context.mapOf(request).watch(prefix, signal, after, notices)
          : new MultiMapWatch(daemon, pattern, {
              ...notices,
              ...(after !== undefined && { after }),
              prefix,
              signal,
            })
      const values = {
        holder: context.createValueHolder(reply),
        mapOf: ({ map }: WatchEvent) =>
          map === undefined ? context.mapOf(request) : daemon.map(map),
      }
      void reply
        .type(framing.type)
        .headers(UNBUFFERED)
        .send(new WatchBody(events, signal, context.watchHeartbeatMs, framing, values))
    },
  )
}
