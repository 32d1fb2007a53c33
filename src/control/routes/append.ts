/** Stores each line of a body under a new key. `server/batch-appender.ts` has the rules. */
import * as z from 'zod'
import type { Written } from '../../api/daemon.ts'
import { flag, text } from '../../api/fields.ts'
import { EXPIRY_MS_MAX } from '../../api/limits.ts'
import { RECEIPT_FIELD } from '../../api/receipt-keys.ts'
import { APPEND_VALUES_MAX, LINE_FEED, splitLines } from '../format/append.ts'
import type { Position } from '../format/append.ts'
import { BYTES } from '../format/headers.ts'
import { badRequest, parseBase64Bytes } from '../format/json.ts'
import { LINE_BYTES_MAX } from '../format/limits.ts'
import { queryParamBytes } from '../format/percent.ts'
import type { App } from '../schemas/openapi.ts'
import { WaitQuery } from '../schemas/parameters.ts'
import {
  jsonOrErrorResponse,
  binary,
  COMPLETENESS_HEADERS,
  componentRef,
} from '../schemas/responses.ts'
import { BatchAppender } from '../server/batch-appender.ts'
import type { Batch } from '../server/batch-appender.ts'
import { awaitConfirmations } from '../server/confirm.ts'
import { outOfMemoryError } from '../server/context.ts'
import type { ControlContext } from '../server/context.ts'
import { bufferBodies, reserveBody } from '../server/request-body.ts'

/** Heap for one value, from its line to its answer. */
const VALUE_HEAP_BYTES = 2_000

const POSITION_FIELDS_MAX = 16
const POSITION_BYTES_MAX = 1024 * 1024

const PositionLine = z
  .record(z.string(), z.string())
  .refine(
    (fields) => !(RECEIPT_FIELD in fields) && Object.keys(fields).length <= POSITION_FIELDS_MAX,
  )

const AppendQuery = z.strictObject({
  prefix: text.describe('each new key begins with it; percent-encoded bytes'),
  format: z
    .enum(['lines', 'value', 'base64'])
    .describe(
      'lines (default): each line is a value; value: the whole body is one; base64: each line is a value in base64',
    )
    .exactOptional(),
  ttl: z
    .int()
    .min(1)
    .max(EXPIRY_MS_MAX)
    .describe('time to live from now on, milliseconds')
    .exactOptional(),
  fixed: flag
    .describe('makes the TTL a fixed one: it cannot be changed, and costs less')
    .exactOptional(),
  'drop-oldest': flag
    .describe('if the map is full, delete the oldest appended keys of the prefix')
    .exactOptional(),
  producer: text
    .regex(/^[\w-]{1,64}$/)
    .describe('a unique id of the sender; with sequence, it makes a retry idempotent')
    .exactOptional(),
  sequence: z
    .int()
    .min(1)
    .describe('the number of this batch; it rises after each answer with status 200')
    .exactOptional(),
  position: flag
    .describe(
      "the first line of the body is the producer's position, a JSON object of strings, which is stored in the same commit",
    )
    .exactOptional(),
  ...WaitQuery.shape,
})
type AppendQuery = z.infer<typeof AppendQuery>

export function appendRoute(app: App, context: ControlContext): void {
  bufferBodies(app, context, LINE_BYTES_MAX)
  app.post(
    '/v1/append',
    {
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, LINE_BYTES_MAX)),
      schema: {
        summary: 'Stores each line under a new key that sorts by time, atomically',
        consumes: [BYTES],
        sent: binary.describe(`at most ${APPEND_VALUES_MAX} lines; any bytes`),
        querystring: AppendQuery,
        response: jsonOrErrorResponse(
          'stored, and on disk',
          componentRef('Appended'),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    async (request, reply) => {
      const { query } = request
      // A position is a hash, whose token does not name the write of its receipt.
      if (query.position === true && query.wait !== undefined)
        throw badRequest('position and wait are both given; give one')
      const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
      const { position, rest } = query.position === true ? splitPosition(body) : { rest: body }
      const values = parseBodyValues(rest, query)
      const heap = VALUE_HEAP_BYTES * values.length
      if (!context.createMemoryReservation(reply).grow({ heap, external: 2 * body.length })) {
        throw outOfMemoryError('a batch of this size', 'send several smaller ones')
      }
      const map = context.mapOf(request)
      let commit: [key: Uint8Array, written: Written] | undefined
      const appended = await BatchAppender.forDaemon(context.daemon).append({
        map,
        mapName: context.mapNameOf(request),
        prefix: queryParamBytes(request.originalUrl, 'prefix')!,
        values,
        expiry: expiryFromQuery(query, map),
        dropsOldest: query['drop-oldest'] === true,
        producer: producerFromQuery(query, position),
        onStored: (...stored) => (commit = stored),
      })
      if (commit !== undefined)
        await awaitConfirmations(map, ...commit, query, (wait) =>
          context.peerWaits.confirmation(reply, wait),
        )
      return appended
    },
  )
}

function splitPosition(body: Buffer): { position?: Position; rest: Buffer } {
  const end = body.subarray(0, POSITION_BYTES_MAX).indexOf(LINE_FEED) + 1
  try {
    const position = PositionLine.parse(JSON.parse(body.toString('utf8', 0, end)))
    return { position, rest: body.subarray(end) }
  } catch {
    throw badRequest(
      `the first line is no position: send a JSON object of at most ${POSITION_FIELDS_MAX} strings and 1 MiB, without the field "${RECEIPT_FIELD}", and a line end`,
    )
  }
}

function parseBodyValues(body: Buffer, { format }: AppendQuery): Uint8Array[] {
  if (format === 'value') return [body]
  const values: Uint8Array[] = []
  for (const line of splitLines(body)) {
    if (values.length === APPEND_VALUES_MAX)
      throw badRequest(`the body has more than ${APPEND_VALUES_MAX} lines: send several requests`)
    values.push(
      format === 'base64'
        ? parseBase64Bytes(line.toString('latin1'), `line ${values.length + 1}`)
        : line,
    )
  }
  return values
}

function expiryFromQuery({ ttl, fixed = false }: AppendQuery, map: Batch['map']): Batch['expiry'] {
  return { fixed, ...(ttl !== undefined && { expiresAt: map.ttlStart() + ttl }) }
}

function producerFromQuery(
  { producer: id, sequence }: AppendQuery,
  position?: Position,
): Batch['producer'] {
  if (id !== undefined && sequence !== undefined) return { id, sequence, position }
  if (position !== undefined) throw badRequest('a position needs producer and sequence')
  if (id === undefined && sequence === undefined) return undefined
  throw badRequest('producer and sequence work only together: give both')
}
