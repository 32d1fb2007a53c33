/** The sums of a number of runs, and their report. */
import { FEATURES, MAIN_FEATURES, mayMeet, pairsOf } from './coverage.ts'
import type { RunResult } from './run.ts'
import { HOUR_MS } from './scenario.ts'

export interface Tally {
  runs: number
  simulatedMs: number
  events: number
  /** The number of runs in which two features have met, by `pairName`. */
  pairs: Record<string, number>
}

export function emptyTally(): Tally {
  return { runs: 0, simulatedMs: 0, events: 0, pairs: {} }
}

export function tallyOf({ simulatedMs, events, features }: RunResult): Tally {
  const pairs = Object.fromEntries(pairsOf(features).map((pair) => [pairName(pair), 1]))
  return { runs: 1, simulatedMs, events, pairs }
}

export function add(a: Tally, b: Tally): Tally {
  const pairs = { ...a.pairs }
  for (const [name, runs] of Object.entries(b.pairs)) pairs[name] = (pairs[name] ?? 0) + runs
  return {
    runs: a.runs + b.runs,
    simulatedMs: a.simulatedMs + b.simulatedMs,
    events: a.events + b.events,
    pairs,
  }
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
    `pairs of topology, role, format, data type and situation: ${share(possible(MAIN_FEATURES))}`,
    ...missed,
    `pairs with every workload and fault: ${share(possible(FEATURES))}`,
    ...(isVerbose ? possible(FEATURES).map((name) => `  ${name}: ${pairs[name] ?? 0}`) : []),
  ].join('\n')
}
