/** One worker in its sandbox. It is replaced when it hangs or ends. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { rmSync } from 'node:fs'
import { makeTmpDir, sandboxed } from './sandbox.ts'
import type { FileReach, Order, Report } from './worker.ts'

const LOAD_MS = 60_000
/** Each order loads a test file again, and Node never unloads one. */
const ORDERS_MAX = 300

export interface Result {
  passed: number
  failures: string[]
  reach?: FileReach | undefined
}

export class Runner {
  readonly #build: string
  #worker: ChildProcess | undefined
  #orders = 0

  constructor(build: string) {
    this.#build = build
  }

  /** @param timeoutMs how long the worker may be silent when this number of tests has passed */
  run(order: Order, timeoutMs: (passed: number) => number): Promise<Result> {
    if (++this.#orders > ORDERS_MAX || this.#worker?.connected === false) this.stop()
    const worker = (this.#worker ??= this.#startWorker())
    return new Promise((resolve) => {
      const result: Result = { passed: 0, failures: [] }
      const finish = (): void => {
        clearTimeout(deadline)
        worker.removeAllListeners('message').removeAllListeners('exit')
        resolve(result)
      }
      const giveUp = (why: string): void => {
        result.failures.push(why)
        finish()
        this.stop()
      }
      let deadline = setTimeout(giveUp, LOAD_MS, 'it does not load')
      worker.on('exit', () => giveUp('the process ended'))
      worker.on('message', (report: Report) => {
        if (report.type === 'passed') result.passed++
        if (report.type === 'failed') result.failures.push(`${report.title}: ${report.message}`)
        clearTimeout(deadline)
        deadline = setTimeout(giveUp, timeoutMs(result.passed), 'it hangs')
        if (report.type !== 'done') return
        result.reach = report.reach
        finish()
      })
      // If the worker has just ended, its exit tells so.
      worker.send(order, () => undefined)
    })
  }

  #startWorker(): ChildProcess {
    const tmpDir = makeTmpDir(this.#build)
    const worker = spawn('bwrap', sandboxed(this.#build, tmpDir, 'test/tools/faults/worker.js'), {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
    // The processes of a killed sandbox can still write for a moment.
    return worker.on('close', () =>
      rmSync(tmpDir, { recursive: true, force: true, maxRetries: 10 }),
    )
  }

  /** The next order gets a new worker. */
  stop(): void {
    this.#worker?.kill('SIGKILL')
    this.#worker = undefined
    this.#orders = 0
  }
}

/** Gives each task to the next runner that is free. */
export async function shareOut<T>(
  runners: readonly Runner[],
  tasks: readonly T[],
  work: (runner: Runner, task: T) => Promise<void>,
): Promise<void> {
  const left = tasks.values()
  await Promise.all(
    runners.map(async (runner) => {
      for (const task of left) await work(runner, task)
      runner.stop()
    }),
  )
}
