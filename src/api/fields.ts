/**
 * Building blocks of the schemas in this folder. Each JSON request and response is described once, as a zod schema. Its
 * TypeScript type, its validation and its part of the OpenAPI document are derived from that.
 *
 * Clients and commands use `import type`, so they do not load zod.
 */
import * as z from 'zod'

export const text = z.string()
export const texts = z.array(text)
export const flag = z.boolean()
export const count = z.int().min(0)
export const ms = count.describe('milliseconds')
/** Milliseconds, with a fraction. */
export const duration = z.number().min(0)
export const wallClock = count.describe('wall clock, milliseconds since 1970')
export const hex32 = text.regex(/^[0-9a-f]{32}$/)

/** Gives a schema a narrower type, for values that later versions may extend: the OpenAPI document stays open to them. */
export function withNarrowedType<T>(schema: z.ZodType): z.ZodType<T> {
  return schema as z.ZodType<T>
}
