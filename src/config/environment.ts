/**
 * Paths in the environment. `docker --env-file` keeps quotation marks, and a file edited on Windows has a carriage return
 * at the end of each line. As parts of a path, both would make a daemon begin an empty map in a new directory next to the
 * right one. Such a path is refused unless it exists: then a daemon has always used it.
 */
import { existsSync } from 'node:fs'
import path from 'node:path'

import { HearsayError } from '../errors.ts'

export type Environment = Record<string, string | undefined>

/** A path from a variable; undefined if it is unset or empty. Throws BAD_CONFIG. */
export function readPathVariable(env: Environment, name: string): string | undefined {
  const value = env[name]
  // Empty means unset, as usual in shells and unit files.
  if (value === undefined || value === '') return undefined
  const fault = describePathProblem(value)
  if (fault === undefined || existsSync(path.resolve(value))) return value
  const found = JSON.stringify(value)
  throw new HearsayError('BAD_CONFIG', `${name}: expected a path, found ${found}; ${fault}`)
}

/** What is wrong with a path that has a newline, quotation marks or spaces at its ends. */
export function describePathProblem(value: string): string | undefined {
  if (/[\r\n]$/.test(value)) {
    return 'it ends with a newline: the file that it comes from may have been edited on Windows'
  }
  const [quote] = value
  if (value.length > 1 && (quote === '"' || quote === "'") && value.endsWith(quote)) {
    return 'the quotation marks are part of the path, because "docker --env-file" keeps them: write the path without them'
  }
  return value === value.trim() ? undefined : 'there is a space before or after it'
}
