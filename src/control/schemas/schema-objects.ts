/**
 * Objects in JSON schemas: nothing but their fields. `object<T>` takes exactly those of the type T, and only those that may
 * be absent there are optional: the compiler refuses any other schema. `choice<T>` does the same for texts.
 */
import type { BytesName } from '../format/json.ts'

export const text = { type: 'string' } as const
export const flag = { type: 'boolean' } as const
export const count = { type: 'integer', minimum: 0 } as const
export const ms = { ...count, description: 'milliseconds' } as const
export const duration = { type: 'number', minimum: 0 } as const
export const wallClock = {
  ...count,
  description: 'wall clock, milliseconds since 1970',
} as const
export const hex32 = { type: 'string', pattern: '^[0-9a-f]{32}$' } as const

export const ref = (name: string): { $ref: string } => ({ $ref: `${name}#` })

/** One of the texts of the type T. The compiler refuses a choice that lacks one of them, or has another. */
export function choice<T extends string = never>(texts: Record<NoInfer<T>, true>): { enum: T[] } {
  return { enum: Object.keys(texts) as T[] }
}

export function listOf(items: object) {
  return { type: 'array', items }
}

type Schema = Record<string, unknown> & { optional?: never }

interface Optional {
  optional: object
}

/** A field that may be absent. */
export function optional(schema: object): Optional {
  return { optional: schema }
}

type Fields<T> = string extends keyof T
  ? Record<string, Schema | Optional>
  : { [K in keyof T]-?: Partial<Pick<T, K>> extends Pick<T, K> ? Optional : Schema }

// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the caller names the type that the fields must have
export function object<T = Record<string, unknown>>(fields: Fields<NoInfer<T>>) {
  const properties: Record<string, unknown> = {}
  const required: string[] = []
  for (const [name, schema] of Object.entries<Schema | Optional>(fields)) {
    if (schema.optional !== undefined) properties[name] = schema.optional
    else {
      properties[name] = schema
      required.push(name)
    }
  }
  return { type: 'object', properties, required, additionalProperties: false }
}

/** A field of bytes: text, or base64 under the other name. */
export function bytes(name: BytesName) {
  const base64 = `${name}Base64`
  return {
    properties: {
      [name]: { ...text, description: 'bytes that are UTF-8 text' },
      [base64]: { ...text, contentEncoding: 'base64', description: 'any bytes' },
    },
    oneOf: [{ required: [name] }, { required: [base64] }],
  }
}

export function objectWithBytes(names: BytesName[], fields: Fields<Record<string, unknown>>) {
  const forms = names.map(bytes)
  const plain = object(fields)
  const properties = Object.assign({}, ...forms.map((form) => form.properties), plain.properties)
  return {
    ...plain,
    properties: properties as object,
    allOf: forms.map(({ oneOf }) => ({ oneOf })),
  }
}
