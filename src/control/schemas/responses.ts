/** What the routes share in their `response`: errors, headers, and the forms of an answer. */
import * as z from 'zod'
import { text } from '../../api/fields.ts'
import { NDJSON } from '../format/headers.ts'
import type { Components } from './components.ts'

/**
 * The schema of a response, as a function of the named schemas. Only the OpenAPI document needs those, and building them
 * would add some 30 ms of CPU time to the start.
 */
export type LazySchema<S extends z.ZodType = z.ZodType> = (all: Components) => S

export function componentRef<N extends keyof Components>(name: N): LazySchema<Components[N]> {
  return (all) => all[name]
}

type Headers = Record<string, z.ZodType>

export const COMPLETENESS_HEADERS = {
  'Hearsay-Completeness': text
    .regex(/^(complete|complete-as-of=[0-9]+|syncing)$/)
    .describe('how far the answer can be trusted; while syncing, absent does not mean deleted'),
  'Hearsay-Order': text
    .regex(/^(kept|catching-up|off)$/)
    .describe('`kept`: the writes of each other daemon show whole and in their order')
    .optional(),
  'Hearsay-Session': text.describe('the next token, if the request has this header').optional(),
  'Hearsay-Behind': text
    .describe('`true`: the answer may be older than what the session has seen')
    .optional(),
}
export const ETAG = { ETag: text.describe('version token of the key') }

export const binary = text.meta({ format: 'binary' })

export function jsonResponse<S extends LazySchema>(
  description: string,
  schema: S,
  headers?: Headers,
) {
  return { description, ...(headers && { headers }), content: { 'application/json': { schema } } }
}

/** Every route can fail with the HTTP status of its error code. */
export const ERRORS = {
  '4xx': jsonResponse('refused: {code, message}', componentRef('ErrorBody')),
  '5xx': jsonResponse('failed: {code, message}', componentRef('ErrorBody')),
}

/** A JSON answer, or an error. The compiler checks the handler's result against `schema`. */
export function jsonOrErrorResponse<S extends LazySchema>(
  description: string,
  schema: S,
  headers?: Headers,
) {
  return { 200: jsonResponse(description, schema, headers), ...ERRORS }
}

/** An answer in newline-delimited JSON, or an error. `others`: its other media types. */
export function ndjsonOrErrorResponse(
  description: string,
  line: LazySchema,
  headers?: Headers,
  others: Record<string, { schema: LazySchema | z.ZodType }> = {},
): object {
  const content = { [NDJSON]: { schema: line }, ...others }
  return { 200: { description, ...(headers && { headers }), content }, ...ERRORS }
}

/** A line of a stream that may break off. */
export function ndjsonLineOrErrorSchema(...schemaNames: (keyof Components)[]): LazySchema {
  return (all) => z.union([...schemaNames.map((name) => all[name]), all.Failure])
}
