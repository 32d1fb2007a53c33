/** Runs drawn histories, and makes a failing one small and readable. */
import type { Failure } from '../batch.ts'
import { failureOf } from '../shrink.ts'
import { drawHistory } from './draw.ts'
import { HistoryRun } from './history.ts'
import type { History } from './history.ts'
import { historyOf, STORIES } from './stories.ts'

interface Failed {
  failure: string
  message: string
  log: readonly string[]
}

/** With `trace`, the log has every event of the fleet. */
export function failureIn(history: History, trace = false): Failed | undefined {
  let run: HistoryRun | undefined
  try {
    run = new HistoryRun(history, trace)
    run.run()
    return undefined
  } catch (error) {
    const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
    const log = (trace ? run?.fleet.history : run?.log) ?? []
    return { failure: failureOf(error), message, log }
  }
}

/** For `npm run mutations`, as `batch.ts` has it for fleets. The first seeds also run one story each. */
export function runSeed(seed: number): Failure | { seed: number } {
  const story = STORIES[seed - 1]
  const failed =
    (story && failureIn(historyOf(story))) ??
    failureIn(drawHistory(seed, 1)) ??
    failureIn(drawHistory(seed, 2))
  return failed === undefined
    ? { seed }
    : { seed, failure: failed.failure, message: failed.message }
}

/** Leaves out steps as long as the same property fails. */
export function shrunk(history: History, failure: string): History {
  let { steps } = history
  for (let size = 8, before = Infinity; size > 1 || steps.length < before; size = size >> 1 || 1) {
    before = size > 1 ? Infinity : steps.length
    for (let at = steps.length - size; at >= 0; at -= size) {
      const fewer = steps.toSpliced(at, size)
      if (failureIn({ ...history, steps: fewer })?.failure === failure) steps = fewer
    }
  }
  return { ...history, steps }
}

/** What failed, the history in the form of `stories.ts`, and what clients were told in it. */
export function reportOf(history: History, trace = false): string | undefined {
  const failed = failureIn(history, trace)
  if (failed === undefined) return undefined
  const isCheck = failed.message.startsWith('CheckFailure') && failed.failure !== 'no crash'
  const message = isCheck ? failed.message.split('\n')[0] : failed.message
  return [
    message,
    JSON.stringify({ ...history, steps: history.steps.join(' | ') }),
    ...failed.log,
  ].join('\n')
}
