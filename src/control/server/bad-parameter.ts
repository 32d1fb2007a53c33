/**
 * Says what is wrong with a parameter or a field of a request: its name, what is expected there, and what was found. The
 * framework checks requests against the schemas of the routes, but its messages use the words of the schema.
 */
import type { FastifyRequest } from 'fastify'
import type { ZodType } from 'zod'
import { HearsayError } from '../../errors.ts'
import { findClosestName } from '../../util/nearest.ts'
import { queryParamBytes } from '../format/percent.ts'
import { jsonSchema } from '../schemas/openapi.ts'

const FOUND_CHARACTERS_MAX = 60

type Part = 'querystring' | 'params' | 'body'

interface Fault {
  keyword: string
  instancePath: string
  params: Record<string, unknown>
  message?: string
}

interface Schema {
  type?: string
  minimum?: number
  maximum?: number
  pattern?: string
  const?: boolean
  enum?: unknown[]
  properties?: Record<string, Schema>
}

/** Undefined if the error does not come from a schema. */
export function translateValidationError(
  error: unknown,
  request: FastifyRequest,
): HearsayError | undefined {
  const { validation, validationContext: part } = error as {
    validation?: Fault[]
    validationContext: Part
  }
  const [fault] = validation ?? []
  if (fault === undefined) return undefined
  const schema: Schema = jsonSchema(request.routeOptions.schema?.[part] as ZodType)
  const known = schema.properties ?? {}
  return new HearsayError('BAD_REQUEST', validationMessage(fault, known, part, request), {
    cause: error,
  })
}

function validationMessage(
  { keyword, instancePath, params, message }: Fault,
  known: Record<string, Schema>,
  part: Part,
  request: FastifyRequest,
): string {
  const kind = part === 'body' ? 'field' : 'parameter'
  if (keyword === 'additionalProperties') {
    const name = String(params['additionalProperty'])
    const meant = findClosestName(name, Object.keys(known))
    const names = Object.keys(known).join(', ')
    const rest = meant === undefined ? `known are ${names}` : `did you mean ${meant}?`
    return `unknown ${kind} ${name}; ${names === '' ? 'none is allowed here' : rest}`
  }
  if (keyword === 'required') return `the ${kind} ${String(params['missingProperty'])} is missing`
  const name = instancePath.split('/')[1] ?? ''
  const property = known[name]
  if (property === undefined) {
    const fields = Object.keys(known).join(', ')
    return `the body must be a JSON object; its fields are ${fields}`
  }
  if (part === 'querystring' && Array.isArray((request.query as Record<string, unknown>)[name])) {
    return `${name} is given more than once; give it once`
  }
  const found =
    part === 'querystring'
      ? receivedValueText(request, name)
      : formatFieldValue(request[part], name)
  return `${name}: expected ${describeExpected(property) ?? message}, found ${found === '' ? 'nothing' : found}`
}

function describeExpected({
  type,
  minimum,
  maximum,
  pattern,
  enum: words,
  const: only,
}: Schema): string | undefined {
  if (words !== undefined) return `one of ${words.join(', ')}`
  if (only !== undefined) return String(only)
  if (type === 'array') return 'a list of texts that are not empty'
  if (type === 'boolean') return 'true or false'
  if (pattern !== undefined) return `a text that matches ${pattern}`
  if (type === 'string') return 'one text'
  if (type !== 'integer') return undefined
  const most = maximum === undefined ? '' : ` to ${maximum}`
  return `an integer from ${minimum ?? 0}${most}`
}

function receivedValueText(request: FastifyRequest, name: string): string {
  return truncateValue(
    Buffer.from(queryParamBytes(request.originalUrl, name) ?? []).toString('utf8'),
  )
}

/** A body that is checked against a schema never has a secret. */
function formatFieldValue(fields: unknown, name: string): string {
  const value = (fields as Record<string, unknown>)[name]
  return truncateValue(typeof value === 'string' ? value : JSON.stringify(value))
}

function truncateValue(text: string): string {
  return text.length > FOUND_CHARACTERS_MAX ? `${text.slice(0, FOUND_CHARACTERS_MAX)}…` : text
}
