/** Read views: several reads of the map at one moment. */
import * as z from 'zod'
import { text } from '../../api/fields.ts'
import type { App } from '../schemas/openapi.ts'
import { jsonOrErrorResponse, COMPLETENESS_HEADERS, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'

export function pointInTimeViewRoutes(app: App, context: ControlContext): void {
  app.post(
    '/v1/views',
    {
      schema: {
        summary: 'Opens a read view: reads of /v1/keys with `view` show the map as it is now',
        response: jsonOrErrorResponse(
          'opened, for at most two minutes',
          componentRef('ReadView'),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    (request) => {
      const view = context.mapOf(request).views.open()
      return Promise.resolve({ view: view.id, order: view.order() })
    },
  )

  app.delete(
    '/v1/views/:view',
    {
      schema: {
        summary: 'Closes a read view',
        params: z.strictObject({ view: text }),
        response: jsonOrErrorResponse('closed', componentRef('ReadView'), COMPLETENESS_HEADERS),
      },
    },
    (request) => {
      const view = context.mapOf(request).views.get(request.params.view)
      view.close()
      return Promise.resolve({ view: view.id, order: view.order() })
    },
  )
}
