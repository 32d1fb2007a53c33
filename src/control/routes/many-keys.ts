/** Reads several keys at one moment: in one turn of the event loop, so no write comes between them. */
import { setImmediate } from 'node:timers/promises'
import type { FastifyReply } from 'fastify'
import * as z from 'zod'
import type { EntryView, MapReader } from '../../api/daemon.ts'
import { isDeferred } from '../../util/deferred-value.ts'
import { formatListedKeyJsonChunks } from '../format/entry-json.ts'
import { NDJSON } from '../format/headers.ts'
import { badRequest, refuseUnknownFields, requireBytesField } from '../format/json.ts'
import { CHUNK_BYTES, LINE_BYTES_MAX, READ_KEYS_MAX } from '../format/limits.ts'
import { estimateParsedJsonBytes, lineCount } from '../format/lines.ts'
import type { App } from '../schemas/openapi.ts'
import { ViewId } from '../schemas/parameters.ts'
import {
  COMPLETENESS_HEADERS,
  componentRef,
  ndjsonLineOrErrorSchema,
  ndjsonOrErrorResponse,
} from '../schemas/responses.ts'
import { outOfMemoryError } from '../server/context.ts'
import type { ControlContext } from '../server/context.ts'
import { isLarge } from '../server/held-values.ts'
import { bufferBodies, reserveBody } from '../server/request-body.ts'
import { sendNdjson } from './streams.ts'
import { parseRequestLines, parseRequestObject } from '../format/request-lines.ts'

/** Heap for one key, from its line to its answer. */
const KEY_HEAP_BYTES = 2_000
const JSON_TOKENS_MAX = 1_000
const FIELDS = new Set(['key', 'keyBase64'])

const sent = componentRef('WantedKey')

export function manyKeysRoute(app: App, context: ControlContext): void {
  bufferBodies(app, context, LINE_BYTES_MAX)
  app.post(
    '/v1/read',
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, LINE_BYTES_MAX)),
      schema: {
        summary: `Up to ${READ_KEYS_MAX} keys with their values, as they are at one moment`,
        consumes: [NDJSON],
        sent,
        querystring: z.strictObject({ view: ViewId }),
        response: ndjsonOrErrorResponse(
          'one line for each key that exists, in the order of the request',
          ndjsonLineOrErrorSchema('ListedKey'),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    (request, reply) => {
      const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
      const map = context.resolveMapToRead(reply, request.query.view)
      sendNdjson(reply, formatEntries(readEntries(context, reply, map, body)))
    },
  )
}

/** Accounts for the values, which a slow reader keeps in memory after they were overwritten. */
function readEntries(
  context: ControlContext,
  reply: FastifyReply,
  map: MapReader,
  body: Buffer,
): EntryView[] {
  const lines = lineCount(body.subarray(0, -1))
  if (lines > READ_KEYS_MAX)
    throw badRequest(`a read takes at most ${READ_KEYS_MAX} keys; for more, use a read view`)
  const memory = context.createMemoryReservation(reply)
  const reserve = (heap: number, external: number): void => {
    if (!memory.grow({ heap, external }))
      throw outOfMemoryError('a read of this size', 'ask for fewer keys')
  }
  reserve(KEY_HEAP_BYTES * lines + estimateParsedJsonBytes(body), body.length)
  context.admitLongResponse(reply)
  const holder = context.createValueHolder(reply)
  return parseRequestLines(body, parseWantedKey).flatMap((key) => {
    const entry = map.get(key)
    if (entry === undefined) return []
    holder.holdEntry(() => map, entry)
    for (const one of entry.siblings)
      if (!isDeferred(one) && !isLarge(one)) reserve(0, one.value.length)
    return entry
  })
}

function parseWantedKey(line: string): Uint8Array {
  const object = parseRequestObject(line, JSON_TOKENS_MAX)
  refuseUnknownFields(object, FIELDS)
  return requireBytesField(object, 'key')
}

async function* formatEntries(entries: readonly EntryView[]): AsyncGenerator<string> {
  let text = ''
  for (const entry of entries) {
    for (const piece of formatListedKeyJsonChunks(entry, { values: true })) {
      text += piece
      if (text.length < CHUNK_BYTES) continue
      yield text
      text = ''
      await setImmediate()
    }
    text += '\n'
  }
  if (text !== '') yield text
}
