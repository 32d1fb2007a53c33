/** JSON text as a tree that can be edited and written again without loss. */

/**
 * Each string and key has the prefix `s`, and each number is a string of `n` and its digits.
 * `JSON.parse` then neither rounds a number, nor sorts the keys that are integers.
 */
export type Stored = string | boolean | null | Stored[] | { [key: string]: Stored }

export type Path = readonly (string | number)[]

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

export function parseStored(text: string): Stored {
  const tag = (token: string): string =>
    token.startsWith('"') ? `"s${token.slice(1)}` : `"n${token}"`
  return JSON.parse(text.replace(STRING_OR_NUMBER, tag)) as Stored
}

export function formatStored(stored: Stored): string {
  const untag = (token: string): string =>
    token[1] === 'n' ? token.slice(2, -1) : `"${token.slice(2)}`
  return JSON.stringify(stored).replace(STRING_OR_NUMBER, untag)
}

/** `JSON.stringify` for an output of a schema. A bigint becomes its digits as a string, from which schemas read one. */
export function formatOutput(value: unknown): string | undefined {
  return JSON.stringify(value, (_name, one: unknown) => (typeof one === 'bigint' ? `${one}` : one))
}

/** The values of those numbers in JSON text whose digits JavaScript does not keep. */
export function findRoundedNumbers(text: string): number[] {
  const significant = (digits: string): string | undefined =>
    /[1-9](\d*[1-9])?/.exec(digits.replace(/e.*|\D/gi, ''))?.[0]
  return (text.match(STRING_OR_NUMBER) ?? [])
    .filter((token) => token[0] !== '"' && significant(token) !== significant(`${Number(token)}`))
    .map(Number)
}

export function partAt(value: unknown, path: Path): unknown {
  return path.reduce(
    (part, step) =>
      Object.hasOwn(part ?? {}, step) ? (part as Record<string, unknown>)[step] : undefined,
    value,
  )
}

/** Whether `JSON.stringify` writes the value as an object of its own fields. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return (
    Object.prototype.toString.call(value) === '[object Object]' &&
    typeof (value as { toJSON?: unknown }).toJSON !== 'function'
  )
}
