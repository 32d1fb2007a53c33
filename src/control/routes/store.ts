/** Operations on the whole store. */
import type { DaemonMap } from '../../api/daemon.ts'
import { formatStreamError } from '../format/http-errors.ts'
import { formatSnapshotLines } from '../format/snapshot-json.ts'
import type { App } from '../schemas/openapi.ts'
import {
  jsonOrErrorResponse,
  ndjsonOrErrorResponse,
  componentRef,
  ndjsonLineOrErrorSchema,
} from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'
import { sendNdjson } from './streams.ts'

/** The lines of a snapshot. Calls `giveUp` if the reader stops reading. */
async function* streamSnapshot(
  map: DaemonMap,
  snapshotReadTimeoutMs: number,
  signal: AbortSignal,
  giveUp: () => void,
): AsyncGenerator<string> {
  const timeout = setTimeout(giveUp, snapshotReadTimeoutMs)
  try {
    for await (const part of map.snapshot()) {
      signal.throwIfAborted()
      timeout.refresh()
      yield* formatSnapshotLines(part)
    }
  } catch (error) {
    yield formatStreamError(error)
  } finally {
    clearTimeout(timeout)
  }
}

export function storeRoutes(app: App, context: ControlContext): void {
  app.post(
    '/v1/verify',
    {
      schema: {
        summary:
          'Reads and checks the whole store. A damaged store is written again from memory. Answers when this is done',
        response: jsonOrErrorResponse('what was found', componentRef('StoreCheck')),
      },
    },
    (request) => context.mapOf(request).verify(),
  )

  app.post(
    '/v1/resync',
    {
      schema: {
        summary: 'On a reader: saves and drops what its member lacks, and fetches what it misses',
        response: jsonOrErrorResponse('what was done', componentRef('Resynced')),
      },
    },
    (request) => context.mapOf(request).resync(),
  )

  app.get(
    '/v1/snapshot',
    {
      schema: {
        summary:
          'A consistent snapshot of the store, as a stream of records: "hearsay backup" saves it',
        response: ndjsonOrErrorResponse(
          'one line for each record, and the manifest as the last line',
          ndjsonLineOrErrorSchema('SnapshotLine'),
        ),
      },
    },
    (request, reply) => {
      const giveUp = (): void => void reply.raw.destroy()
      const signal = context.createStreamSignal(reply)
      sendNdjson(
        reply,
        streamSnapshot(context.mapOf(request), context.snapshotReadTimeoutMs, signal, giveUp),
      )
    },
  )
}
