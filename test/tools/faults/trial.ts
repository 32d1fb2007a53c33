/** Tries one fault. A test notices it if it fails with the fault, and then passes without it. */
import { availableParallelism, loadavg } from 'node:os'
import type { Fault } from './plant.ts'
import { compiledName } from './planted-build.ts'
import type { Result, Runner } from './runner.ts'
import type { Survey, Test } from './survey.ts'

/** A test hangs if it takes this many times as long as without a fault, and some seconds more. */
const HANG = { times: 4, plusMs: 2_000 }
/** To start a worker and load its modules. */
const START_MS = 1_500

export interface Verdict {
  /** The test file, and how it failed. */
  noticedBy?: string
  /** Tests that passed with the fault, as `nameOf` gives them. */
  passed: string[]
}

export function nameOf({ version, index }: Test): string {
  return `${version}:${index}`
}

/** The first tests that fit into the time. Those of one file run together, in their order. */
export function batchesOf(fault: Fault, tests: readonly Test[], budgetMs: number): Test[][] {
  const batches = new Map<string, Test[]>()
  for (const test of tests) {
    const batch = batches.get(test.file) ?? []
    const setupMs = test.setupMs + (test.atLoad.has(fault.id) ? START_MS : 0)
    const ms = test.ms + (batch.length === 0 ? setupMs : 0)
    if (ms > budgetMs) continue
    budgetMs -= ms
    batches.set(test.file, [...batch, test])
  }
  return [...batches.values()].map((batch) => batch.toSorted((a, b) => a.index - b.index))
}

export async function tryFault(
  runner: Pick<Runner, 'run' | 'stop'>,
  survey: Survey,
  fault: Fault,
  batches: readonly Test[][],
): Promise<Verdict> {
  const passed: string[] = []
  for (const batch of batches) {
    // A test may need those before it, or an earlier fault may have corrupted the worker.
    for (const tests of [batch, survey.upTo(batch.at(-1)!)]) {
      const faulty = await run(runner, tests, fault.id)
      const [failure] = faulty.failures
      if (failure === undefined) {
        passed.push(...tests.map(nameOf))
        break
      }
      // This fault may have corrupted it, too: a promise that nobody awaits can fail the next test.
      if (tests !== batch) runner.stop()
      const sound = await run(runner, tests.slice(0, faulty.passed + 1), '')
      if (sound.failures.length === 0) {
        return { noticedBy: `${tests[0]!.file}: ${failure.split('\n')[0]}`, passed: [] }
      }
      runner.stop()
    }
  }
  return { passed }
}

async function run(
  runner: Pick<Runner, 'run' | 'stop'>,
  tests: readonly Test[],
  fault: string,
): Promise<Result> {
  const { file, atLoad } = tests[0]!
  const order = { file: compiledName(file), fault, titles: tests.map(({ title }) => title) }
  const crowding = Math.max(1, loadavg()[0]! / availableParallelism())
  // The hooks after one test run in the time of the next.
  const timeoutMs = (passed: number): number =>
    crowding *
    tests
      .slice(Math.max(0, passed - 1), passed + 1)
      .reduce((sum, { ms, setupMs }) => sum + HANG.times * (ms + setupMs), HANG.plusMs)
  // Modules are loaded once, and keep what the fault has done to them.
  if (atLoad.has(fault)) runner.stop()
  const result = await runner.run(order, timeoutMs)
  if (atLoad.has(fault)) runner.stop()
  return result
}
