/** Reads what `append` has stored. */
import type { ControlClient } from '../../src/control/client/client.ts'

/** Keys and values in Latin-1, in which every byte is one character. */
export async function appended(
  client: ControlClient,
  prefix = 'out/',
): Promise<{ key: string; value: string }[]> {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')
  const all = []
  const listing = await client.list({ prefix: Buffer.from(prefix), values: true })
  for await (const { key, value } of listing) all.push({ key: text(key), value: text(value!) })
  return all
}

export async function valuesIn(client: ControlClient, prefix?: string): Promise<string[]> {
  return (await appended(client, prefix)).map(({ value }) => value)
}

export async function receiptsIn(client: ControlClient): Promise<number> {
  return (await appended(client, '.append/')).length
}

/** Distinct lines of at least `length` bytes. */
export function numbered(count: number, length = 0, tag = ''): string[] {
  return Array.from({ length: count }, (_, at) => `${tag}${at}`.padEnd(length, '.'))
}
