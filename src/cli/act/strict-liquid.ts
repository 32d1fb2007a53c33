/**
 * Liquid for configuration files. Liquid itself turns everything into some text or number. Here what cannot be meant is an
 * error, and what may be meant is a warning.
 */
import {
  CaseTag,
  defaultOperators,
  Drop,
  EchoTag,
  ForTag,
  IfTag,
  Liquid,
  toValue,
  UnlessTag,
} from 'liquidjs'
import type { Context, Operators, Value } from 'liquidjs'

import {
  parseBoolean,
  ComparableValue,
  Decimal,
  toDecimal,
  BooleanParsedFromText,
  coerceByDefaultType,
} from './template-values.ts'

const RENDER_MS_MAX = 60_000
/** Characters and array elements that one rendering may create. */
const RENDER_MEMORY_MAX = 500_000_000

const parseFilterNames = (text: string): ReadonlySet<string> => new Set(text.split(/\s+/))
/** These and `TO_JSON` take collections and objects. Every other filter makes text or a number of its input and its arguments. */
const STRUCTURE_FILTERS =
  parseFilterNames(`first last reverse sort sort_natural size map sum compact concat push unshift pop shift slice
  where reject where_exp reject_exp group_by group_by_exp has has_exp find find_exp find_index find_index_exp uniq sample`)
const TO_JSON = parseFilterNames('json jsonify inspect')
const JOINING = parseFilterNames('join array_to_sentence_string')
const ARITHMETIC = parseFilterNames(
  'abs at_least at_most ceil divided_by floor minus plus modulo times round',
)
/** People mean "off" by these too, but `to_boolean` does not know them. */
const LIKE_OFF = /^\s*(?:|disabled?|none|null|n|f)\s*$/i

export type Warn = (message: string) => void

export function createStrictLiquid(warn: Warn): Liquid {
  const printable = (value: unknown): unknown => toPrintable(value, warn)
  const liquid = new Liquid({
    // A misspelt name must not become an empty place in a configuration.
    strictVariables: true,
    strictFilters: true,
    lenientIf: true,
    // As in the original Liquid, `{%-` and `-%}` take all white space on their side.
    greedy: true,
    outputEscape: (value) => printable(value) as string,
    operators: createStrictOperators(warn),
    renderLimit: RENDER_MS_MAX,
    memoryLimit: RENDER_MEMORY_MAX,
  })
  // A template is one file: the time limit does not stop one that includes itself.
  for (const tag of ['include', 'render', 'layout']) delete liquid.tags[tag]
  registerStrictTags(liquid, warn)
  addFilterTypeChecks(liquid, warn)
  return liquid
}

/** A `Decimal` or a `BooleanParsedFromText` as its stored text, for filters that work on characters. */
function unwrapToStoredText(value: unknown): unknown {
  return value instanceof ComparableValue ? String(value) : value
}

/** Liquid would write "[object Object]", and the set of 443 and 80 as 44380. It makes the text of what this returns. */
function toPrintable(value: unknown, warn: Warn): unknown {
  if (value instanceof BooleanParsedFromText) return value.toString()
  if (Array.isArray(value)) {
    const advice = 'loop over it, or add "| join" or "| json"'
    const texts = value.map((one) => toPrintable(one, warn))
    if (value.length > 1) throw new Error(`a collection has no text: ${advice}`)
    warn(`a collection is used as text, which fails once it has two elements: ${advice}`)
    return texts
  }
  if (value instanceof Object && Object.getPrototypeOf(value) === Object.prototype) {
    throw new Error('an object has no text: name one of its fields, or add "| json"')
  }
  return value
}

function addFilterTypeChecks(liquid: Liquid, warn: Warn): void {
  const text = (value: unknown): unknown => toPrintable(value, warn)
  for (const [name, filter] of Object.entries(liquid.filters)) {
    const handler = typeof filter === 'function' ? filter : filter.handler
    liquid.registerFilter(name, function (input: unknown, ...args: unknown[]): unknown {
      if (TO_JSON.has(name)) {
        if (input instanceof BooleanParsedFromText && input.isSourceTextNumeric) {
          warn(`${name} writes 0 and 1 as texts; read them with "| to_boolean" or "| to_number"`)
        }
        return handler.call(this, input, ...args)
      }
      if (STRUCTURE_FILTERS.has(name)) {
        if (Array.isArray(input)) warnIfComparedAsText(name, input, args, warn)
        return handler.call(this, unwrapToStoredText(input), ...args)
      }
      if (name === 'default') {
        // Liquid would replace false, so that `default: true` could never be off.
        const isKept = input instanceof ComparableValue || (input === false && args[0] === true)
        return coerceByDefaultType(isKept ? input : handler.call(this, input, ...args), args[0])
      }
      const own = JOINING.has(name) && Array.isArray(input) ? input.map(text) : text(input)
      const others = args.map(text)
      if (ARITHMETIC.has(name))
        for (const one of [own, ...others]) warnIfLossyOperand(name, one, warn)
      return handler.call(this, own, ...others)
    })
  }
}

