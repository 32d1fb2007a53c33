/**
 * Several writes, applied atomically.
 *
 * A single write may be a large one, such as deleting a key with a million members. That takes several commits.
 */
import { NDJSON, rejectConditionalHeaders } from '../format/headers.ts'
import { LINE_BYTES_MAX } from '../format/limits.ts'
import { lineCount, estimateParsedJsonBytes } from '../format/lines.ts'
import { startTtl } from '../format/mutation-json.ts'
import type { App } from '../schemas/openapi.ts'
import { WaitQuery } from '../schemas/parameters.ts'
import { COMPLETENESS_HEADERS, ndjsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import { awaitConfirmations } from '../server/confirm.ts'
import { outOfMemoryError } from '../server/context.ts'
import type { ControlContext } from '../server/context.ts'
import { admitWrites } from '../server/first-sync.ts'
import { bufferBodies, reserveBody } from '../server/request-body.ts'
import { parseMutationLines } from '../format/request-lines.ts'

/** Heap for one write, from its line to its answer. */
const WRITE_HEAP_BYTES = 2_000

export const BATCH_ROUTE = '/v1/batch'

const sent = componentRef('Mutation')

export function batchRoute(app: App, context: ControlContext): void {
  bufferBodies(app, context, LINE_BYTES_MAX)
  app.post(
    BATCH_ROUTE,
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, LINE_BYTES_MAX)),
      schema: {
        summary: 'Applies several writes atomically',
        description:
          'Request lines are Mutation objects, answer lines WriteAnswer objects, in the same order. If one is refused, nothing is ' +
          'written, and the error says which.',
        consumes: [NDJSON],
        sent,
        querystring: WaitQuery,
        response: ndjsonOrErrorResponse(
          'one line for each write, in order',
          componentRef('WriteAnswer'),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    async (request, reply) => {
      rejectConditionalHeaders(request.headers)
      const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
      const heap = WRITE_HEAP_BYTES * lineCount(body) + estimateParsedJsonBytes(body)
      if (!context.createMemoryReservation(reply).grow({ heap, external: 2 * body.length })) {
        throw outOfMemoryError('a batch of this size', 'send several smaller ones')
      }
      const lines = parseMutationLines(body)
      const map = context.mapOf(request)
      const mutations = lines.map((line) => startTtl(line, map))
      admitWrites(map, mutations)
      const done = await map.write(mutations)
      // The last one that changed anything stands for all.
      const last = Math.max(
        0,
        done.findLastIndex(({ dot }) => dot !== undefined),
      )
      const { key } = mutations[last]!
      const durableOn = await awaitConfirmations(map, key, done[last]!, request.query, (wait) =>
        context.peerWaits.confirmation(reply, wait),
      )
      const confirmed = durableOn === undefined ? {} : { durableOn }
      const answers = done.map((one, i) => {
        const answer = { line: i + 1, written: { ...one, ...confirmed } }
        return `${JSON.stringify(answer)}\n`
      })
      return reply.type(NDJSON).send(answers.join(''))
    },
  )
}
