/** The named arguments of the filters `list`, `count` and `zrange`, as in `list: reverse: true, limit: 10`. */
import { toValue } from 'liquidjs'

import { parseScoreText } from '../../api/data-types.ts'
import type { RangeOptions } from '../../api/daemon.ts'
import type { DelimitedListOptions } from '../../control/client/client.ts'
import { parseCursor } from '../options/score-cursor.ts'
import type { Warn } from './strict-liquid.ts'
import { parseBoolean, ComparableValue } from './template-values.ts'

/** Undefined if there is no argument. An unknown one is only a warning. */
export function parseListArguments(args: unknown[], warn: Warn): DelimitedListOptions | undefined {
  const query: Partial<DelimitedListOptions> = {}
  for (const [name, value] of args.map(parseNamedArgument)) {
    if (name === 'from' || name === 'before' || name === 'after' || name === 'delimiter') {
      query[name] = Buffer.from(parseTextArgument(name, value))
    } else if (name === 'where')
      query.where = [...(query.where ?? []), parseTextArgument(name, value)]
    else if (name === 'where_json' || name === 'where-json') {
      query.whereJson = [...(query.whereJson ?? []), parseTextArgument(name, value)]
    } else if (name === 'limit') query.limit = parseNumberArgument(name, value)
    else if (name === 'reverse' || name === 'siblings')
      query[name] = parseBooleanArgument(name, value)
    else
      warn(
        `${name} is ignored; a listing takes from, before, reverse, after, limit, delimiter, where, where_json and siblings`,
      )
  }
  return Object.keys(query).length === 0 ? undefined : { delimiter: undefined, ...query }
}

export function parseRangeArguments(args: unknown[]): RangeOptions {
  const range: RangeOptions = {}
  for (const [name, value] of args.map(parseNamedArgument)) {
    if (name === 'from' || name === 'before' || name === 'start' || name === 'stop') {
      range[name] = parseNumberArgument(name, value)
    } else if (name === 'reverse') range.reverse = parseBooleanArgument(name, value)
    else if (name === 'cursor')
      Object.assign(range, parseCursor(parseTextArgument(name, value), 'text', name))
    else throw new Error(`zrange takes from, before, cursor, reverse, start and stop, not ${name}`)
  }
  return range
}

/** Liquid passes a named argument as a pair. */
function parseNamedArgument(argument: unknown): [name: string, value: unknown] {
  if (Array.isArray(argument) && argument.length === 2) return [String(argument[0]), argument[1]]
  return ['an argument without a name', argument]
}

function parseTextArgument(name: string, given: unknown): string {
  const value: unknown = given instanceof ComparableValue ? String(given) : toValue(given)
  if (['string', 'number', 'boolean'].includes(typeof value)) return String(value)
  throw new Error(`${name} needs a text or a number`)
}

function parseNumberArgument(name: string, given: unknown): number {
  const number = parseScoreText(parseTextArgument(name, given))
  if (number === undefined) throw new Error(`${name} needs a number`)
  return number
}

function parseBooleanArgument(name: string, given: unknown): boolean {
  const flag = parseBoolean(parseTextArgument(name, given))
  if (flag === undefined) throw new Error(`${name} needs true or false`)
  return flag
}
