/**
 * Reads one key, with its value as raw bytes.
 *
 * A key may be any bytes. In a path it is everything after `/v1/keys/`, percent-encoded; slashes may be escaped or not.
 * `key-path.ts` gets it past the router.
 *
 * ETag is the version token of what was read. A read with `after` or `max-staleness` waits: for the write that gave a token,
 * or until the data here is known to be recent enough.
 */
import type { FastifyReply } from 'fastify'
import * as z from 'zod'
import type {
  Completeness,
  EntryView,
  MapReader,
  ScoreCursor,
  SiblingView,
} from '../../api/daemon.ts'
import { count, flag, text } from '../../api/fields.ts'
import {
  BY_PARTS,
  COLLECTION_TYPES,
  COLLECTIONS,
  isCollection,
  labelOf,
  parseScoreText,
  formatScore,
  VALUE_KINDS,
} from '../../api/data-types.ts'
import type { Collection } from '../../api/data-types.ts'
import { HearsayError } from '../../errors.ts'
import { formatEntryJsonChunks } from '../format/entry-json.ts'
import * as header from '../format/headers.ts'
import { WAIT_TIMEOUT_MS } from '../../api/limits.ts'
import { paginateElements, streamElementLines } from '../format/collection-json.ts'
import { queryParamBytes } from '../format/percent.ts'
import type { App } from '../schemas/openapi.ts'
import { KeyPath, ViewId, WaitQuery } from '../schemas/parameters.ts'
import {
  binary,
  COMPLETENESS_HEADERS,
  ERRORS,
  ETAG,
  jsonResponse,
  componentRef,
  ndjsonLineOrErrorSchema,
} from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'
import { KEY_ROUTE } from '../format/routes.ts'
import { parseRequestKey } from '../server/key-path.ts'
import { sendNdjson } from './streams.ts'

const WINNER_HEADERS = {
  ...COMPLETENESS_HEADERS,
  ...ETAG,
  'Hearsay-Siblings': z.int().min(1),
  'Hearsay-Time': text.describe("the winner's timestamp: milliseconds.tick"),
  'Hearsay-Dot': text.describe('actor:counter'),
  'Hearsay-Kind': z.enum(VALUE_KINDS),
  'Hearsay-Writer': text,
}

