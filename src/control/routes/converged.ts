/** Whether everything that was written before the question has reached all daemons. */
import * as z from 'zod'
import { flag } from '../../api/fields.ts'
import { CONVERGED_FLEET_TIMEOUT_MS, CONVERGED_TIMEOUT_MS, WAIT_MS_MAX } from '../../api/limits.ts'
import type { App } from '../schemas/openapi.ts'
import { jsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'

const querystring = z.strictObject({
  timeout: z
    .int()
    .min(1)
    .max(WAIT_MS_MAX)
    .describe('how long to wait for the peers, milliseconds')
    .exactOptional(),
})

export function convergedRoutes(app: App, context: ControlContext): void {
  app.get(
    '/v1/converged',
    {
      schema: {
        summary:
          'Whether everything that was written before this question is on this daemon and every connected peer',
        querystring,
        response: jsonOrErrorResponse(
          'yes, or no with the daemons that are behind',
          componentRef('Converged'),
        ),
      },
    },
    (request) =>
      context
        .mapOf(request)
        .waits.converged({ timeoutMs: request.query.timeout ?? CONVERGED_TIMEOUT_MS }),
  )

  app.get(
    '/v1/converged/leaves',
    {
      schema: {
        summary:
          'Whether everything that was written before this question is on every connected peer, and on every leaf that holds the map',
        querystring: querystring.extend({
          connected: flag.describe('absent leaves do not make the answer no').exactOptional(),
        }),
        response: jsonOrErrorResponse(
          'yes, or no with the leaves that are behind or absent',
          componentRef('ConvergedLeaves'),
        ),
      },
    },
    (request) => {
      const { timeout: timeoutMs = CONVERGED_FLEET_TIMEOUT_MS, connected = false } = request.query
      return context.mapOf(request).waits.convergedLeaves({ timeoutMs, connected })
    },
  )

  app.get(
    '/v1/converged/fleet',
    {
      schema: {
        summary:
          'Whether everything that was written before this question is on every daemon that can be reached, also through others',
        querystring,
        response: jsonOrErrorResponse(
          'yes, or no with the daemons that are behind',
          componentRef('ConvergedFleet'),
        ),
      },
    },
    (request) =>
      context.mapOf(request).waits.convergedFleet({
        timeoutMs: request.query.timeout ?? CONVERGED_FLEET_TIMEOUT_MS,
      }),
  )
}
