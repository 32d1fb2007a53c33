/**
 * What planted code calls. One build contains every fault, and at most one is switched on.
 *
 * A fault is *reached* when it would change something: a forgotten check is reached only where the check would have
 * refused. A test that does not reach a fault cannot notice it.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'

/** Tests start programs with an empty environment, so these learn of the fault from a file. Each sandbox has its own. */
export const FAULT_FILE = '/run/fault'
/** While this file exists, every process appends the faults that it reaches. */
export const REACHED_FILE = '/run/faults-reached'
/** A daemon can serve several tests, and does not know when the next one begins. */
const REPORT_AGAIN_MS = 300

/** Some tests replace the clocks. */
const uptime = process.uptime.bind(process)
const reportedAt = new Map<string, number>()
let active = existsSync(FAULT_FILE) ? readFileSync(FAULT_FILE, 'utf8') : ''
let reports = existsSync(REACHED_FILE)

/** For this process. An empty id switches all off. */
export function switchOn(id: string): void {
  active = id
}

export function reportAnew(): void {
  reports = true
  reportedAt.clear()
}

export function on(id: string): boolean {
  if (reports && uptime() * 1000 - (reportedAt.get(id) ?? -Infinity) > REPORT_AGAIN_MS) {
    reportedAt.set(id, uptime() * 1000)
    appendFileSync(REACHED_FILE, `${id}\n`)
  }
  return id === active
}

export function never(id: string, value: unknown): unknown {
  return value && on(id) ? false : value
}

export function always(id: string, value: unknown): unknown {
  return !value && on(id) ? true : value
}

export function absent(id: string, value: unknown): unknown {
  return value !== undefined && value !== null && on(id) ? undefined : value
}

const OPERATORS = {
  '<': (a, b) => a < b,
  '<=': (a, b) => a <= b,
  '>': (a, b) => a > b,
  '>=': (a, b) => a >= b,
  '+': (a, b) => a + b,
  '-': (a, b) => a - b,
  '*': (a, b) => a * b,
  '/': (a, b) => a / b,
} satisfies Record<string, (a: number, b: number) => unknown>

type Operator = keyof typeof OPERATORS

export function swap(id: string, right: Operator, wrong: Operator, a: number, b: number): unknown {
  const result = OPERATORS[right](a, b)
  // A division of a bigint by zero would throw while the fault is off.
  const differs = wrong === '/' || OPERATORS[wrong](a, b) !== result
  return differs && on(id) ? OPERATORS[wrong](a, b) : result
}