function warnIfLossyOperand(filter: string, operand: unknown, warn: Warn): void {
  const number = toDecimal(toValue(operand))
  if (typeof operand === 'string' && number === undefined) {
    warn(`${filter} takes a text that is no number for 0; "| to_number" refuses it`)
  }
  if (number?.abs().gt(Number.MAX_SAFE_INTEGER) === true) {
    warn(`${filter} rounds a number beyond 2^53`)
  }
}

/** Filters that compare or test the elements do so without the operators and the tags, which would warn. */
function warnIfComparedAsText(
  filter: string,
  elements: unknown[],
  args: unknown[],
  warn: Warn,
): void {
  const values = () => elements.map((one) => valueAtPath(one, args[0]))
  if (filter.startsWith('sort') && elements.length > 1 && values().every(isNumberAsText)) {
    warn(`${filter} compares texts, so "10" comes before "9"; "sort_numeric" compares numbers`)
  }
  if (!['where', 'reject'].includes(filter) || args.length !== 1) return
  if (!values().some((one) => isTruthyZeroOrFalseText(one))) return
  warn(
    `${filter} takes "false" and 0 for true; write ${filter}_exp: "item", "item.FIELD | to_boolean"`,
  )
}

/** `path` is as in `sort: "size.width"`. Without it, the element itself. */
export function valueAtPath(element: unknown, path: unknown): unknown {
  if (typeof path !== 'string') return element
  let value = element
  for (const name of path.split('.')) {
    value = value instanceof Object ? (value as Record<string, unknown>)[name] : undefined
  }
  return value
}

function isNumberAsText(value: unknown): boolean {
  return typeof value === 'string' && toDecimal(value) !== undefined
}

function createStrictOperators(warn: Warn): Operators {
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
      if (!both.every(isNumberAsText)) return
      warn(`"${name}" compares two texts, so "10" is less than "9"; read them with "| to_number"`)
    })
  }
  for (const name of ['and', 'or', 'not']) {
    guard(name, (...both) => both.forEach((one) => warnIfMisleadinglyTruthy(one, warn)))
  }
  const contains = defaultOperators['contains'] as (...operands: unknown[]) => boolean
  all['contains'] = (whole: unknown, part: unknown) =>
    contains(unwrapToStoredText(whole), Array.isArray(whole) ? part : unwrapToStoredText(part))
  return all
}

function isTruthyZeroOrFalseText(condition: unknown): boolean {
  if (condition instanceof Decimal) return condition.equals(0)
  return typeof condition === 'string' && parseBoolean(condition) === false
}

function warnIfMisleadinglyTruthy(condition: unknown, warn: Warn): void {
  const what = condition instanceof Decimal ? 'counter' : 'text'
  const problem = () => `the ${what} ${JSON.stringify(condition)} counts as true`
  if (isTruthyZeroOrFalseText(condition)) {
    warn(`${problem()}; read it with "get: false" or "| to_boolean"`)
  } else if (typeof condition === 'string' && LIKE_OFF.test(condition)) {
    warn(`${problem()}; compare it with "==" or "!="`)
  }
}

function registerStrictTags(liquid: Liquid, warn: Warn): void {
  const guardConditions = (branches: readonly { value: Value }[]): void => {
    for (const { value } of branches) {
      addTransformAfterEvaluation(value, (result) => {
        warnIfMisleadinglyTruthy(result, warn)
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
  // `case` unwraps its value once, and would then find the counter 9 unequal to "9".
  liquid.registerTag(
    'case',
    class extends CaseTag {
      constructor(...args: ConstructorParameters<typeof CaseTag>) {
        super(...args)
        addTransformAfterEvaluation(this.value, (result) =>
          result instanceof Drop ? new WrappedDrop(result) : result,
        )
      }
    },
  )
  // `echo` would print a `BooleanParsedFromText` as true or false, before `outputEscape` sees it.
  liquid.registerTag(
    'echo',
    class extends EchoTag {
      constructor(...args: ConstructorParameters<typeof EchoTag>) {
        super(...args)
        for (const value of this.arguments())
          addTransformAfterEvaluation(value as Value, (result) => toPrintable(result, warn))
      }
    },
  )
}

class WrappedDrop extends Drop {
  readonly #inside: Drop

  constructor(inside: Drop) {
    super()
    this.#inside = inside
  }

  override valueOf(): Drop {
    return this.#inside
  }
}

function addTransformAfterEvaluation(value: Value, transform: (result: unknown) => unknown): void {
  const evaluate = value.value.bind(value)
  value.value = function* (context: Context, lenient?: boolean): Generator<unknown, unknown> {
    return transform(yield evaluate(context, lenient))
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
