/**
 * The streaming write: mutations come line by line. Each is answered after its commit, in the same order.
 *
 * - One mutation on each line (`mutation-json.ts`); blank lines are ignored. Answers have the number of the line, counted from 1.
 * - Each line is a separate write. A refused line gets {"line":N,"error":{code,message}}, and the next lines continue.
 * - With `wait`, each line is answered when so many peers have it on disk. If too few have in time, its answer is TOO_FEW_PEERS,
 *   and it is still durable here.
 * - With `blocks`, lines that arrive together share a transaction, and a run of written lines gets one answer
 *   (`block-answers.ts`).
 * - With `whole-keys`, each line is a key with its contents (`restore-json.ts`). They are written and answered as with `blocks`.
 * - Many lines are in progress at once: the daemon commits them in groups, in the order of the lines.
 *   At most WRITE_LINES_IN_FLIGHT_MAX lines and WRITE_BYTES_IN_FLIGHT_MAX bytes wait for theirs.
 * - A chunked request is answered while it arrives. One with a Content-Length is answered once its
 *   body is read, because nginx stops forwarding a body when the response has begun; but earlier if
 *   the body stalls or the backlog of answers is full.
 * - While the backlog is full (`write-response-backlog.ts`), no line is read. If a request with a
 *   Content-Length then makes no progress for WRITE_DEADLOCK_MS, an error is its last line.
 * - When the daemon stops, lines in progress are still answered, and {"error":{"code":"STOPPING",…}} is the last line.
 */
import * as z from 'zod'
import { flag } from '../../api/fields.ts'
import {
  NDJSON,
  UNBUFFERED,
  VERSION_HEADER,
  buildReplicaStateHeaders,
  rejectConditionalHeaders,
} from '../format/headers.ts'
import { badRequest } from '../format/json.ts'
import type { App } from '../schemas/openapi.ts'
import { WaitQuery } from '../schemas/parameters.ts'
import { COMPLETENESS_HEADERS, ndjsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'
import { rejectUnsupportedQueryParameters } from '../server/ignored-parameters.ts'
import { beginStreamOfSession, lastLineOfSession } from '../server/sessions.ts'
import { StreamingWrite } from '../server/streaming-write.ts'

export const WRITE_ROUTE = '/v1/write'

const INSTEAD = {
  ttl: 'give "ttlMs" in the line',
  'expires-at': 'give "expiresAt" in the line',
  fixed: 'give "fixed" in the line',
  database: 'it writes to database 0',
}

export function writeRoute(app: App, context: ControlContext): void {
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (_request, _payload, done) => done(null))
  app.post(
    WRITE_ROUTE,
    {
      onRequest: rejectUnsupportedQueryParameters(INSTEAD),
      schema: {
        summary: 'Mutations line by line; each is answered in order, when it is on the disk',
        consumes: [NDJSON],
        sent: componentRef('Mutation'),
        querystring: z.object({
          ...WaitQuery.shape,
          'any-siblings': flag
            .describe(
              'write back keys as they were, with any number of concurrent values: limits.siblings does not apply',
            )
            .exactOptional(),
          blocks: flag
            .describe(
              'faster: one answer without tokens for each run of written lines; not with wait',
            )
            .exactOptional(),
          'whole-keys': flag
            .describe('each line is a KeyRestore object; answered as with blocks; not with wait')
            .exactOptional(),
          force: flag
            .describe('during the first sync, also take writes that depend on absence')
            .exactOptional(),
        }),
        description:
          'Request lines are Mutation objects, answer lines WriteAnswer objects; with `blocks` also WrittenRun objects.',
        response: ndjsonOrErrorResponse(
          'one line for each mutation, in order',
          (all) => z.union([all.WriteAnswer, all.WrittenRun]),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    (request, reply) => {
      const {
        'any-siblings': anySiblings = false,
        blocks = false,
        'whole-keys': wholeKeys = false,
        force = false,
        ...waiting
      } = request.query
      if ((blocks || wholeKeys) && waiting.wait !== undefined)
        throw badRequest(`${blocks ? 'blocks' : 'whole-keys'} and wait are both given; give one`)
      rejectConditionalHeaders(request.headers)
      const map = context.mapOf(request)
      const signal = context.createStreamSignal(reply)
      reply.hijack()
      beginStreamOfSession(reply)
      reply.raw.setHeader('content-type', NDJSON).writeHead(200, {
        [VERSION_HEADER]: context.version,
        ...buildReplicaStateHeaders(map),
        ...UNBUFFERED,
      })
      const isBounded = request.headers['content-length'] !== undefined
      // A streaming client may wait for the headers before it sends its first line.
      if (!isBounded) reply.raw.flushHeaders()
      const { input } = context
      new StreamingWrite({
        map,
        input,
        signal,
        anySiblings,
        inBlocks: blocks,
        wholeKeys,
        force,
        waiting,
        isBounded,
        memory: context.createMemoryReservation(reply),
        backlogMemory: context.createMemoryReservation(reply),
        request: request.raw,
        response: reply.raw,
        beforeEnd: () => lastLineOfSession(reply),
      }).start()
    },
  )
}
