/** Reads several keys at one moment: in one turn of the event loop, so no write comes between them. */
import { setImmediate } from 'node:timers/promises'
import type { FastifyReply } from 'fastify'
import * as z from 'zod'
import type { EntryView, MapReader, PartView } from '../../api/daemon.ts'
import { flag } from '../../api/fields.ts'
import { isDeferred } from '../../util/deferred-value.ts'
import { appendHashFields } from '../format/collection-json.ts'
import { formatListedKeyJson, formatListedKeyJsonChunks } from '../format/entry-json.ts'
import { formatExportLines } from '../format/export-lines.ts'
import { NDJSON } from '../format/headers.ts'
import { formatStreamError } from '../format/http-errors.ts'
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
import type { ValueHolder } from '../server/held-values.ts'
import { bufferBodies, reserveBody } from '../server/request-body.ts'
import { sendNdjson } from './streams.ts'
import { parseRequestLines, parseRequestObject } from '../format/request-lines.ts'

/** Heap for one key, from its line to its answer. */
const KEY_HEAP_BYTES = 2_000
const FIELD_HEAP_BYTES = 800
/** Other requests wait while the fields are read. */
const HASH_FIELDS_MAX = 250_000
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
        querystring: z.strictObject({
          view: ViewId,
          fields: flag.describe('whether to send the fields of hashes').exactOptional(),
          export: flag
            .describe(
              'answer with the lines of an export, which have whole collections; at one moment only with `view`',
            )
            .exactOptional(),
        }),
        response: ndjsonOrErrorResponse(
          'one line for each key that exists, in the order of the request',
          ndjsonLineOrErrorSchema('ListedKey', 'ExportedKey'),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    (request, reply) => {
      const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
      const map = context.resolveMapToRead(reply, request.query.view)
      const { keys, reserve } = admitKeys(context, reply, body)
      const holder = context.createValueHolder(reply)
      if (request.query.export === true) {
        const signal = context.createStreamSignal(reply)
        return sendNdjson(reply, inChunks(exportKeys(map, keys, holder, signal)))
      }
      context.admitLongResponse(reply)
      const found = readEntries(map, keys, holder, reserve, request.query.fields === true)
      sendNdjson(reply, inChunks(formatEntries(found)))
    },
  )
}

type Found = EntryView & { fields?: PartView[] }
type Reserve = (heap: number, external: number) => void

function admitKeys(context: ControlContext, reply: FastifyReply, body: Buffer) {
  const lines = lineCount(body.subarray(0, -1))
  if (lines > READ_KEYS_MAX)
    throw badRequest(`a read takes at most ${READ_KEYS_MAX} keys; for more, use a read view`)
  const memory = context.createMemoryReservation(reply)
  const reserve: Reserve = (heap, external) => {
    if (!memory.grow({ heap, external }))
      throw outOfMemoryError('a read of this size', 'ask for fewer keys')
  }
  reserve(KEY_HEAP_BYTES * lines + estimateParsedJsonBytes(body), body.length)
  return { keys: parseRequestLines(body, parseWantedKey), reserve }
}

/** Accounts for the values, which a slow reader keeps in memory after they were overwritten. */
function readEntries(
  map: MapReader,
  keys: Uint8Array[],
  holder: ValueHolder,
  reserve: Reserve,
  withFields: boolean,
): Found[] {
  let fieldCount = 0
  return keys.flatMap((key) => {
    const entry = map.get(key)
    if (entry === undefined) return []
    holder.holdEntry(() => map, entry)
    for (const one of entry.siblings)
      if (!isDeferred(one) && !isLarge(one)) reserve(0, one.value.length)
    const { kind, size = 0 } = entry.siblings[0]!
    if (!withFields || kind !== 'hash') return entry
    if ((fieldCount += size) > HASH_FIELDS_MAX)
      throw badRequest(`a read takes at most ${HASH_FIELDS_MAX} fields; for more, use a read view`)
    reserve(FIELD_HEAP_BYTES * size, 0)
    const fields = holder.holdingElements(map.kinds).parts(key, kind, { limit: size })
    const inMemory = fields.flatMap(({ siblings }) => siblings).filter((one) => !isDeferred(one))
    reserve(
      0,
      inMemory.reduce((bytes, { value }) => bytes + value.length, 0),
    )
    return { ...entry, fields }
  })
}

function parseWantedKey(line: string): Uint8Array {
  const object = parseRequestObject(line, JSON_TOKENS_MAX)
  refuseUnknownFields(object, FIELDS)
  return requireBytesField(object, 'key')
}

function* formatEntries(entries: readonly Found[]): Generator<string> {
  for (const entry of entries) {
    yield* entry.fields
      ? appendHashFields(formatListedKeyJson(entry, { values: true }), [entry.fields])
      : formatListedKeyJsonChunks(entry, { values: true })
    yield '\n'
  }
}

/** Reads each key at its turn, so it holds the values of only one. */
function* exportKeys(map: MapReader, keys: Uint8Array[], holder: ValueHolder, signal: AbortSignal) {
  const kinds = holder.holdingElements(map.kinds)
  try {
    for (const key of keys) {
      signal.throwIfAborted()
      const entry = map.get(key)
      if (entry === undefined) continue
      holder.holdEntry(() => map, entry)
      yield* formatExportLines({ kinds }, entry)
      yield '\n'
      holder.release()
    }
  } catch (error) {
    yield formatStreamError(error)
  }
}

async function* inChunks(pieces: Iterable<string>): AsyncGenerator<string> {
  let text = ''
  for (const piece of pieces) {
    text += piece
    if (text.length < CHUNK_BYTES) continue
    yield text
    text = ''
    await setImmediate()
  }
  if (text !== '') yield text
}
