/** Runs many seeds in threads, shows the progress, and keeps what has passed in a ledger. */
import { Worker } from 'node:worker_threads'
import { fragment } from '../harness/stretch-ledger.ts'
import type { Stretch, StretchLedger } from '../harness/stretch-ledger.ts'
import type { Failure, StretchResult } from './batch.ts'
import { HOUR_MS } from './scenario.ts'
import type { Tally } from './tally.ts'

/** Seeds that a thread gets at a time: a second or two of work. */
const STRETCH_SEEDS = 25
const PROGRESS_EVERY_MS = 1_000
const QUIET_PROGRESS_EVERY_MS = 30_000
/** Nearly all objects of a run die with it. With this much room, few of them are ever copied. */
const YOUNG_HEAP_MIB = 96

export interface SearchOptions {
  /** Only the seeds whose world has all of these features. */
  with: string[]
  seeds: number
  from: number
  jobs: number
  ledger?: string
  /** The search stops when so many seeds have failed. Absent for never. */
  failures?: number
}

export interface SearchResult {
  /** By seed. */
  failures: Failure[]
  /** Runs that the ledger did not have before. */
  runs: number
  cpuMs: number
}

export async function search(
  ledger: StretchLedger<Tally>,
  options: SearchOptions,
): Promise<SearchResult> {
  const before = ledger.tally.runs
  const rest = ledger.rest({ from: options.from, count: options.seeds })
  const seeds = rest.reduce((sum, { count }) => sum + count, 0)
  if (before > 0) console.log(`${before} runs of this code stand in ${options.ledger}`)
  const failures: Failure[] = []
  const startedAt = performance.now()
  const cpu = process.cpuUsage()
  const showProgress = (): void => {
    const runs = ledger.tally.runs - before
    const pace = (runs / ((performance.now() - startedAt) / 1_000)).toFixed(1)
    const hours = (ledger.tally.simulatedMs / HOUR_MS).toFixed(1)
    const failed = failures.length === 0 ? '' : `, ${failures.length} failed`
    const line = `${runs} of ${seeds} seeds, ${pace} runs/s, ${hours} simulated hours${failed}`
    process.stderr.write(line + (process.stderr.isTTY ? '\r' : '\n'))
  }
  const every = process.stderr.isTTY ? PROGRESS_EVERY_MS : QUIET_PROGRESS_EVERY_MS
  const progress = setInterval(showProgress, every)
  const stretches = rest.flatMap((stretch) => fragment(stretch, STRETCH_SEEDS))
  await inThreads(options, stretches, (result) => {
    if (result.failures.length === 0) ledger.passed(result, result.tally)
    for (const { seed, failure } of result.failures) console.error(`seed ${seed} fails: ${failure}`)
    failures.push(...result.failures)
    return failures.length < (options.failures ?? Infinity)
  }).finally(() => clearInterval(progress))
  const { user, system } = process.cpuUsage(cpu)
  return {
    failures: failures.sort((a, b) => a.seed - b.seed),
    runs: ledger.tally.runs - before,
    cpuMs: (user + system) / 1_000,
  }
}

/** Distributes the stretches until none is left, or until `take` returns false. */
async function inThreads(
  { jobs: threads, with: features }: SearchOptions,
  stretches: readonly Stretch[],
  take: (result: StretchResult) => boolean,
): Promise<void> {
  const todo = stretches.toReversed()
  await Promise.all(
    Array.from({ length: Math.min(threads, todo.length) }, async () => {
      const worker = new Worker(new URL('worker.js', import.meta.url), {
        workerData: features,
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_HEAP_MIB },
      })
      try {
        for (let next = todo.pop(); next !== undefined; next = todo.pop()) {
          if (!take(await ask(worker, next))) todo.length = 0
        }
      } finally {
        await worker.terminate()
      }
    }),
  )
}

function ask(worker: Worker, stretch: Stretch): Promise<StretchResult> {
  return new Promise((resolve, reject) => {
    worker.once('message', (result: StretchResult) => {
      worker.removeListener('error', reject)
      resolve(result)
    })
    worker.once('error', reject)
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- of a thread, which has no origin
    worker.postMessage(stretch)
  })
}
