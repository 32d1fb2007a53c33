/** The named arguments of the filters `list`, `count` and `zrange`, as in `list: reverse: true, limit: 10`. */
import { toValue } from 'liquidjs'

import { parseScoreText } from '../../api/data-types.ts'
import type { RangeOptions } from '../../api/daemon.ts'
import type { FolderOptions } from '../../control/client/client.ts'
import { parseCursor } from '../options/score-cursor.ts'
import type { Warn } from './strict-liquid.ts'
import { booleanOf, Compared } from './template-values.ts'

/** Undefined if there is no argument. An unknown one is only a warning, because earlier releases ignored all. */
export function listingOf(args: unknown[], warn: Warn): FolderOptions | undefined {
  const query: Partial<FolderOptions> = {}
  for (const [name, value] of args.map(parseNamedArgument)) {
    if (name === 'from' || name === 'before' || name === 'after' || name === 'delimiter') {
      query[name] = Buffer.from(textArgument(name, value))
    } else if (name === 'where') query.where = [...(query.where ?? []), textArgument(name, value)]
    else if (name === 'where_json' || name === 'where-json') {
      query.whereJson = [...(query.whereJson ?? []), textArgument(name, value)]
    } else if (name === 'limit') query.limit = numberArgument(name, value)
    else if (name === 'reverse') query.reverse = booleanArgument(name, value)
    else
      warn(
        `${name} is ignored; a listing takes from, before, reverse, after, limit, delimiter, where and where_json`,
      )
  }
  return Object.keys(query).length === 0 ? undefined : { delimiter: undefined, ...query }
}

export function scoreRangeOf(args: unknown[]): RangeOptions {
  const range: RangeOptions = {}
  for (const [name, value] of args.map(parseNamedArgument)) {
    if (name === 'from' || name === 'before' || name === 'start' || name === 'stop') {
      range[name] = numberArgument(name, value)
    } else if (name === 'reverse') range.reverse = booleanArgument(name, value)
    else if (name === 'cursor')
      Object.assign(range, parseCursor(textArgument(name, value), 'text', name))
    else throw new Error(`zrange takes from, before, cursor, reverse, start and stop, not ${name}`)
  }
  return range
}

/** Liquid passes a named argument as a pair. */
function parseNamedArgument(argument: unknown): [name: string, value: unknown] {
  if (Array.isArray(argument) && argument.length === 2) return [String(argument[0]), argument[1]]
  return ['an argument without a name', argument]
}

function textArgument(name: string, given: unknown): string {
  const value: unknown = given instanceof Compared ? String(given) : toValue(given)
  if (['string', 'number', 'boolean'].includes(typeof value)) return String(value)
  throw new Error(`${name} needs a text or a number`)
}

function numberArgument(name: string, given: unknown): number {
  const number = parseScoreText(textArgument(name, given))
  if (number === undefined) throw new Error(`${name} needs a number`)
  return number
}

function booleanArgument(name: string, given: unknown): boolean {
  const flag = booleanOf(textArgument(name, given))
  if (flag === undefined) throw new Error(`${name} needs true or false`)
  return flag
}
