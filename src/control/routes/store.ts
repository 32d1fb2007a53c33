/** Operations on the whole store. */
import type { FastifyInstance } from 'fastify'
import type { ControlContext } from '../server/context.ts'
import { NDJSON } from '../format/headers.ts'
import { failureLine } from '../format/http-errors.ts'
import { snapshotLines } from '../format/snapshot-json.ts'
import { ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'
import { sendNdjson } from './streams.ts'

/** Calls `giveUp` when the reader has stopped reading. */
async function* lines(
  { daemon, snapshotPatienceMs }: ControlContext,
  signal: AbortSignal,
  giveUp: () => void,
): AsyncGenerator<string> {
  const patience = setTimeout(giveUp, snapshotPatienceMs)
  try {
    for await (const part of daemon.snapshot()) {
      signal.throwIfAborted()
      patience.refresh()
      yield* snapshotLines(part)
    }
  } catch (error) {
    yield failureLine(error)
  } finally {
    clearTimeout(patience)
  }
}

export function storeRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context

  app.post(
    '/v1/verify',
    {
      schema: {
        summary:
          'Reads and checks the whole store. A damaged store is written again from memory. Answers when this is done',
        response: { 200: { description: 'what was found', ...ref('StoreCheck') }, ...ERRORS },
      },
    },
    () => daemon.verify(),
  )

  app.get(
    '/v1/snapshot',
    {
      schema: {
        summary:
          'A consistent copy of the store, one record after the other: "hearsay backup" saves it',
        response: {
          200: {
            description: 'one line for each record, and the manifest as the last line',
            content: {
              [NDJSON]: { schema: { anyOf: [ref('SnapshotLine'), ref('Failure')] } },
            },
          },
          ...ERRORS,
        },
      },
    },
    (_request, reply) => {
      const giveUp = (): void => void reply.raw.destroy()
      sendNdjson(reply, lines(context, context.streamSignal(reply), giveUp))
    },
  )
}
