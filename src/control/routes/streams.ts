/** Listing, export and watch: newline-delimited JSON, one object for each key or change. */
import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import * as z from 'zod'
import type { EntryView } from '../../api/daemon.ts'
import { count, flag, text } from '../../api/fields.ts'
import { DATABASE_COUNT, DATABASES, prefixOf } from '../../core/data-types/index.ts'
import { fromBinary } from '../../core/dots/bytes.ts'
import { listedJson } from '../format/entry-json.ts'
import { exportedLines, isLong } from '../format/export-lines.ts'
import { NDJSON } from '../format/headers.ts'
import { CHUNK_BYTES } from '../format/limits.ts'
import { queryBytes } from '../format/percent.ts'
import type { App } from '../schemas/openapi.ts'
import { COMPLETENESS_HEADERS, lines, orFailure } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'
import { refuseWithoutEffect } from '../server/ignored-parameters.ts'
import { listingBody, watchBody } from '../server/streams.ts'

const prefixBytes = text.describe('percent-encoded bytes').exactOptional()

/** Produces text only as fast as it is read. */
export function sendNdjson(
  reply: FastifyReply,
  chunks: Iterable<string> | AsyncIterable<string>,
  type: string = NDJSON,
): void {
  const body = Readable.from(chunks, { objectMode: false, highWaterMark: CHUNK_BYTES })
  void reply.type(type).send(body)
}

const WHOLE = 'an export always has the whole map; /v1/keys lists a part of it'

export function streamRoutes(app: App, context: ControlContext): void {
  const { daemon } = context

  app.get(
    '/v1/keys',
    {
      schema: {
        summary: 'Keys in byte order, one line each; not a snapshot',
        querystring: z.strictObject({
          prefix: prefixBytes,
          after: text.describe('percent-encoded bytes; only keys after this one').exactOptional(),
          limit: z.int().min(1).exactOptional(),
          values: flag.describe("whether to send the winners' values").exactOptional(),
          database: count
            .max(DATABASE_COUNT - 1)
            .describe('keys that Redis clients wrote after SELECT; 0 has all others')
            .exactOptional(),
        }),
        response: lines('one line for each key', orFailure('ListedKey'), COMPLETENESS_HEADERS),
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
      sendNdjson(reply, listingBody(daemon, pages))
    },
  )

  app.get(
    '/v1/export',
    {
      onRequest: refuseWithoutEffect({ prefix: WHOLE, after: WHOLE, limit: WHOLE }),
      schema: {
        summary: 'Every key with all its siblings and their expiry; not a snapshot',
        response: lines('one line for each key', orFailure('ExportedKey'), COMPLETENESS_HEADERS),
      },
    },
    (_request, reply) => {
      const line = (entry: EntryView): Iterable<string> => exportedLines(daemon, entry)
      const pages = { signal: context.streamSignal(reply), line, isLong }
      // A listing has keys of the other databases of Redis clients only where it is asked for them.
      sendNdjson(reply, listingBody(daemon, pages, { ...pages, prefix: fromBinary(DATABASES) }))
    },
  )

  app.get(
    '/v1/watch',
    {
      schema: {
        summary:
          'Changes from now on; a blank line comes first, and again whenever there is nothing to send for a while',
        description:
          'Every change after the first blank line is sent. If a key changes several times before it is read, only its ' +
          'latest state is sent. A reader that is too far behind gets WATCH_OVERFLOW as the last line, and must read ' +
          'everything again. With `after`, a reader first gets what has changed since then, never overflows, and gets notices.',
        querystring: z.strictObject({
          prefix: prefixBytes,
          after: text
            .describe(
              'the cursor of the last change that was read, even before a restart of the daemon; empty: every key of the ' +
                'map first; now: changes from now on',
            )
            .exactOptional(),
        }),
        response: lines('one line for each change', orFailure('Change'), COMPLETENESS_HEADERS),
      },
    },
    (request, reply) => {
      const prefix = queryBytes(request.originalUrl, 'prefix') ?? new Uint8Array()
      const signal = context.streamSignal(reply)
      const heartbeatMs = context.watchHeartbeatMs
      const body = watchBody(daemon, { ...request.query, prefix, signal, heartbeatMs })
      void reply.type(NDJSON).send(body)
    },
  )
}
