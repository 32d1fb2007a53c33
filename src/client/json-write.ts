/**
 * Chooses the JSON text of a typed write, and checks it by reading it back through the schema. The text includes the
 * defaults of the schema, because a default such as a random id or the time would otherwise differ from read to read.
 */
import { isDeepStrictEqual } from 'node:util'
import { HearsayError } from '../errors.ts'
import type { JsonPatch } from './json-patch.ts'
import { formatOutput, formatStored, isRecord, parseStored, partAt } from './stored-json.ts'
import type { Path } from './stored-json.ts'
import { formatJson } from './text.ts'

/** Gives the output of the schema. Throws INVALID_VALUE. */
type Read = (json: unknown) => Promise<unknown>

/** Throws INVALID_VALUE. */
export async function textOfPut(key: string, text: string, read: Read): Promise<string> {
  const { complete, unstableAt } = await addDefaults(text, undefined, read)
  if (unstableAt !== undefined) throw refusal(key, unstableAt, UNSTABLE)
  return complete
}

/**
 * Returns the text to store for `result`, which the update's `merge` callback returned: the stored text with only the
 * changes applied, or else plain JSON, whichever first reads back as `result`, or as the schema normalises it. Throws INVALID_VALUE.
 */
export async function textOfUpdate(
  key: string,
  patch: JsonPatch,
  result: unknown,
  read: Read,
): Promise<string> {
  const plainText = formatJson(result)
  const check = async (text: string, patched?: JsonPatch): Promise<string> => {
    const { complete, output, unstableAt } = await addDefaults(text, result, read)
    const differsAt =
      findDifference(result, output) &&
      findDifference(
        result,
        output,
        await normalizedParts(plainText, output, patched !== undefined, read),
      )
    if (differsAt !== undefined) throw refusal(key, differsAt, DIFFERS)
    if (unstableAt !== undefined) throw refusal(key, unstableAt, UNSTABLE)
    // A stored field that the schema stripped must not become visible, as it could if the result matches another branch
    // of a union.
    const stored: unknown = JSON.parse(text)
    const added = findAddedFields(JSON.parse(plainText), output)
    const revealedAt = added.find((path) => partAt(stored, path) !== undefined)
    if (revealedAt !== undefined) throw refusal(key, revealedAt, DIFFERS)
    // The schema is allowed to give a default to a field that `merge` removed. If it computes the field from a stored
    // one that it strips, the removal would have no effect, so the update is refused.
    const returned = (patched?.removed ?? []).filter((path) => partAt(output, path) !== undefined)
    const json: unknown = returned.length > 0 && JSON.parse(complete)
    const computed = returned.filter((path) => partAt(json, path) === undefined)
    const plain = computed.length > 0 && (await read(JSON.parse(plainText)))
    const keptAt = computed.find((at) => !isDeepStrictEqual(partAt(output, at), partAt(plain, at)))
    if (keptAt !== undefined) throw refusal(key, keptAt, DIFFERS)
    return complete
  }
  const text = patch.format(result) ?? plainText
  if (patch.untracedAt !== undefined) throw refusal(key, patch.untracedAt, ROUNDED)
  if (patch.copiedAt !== undefined) throw refusal(key, patch.copiedAt, COPIED)
  try {
    return await check(text, patch)
  } catch (error) {
    let whole: string
    try {
      whole = await check(plainText)
    } catch {
      throw error
    }
    if (patch.roundedAt !== undefined) throw refusal(key, patch.roundedAt, ROUNDED)
    return whole
  }
}

/**
 * Returns whether a part of `output` is what the schema makes of the result, and is left unchanged by it, as a trimmed
 * text is. A part may vanish only from a patched text: one that is stored whole has lost the input of that part, too.
 */
async function normalizedParts(
  resultText: string,
  output: unknown,
  mayVanish: boolean,
  read: Read,
): Promise<(path: Path) => boolean> {
  try {
    const once = await read(JSON.parse(resultText))
    const twice = await read(JSON.parse(formatOutput(once)!))
    return (path) => {
      const part = partAt(output, path)
      const isSame = (other: unknown): boolean => isDeepStrictEqual(partAt(other, path), part)
      return (mayVanish || part !== undefined) && isSame(once) && isSame(twice)
    }
  } catch {
    return () => false
  }
}

const COPIED =
  'has new objects, and lacks old ones with fields that the schema strips, which a copy would lose. Change an element in place, or add and remove in two updates'
const DIFFERS =
  'would not read back as merge returned it, because the schema transforms, computes or strips it. To store input of the schema, use put with the token of getAll'
const UNSTABLE = 'would read differently each time, and the schema does not take it as input'
const ROUNDED = 'is a long number that JavaScript has rounded, and its stored digits would be lost'

function refusal(key: string, path: Path, why: string): HearsayError {
  const message = `${key} was not written: ${path.join('.') || 'the value'} ${why}`
  return new HearsayError('INVALID_VALUE', message)
}

