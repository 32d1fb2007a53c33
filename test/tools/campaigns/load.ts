/** Writers that go on until they are stopped, also while their daemon is away. */
import { setTimeout as wait } from 'node:timers/promises'

/** Until a daemon that did not answer is tried again. */
const AWAY_MS = 50

/** Writes once, or as long as `more` says yes. True if all was answered, and the next write may follow. */
export type Write = (more: () => boolean) => Promise<boolean | void>

interface Writer {
  over: AbortController
  done: Promise<void>
}

export class Load {
  readonly #writers: Writer[] = []

  start(write: Write): void {
    const over = new AbortController()
    this.#writers.push({ over, done: repeat(write, over.signal) })
  }

  /** Resolves when the last writes are answered. */
  async stopAll(): Promise<void> {
    const stopped = this.#writers.splice(0)
    for (const { over } of stopped) over.abort()
    await Promise.all(stopped.map(({ done }) => done))
  }
}

async function repeat(write: Write, over: AbortSignal): Promise<void> {
  while (!over.aborted) {
    const answered = await write(() => !over.aborted)
    await wait(answered === true ? 0 : AWAY_MS)
  }
}
