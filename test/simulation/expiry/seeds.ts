/** Runs drawn histories, and makes a failing one small and readable. */
import type { Stretch } from '../../support/stretch-ledger.ts'
import type { Failure, Progress, StretchResult } from '../search.ts'
import { failureOf } from '../shrink.ts'
import { drawHistory } from '../generator/commands.ts'
import type { Family } from '../generator/commands.ts'
import { HistoryRun } from '../workloads/commands.ts'
import type { History } from '../workloads/commands.ts'
import { historyOf, STORIES } from '../regressions/stories.ts'
import { withWriters } from './draw-writers.ts'
import { withReaders } from './draw-readers.ts'

interface Outcome {
  /** Absent if the history has passed. */
  failed?: Omit<Failure, 'seed'>
  log: readonly string[]
  simulatedMs: number
}

/** With `trace`, the log has every event of the fleet. */
function run(history: History, trace = false): Outcome {
  let running: HistoryRun | undefined
  try {
    running = new HistoryRun(history, trace)
    running.run()
    return { log: running.log, simulatedMs: running.fleet.time }
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
    const log = (trace ? running?.fleet.history : running?.log) ?? []
    return { failed: { failure: failureOf(error), message }, log, simulatedMs: 0 }
  }
}

export interface Choice {
  /** Without a family, the seeds take them in turn. */
  family?: Family | undefined
  /** Half of the maps are named ones with writing leaves, and the others have readers. */
  leaves?: boolean
}

export function historyFor(seed: number, { family, leaves = false }: Choice): History {
  const history = drawHistory(seed, family ?? (seed % 2 === 0 ? 1 : 2))
  if (!leaves) return history
  return seed % 4 < 2 ? withWriters(history) : withReaders(history)
}

/** The work of a thread of `npm run expiry`. */
export function runStretch({ from, count }: Stretch, choice: Choice): StretchResult<Progress> {
  const tally = { runs: count, simulatedMs: 0 }
  const failures: Failure[] = []
  for (let seed = from; seed < from + count; seed++) {
    const { failed, simulatedMs } = run(historyFor(seed, choice))
    if (failed !== undefined) failures.push({ seed, ...failed })
    tally.simulatedMs += simulatedMs
  }
  return { from, count, tally, failures }
}

/** One seed of `npm run mutations`. The first seeds also run one story each. */
export function runSeed(seed: number): Failure | { seed: number } {
  const story = STORIES[seed - 1]
  const failed =
    (story && run(historyOf(story)).failed) ??
    run(drawHistory(seed, 1)).failed ??
    run(drawHistory(seed, 2)).failed
  return { seed, ...failed }
}

/** Leaves out steps as long as the same property fails. */
export function shrunk(history: History, failure: string): History {
  let { steps } = history
  for (let size = 8, before = Infinity; size > 1 || steps.length < before; size = size >> 1 || 1) {
    before = size > 1 ? Infinity : steps.length
    for (let at = steps.length - size; at >= 0; at -= size) {
      const fewer = steps.toSpliced(at, size)
      if (run({ ...history, steps: fewer }).failed?.failure === failure) steps = fewer
    }
  }
  return { ...history, steps }
}

/** What failed, the history in the form of `stories.ts`, and what clients were told in it. */
export function reportOf(history: History, trace = false): string | undefined {
  const { failed, log } = run(history, trace)
  if (failed === undefined) return undefined
  const isCheck = failed.message.startsWith('CheckFailure') && failed.failure !== 'no crash'
  const message = isCheck ? failed.message.split('\n')[0] : failed.message
  return [message, JSON.stringify({ ...history, steps: history.steps.join(' | ') }), ...log].join(
    '\n',
  )
}
