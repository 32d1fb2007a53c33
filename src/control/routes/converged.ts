/** Whether everything that was written before the question has reached all daemons. */
import type { FastifyInstance } from 'fastify'
import type { ControlContext } from '../server/context.ts'
import { CONVERGED_FLEET_TIMEOUT_MS, CONVERGED_TIMEOUT_MS, WAIT_MS_MAX } from '../format/limits.ts'
import { ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'

const querystring = {
  type: 'object',
  properties: {
    timeout: {
      type: 'integer',
      minimum: 1,
      maximum: WAIT_MS_MAX,
      description: 'how long to wait for the peers, milliseconds',
    },
  },
  additionalProperties: false,
}

interface Question {
  Querystring: { timeout?: number }
}

export function convergedRoutes(app: FastifyInstance, { daemon }: ControlContext): void {
  app.get<Question>(
    '/v1/converged',
    {
      schema: {
        summary:
          'Whether everything that was written before this question is on this daemon and every connected peer',
        querystring,
        response: {
          200: { description: 'yes, or no with the daemons that are behind', ...ref('Converged') },
          ...ERRORS,
        },
      },
    },
    (request) =>
      daemon.waits.converged({ timeoutMs: request.query.timeout ?? CONVERGED_TIMEOUT_MS }),
  )

  app.get<Question>(
    '/v1/converged/fleet',
    {
      schema: {
        summary: 'The same for every daemon that can be reached, also through others',
        querystring,
        response: {
          200: {
            description: 'yes, or no with the daemons that are behind',
            ...ref('ConvergedFleet'),
          },
          ...ERRORS,
        },
      },
    },
    (request) =>
      daemon.waits.convergedFleet({
        timeoutMs: request.query.timeout ?? CONVERGED_FLEET_TIMEOUT_MS,
      }),
  )
}