export function keyReadRoute(app: App, context: ControlContext): void {
  app.get(
    KEY_ROUTE,
    {
      exposeHeadRoute: true,
      schema: {
        summary: "The winner's value, or with all=true every sibling",
        description:
          'Of a collection its parts, one per line; Hearsay-Size has their number. A sorted set and a list come by rank. With `field` the value of one field. With `member` ' +
          'an empty answer if the set has it, with `parts=scores` its score in a sorted set, and its rank in Hearsay-Rank; 404 if it is not there.',
        params: KeyPath,
        querystring: z.strictObject({
          all: flag.exactOptional(),
          field: text.describe('percent-encoded bytes; a field of a hash').exactOptional(),
          member: text
            .describe('percent-encoded bytes; a member of a set or a sorted set')
            .exactOptional(),
          parts: z
            .enum(COLLECTION_TYPES.map(({ parts }) => parts))
            .describe('the parts of one type; with all=true also where another type is shown')
            .exactOptional(),
          start: z
            .int()
            .describe('of a sorted set or a list: the first rank, from 0; negative from the end')
            .exactOptional(),
          stop: z.int().describe('the last rank; -1 if absent').exactOptional(),
          reverse: flag
            .describe('rank 0 is the greatest score, or the last element')
            .exactOptional(),
          from: text
            .describe('of a sorted set: only this score and greater ones; ranks count within them')
            .exactOptional(),
          before: text.describe('of a sorted set: only lesser scores').exactOptional(),
          cursor: text
            .describe(
              'of a sorted set: SCORE:MEMBER of the last line of the previous page, percent-encoded; only what follows it, and ranks count from there. Empty for the first page',
            )
            .exactOptional(),
          after: text
            .describe(
              'first wait until the write that gave this token has arrived here; Hearsay-Awaited counts its changes, and is 0 if nothing was awaited',
            )
            .exactOptional(),
          'max-staleness': count
            .describe('answer only if the data is at most this old, milliseconds')
            .exactOptional(),
          timeout: WaitQuery.shape.timeout,
          view: ViewId,
        }),
        response: {
          200: {
            description: 'raw bytes of the winner, all siblings as JSON, or lines of a collection',
            headers: WINNER_HEADERS,
            content: {
              [header.BYTES]: { schema: binary },
              'application/json': { schema: componentRef('Entry') },
              [header.NDJSON]: { schema: ndjsonLineOrErrorSchema('Part') },
            },
          },
          404: jsonResponse(
            'not found; while syncing, the key may still arrive',
            componentRef('ErrorBody'),
            COMPLETENESS_HEADERS,
          ),
          ...ERRORS,
        },
      },
    },
    async (request, reply) => {
      const { all, after, view, timeout: timeoutMs = WAIT_TIMEOUT_MS } = request.query
      const staleMs = request.query['max-staleness']
      const { waits, views } = context.mapOf(request)
      if (view !== undefined && (after ?? staleMs) !== undefined) {
        const message = 'a view does not change: use after or max-staleness before you open it'
        throw new HearsayError('BAD_REQUEST', message)
      }
      const name = parseRequestKey(request)
      const scores = parseScoreRange(request.query)
      const cursor = parseScoreCursor(request.originalUrl)
      if (after !== undefined) {
        const arrival = waits.arrival(name, after, { timeoutMs })
        void reply.header(header.AWAITED_HEADER, await context.peerWaits.repeatable(reply, arrival))
      }
      if (staleMs !== undefined)
        await context.peerWaits.repeatable(reply, waits.freshen({ staleMs, timeoutMs }))
      const map = context.resolveMapToRead(reply, view)
      const entry = map.get(name)
      if (entry === undefined) throw notFoundError(map.completeness())
      const field = queryParamBytes(request.originalUrl, 'field')
      const member = queryParamBytes(request.originalUrl, 'member')
      if (field !== undefined) return sendField(context, reply, map, entry, field)
      if (member !== undefined) {
        const send = request.query.parts === 'scores' ? sendScore : replyWhetherSetHasMember
        return send(reply, map, entry, member)
      }
      sendEntryHeaders(reply, entry, entry.siblings)
      const { parts } = request.query
      if (parts !== undefined && all !== true) requireKind(entry, BY_PARTS[parts].kind)
      const { kind } = entry.siblings[0]!
      const shown = all !== true && isCollection(kind) ? COLLECTIONS[kind] : undefined
      const type = parts === undefined ? shown : BY_PARTS[parts]
      const { start, stop, reverse } = request.query
      if (type?.order === undefined && (start ?? stop ?? reverse) !== undefined) {
        const message = `start, stop and reverse are for a sorted set or a list, and the key is a ${labelOf(kind)}`
        throw new HearsayError('WRONG_KIND', message)
      }
      if (type?.order !== 'score' && (scores.from ?? scores.before) !== undefined) {
        const message = `from and before are for a sorted set, and the key is a ${labelOf(kind)}`
        throw new HearsayError('WRONG_KIND', message)
      }
      if (type?.order !== 'score' && cursor !== undefined) {
        const message = `cursor is for a sorted set, and the key is a ${labelOf(kind)}`
        throw new HearsayError('WRONG_KIND', message)
      }
      if (type !== undefined) {
        const { from: _from, before: _before, cursor: _cursor, ...ranks } = request.query
        const signal = context.createStreamSignal(reply)
        // The pages are read in later turns, between which a write could show in part.
        const kinds = context
          .createValueHolder(reply)
          .holdingElements(view === undefined ? views.pin(name, signal) : map.kinds)
        const pages =
          type.order === undefined
            ? paginateElements(kinds, name, type)
            : kinds.range(name, type.kind, { ...ranks, ...scores, ...(cursor && { cursor }) })
        sendNdjson(reply, streamElementLines(pages, { type, all: all === true, signal }))
        return reply
      }
      context.holdLargeValues(reply, entry.siblings, () => map.get(entry.key)?.siblings)
      // In pieces, because all siblings together can be longer than the longest possible string.
      if (all === true)
        sendNdjson(reply, formatEntryJsonChunks(entry, entry.token), 'application/json')
      else sendValue(reply, entry.siblings)
      return reply
    },
  )
}

function parseScoreRange(query: { from?: string; before?: string }): {
  from?: number
  before?: number
} {
  const scores: { from?: number; before?: number } = {}
  for (const name of ['from', 'before'] as const) {
    const given = query[name]
    if (given === undefined) continue
    const score = parseScoreText(given)
    if (score === undefined) {
      throw new HearsayError(
        'BAD_REQUEST',
        `${name}: expected a score, found ${given || 'nothing'}`,
      )
    }
    scores[name] = score
  }
  return scores
}

