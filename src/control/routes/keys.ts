/**
 * One key, with its value as raw bytes.
 *
 * A key may be any bytes. In a path it is everything after `/v1/keys/`, percent-encoded; slashes may be escaped or not.
 * `key-path.ts` gets it past the router.
 *
 * ETag is the version token of what was read. If-Match on a write names the values that the writer has seen, and the write
 * replaces exactly those. It is no precondition: a write never fails because the key has changed since, and a value that
 * was written meanwhile stays as a sibling. Without If-Match a write replaces all values that this daemon has of the key.
 *
 * A write with `wait=N` is answered when N peers have saved it. If too few have saved it in time, the answer is
 * TOO_FEW_PEERS, with the ETag of the write: it is saved here, and stays. A read with `after` or `max-staleness` waits,
 * too: for the write that gave a token, or until the data here is known to be recent enough.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type {
  Completeness,
  Daemon,
  EntryView,
  SiblingView,
  WriteOptions,
  Written,
} from '../../daemon-api.ts'
import { HearsayError } from '../../errors.ts'
import { confirm, WAIT } from '../confirm.ts'
import type { WaitQuery } from '../confirm.ts'
import type { ControlContext } from '../context.ts'
import { checkExpiry } from '../expiry.ts'
import * as header from '../headers.ts'
import { reserveBody } from '../reserved-body.ts'
import { entryJsonPieces } from '../entry-json.ts'
import { KEY_ROUTE, keyOf } from '../key-path.ts'
import { VALUE_BYTES_MAX, WAIT_TIMEOUT_MS } from '../limits.ts'
import { partLines } from '../parts.ts'
import type { PartsOf } from '../parts.ts'
import { queryBytes } from '../percent.ts'
import { COMPLETENESS_HEADERS, ERRORS, EXPIRY, KINDS, TIMEOUT } from '../schemas.ts'
import { ref } from '../schema-objects.ts'
import { sendNdjson } from './streams.ts'

const key = {
  type: 'object',
  properties: { key: { type: 'string', description: 'the key, percent-encoded bytes' } },
}
const ifMatch = {
  type: 'object',
  properties: {
    'if-match': {
      type: 'string',
      description:
        'the version token that was read; the write replaces the values that it names. It is no precondition',
    },
  },
}
const ETAG = { ETag: { type: 'string', description: 'version token of the key' } }
const WINNER_HEADERS = {
  ...COMPLETENESS_HEADERS,
  ...ETAG,
  'Hearsay-Siblings': { type: 'integer', minimum: 1 },
  'Hearsay-Time': { type: 'string', description: "the winner's timestamp: milliseconds.tick" },
  'Hearsay-Dot': { type: 'string', description: 'actor:counter' },
  'Hearsay-Kind': { type: 'string', enum: KINDS },
  'Hearsay-Writer': { type: 'string' },
}
const WRITTEN = {
  200: {
    description: 'written, and on disk',
    headers: { ...COMPLETENESS_HEADERS, ...ETAG },
    ...ref('Written'),
  },
  ...ERRORS,
}
const RAW = { content: { [header.BYTES]: { schema: { type: 'string', format: 'binary' } } } }

interface PutQuery extends WaitQuery {
  ttl?: number
  'expires-at'?: number
}

interface GetQuery {
  all?: boolean
  parts?: PartsOf
  after?: string
  'max-staleness'?: number
  timeout?: number
}

export function keyRoutes(app: FastifyInstance, context: ControlContext): void {
  app.removeAllContentTypeParsers()
  app.addContentTypeParser(
    '*',
    { parseAs: 'buffer', bodyLimit: VALUE_BYTES_MAX },
    (_request, body, done) => done(null, body),
  )
  readRoute(app, context)
  writeRoutes(app, context)
}

function readRoute(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context
  app.get<{ Querystring: GetQuery }>(
    KEY_ROUTE,
    {
      exposeHeadRoute: true,
      schema: {
        summary: "The winner's value, or with all=true every sibling",
        description:
          'Of a hash its fields, of a set its members, one a line; Hearsay-Size has their number. With `field` the value of one field; with `member` an empty answer if ' +
          'the set has it, and 404 if not.',
        params: key,
        querystring: {
          type: 'object',
          properties: {
            all: { type: 'boolean' },
            field: { type: 'string', description: 'percent-encoded bytes; a field of a hash' },
            member: { type: 'string', description: 'percent-encoded bytes; a member of a set' },
            parts: {
              enum: ['fields', 'members'],
              description: 'the fields or members; with all=true also where another kind is shown',
            },
            after: {
              type: 'string',
              description: 'first wait until the write that gave this token has arrived here',
            },
            'max-staleness': {
              type: 'integer',
              minimum: 0,
              description: 'answer only if the data is at most this old, milliseconds',
            },
            timeout: TIMEOUT,
          },
          additionalProperties: false,
        },
        response: {
          200: {
            description:
              'raw bytes of the winner, all siblings as JSON, or lines of a hash or a set',
            headers: WINNER_HEADERS,
            content: {
              ...RAW.content,
              'application/json': { schema: ref('Entry') },
              [header.NDJSON]: { schema: { anyOf: [ref('Part'), ref('Failure')] } },
            },
          },
          404: {
            description: 'not found; while syncing, the key may still arrive',
            headers: COMPLETENESS_HEADERS,
            ...ref('ErrorBody'),
          },
          ...ERRORS,
        },
      },
    },
    async (request, reply) => {
      const { all, after, timeout: timeoutMs = WAIT_TIMEOUT_MS } = request.query
      const staleMs = request.query['max-staleness']
      const name = keyOf(request)
      if (after !== undefined) await daemon.waits.arrival(name, after, { timeoutMs })
      if (staleMs !== undefined) await daemon.waits.freshen({ staleMs, timeoutMs })
      const entry = daemon.get(name)
      // This header was made before the wait, so it is made again.
      const completeness = daemon.completeness()
      void reply.header(header.COMPLETENESS_HEADER, header.completenessHeader(completeness))
      if (entry === undefined) throw absent(completeness)
      const field = queryBytes(request.originalUrl, 'field')
      const member = queryBytes(request.originalUrl, 'member')
      if (field !== undefined) return sendField(reply, daemon, entry, field)
      if (member !== undefined) return sendMember(reply, daemon, entry, member)
      sendEntryHeaders(reply, entry, entry.siblings)
      const { parts } = request.query
      if (parts !== undefined && all !== true) needKind(entry, parts === 'fields' ? 'hash' : 'set')
      const of = parts ?? (all === true ? undefined : PARTS[entry.siblings[0]!.kind])
      if (of !== undefined) {
        const signal = context.streamSignal(reply)
        sendNdjson(reply, partLines(daemon, name, { of, all: all === true, signal }))
      } else if (all === true) {
        // In pieces, because all siblings together can be longer than the longest possible string.
        sendNdjson(reply, entryJsonPieces(entry, entry.token), 'application/json')
      } else sendValue(reply, entry.siblings)
      return reply
    },
  )
}

const PARTS: Partial<Record<SiblingView['kind'], PartsOf>> = { hash: 'fields', set: 'members' }

function sendField(
  reply: FastifyReply,
  daemon: Daemon,
  entry: EntryView,
  name: Uint8Array,
): FastifyReply {
  needKind(entry, 'hash')
  const field = daemon.kinds.field(entry.key, name)
  if (field === undefined) throw new HearsayError('NOT_FOUND', 'the hash does not have this field')
  sendEntryHeaders(reply, entry, field.siblings)
  return sendValue(reply, field.siblings)
}

function sendMember(
  reply: FastifyReply,
  daemon: Daemon,
  entry: EntryView,
  name: Uint8Array,
): FastifyReply {
  needKind(entry, 'set')
  if (!daemon.kinds.has(entry.key, name)) {
    throw new HearsayError('NOT_FOUND', 'the set does not have this member')
  }
  sendEntryHeaders(reply, entry, entry.siblings)
  return reply.type(header.BYTES).send(Buffer.alloc(0))
}

function needKind({ siblings }: EntryView, wanted: 'hash' | 'set'): void {
  const { kind } = siblings[0]!
  if (kind === wanted) return
  const found = kind === 'register' ? 'string' : kind
  throw new HearsayError('WRONG_KIND', `the key is a ${found}, and this is for a ${wanted}`)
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

function absent(completeness: Completeness): HearsayError {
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

async function sendWritten(
  { daemon }: ControlContext,
  request: FastifyRequest<{ Querystring: WaitQuery }>,
  reply: FastifyReply,
  written: Written,
): Promise<FastifyReply> {
  // Also if the answer will be an error: the write is done.
  void reply.header('etag', header.etag(written.token))
  const { clockDoubt } = written
  if (clockDoubt !== undefined) void reply.header(header.CLOCK_DOUBT_HEADER, clockDoubt)
  const durableOn = await confirm(daemon, keyOf(request), written, request.query)
  return reply.send(durableOn === undefined ? written : { ...written, durableOn })
}

function writeRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context
  app.put<{ Body?: Buffer; Querystring: PutQuery }>(
    KEY_ROUTE,
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, VALUE_BYTES_MAX)),
      schema: {
        summary: 'Writes raw bytes; answers when they are on disk',
        consumes: [header.BYTES],
        sent: { type: 'string', format: 'binary', description: 'the value; any bytes' },
        params: key,
        headers: ifMatch,
        querystring: {
          type: 'object',
          properties: {
            ttl: { ...EXPIRY, description: 'time to live from now on, milliseconds' },
            'expires-at': { ...EXPIRY, description: 'wall clock, milliseconds since 1970' },
            ...WAIT,
          },
          additionalProperties: false,
        },
        response: WRITTEN,
      },
    },
    async (request, reply) => {
      const options = { ...tokenOf(request), ...expiryOf(request.query) }
      const value = request.body ?? Buffer.alloc(0)
      const written = await daemon.put(keyOf(request), value, options)
      return sendWritten(context, request, reply, written)
    },
  )

  app.delete<{ Querystring: WaitQuery }>(
    KEY_ROUTE,
    {
      // A body has no meaning here, but the framework reads it.
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, VALUE_BYTES_MAX)),
      schema: {
        summary: 'Deletes a key; the answer has no dot when there was nothing to delete',
        params: key,
        headers: ifMatch,
        querystring: { type: 'object', properties: WAIT, additionalProperties: false },
        response: WRITTEN,
      },
    },
    async (request, reply) => {
      const written = await daemon.delete(keyOf(request), tokenOf(request))
      return sendWritten(context, request, reply, written)
    },
  )
}

function tokenOf(request: FastifyRequest): { token?: string } {
  header.refuseConditions(request.headers)
  return header.tokenOfIfMatch(request.headers['if-match'])
}

function expiryOf(query: PutQuery): WriteOptions {
  const { ttl, 'expires-at': expiresAt } = query
  if (ttl === undefined) {
    return expiresAt === undefined ? {} : { expiresAt: checkExpiry(expiresAt, 'expires-at') }
  }
  if (expiresAt === undefined) return { expiresAt: Date.now() + ttl }
  throw new HearsayError('BAD_REQUEST', 'ttl and expires-at are both given; give one')
}
