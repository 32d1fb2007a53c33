/** Writers that go on until they are stopped, also while their daemon is away. */
import { setTimeout as wait } from 'node:timers/promises'
import type { TestDaemon } from '../../harness/daemons.ts'

/** Until a daemon that did not answer is tried again. */
const AWAY_MS = 50

/** Writes once, or as long as `more` says yes. True if all was answered, and the next write may follow. */
export type Write = (more: () => boolean) => Promise<boolean | void>

interface Writer {
  daemon: TestDaemon
  over: AbortController
  done: Promise<void>
}

export class Load {
  #writers: Writer[] = []

  /** From now on this daemon is written to. `pauseMs`: between two writes. */
  start(daemon: TestDaemon, write: Write, pauseMs = (): number => 0): void {
    const over = new AbortController()
    this.#writers.push({ daemon, over, done: repeat(write, pauseMs, over.signal) })
  }

  /** Resolves when the last writes are answered. */
  async stop(...daemons: TestDaemon[]): Promise<void> {
    const stopped = this.#writers.filter(({ daemon }) => daemons.includes(daemon))
    this.#writers = this.#writers.filter((one) => !stopped.includes(one))
    for (const { over } of stopped) over.abort()
    await Promise.all(stopped.map(({ done }) => done))
  }

  stopAll(): Promise<void> {
    return this.stop(...this.#writers.map(({ daemon }) => daemon))
  }
}

async function repeat(write: Write, pauseMs: () => number, over: AbortSignal): Promise<void> {
  while (!over.aborted) {
    const answered = await write(() => !over.aborted)
    await wait(answered === true ? pauseMs() : AWAY_MS)
  }
}
