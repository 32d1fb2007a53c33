/**
 * The streaming write: mutations come line by line. Each is answered after its commit, in the same order.
 *
 * - One mutation on each line (`mutation-json.ts`); blank lines are ignored. Answers have the number of the line, counted from 1.
 * - Each line is a separate write. A refused line gets {"line":N,"error":{code,message}}, and the next lines continue.
 * - With `wait`, each line is answered when so many peers have saved it. If too few have in time, its answer is TOO_FEW_PEERS, and it
 *   is saved here all the same.
 * - Many lines are in progress at once: the daemon commits them in groups, in the order of the lines.
 * - The answer begins before the request has ended. If a client does not read its answers, its lines are not read either:
 *   at most WRITE_LINES_IN_FLIGHT_MAX lines and WRITE_BYTES_IN_FLIGHT_MAX bytes wait for their answer.
 * - When the daemon stops, lines in progress are still answered, and {"error":{"code":"STOPPING",…}} is the last line.
 */
import type { FastifyInstance } from 'fastify'
import { WAIT } from '../server/confirm.ts'
import type { WaitQuery } from '../server/confirm.ts'
import type { ControlContext } from '../server/context.ts'
import {
  COMPLETENESS_HEADER,
  NDJSON,
  VERSION_HEADER,
  completenessHeader,
} from '../format/headers.ts'
import { refuseWithoutEffect } from '../server/ignored-parameters.ts'
import { COMPLETENESS_HEADERS, ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'
import { WriteSession } from '../server/write-session.ts'

export const WRITE_ROUTE = '/v1/write'

const EXPIRY = 'give "expiresAt" in the line'
const INSTEAD = { ttl: EXPIRY, 'expires-at': EXPIRY }

export function writeRoute(app: FastifyInstance, context: ControlContext): void {
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (_request, _payload, done) => done(null))
  app.post<{ Querystring: WaitQuery & { 'any-siblings'?: boolean } }>(
    WRITE_ROUTE,
    {
      onRequest: refuseWithoutEffect(INSTEAD),
      schema: {
        summary: 'Mutations line by line; each is answered in order, when it is on the disk',
        consumes: [NDJSON],
        sent: { ...ref('Mutation') },
        querystring: {
          type: 'object',
          properties: {
            ...WAIT,
            'any-siblings': {
              type: 'boolean',
              description:
                'write back keys as they were, with any number of concurrent values: limits.siblings does not apply',
            },
          },
        },
        description: 'Request lines are Mutation objects, answer lines WriteAnswer objects.',
        response: {
          200: {
            description: 'one line for each mutation, in order',
            headers: COMPLETENESS_HEADERS,
            content: { [NDJSON]: { schema: ref('WriteAnswer') } },
          },
          ...ERRORS,
        },
      },
    },
    (request, reply) => {
      const signal = context.streamSignal(reply)
      reply.hijack()
      reply.raw.writeHead(200, {
        'content-type': NDJSON,
        [VERSION_HEADER]: context.version,
        [COMPLETENESS_HEADER]: completenessHeader(context.daemon.completeness()),
      })
      // Send the headers now: a client may wait for them before it sends its first line.
      reply.raw.flushHeaders()
      const { daemon, input } = context
      const { 'any-siblings': anySiblings = false, ...waiting } = request.query
      const streams = { request: request.raw, response: reply.raw }
      new WriteSession({ daemon, input, signal, anySiblings, waiting, ...streams }).start()
    },
  )
}
