/**
 * Puts and deletes one key. The path names it as in `key-read.ts`.
 *
 * If-Match names the values that the writer has seen, and the write replaces exactly those. It is no precondition: a write
 * never fails because the key has changed since, and a value that was written meanwhile stays as a sibling. Without If-Match
 * a write replaces all values that this daemon has of the key.
 *
 * A write with `wait=N` is answered when N peers have saved it. If too few have saved it in time, the answer is
 * TOO_FEW_PEERS, with the ETag of the write: it is saved here, and stays.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { WriteOptions, Written } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { confirm, WAIT } from '../server/confirm.ts'
import type { WaitQuery } from '../server/confirm.ts'
import type { ControlContext } from '../server/context.ts'
import { checkExpiry } from '../format/json.ts'
import * as header from '../format/headers.ts'
import { reserveBody } from '../server/reserved-body.ts'
import { KEY_ROUTE, keyOf } from '../server/key-path.ts'
import { VALUE_BYTES_MAX } from '../format/limits.ts'
import { COMPLETENESS_HEADERS, ERRORS, ETAG, EXPIRY, KEY_PARAMS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'

const IF_MATCH = {
  type: 'object',
  properties: {
    'if-match': {
      type: 'string',
      description:
        'the version token that was read; the write replaces the values that it names. It is no precondition',
    },
  },
}
const WRITTEN = {
  200: {
    description: 'written, and on disk',
    headers: { ...COMPLETENESS_HEADERS, ...ETAG },
    ...ref('Written'),
  },
  ...ERRORS,
}
interface PutQuery extends WaitQuery {
  ttl?: number
  'expires-at'?: number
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

export function keyWriteRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context
  app.removeAllContentTypeParsers()
  app.addContentTypeParser(
    '*',
    { parseAs: 'buffer', bodyLimit: VALUE_BYTES_MAX },
    (_request, body, done) => done(null, body),
  )
  app.put<{ Body?: Buffer; Querystring: PutQuery }>(
    KEY_ROUTE,
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, VALUE_BYTES_MAX)),
      schema: {
        summary: 'Writes raw bytes; answers when they are on disk',
        consumes: [header.BYTES],
        sent: { type: 'string', format: 'binary', description: 'the value; any bytes' },
        params: KEY_PARAMS,
        headers: IF_MATCH,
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
        params: KEY_PARAMS,
        headers: IF_MATCH,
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
