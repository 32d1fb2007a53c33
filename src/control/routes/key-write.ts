/**
 * Puts and deletes one key. The path names it as in `key-read.ts`.
 *
 * If-Match names the values that the writer has seen, and the write replaces exactly those. It is no precondition: a write
 * never fails because the key has changed since, and a value that was written meanwhile stays as a sibling. Without If-Match
 * a write replaces all values that this daemon has of the key.
 *
 * A write with `wait=N` is answered when N peers have it on disk. If too few have it in time, the answer is
 * TOO_FEW_PEERS, with the ETag of the write: it is durable here, and stays.
 */
import type { FastifyReply, FastifyRequest } from 'fastify'
import * as z from 'zod'
import type { DaemonMap, WriteOptions, Written } from '../../api/daemon.ts'
import { flag, text } from '../../api/fields.ts'
import { HearsayError } from '../../errors.ts'
import * as header from '../format/headers.ts'
import { requirePlausibleExpiry } from '../format/json.ts'
import { EXPIRY_MS_MAX, VALUE_BYTES_MAX } from '../../api/limits.ts'
import type { App } from '../schemas/openapi.ts'
import { KeyPath, WaitQuery } from '../schemas/parameters.ts'
import {
  jsonOrErrorResponse,
  binary,
  COMPLETENESS_HEADERS,
  ETAG,
  componentRef,
} from '../schemas/responses.ts'
import { awaitConfirmations } from '../server/confirm.ts'
import type { ControlContext } from '../server/context.ts'
import { KEY_ROUTE } from '../format/routes.ts'
import { admitWrites } from '../server/first-sync.ts'
import { parseRequestKey } from '../server/key-path.ts'
import { bufferBodies, reserveBody } from '../server/request-body.ts'

const IfMatch = z.object({
  'if-match': text
    .describe(
      'the version token that was read; the write replaces the values that it names. It is no precondition',
    )
    .exactOptional(),
})
const expiry = z.int().min(1).max(EXPIRY_MS_MAX)
const PutQuery = z.strictObject({
  ttl: expiry.describe('time to live from now on, milliseconds').exactOptional(),
  'expires-at': expiry.describe('wall clock, milliseconds since 1970').exactOptional(),
  fixed: flag
    .describe('makes the TTL a fixed one: it cannot be changed, and costs less')
    .exactOptional(),
  ...WaitQuery.shape,
})
const WRITTEN = jsonOrErrorResponse('written, and on disk', componentRef('Written'), {
  ...COMPLETENESS_HEADERS,
  ...ETAG,
})

/** Waits for the peers that `wait` asks for, and sends the result of a write with its token as the ETag. */
async function sendWriteResult(
  context: ControlContext,
  request: FastifyRequest<{ Querystring: WaitQuery }>,
  reply: FastifyReply,
  written: Written,
): Promise<FastifyReply> {
  // Also if the answer will be an error: the write is done.
  void reply.header('etag', header.etag(written.token))
  const { clockDoubt } = written
  if (clockDoubt !== undefined) void reply.header(header.CLOCK_DOUBT_HEADER, clockDoubt)
  const durableOn = await awaitConfirmations(
    context.mapOf(request),
    parseRequestKey(request),
    written,
    request.query,
    (wait) => context.peerWaits.confirmation(reply, wait),
  )
  return reply.send(durableOn === undefined ? written : { ...written, durableOn })
}

export function keyWriteRoutes(app: App, context: ControlContext): void {
  bufferBodies(app, context, VALUE_BYTES_MAX)
  app.put(
    KEY_ROUTE,
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, VALUE_BYTES_MAX)),
      schema: {
        summary: 'Writes raw bytes; answers when they are on disk',
        consumes: [header.BYTES],
        sent: binary.describe('the value; any bytes'),
        params: KeyPath,
        headers: IfMatch,
        querystring: PutQuery,
        response: WRITTEN,
      },
    },
    async (request, reply) => {
      const options = {
        ...ifMatchToken(request),
        ...expiryFromQuery(request.query, context.mapOf(request)),
        ...(request.query.fixed === true && { fixed: true }),
      }
      const value = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
      const written = await context.mapOf(request).put(parseRequestKey(request), value, options)
      return sendWriteResult(context, request, reply, written)
    },
  )

  app.delete(
    KEY_ROUTE,
    {
      // A body has no meaning here, but the framework reads it.
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, VALUE_BYTES_MAX)),
      schema: {
        summary: 'Deletes a key; the answer has no dot when there was nothing to delete',
        params: KeyPath,
        headers: IfMatch,
        querystring: WaitQuery,
        response: WRITTEN,
      },
    },
    async (request, reply) => {
      const [map, key, token] = [
        context.mapOf(request),
        parseRequestKey(request),
        ifMatchToken(request),
      ]
      admitWrites(map, [{ op: 'delete', key, ...token }])
      const written = await map.delete(key, token)
      return sendWriteResult(context, request, reply, written)
    },
  )
}

/** The version token in If-Match. Throws BAD_TOKEN, or BAD_REQUEST for any other condition. */
function ifMatchToken(request: FastifyRequest): { token?: string } {
  header.rejectConditionalHeaders(request.headers)
  return header.parseIfMatch(request.headers['if-match'])
}

/** The absolute expiry that `ttl` or `expires-at` gives. Throws BAD_REQUEST, CLOCK_NOT_SET. */
function expiryFromQuery(query: z.infer<typeof PutQuery>, map: DaemonMap): WriteOptions {
  const { ttl, 'expires-at': expiresAt } = query
  if (ttl === undefined) {
    return expiresAt === undefined
      ? {}
      : { expiresAt: requirePlausibleExpiry(expiresAt, 'expires-at') }
  }
  if (expiresAt === undefined) return { expiresAt: map.ttlStart() + ttl }
  throw new HearsayError('BAD_REQUEST', 'ttl and expires-at are both given; give one')
}
