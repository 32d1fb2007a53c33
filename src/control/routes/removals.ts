/**
 * Removals that are held back because nothing proves them: the list, and the decision about them (R13).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { FastifyInstance } from 'fastify'
import type { RemovalDecision } from '../../api/daemon.ts'
import type { ControlContext } from '../server/context.ts'
import { bytesField } from '../format/json.ts'
import { ERRORS } from '../schemas/schemas.ts'
import { choice, ref } from '../schemas/schema-objects.ts'

export function removalRoutes(app: FastifyInstance, { daemon }: ControlContext): void {
  app.get(
    '/v1/removals',
    {
      schema: {
        summary: 'Large removals that are held back because nothing proves them',
        response: { 200: { description: 'what is held back', ...ref('HeldRemovals') }, ...ERRORS },
      },
    },
    () => {
      const { held, keys } = daemon.removals()
      return Promise.resolve({
        held,
        keys: keys.map(({ key, ...rest }) => ({ ...keyOf(key), ...rest })),
      })
    },
  )

  app.post<{ Body: { decision: RemovalDecision } }>(
    '/v1/removals',
    {
      schema: {
        summary:
          'Decides about removals that are held back: approve removes the keys, refuse writes them again for the whole fleet',
        body: {
          type: 'object',
          properties: { decision: choice<RemovalDecision>({ approve: true, refuse: true }) },
          required: ['decision'],
          additionalProperties: false,
        },
        response: { 200: { description: 'decided', ...ref('RemovalsDecided') }, ...ERRORS },
      },
    },
    (request) => Promise.resolve({ keys: daemon.decideRemovals(request.body.decision) }),
  )
}

function keyOf(key: Uint8Array): object {
  return JSON.parse(`{${bytesField('key', key)}}`) as object
}