/**
 * Adds the schema's defaults to a text, which gives `complete`. A default takes its value from `wanted` if that has
 * one. `output` is what `complete` reads as, and `unstableAt` is a part of it that still differs between two reads.
 */
async function addDefaults(
  text: string,
  wanted: unknown,
  read: Read,
): Promise<{ complete: string; output: unknown; unstableAt: Path | undefined }> {
  const first = await read(JSON.parse(text))
  const second = await read(JSON.parse(text))
  const varies = (path: Path) => findChange(partAt(first, path), partAt(second, path)) !== undefined
  const added = findAddedFields(JSON.parse(text), first)
  const inputs = await findInputNames(text, added, first, read)
  const defaults = added.filter((path) => inputs.has(path.at(-1)) || varies(path))
  // The schema may refuse its own default as input. The second try stores only those that vary between reads.
  for (const paths of [defaults, defaults.filter(varies)]) {
    if (paths.length === 0) break
    const valueAt = (path: Path): unknown => partAt(wanted, path) ?? partAt(first, path)
    try {
      const complete = withFields(text, paths, valueAt)
      const output = await read(JSON.parse(complete))
      if (paths.some((path) => findDifference(valueAt(path), partAt(output, path)))) continue
      return {
        complete,
        output,
        unstableAt: findChange(output, await read(JSON.parse(complete))),
      }
    } catch {
      continue
    }
  }
  return { complete: text, output: first, unstableAt: findChange(first, second) }
}

/**
 * Returns the names of the added fields that are defaults, and not computed. It sets each to an invalid value: the
 * schema ignores that only for a computed field.
 */
async function findInputNames(
  text: string,
  added: readonly Path[],
  output: unknown,
  read: Read,
): Promise<Set<unknown>> {
  const names = new Set(added.map((path) => path.at(-1)!))
  for (const name of names) {
    const paths = added.filter((path) => path.at(-1) === name)
    const json: unknown = JSON.parse(text)
    // The invalid value is not enumerable, so that a strict schema does not refuse a computed field as unknown input.
    for (const path of paths)
      Object.defineProperty(partAt(json, path.slice(0, -1)), name, {
        value: Symbol(),
        writable: true,
      })
    const outputOfInvalid = await read(json).catch(() => undefined)
    if (paths.every((path) => !findChange(partAt(output, path), partAt(outputOfInvalid, path))))
      names.delete(name)
  }
  return names
}

function withFields(
  text: string,
  paths: readonly Path[],
  valueAt: (path: Path) => unknown,
): string {
  const stored = parseStored(text)
  for (const path of paths) {
    const steps = path.map((step) => (typeof step === 'string' ? `s${step}` : step))
    const holder = partAt(stored, steps.slice(0, -1)) as Record<string, unknown>
    holder[steps.at(-1)!] = parseStored(formatJson(valueAt(path)))
  }
  return formatStored(stored)
}

function findAddedFields(input: unknown, output: unknown, path: Path = []): Path[] {
  if (Array.isArray(input) && Array.isArray(output) && input.length === output.length)
    return input.flatMap((one, at) => findAddedFields(one, output[at], [...path, at]))
  if (!isRecord(input) || !isRecord(output)) return []
  return Object.entries(output).flatMap(([name, field]) => {
    if (Object.hasOwn(input, name)) return findAddedFields(input[name], field, [...path, name])
    return field === undefined ? [] : [[...path, name]]
  })
}

/** Compares two outputs of the schema, which may have cycles. */
function findChange(one: unknown, other: unknown): Path | undefined {
  return isDeepStrictEqual(one, other) ? undefined : findDifference(one, other)
}

/** The first part of `wanted` that `output` does not have. A Date equals its text, and `output` may have further fields. */
function findDifference(
  wanted: unknown,
  output: unknown,
  mayDiffer?: (path: Path) => boolean,
  path: Path = [],
): Path | undefined {
  if (wanted === output || (typeof wanted === 'function' && typeof output === 'function'))
    return undefined
  let parts: [string | number, unknown][]
  if (isRecord(wanted) && isRecord(output))
    parts = Object.entries(wanted).filter(([, field]) => field !== undefined)
  else if (Array.isArray(wanted) && Array.isArray(output) && wanted.length === output.length)
    parts = [...wanted.entries()]
  else
    return isDeepStrictEqual(toJson(wanted), toJson(output)) || mayDiffer?.(path) ? undefined : path
  for (const [step, part] of parts) {
    const found = findDifference(part, partAt(output, [step]), mayDiffer, [...path, step])
    if (found !== undefined) return found
  }
  return undefined
}

function toJson(value: unknown): unknown {
  const { toJSON } = (value ?? {}) as { toJSON?: unknown }
  return typeof toJSON === 'function' ? toJSON.call(value) : value
}
