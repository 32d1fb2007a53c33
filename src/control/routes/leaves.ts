/** The leaves of the whole fleet. */
import * as z from 'zod'
import { flag } from '../../api/fields.ts'
import type { App } from '../schemas/openapi.ts'
import { jsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'

const querystring = z.strictObject({
  silent: z
    .int()
    .min(0)
    .describe('only the leaves that no member has seen for this many milliseconds')
    .exactOptional(),
  problems: flag
    .describe('only the leaves with a problem; silence is one after `silent`, or else after a day')
    .exactOptional(),
})

export function leafNodeRoutes(app: App, { daemon }: ControlContext): void {
  app.get(
    '/v1/leaves',
    {
      schema: {
        summary: 'Every leaf of the fleet, with its member, clock offset, backlog and problems',
        querystring,
        response: jsonOrErrorResponse('leaves', componentRef('LeafList')),
      },
    },
    ({ query: { silent, problems } }) =>
      Promise.resolve(daemon.leaves({ silentMs: silent, problems })),
  )
}
