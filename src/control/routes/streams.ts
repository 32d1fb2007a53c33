/** Listing, export and watch: newline-delimited JSON, one object for each key or change. */
import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { fromBinary } from '../../core/dots/bytes.ts'
import { DATABASE_COUNT, prefixOf } from '../../core/data-types/cells/databases.ts'
import { DATABASES } from '../../core/data-types/cells/user-keys.ts'
import type { EntryView } from '../../api/daemon.ts'
import type { ControlContext } from '../server/context.ts'
import { NDJSON } from '../format/headers.ts'
import { exportedLines, isLong } from '../format/export-lines.ts'
import { listedJson } from '../format/entry-json.ts'
import { CHUNK_BYTES } from '../format/limits.ts'
import { refuseWithoutEffect } from '../server/ignored-parameters.ts'
import { queryBytes } from '../format/percent.ts'
import { COMPLETENESS_HEADERS, ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'
import { scanned, watched } from '../server/streams.ts'

const bytes = { type: 'string', description: 'percent-encoded bytes' }

/** Produces text only as fast as it is read. */
export function sendNdjson(
  reply: FastifyReply,
  text: Iterable<string> | AsyncIterable<string>,
  type: string = NDJSON,
): void {
  const body = Readable.from(text, { objectMode: false, highWaterMark: CHUNK_BYTES })
  void reply.type(type).send(body)
}

const WHOLE = 'an export always has the whole map; /v1/keys lists a part of it'

function lines(description: string, schema: string) {
  return {
    200: {
      description,
      headers: COMPLETENESS_HEADERS,
      content: { [NDJSON]: { schema: { anyOf: [ref(schema), ref('Failure')] } } },
    },
    ...ERRORS,
  }
}

interface ListQuery {
  database?: number
  limit?: number
  values?: boolean
}

export function streamRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context

  app.get<{ Querystring: ListQuery }>(
    '/v1/keys',
    {
      schema: {
        summary: 'Keys in byte order, one line each; not a snapshot',
        querystring: {
          type: 'object',
          properties: {
            prefix: bytes,
            after: { ...bytes, description: 'percent-encoded bytes; only keys after this one' },
            limit: { type: 'integer', minimum: 1 },
            values: { type: 'boolean', description: "whether to send the winners' values" },
            database: {
              type: 'integer',
              minimum: 0,
              maximum: DATABASE_COUNT - 1,
              description: 'keys that Redis clients wrote after SELECT; 0 has all others',
            },
          },
          additionalProperties: false,
        },
        response: lines('one line for each key', 'ListedKey'),
      },
    },
    (request, reply) => {
      const prefix = queryBytes(request.originalUrl, 'prefix')
      const after = queryBytes(request.originalUrl, 'after')
      const { limit, values = false, database = 0 } = request.query
      const start = fromBinary(prefixOf(database))
      const inDatabase = (key: Uint8Array): Uint8Array => Buffer.concat([start, key])
      const pages = {
        signal: context.streamSignal(reply),
        line: (entry: EntryView) => {
          const key = entry.key.subarray(start.length)
          return [listedJson({ ...entry, key }, { values })]
        },
        prefix: inDatabase(prefix ?? new Uint8Array()),
        ...(after === undefined ? {} : { after: inDatabase(after) }),
        ...(limit === undefined ? {} : { limit }),
      }
      sendNdjson(reply, scanned(daemon, pages))
    },
  )

  app.get(
    '/v1/export',
    {
      onRequest: refuseWithoutEffect({ prefix: WHOLE, after: WHOLE, limit: WHOLE }),
      schema: {
        summary: 'Every key with all its siblings and their expiry; not a snapshot',
        response: lines('one line for each key', 'ExportedKey'),
      },
    },
    (_request, reply) => {
      const line = (entry: EntryView): Iterable<string> => exportedLines(daemon, entry)
      const pages = { signal: context.streamSignal(reply), line, isLong }
      // A listing has keys of the other databases of Redis clients only where it is asked for them.
      sendNdjson(reply, scanned(daemon, pages, { ...pages, prefix: fromBinary(DATABASES) }))
    },
  )

  app.get<{ Querystring: { after?: string } }>(
    '/v1/watch',
    {
      schema: {
        summary:
          'Changes from now on; a blank line comes first, and again whenever there is nothing to send for a while',
        description:
          'Every change after the first blank line is sent. If a key changes several times before it is read, only its ' +
          'latest state is sent. A reader that is too far behind gets WATCH_OVERFLOW as the last line, and must read ' +
          'everything again. With `after`, a reader first gets what has changed since then, never overflows, and gets notices.',
        querystring: {
          type: 'object',
          properties: {
            prefix: bytes,
            after: {
              type: 'string',
              description:
                'the cursor of the last change that was read, even before a restart of the daemon; empty: every key of the ' +
                'map first; now: changes from now on',
            },
          },
          additionalProperties: false,
        },
        response: lines('one line for each change', 'Change'),
      },
    },
    (request, reply) => {
      const prefix = queryBytes(request.originalUrl, 'prefix') ?? new Uint8Array()
      const signal = context.streamSignal(reply)
      const heartbeatMs = context.watchHeartbeatMs
      sendNdjson(reply, watched(daemon, { ...request.query, prefix, signal, heartbeatMs }))
    },
  )
}
