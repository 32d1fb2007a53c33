/**
 * The text that a typed update stores. Its caller sees the output of the schema, in which numbers are
 * rounded, fields stripped and values transformed. So the result is compared with that output, and
 * each part that is unchanged is taken from the stored text: a three-way merge.
 */
import { isDeepStrictEqual } from 'node:util'

/**
 * Stored JSON without loss. Each string and key has the prefix `s`, and each number is a string of `n`
 * and its digits. `JSON.parse` then neither rounds a number, nor sorts the keys that are integers.
 */
type Stored = string | boolean | null | Stored[] | { [key: string]: Stored }

/** A part of one sibling: as it is stored, and as the caller has got it. */
interface Base {
  stored: Stored | undefined
  seen: unknown
}

/** The old element that an element of a new array comes from. */
interface Match {
  base: Base | undefined
  isEqual: boolean
}

type Path = readonly (string | number)[]

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
/** Beyond so many pairs, the changed elements of an array are matched only by their positions. */
const COMPARISONS_MAX = 250_000

export class JsonPatch {
  /** Undefined if JSON cannot represent the result. */
  readonly text: string | undefined
  /** Where the result has a long stored number in its rounded form, if that cannot be undone. */
  roundedAt: Path | undefined
  /** The values of the stored numbers that JavaScript has rounded. */
  readonly #rounded = new Set<number>()
  readonly #kept: { path: Path; seen: unknown }[] = []
  /** The changes of fields that the schema has added: defaults, or computed ones. */
  readonly #added: { path: Path; seen: unknown }[] = []

  /** `siblings` have valid JSON, and its output that `result` cannot have mutated. */
  constructor(siblings: readonly { text: string; seen: unknown }[], result: unknown) {
    const bases = siblings.map(({ text, seen }) => ({ stored: this.#parse(text), seen }))
    this.text = this.#format(result, bases, [])
  }

  get hasRoundedNumbers(): boolean {
    return this.#rounded.size > 0
  }

  /** Takes the output of the schema for `text`. Finds a part that reads differently although it was kept. */
  findAltered(output: unknown): Path | undefined {
    return this.#kept.find(({ path, seen }) => !isDeepStrictEqual(partAt(output, path), seen))?.path
  }

  /** Likewise, finds a change that has had no effect. */
  findIgnored(output: unknown): Path | undefined {
    return this.#added.find(({ path, seen }) => isDeepStrictEqual(partAt(output, path), seen))?.path
  }

  #parse(text: string): Stored {
    const tag = (token: string): string => {
      if (token.startsWith('"')) return `"s${token.slice(1)}`
      const value = Number(token)
      if (Math.abs(value) > Number.MAX_SAFE_INTEGER && /\d{16}/.test(token) && `${value}` !== token)
        this.#rounded.add(value)
      return `"n${token}"`
    }
    return JSON.parse(text.replace(STRING_OR_NUMBER, tag)) as Stored
  }

  /** Undefined if the part is left out. */
  #format(value: unknown, bases: readonly Base[], path: Path): string | undefined {
    const same = bases.find(({ seen }) => isDeepStrictEqual(seen, value))
    if (same?.stored !== undefined) {
      this.#kept.push({ path, seen: same.seen })
      return formatStored(same.stored)
    }
    // The schema will add a field again. An element of an array cannot be left out.
    if (same !== undefined && typeof path.at(-1) === 'string') return undefined
    if (
      bases.length > 0 &&
      value !== undefined &&
      bases.every(({ stored }) => stored === undefined)
    )
      this.#added.push({ path, seen: bases[0]!.seen })
    if (Array.isArray(value)) return this.#formatArray(value, bases, path)
    if (isRecord(value)) return this.#formatObject(value, bases, path)
    if (typeof value === 'number' && this.#rounded.has(value)) this.roundedAt ??= path
    return JSON.stringify(value)
  }

  #formatObject(value: Record<string, unknown>, all: readonly Base[], path: Path): string {
    const bases = all.flatMap(({ stored, seen }) =>
      isRecord(stored) && isRecord(seen) ? [{ stored, seen }] : [],
    )
    const storedNames = bases.flatMap(({ stored }) =>
      Object.keys(stored).map((key) => key.slice(1)),
    )
    const fields = [...new Set([...storedNames, ...Object.keys(value)])].flatMap((name) => {
      const shown = bases.filter(({ seen }) => Object.hasOwn(seen, name))
      let text: string | undefined
      if (Object.hasOwn(value, name)) {
        const parts = shown.map(({ stored, seen }) => ({
          stored: stored[`s${name}`],
          seen: seen[name],
        }))
        text = this.#format(value[name], parts, [...path, name])
      } else if (shown.length === 0) {
        // The schema has stripped the field, so the caller cannot have removed it.
        text = formatStored(bases.find(({ stored }) => `s${name}` in stored)!.stored[`s${name}`]!)
      }
      return text === undefined ? [] : [`${JSON.stringify(name)}:${text}`]
    })
    return `{${fields.join(',')}}`
  }

  #formatArray(value: readonly unknown[], bases: readonly Base[], path: Path): string {
    const elements = bases.flatMap(({ stored, seen }) =>
      Array.isArray(stored) && Array.isArray(seen) && stored.length === seen.length
        ? stored.map((one, at) => ({ stored: one, seen: seen[at] as unknown }))
        : [],
    )
    const matches = matchElements(value, elements)
    const guessed = this.#findGuessed(matches, elements)
    if (guessed >= 0) this.roundedAt ??= [...path, guessed]
    const texts = matches.map(
      ({ base }, at) =>
        this.#format(value[at], base === undefined ? [] : [base], [...path, at]) ?? 'null',
    )
    return `[${texts.join(',')}]`
  }

