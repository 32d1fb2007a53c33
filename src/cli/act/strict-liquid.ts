/**
 * Liquid for configuration files. Liquid itself turns everything into some text or number. Here what cannot be meant is an
 * error, and what may be meant, and worked in earlier releases, is a warning.
 */
import {
  CaseTag,
  defaultOperators,
  Drop,
  EchoTag,
  ForTag,
  IfTag,
  Liquid,
  UnlessTag,
} from 'liquidjs'
import type { Context, Operators, Value } from 'liquidjs'

import { booleanOf, decimalOf, Flag, likeDefault } from './template-values.ts'

const RENDER_MS_MAX = 60_000
/** Characters and array elements that one rendering may create. */
const RENDER_MEMORY_MAX = 500_000_000

const names = (text: string): ReadonlySet<string> => new Set(text.split(/\s+/))
/** These take collections and objects. Every other filter makes text or a number of its input and its arguments. */
const OF_STRUCTURES =
  names(`first last reverse sort sort_natural size map sum compact concat push unshift pop shift slice
  where reject where_exp reject_exp group_by group_by_exp has has_exp find find_exp find_index find_index_exp uniq sample
  json jsonify inspect`)
const JOINING = names('join array_to_sentence_string')
const ARITHMETIC = names('abs at_least at_most ceil divided_by floor minus plus modulo times round')

export type Warn = (message: string) => void

export function strictLiquid(warn: Warn): Liquid {
  const printable = (value: unknown): unknown => asText(value, warn)
  const liquid = new Liquid({
    // A misspelt name must not become an empty place in a configuration.
    strictVariables: true,
    strictFilters: true,
    lenientIf: true,
    // As in the original Liquid, `{%-` and `-%}` take all white space on their side.
    greedy: true,
    outputEscape: (value) => printable(value) as string,
    operators: operators(warn),
    renderLimit: RENDER_MS_MAX,
    memoryLimit: RENDER_MEMORY_MAX,
  })
  // A template is one file: the time limit does not stop one that includes itself.
  for (const tag of ['include', 'render', 'layout']) delete liquid.tags[tag]
  guardTags(liquid, warn)
  guardFilters(liquid, warn)
  return liquid
}

/** Liquid would write "[object Object]", and the set of 443 and 80 as 44380. It makes the text of what this returns. */
function asText(value: unknown, warn: Warn): unknown {
  if (value instanceof Flag) return value.toString()
  if (Array.isArray(value)) {
    const advice = 'loop over it, or add "| join" or "| json"'
    const texts = value.map((one) => asText(one, warn))
    if (value.length > 1) throw new Error(`a collection has no text: ${advice}`)
    warn(`a collection is used as text, which fails once it has two elements: ${advice}`)
    return texts
  }
  if (value instanceof Object && Object.getPrototypeOf(value) === Object.prototype) {
    throw new Error('an object has no text: name one of its fields, or add "| json"')
  }
  return value
}

function guardFilters(liquid: Liquid, warn: Warn): void {
  const text = (value: unknown): unknown => asText(value, warn)
  for (const [name, filter] of Object.entries(liquid.filters)) {
    if (OF_STRUCTURES.has(name)) continue
    const handler = typeof filter === 'function' ? filter : filter.handler
    liquid.registerFilter(name, function (input: unknown, ...args: unknown[]): unknown {
      if (name === 'default') {
        const isFlag = input instanceof Flag
        return isFlag ? input : likeDefault(handler.call(this, input, ...args), args[0])
      }
      const own = JOINING.has(name) && Array.isArray(input) ? input.map(text) : text(input)
      const others = args.map(text)
      const isWord = (one: unknown) => typeof one === 'string' && decimalOf(one) === undefined
      if (ARITHMETIC.has(name) && [own, ...others].some(isWord)) {
        warn(`${name} takes a text that is no number for 0; "| to_number" refuses it`)
      }
      return handler.call(this, own, ...others)
    })
  }
}

function operators(warn: Warn): Operators {
  const all = { ...defaultOperators }
  const guard = (name: string, check: (left: unknown, right: unknown) => void): void => {
    const operator = defaultOperators[name] as (...operands: unknown[]) => boolean
    all[name] = (...operands: unknown[]) => {
      check(operands[0], operands[1])
      return operator(...operands)
    }
  }
  for (const name of ['<', '<=', '>', '>=']) {
    guard(name, (...both) => {
      if (!both.every((one) => typeof one === 'string' && decimalOf(one) !== undefined)) return
      warn(`"${name}" compares two texts, so "10" is less than "9"; read them with "| to_number"`)
    })
  }
  for (const name of ['and', 'or', 'not']) {
    guard(name, (...both) => both.forEach((one) => warnIfTrueByAccident(one, warn)))
  }
  return all
}

function warnIfTrueByAccident(condition: unknown, warn: Warn): void {
  if (typeof condition !== 'string' || booleanOf(condition) !== false) return
  warn(
    `the text ${JSON.stringify(condition)} counts as true; read it with "get: false" or "| to_boolean"`,
  )
}

function guardTags(liquid: Liquid, warn: Warn): void {
  const guardConditions = (branches: readonly { value: Value }[]): void => {
    for (const { value } of branches) {
      mapResult(value, (result) => {
        warnIfTrueByAccident(result, warn)
        return result
      })
    }
  }
  liquid.registerTag('for', StrictForTag)
  liquid.registerTag(
    'if',
    class extends IfTag {
      constructor(...args: ConstructorParameters<typeof IfTag>) {
        super(...args)
        guardConditions(this.branches)
      }
    },
  )
  liquid.registerTag(
    'unless',
    class extends UnlessTag {
      constructor(...args: ConstructorParameters<typeof UnlessTag>) {
        super(...args)
        guardConditions(this.branches)
      }
    },
  )
  // It unwraps its value once, and would then find the counter 9 unequal to "9".
  liquid.registerTag(
    'case',
    class extends CaseTag {
      constructor(...args: ConstructorParameters<typeof CaseTag>) {
        super(...args)
        mapResult(this.value, (result) => (result instanceof Drop ? new Wrapped(result) : result))
      }
    },
  )
  // It would print a flag as its boolean, before `outputEscape` sees it.
  liquid.registerTag(
    'echo',
    class extends EchoTag {
      constructor(...args: ConstructorParameters<typeof EchoTag>) {
        super(...args)
        for (const value of this.arguments())
          mapResult(value as Value, (result) => asText(result, warn))
      }
    },
  )
}

class Wrapped extends Drop {
  readonly #inside: Drop

  constructor(inside: Drop) {
    super()
    this.#inside = inside
  }

  override valueOf(): Drop {
    return this.#inside
  }
}

function mapResult(value: Value, map: (result: unknown) => unknown): void {
  const evaluate = value.value.bind(value)
  value.value = function* (context: Context, lenient?: boolean): Generator<unknown, unknown> {
    return map(yield evaluate(context, lenient))
  }
}

/** Liquid ignores a filter here, and would loop once over the prefix itself. */
class StrictForTag extends ForTag {
  constructor(...args: ConstructorParameters<typeof ForTag>) {
    super(...args)
    const { input, begin, end } = this.collection
    const contentEnd = this.token.contentRange[1]
    if (!input.slice(end, contentEnd).trimStart().startsWith('|')) return
    const value = input.slice(begin, contentEnd).trim()
    throw new Error(
      `"for" takes no filter: write {% assign items = ${value} %}, and loop over items`,
    )
  }
}
