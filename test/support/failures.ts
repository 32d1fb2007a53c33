/** `1 !== 5` does not say what was counted. So an assertion without a message of its own is shown with its source. */
import { AssertionError } from 'node:assert'
import { existsSync, readFileSync } from 'node:fs'

/** Source maps give the places in the TypeScript files. */
const FRAME = /^ +at (?:.*\()?(.+\.ts):(\d+):\d+\)?$/m
const LINES_MAX = 8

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

export const mochaHooks = {
  afterEach(this: Mocha.Context): void {
    explain(this.currentTest?.err)
  },
}
