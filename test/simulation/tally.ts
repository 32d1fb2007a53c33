/** The sums of a number of runs, and their report. */
import type { AuditCounts } from '../harness/checks/audit.ts'
import { BLIND_SPOTS, CHECKERS, EXCUSES } from '../harness/checks/excuses.ts'
import type { Excuse } from '../harness/checks/excuses.ts'
import { FEATURES, MAIN_FEATURES, mayMeet, pairsOf } from './coverage.ts'
import type { RunResult } from './run.ts'
import { HOUR_MS } from './scenario.ts'

export interface Tally extends AuditCounts {
  runs: number
  simulatedMs: number
  events: number
  /** The number of runs in which two features have met, by `pairName`. */
  pairs: Record<string, number>
}

export function emptyTally(): Tally {
  return { runs: 0, simulatedMs: 0, events: 0, pairs: {}, checks: {}, judged: {}, uses: {} }
}

export function tallyOf({ simulatedMs, events, features, audit }: RunResult): Tally {
  const pairs = Object.fromEntries(pairsOf(features).map((pair) => [pairName(pair), 1]))
  return { runs: 1, simulatedMs, events, pairs, ...audit }
}

export function add(a: Tally, b: Tally): Tally {
  return {
    runs: a.runs + b.runs,
    simulatedMs: a.simulatedMs + b.simulatedMs,
    events: a.events + b.events,
    pairs: sum(a.pairs, b.pairs),
    checks: sum(a.checks, b.checks),
    judged: sum(a.judged, b.judged),
    uses: sum(a.uses, b.uses),
  }
}

function sum(a: Record<string, number>, b: Record<string, number>): Record<string, number> {
  const total = { ...a }
  for (const [name, count] of Object.entries(b)) total[name] = (total[name] ?? 0) + count
  return total
}

export function auditReport({ checks, judged, uses }: AuditCounts): string {
  const shares = CHECKERS.flatMap((checker) => {
    const all = checks[checker] ?? 0
    const share = ((100 * (judged[checker] ?? 0)) / all).toFixed(1)
    return all === 0 ? [] : [`  ${checker.padEnd(24)}${share.padStart(8)} % of ${all}`]
  })
  const usesOf = (title: string, table: object): string[] => {
    const names = Object.keys(table) as Excuse[]
    const lines = names.map((name) => `  ${name.padEnd(24)}${String(uses[name] ?? 0).padStart(8)}`)
    return [`uses of the ${names.length} ${title}:`, ...lines]
  }
  return [
    'checks judged while faults last:',
    ...shares,
    ...usesOf('excuses', EXCUSES),
    ...usesOf('blind spots', BLIND_SPOTS),
  ].join('\n')
}

function pairName(pair: readonly string[]): string {
  return pair.toSorted().join(' + ')
}

/** With `isVerbose`, it has the runs of every pair of features. */
export function report({ runs, simulatedMs, events, pairs }: Tally, isVerbose: boolean): string {
  const possible = (features: readonly string[]): string[] =>
    pairsOf(features)
      .filter((pair) => mayMeet(...pair))
      .map(pairName)
  const share = (names: string[]): string =>
    `${names.filter((name) => name in pairs).length} of ${names.length}`
  const missed = MAIN_FEATURES.flatMap((a, at) => {
    const others = MAIN_FEATURES.slice(at + 1).filter(
      (b) => mayMeet(a, b) && !(pairName([a, b]) in pairs),
    )
    return others.length === 0 ? [] : [`  ${a} has not met: ${others.join(', ')}`]
  })
  return [
    `${runs} runs passed: ${events} events in ${Math.round(simulatedMs / HOUR_MS)} simulated hours`,
    `pairs of topology, role, data type and situation: ${share(possible(MAIN_FEATURES))}`,
    ...missed,
    `pairs with every workload and fault: ${share(possible(FEATURES))}`,
    ...(isVerbose ? possible(FEATURES).map((name) => `  ${name}: ${pairs[name] ?? 0}`) : []),
  ].join('\n')
}
