/**
 * Removals that are held back because nothing proves them: the list, and the decision about them
 * (R13 removal-guard).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import * as z from 'zod'
import { RemovalDecision } from '../../api/requests.ts'
import { formatBytesField } from '../format/json.ts'
import type { App } from '../schemas/openapi.ts'
import { jsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'

export function removalRoutes(app: App, context: ControlContext): void {
  app.get(
    '/v1/removals',
    {
      schema: {
        summary: 'Large removals that are held back because nothing proves them',
        response: jsonOrErrorResponse('what is held back', componentRef('HeldRemovals')),
      },
    },
    (request) => {
      const { held, keys } = context.mapOf(request).removals()
      return Promise.resolve({
        held,
        keys: keys.map(({ key, ...rest }) => ({ ...keyJson(key), ...rest })),
      })
    },
  )

  app.post(
    '/v1/removals',
    {
      schema: {
        summary:
          'Decides about removals that are held back: approve removes the keys, refuse writes them again for the whole fleet',
        body: z.strictObject({ decision: RemovalDecision }),
        response: jsonOrErrorResponse('decided', componentRef('RemovalsDecided')),
      },
    },
    (request) =>
      Promise.resolve({ keys: context.mapOf(request).decideRemovals(request.body.decision) }),
  )
}

function keyJson(key: Uint8Array): object {
  return JSON.parse(`{${formatBytesField('key', key)}}`) as object
}