/** A score has no colon, so the member needs no escapes. Throws BAD_REQUEST. */
function parseScoreCursor(url: string): ScoreCursor | undefined {
  const bytes = Buffer.from(queryParamBytes(url, 'cursor') ?? [])
  if (bytes.length === 0) return undefined
  const colon = bytes.indexOf(':')
  const score = colon === -1 ? undefined : parseScoreText(bytes.toString('latin1', 0, colon))
  if (score !== undefined) return { score, member: bytes.subarray(colon + 1) }
  throw new HearsayError('BAD_REQUEST', `cursor: expected SCORE:MEMBER, found ${bytes.toString()}`)
}

function sendField(
  context: ControlContext,
  reply: FastifyReply,
  map: MapReader,
  entry: EntryView,
  name: Uint8Array,
): FastifyReply {
  requireKind(entry, 'hash')
  const field = map.kinds.field(entry.key, name)
  if (field === undefined) throw new HearsayError('NOT_FOUND', 'the hash does not have this field')
  context.holdLargeValues(reply, field.siblings, () => map.kinds.field(entry.key, name)?.siblings)
  sendEntryHeaders(reply, entry, field.siblings)
  return sendValue(reply, field.siblings)
}

function replyWhetherSetHasMember(
  reply: FastifyReply,
  map: MapReader,
  entry: EntryView,
  name: Uint8Array,
): FastifyReply {
  requireKind(entry, 'set')
  if (!map.kinds.has(entry.key, name)) {
    throw new HearsayError('NOT_FOUND', 'the set does not have this member')
  }
  sendEntryHeaders(reply, entry, entry.siblings)
  return reply.type(header.BYTES).send(Buffer.alloc(0))
}

function sendScore(
  reply: FastifyReply,
  map: MapReader,
  entry: EntryView,
  name: Uint8Array,
): FastifyReply {
  requireKind(entry, 'zset')
  const found = map.kinds.score(entry.key, name)
  if (found === undefined)
    throw new HearsayError('NOT_FOUND', 'the sorted set does not have this member')
  sendEntryHeaders(reply, entry, entry.siblings)
  return reply
    .header(header.RANK_HEADER, found.rank)
    .type(header.BYTES)
    .send(Buffer.from(formatScore(found.score)))
}

/** Throws WRONG_KIND unless the key shows this type. */
function requireKind({ siblings }: EntryView, wanted: Collection): void {
  const { kind } = siblings[0]!
  if (kind === wanted) return
  throw new HearsayError(
    'WRONG_KIND',
    `the key is a ${labelOf(kind)}, and this is for a ${labelOf(wanted)}`,
  )
}

/** `siblings`: those of the key, or of one of its fields. */
function sendEntryHeaders(
  reply: FastifyReply,
  entry: EntryView,
  siblings: readonly SiblingView[],
): void {
  const [winner] = siblings
  if (winner === undefined) throw new TypeError('an entry without siblings is no entry')
  void reply.headers({
    etag: header.etag(entry.token),
    [header.SIBLINGS_HEADER]: siblings.length,
    [header.TIME_HEADER]: `${winner.time.ms}.${winner.time.tick}`,
    [header.DOT_HEADER]: `${winner.dot.actor}:${winner.dot.counter}`,
    [header.KIND_HEADER]: winner.kind,
    [header.WRITER_HEADER]: winner.writer,
  })
  if (winner.size !== undefined) void reply.header(header.SIZE_HEADER, winner.size)
  if (winner.expiresAt !== undefined) void reply.header(header.EXPIRES_HEADER, winner.expiresAt)
}

function sendValue(reply: FastifyReply, [winner]: readonly SiblingView[]): FastifyReply {
  const { buffer, byteOffset, byteLength } = winner!.value
  return reply.type(header.BYTES).send(Buffer.from(buffer, byteOffset, byteLength))
}

/** The NOT_FOUND error, which says whether the key may still arrive. */
function notFoundError(completeness: Completeness): HearsayError {
  if (completeness.state === 'complete') {
    return new HearsayError('NOT_FOUND', 'the key is not in the map')
  }
  if (completeness.state === 'complete-as-of') {
    const asOf = new Date(completeness.asOf).toISOString()
    return new HearsayError(
      'NOT_FOUND',
      `the key was not in the map at ${asOf}; later writes may not have arrived`,
    )
  }
  return new HearsayError(
    'NOT_FOUND',
    'the key is not here, but this daemon is still syncing: the key may still arrive',
  )
}
