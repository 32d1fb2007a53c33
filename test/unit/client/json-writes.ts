/** The writes of a typed client without a daemon. Each returns the text that it would store. */
import { JsonClient } from '../../../src/client/json-client.ts'
import type { Schema } from '../../../src/client/schema.ts'

/** `texts` are the siblings of the key. */
export async function update<T>(
  schema: Schema<T, unknown>,
  texts: string[],
  merge: (values: T[]) => unknown,
): Promise<string> {
  const map = {
    update: (_key: string, mergeTexts: (texts: string[]) => unknown) => mergeTexts(texts),
  }
  return new JsonClient(map as never, schema, undefined as never).update('k', merge) as never
}

export async function put<T>(schema: Schema<T, unknown>, value: unknown): Promise<string> {
  return new JsonClient({} as never, schema, (_key, text) => text() as never).put(
    'k',
    value,
  ) as never
}
