/**
 * Routes declare zod schemas. From them come the types of each handler, the validation of requests, and the OpenAPI document.
 *
 * Requests are validated by Ajv, against JSON Schema: it turns the text of a query into numbers and flags.
 * Responses are not validated, and never changed to fit; `test/integration/control/openapi.test.ts` compares them with the document.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import swagger from '@fastify/swagger'
import { Ajv } from 'ajv'
import type { ErrorObject, ValidateFunction } from 'ajv'
import type {
  FastifyBaseLogger,
  FastifyInstance,
  FastifySchema,
  FastifyTypeProvider,
} from 'fastify'
import * as z from 'zod'
import { throwRestartRequired } from '../../errors.ts'
import type { Components } from './components.ts'
import { expandOpenApiPaths } from './operations.ts'
import type { Paths } from './operations.ts'
import type { LazySchema } from './responses.ts'

declare module 'fastify' {
  interface FastifySchema {
    /** The body of a route that reads raw bytes. Only for the document; nothing is checked against it. */
    sent?: z.ZodType | LazySchema
  }
}

interface ZodTypes extends FastifyTypeProvider {
  validator: this['schema'] extends z.ZodType ? z.infer<this['schema']> : unknown
  serializer: this['schema'] extends LazySchema<infer S> ? z.infer<S> : unknown
}

/** A fastify instance whose handlers get their types from the schemas of their routes. */
export type App = FastifyInstance<
  Server,
  IncomingMessage,
  ServerResponse,
  FastifyBaseLogger,
  ZodTypes
>

const BEARER = {
  type: 'http',
  scheme: 'bearer',
  description: 'A token from a file of the setting http.tokens. The TCP port always needs one.',
} as const

/** Converts a schema. Parts that are in `components` become references, except the one that is being `defined`. */
export function jsonSchema(schema: z.ZodType, components: object = {}, defined?: string): object {
  const names = new Map(Object.entries(components).map(([name, one]) => [one as unknown, name]))
  const { $schema: _dialect, ...converted } = z.toJSONSchema(schema, {
    io: 'input',
    override: ({ zodSchema, jsonSchema: json }) => {
      const name = names.get(zodSchema)
      if (name !== undefined && name !== defined) {
        for (const keyword of Object.keys(json)) delete json[keyword]
        json.$ref = `#/components/schemas/${name}`
      }
      // zod's own bound of integers would show up in error messages.
      if (json.maximum === Number.MAX_SAFE_INTEGER) delete json.maximum
      // With a type, Ajv would coerce other values into the allowed ones: 1 into true, ["approve"] into "approve".
      if (json.const !== undefined || json.enum !== undefined) delete json.type
    },
  })
  return converted
}

/** A copy of `value` with JSON Schema in place of each zod schema. */
function toJsonSchemas(value: unknown, all: Components): unknown {
  if (typeof value === 'function') return jsonSchema((value as LazySchema)(all), all)
  if (value instanceof z.ZodType) return jsonSchema(value)
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, one]) => [key, toJsonSchemas(one, all)]),
  )
}

let ajv: Ajv | undefined

/** Compiles at the first request. Most routes never get one, and all together would take an eighth of a start. */
function createLazyValidator({ schema }: { schema: z.ZodType }): (data: unknown) => boolean {
  let compiled: ValidateFunction | undefined
  const validate = (data: unknown): boolean => {
    // The schemas belong to this program, and need no check.
    ajv ??= new Ajv({ coerceTypes: 'array', useDefaults: true, validateSchema: false, meta: false })
    compiled ??= ajv.compile(jsonSchema(schema))
    const isValid = compiled(data)
    validate.errors = compiled.errors ?? null
    return isValid
  }
  validate.errors = null as ErrorObject[] | null
  return validate
}

/** Applies to the routes that are registered later. Returns what makes their OpenAPI document. */
export function installSchemaSupport(app: FastifyInstance, version: string): () => Promise<object> {
  app.setSerializerCompiler(() => (data) => JSON.stringify(data))
  app.setValidatorCompiler(createLazyValidator)
  let all: Components
  const schemas: Record<string, object> = {}
  app.register(swagger, {
    exposeHeadRoutes: true,
    transform: ({ schema: { sent, ...rest }, url }) => ({
      schema: toJsonSchemas({ ...rest, ...(sent && { body: sent }) }, all) as FastifySchema,
      url,
    }),
    openapi: {
      openapi: '3.1.0',
      components: { schemas, securitySchemes: { bearer: BEARER } },
      // A unix socket needs no token.
      security: [{ bearer: [] }, {}],
      info: {
        title: 'hearsay control socket',
        version,
        description:
          'HTTP/1.1 on a unix socket: curl --unix-socket PATH http://localhost/v1/status. ' +
          'The TCP port of http.listen serves the same, except administration, and needs a bearer token. ' +
          'The paths below /v1/maps/{map} are those of a named map. ' +
          'Every response carries Hearsay-Version.',
      },
    },
  })
  return async () => {
    all = (await import('./components.ts').catch(throwRestartRequired)).COMPONENTS
    for (const [name, one] of Object.entries(all)) schemas[name] ??= jsonSchema(one, all, name)
    const document = app.swagger()
    return { ...document, paths: expandOpenApiPaths(document.paths as Paths) }
  }
}
