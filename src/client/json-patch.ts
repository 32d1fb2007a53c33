/**
 * Builds the JSON text of a typed update. `merge` sees the output of the schema, in which numbers are rounded, fields
 * stripped and values transformed. So each part that it returns unchanged is written with its stored text.
 *
 * The *origin* of a part of the result is the stored part that it came from. An object is matched by identity, or else
 * by its path. An element of an array is matched by identity, by value if it is a primitive, or else by its index if it
 * equals what was read there. Any other copy is a new element.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  findRoundedNumbers,
  formatOutput,
  formatStored,
  isRecord,
  parseStored,
  partAt,
} from './stored-json.ts'
import type { Path, Stored } from './stored-json.ts'

/** A part of one stored value of the key, as it was before `merge` could mutate it. */
interface Origin {
  /** Undefined if the schema has added the part, or has moved it. */
  stored: Stored | undefined
  seen: unknown
  fields?: Map<string, Origin>
  elements?: Origin[]
  /** The JSON of an object that is neither a record nor an array, such as a Date. It reveals a mutation by `merge`. */
  json?: string | undefined
}

export class JsonPatch {
  /**
   * These paths tell the caller when an update would lose the digits of a number that JavaScript rounds. `roundedAt` is
   * the first such number that `format` has written with its stored digits, so the caller must not fall back to
   * `JSON.stringify`. `untracedAt` is the first whose stored digits it could not find, so the update must fail.
   */
  roundedAt: Path | undefined
  untracedAt: Path | undefined
  /** The first array in which a new object may be a changed copy of a lost one with stripped fields. The update must fail. */
  copiedAt: Path | undefined
  /** The paths of the fields that `merge` received and left out of its result. */
  readonly removed: Path[] = []
  readonly #roots: Origin[]
  readonly #byIdentity = new Map<unknown, Origin>()
  readonly #rounded: Set<unknown>
  /** The objects and arrays in the result. */
  readonly #returned = new Set<unknown>()

  /** Call it before `merge`. `values` are the outputs of the schema for `texts`. */
  constructor(texts: readonly string[], values: readonly unknown[]) {
    this.#rounded = new Set(texts.flatMap(findRoundedNumbers))
    this.#roots = texts.map((text, at) => this.#record(parseStored(text), values[at]))
  }

