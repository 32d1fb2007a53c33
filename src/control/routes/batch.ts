/**
 * Several writes as one: all of them are done, or none.
 *
 * A single write may be a large one, such as deleting a key with a million members. That takes several commits.
 */
import type { FastifyInstance } from 'fastify'
import { confirm, WAIT } from '../server/confirm.ts'
import type { WaitQuery } from '../server/confirm.ts'
import type { ControlContext } from '../server/context.ts'
import { NDJSON } from '../format/headers.ts'
import { reserveBody } from '../server/reserved-body.ts'
import { LINE_BYTES_MAX } from '../format/limits.ts'
import { mutationsOfLines } from '../format/mutation-json.ts'
import { COMPLETENESS_HEADERS, ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'

export function batchRoute(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context
  app.removeAllContentTypeParsers()
  app.addContentTypeParser(
    '*',
    { parseAs: 'buffer', bodyLimit: LINE_BYTES_MAX },
    (_request, body, done) => done(null, body),
  )
  app.post<{ Body?: Buffer; Querystring: WaitQuery }>(
    '/v1/batch',
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, LINE_BYTES_MAX)),
      schema: {
        summary: 'Several writes as one: all of them are done, or none',
        description:
          'Request lines are Mutation objects, answer lines WriteAnswer objects, in the same order. If one is refused, nothing is ' +
          'written, and the error says which.',
        consumes: [NDJSON],
        sent: { ...ref('Mutation') },
        querystring: { type: 'object', properties: WAIT, additionalProperties: false },
        response: {
          200: {
            description: 'one line for each write, in order',
            headers: COMPLETENESS_HEADERS,
            content: { [NDJSON]: { schema: ref('WriteAnswer') } },
          },
          ...ERRORS,
        },
      },
    },
    async (request, reply) => {
      const mutations = mutationsOfLines(request.body ?? Buffer.alloc(0))
      const done = await daemon.write(mutations)
      // The last one that changed anything stands for all.
      const last = Math.max(
        0,
        done.findLastIndex(({ dot }) => dot !== undefined),
      )
      const { key } = mutations[last]!
      const durableOn = await confirm(daemon, key, done[last]!, request.query)
      const confirmed = durableOn === undefined ? {} : { durableOn }
      const answers = done.map((one, i) => {
        const answer = { line: i + 1, written: { ...one, ...confirmed } }
        return `${JSON.stringify(answer)}\n`
      })
      return reply.type(NDJSON).send(answers.join(''))
    },
  )
}
