/** Makes failures of tests readable. Mocha loads this before all tests. */
import { AssertionError } from 'node:assert'
import { existsSync, readFileSync } from 'node:fs'
import Mocha from 'mocha'

/** Source maps give the places in the TypeScript files. */
const FRAME = /^ +at (?:.*\()?(.+\.ts):(\d+):\d+\)?$/m
const LINES_MAX = 8

/** `1 !== 5` does not say what was counted. So an assertion without a message of its own is shown with its source. */
export function explain(error: unknown): void {
  if (!(error instanceof AssertionError) || !error.generatedMessage) return
  const { stack = '', message } = error
  const [, file, line] = FRAME.exec(stack.replace(message, '')) ?? []
  if (file === undefined || !existsSync(file)) return
  const [first = '', ...rest] = readFileSync(file, 'utf8')
    .split('\n')
    .slice(Number(line) - 1)
  const indent = first.search(/\S/)
  const end = rest.findIndex(
    (one) => !/^[ )\]}]/.test(one.slice(indent)) || one.search(/\S/) < indent,
  )
  const statement = [first, ...rest.slice(0, end)].slice(0, LINES_MAX)
  error.message = `${statement.map((one) => one.slice(indent)).join('\n')}\n${message}`
  error.stack = stack.replace(message, () => error.message)
}

/**
 * Workers of mocha send their results as JSON, which has no BigInt. One compared counter would lose all results of its file. The
 * message has both values, too.
 */
export function makeSendable(error: unknown): void {
  if (!(error instanceof AssertionError)) return
  try {
    JSON.stringify([error.actual, error.expected])
  } catch {
    error.actual = error.expected = undefined
  }
}

// No hook sees the error of another hook.
const run = Reflect.get(Mocha.Runnable.prototype, 'run')
Mocha.Runnable.prototype.run = function (done) {
  run.call(this, (error: unknown) => {
    explain(error)
    makeSendable(error)
    done(error)
  })
}

// Mocha knows which file a crashed worker was running, but its reporter omits that.
const uncaught = Reflect.get(Mocha.Runner.prototype, '_uncaught') as (error: unknown) => void
Reflect.set(Mocha.Runner.prototype, '_uncaught', function (this: unknown, error: unknown) {
  const isCrash = error instanceof Error && 'file' in error
  uncaught.call(this, isCrash ? new Error(`in ${String(error.file)}: ${error.message}`) : error)
})