  /** Undefined if JSON cannot represent the result. */
  format(result: unknown): string | undefined {
    this.#returned.add(result)
    for (const part of this.#returned)
      if (isContainer(part))
        for (const one of Object.values(part)) if (isContainer(one)) this.#returned.add(one)
    return this.#format(result, this.#roots, [])
  }

  #record(stored: Stored | undefined, seen: unknown): Origin {
    const origin: Origin = { stored, seen }
    if (typeof seen !== 'object' || seen === null) return origin
    this.#byIdentity.set(seen, origin)
    if (Array.isArray(seen)) {
      const source = Array.isArray(stored) && keepsPositions(stored, seen) ? stored : []
      origin.elements = seen.map((one, at) => this.#record(source[at], one))
    } else if (isRecord(seen)) {
      origin.fields = new Map()
      for (const [name, one] of Object.entries(seen))
        origin.fields.set(name, this.#record(partAt(stored, [`s${name}`]) as Stored, one))
    } else origin.json = formatOutput(seen)
    return origin
  }

  #isUnchanged({ seen, fields, elements, json }: Origin, value: unknown): boolean {
    if (value !== seen && this.#byIdentity.has(value)) return false
    if (fields !== undefined)
      return (
        isRecord(value) &&
        Object.keys(value).every((name) => fields.has(name)) &&
        [...fields].every(([name, field]) => this.#isUnchanged(field, value[name]))
      )
    if (elements !== undefined)
      return (
        Array.isArray(value) &&
        value.length === elements.length &&
        elements.every((one, at) => this.#isUnchanged(one, value[at]))
      )
    return isDeepStrictEqual(seen, value) && (json === undefined || json === formatOutput(value))
  }

  /** Returns the JSON text of a part of the result, or undefined if the part is to be omitted. */
  #format(value: unknown, atPath: readonly Origin[], path: Path): string | undefined {
    const own = this.#byIdentity.get(value)
    const origins = own ? [atPath.find(({ seen }) => seen === value) ?? own] : atPath
    const same = origins.find((one) => this.#isUnchanged(one, value))
    // An unchanged part is written whole, with its stored text. But if the key's stored JSON has rounded numbers,
    // objects and arrays are written piece by piece. A number in a stripped field then does not set `roundedAt`, which
    // would forbid the fallback to `JSON.stringify`.
    if (same?.stored !== undefined && !(this.#rounded.size > 0 && isTraced(same))) {
      const text = formatStored(same.stored)
      if (this.#rounded.size > 0 && findRoundedNumbers(text).length > 0) this.roundedAt ??= path
      return text
    }
    // A field that the schema has added is left out, because a read adds it again. An array element cannot be left out.
    if (
      same &&
      same.stored === undefined &&
      atPath.includes(same) &&
      typeof path.at(-1) === 'string'
    )
      return undefined
    if (Array.isArray(value)) return this.#formatArray(value, origins, path)
    if (isRecord(value)) return this.#formatObject(value, origins, path)
    if (this.#rounded.has(value)) this.untracedAt ??= path
    return formatOutput(value)
  }

  #formatObject(value: Record<string, unknown>, all: readonly Origin[], path: Path): string {
    const origins = all.filter(({ stored, fields }) => isRecord(stored) && fields !== undefined)
    const names = origins.flatMap(({ stored, fields }) => [
      ...Object.keys(stored!).map((key) => key.slice(1)),
      ...fields!.keys(),
    ])
    const texts = [...new Set([...names, ...Object.keys(value)])].flatMap((name) => {
      const shown = origins.flatMap(({ fields }) => fields!.get(name) ?? [])
      const field = partAt(value, [name])
      if (field === undefined && shown.some(({ seen }) => seen !== undefined))
        this.removed.push([...path, name])
      const hidden = origins.find(({ stored }) => Object.hasOwn(stored as object, `s${name}`))
      // `merge` never saw a field that the schema has stripped, so its absence is no removal, and it is kept.
      const text =
        field === undefined && shown.length === 0
          ? hidden && formatStored(partAt(hidden.stored, [`s${name}`]) as Stored)
          : this.#format(field, shown, [...path, name])
      return text === undefined ? [] : [`${JSON.stringify(name)}:${text}`]
    })
    return `{${texts.join(',')}}`
  }

  #formatArray(value: readonly unknown[], origins: readonly Origin[], path: Path): string {
    // A primitive has no origin if different stored texts parse to it, as two long numbers may.
    const byValue = new Map<unknown, Origin[]>()
    for (const one of origins.flatMap(({ elements = [] }) => elements)) {
      const [other] = byValue.get(one.seen) ?? [one]
      byValue.set(one.seen, other && other.stored === one.stored ? [one] : [])
    }
    const same = origins.find((one) => this.#isUnchanged(one, value))?.elements
    const copies = same ?? this.#matchCopies(value, origins, path)
    const originsAt = (at: number): Origin[] =>
      copies[at] ? [copies[at]] : (byValue.get(value[at]) ?? [])
    const texts = Array.from(value, (one, at) => this.#format(one, originsAt(at), [...path, at]))
    return `[${texts.map((text) => text ?? 'null').join(',')}]`
  }

  /** For each object in a changed array that `merge` has made, the element that was read at its index, if it is equal. */
  #matchCopies(
    value: readonly unknown[],
    origins: readonly Origin[],
    path: Path,
  ): (Origin | undefined)[] {
    const isMade = (one: unknown): boolean => isContainer(one) && !this.#byIdentity.has(one)
    if (!value.some(isMade)) return []
    const equals = value.map((one, at) =>
      origins
        .map(({ elements }) => elements?.[at])
        .find((old) => old && isMade(one) && this.#isUnchanged(old, one)),
    )
    const stored = origins
      .flatMap(({ elements = [] }) => elements)
      .filter((one) => one.stored !== undefined)
    const textOf = (one: Origin): string => formatStored(one.stored!)
    const matched = new Set(equals)
    const kept = new Set(
      stored.filter((one) => matched.has(one) || this.#returned.has(one.seen)).map(textOf),
    )
    const lost = stored.filter((one) => isContainer(one.seen) && !kept.has(textOf(one)))
    // A copy that also equals a lost element may be that one, which has moved up.
    const ambiguous = new Set(lost.map(({ seen }) => formatOutput(seen)))
    const copies = equals.map((old, at) =>
      old && !ambiguous.has(formatOutput(value[at])) ? old : undefined,
    )
    const hasNewObject = (one: unknown): boolean =>
      isMade(one) && (!Array.isArray(one) || one.some(hasNewObject))
    if (value.some((one, at) => hasNewObject(one) && !copies[at]) && lost.some(this.#losesFields))
      this.copiedAt ??= path
    return copies
  }

  /** Whether a part has stripped fields in an object that is not in the result. */
  readonly #losesFields = ({ stored, seen, fields, elements = [] }: Origin): boolean => {
    if (this.#returned.has(seen)) return false
    if (fields === undefined) return elements.some(this.#losesFields)
    const isStripped = (name: string): boolean => !fields.has(name.slice(1))
    const parts = [...fields.values()]
    return (
      isRecord(stored) && (Object.keys(stored).some(isStripped) || parts.some(this.#losesFields))
    )
  }
}

function isContainer(value: unknown): value is object {
  return Array.isArray(value) || isRecord(value)
}

/** Whether the stored text of each field or element of this origin is known. */
function isTraced({ stored, fields, elements }: Origin): boolean {
  if (fields !== undefined) return isRecord(stored)
  return Array.isArray(stored) && elements?.[0]?.stored !== undefined
}

/**
 * Whether the schema has left each element of an array at its index. It has not if the length differs, or if one field
 * has the same values across the elements in another order, as after a sort.
 */
function keepsPositions(stored: Stored[], seen: unknown[]): boolean {
  if (stored.length !== seen.length) return false
  const [before, after] = [columnsOf(JSON.parse(formatStored(stored))), columnsOf(seen)]
  return [...before].every(([name, column]) => {
    const shown = after.get(name) ?? []
    return isDeepStrictEqual(column, shown) || !isDeepStrictEqual(column.sort(), shown.sort())
  })
}

/** The primitives in the elements of an array, by their paths within an element. */
function columnsOf(elements: unknown[]): Map<string, string[]> {
  const columns = new Map<string, string[]>()
  const visit = (part: unknown, path: string): void => {
    if (typeof part === 'object' && part !== null)
      for (const [name, one] of Object.entries(part)) visit(one, `${path}.${name}`)
    else if (!columns.get(path)?.push(String(part))) columns.set(path, [String(part)])
  }
  for (const element of elements) visit(element, '')
  return columns
}