  /**
   * Elements can look equal only because their numbers are rounded. If some of them are changed or
   * removed, nothing tells which are left. Returns the index of such a match, or -1.
   */
  #findGuessed(matches: readonly Match[], old: readonly Base[]): number {
    if (!this.hasRoundedNumbers) return -1
    const digitsOf = ({ stored, seen }: Base): string => {
      const shown = new Set(fingerprintOf(seen).match(STRING_OR_NUMBER)?.map(Number))
      const tokens = formatStored(stored!).match(STRING_OR_NUMBER) ?? []
      return tokens.filter((one) => this.#rounded.has(+one) && shown.has(+one)).join()
    }
    const kept = new Set(matches.filter(({ isEqual }) => isEqual).map(({ base }) => base))
    const ambiguous = new Set(
      [...groupByFingerprint(old).values()]
        .filter((twins) => !twins.every((base) => kept.has(base)))
        .filter((twins) => twins.length > 1 && new Set(twins.map(digitsOf)).size > 1)
        .flat(),
    )
    return matches.findIndex(({ base, isEqual }) => isEqual && ambiguous.has(base!))
  }
}

/** For each element of a new array, the old one that it comes from: an equal one, or else the most similar. */
function matchElements(values: readonly unknown[], old: readonly Base[]): Match[] {
  const texts = Array.from(values, fingerprintOf)
  const groups = groupByFingerprint(old)
  // If no element has moved, those that look equal must not take each other's stripped fields.
  const isInPlace =
    values.length >= old.length &&
    texts.every(
      (text, at) => !groups.has(text) || (at < old.length && text === fingerprintOf(old[at]!.seen)),
    )
  const matches = texts.map((text, at) => {
    if (!isInPlace) return groups.get(text)?.pop()
    return groups.has(text) ? old[at] : undefined
  })
  const taken = new Set(matches)
  const rest = new Set(old.filter((base) => !taken.has(base)))
  const changed = [...matches.keys()].filter((at) => matches[at] === undefined)
  const searches = changed.length * rest.size <= COMPARISONS_MAX
  for (const at of changed) {
    let best = values.length === old.length && rest.has(old[at]!) ? old[at] : undefined
    let most = best === undefined ? 0 : countEqualFields(best.seen, values[at])
    for (const base of searches ? rest : []) {
      const equal = countEqualFields(base.seen, values[at])
      if (equal > most) [best, most] = [base, equal]
    }
    matches[at] = best
    if (best !== undefined) rest.delete(best)
  }
  const inexact = new Set(changed)
  return matches.map((base, at) => ({ base, isEqual: !inexact.has(at) }))
}

/** Each group is in reverse order, so that `pop` takes its first element. */
function groupByFingerprint(bases: readonly Base[]): Map<string, Base[]> {
  const groups = new Map<string, Base[]>()
  for (const base of bases.toReversed()) {
    const text = fingerprintOf(base.seen)
    if (groups.get(text)?.push(base) === undefined) groups.set(text, [base])
  }
  return groups
}

function fingerprintOf(value: unknown): string {
  return JSON.stringify([value], (_, one: unknown) => (typeof one === 'bigint' ? `${one}n` : one))
}

function countEqualFields(one: unknown, other: unknown): number {
  if (!isRecord(one) || !isRecord(other)) return 0
  return Object.keys(one).filter((name) => isDeepStrictEqual(one[name], other[name])).length
}

function formatStored(stored: Stored): string {
  const untag = (token: string): string =>
    token[1] === 'n' ? token.slice(2, -1) : `"${token.slice(2)}`
  return JSON.stringify(stored).replace(STRING_OR_NUMBER, untag)
}

function partAt(value: unknown, path: Path): unknown {
  return path.reduce((part, step) => (part as Record<string, unknown> | undefined)?.[step], value)
}

/** Whether `JSON.stringify` writes it as an object of its own fields. */
function isRecord(value: unknown): value is Record<string, unknown> {
  return (
    Object.prototype.toString.call(value) === '[object Object]' &&
    typeof (value as { toJSON?: unknown }).toJSON !== 'function'
  )
}
