/**
 * Tells when the journal has grown. A `journalctl --follow` misses new folders and units, and repeats flushed entries. So its
 * output only ends a wait, and a wait also ends without it.
 */
import type { ChildProcess } from 'node:child_process'
import { setTimeout } from 'node:timers/promises'

import type { Journalctl } from './journalctl.ts'

/** How late an entry is read if the follower misses it. */
const POLL_MS = 5_000
/** Each look at the journal costs a process, so a busy one is read in batches. */
const PAUSE_MS = 1_000

export class JournalFollower {
  readonly #journalctl: Journalctl
  readonly #selection: string[]
  #child: ChildProcess | undefined
  #output = new AbortController()
  #wokeAt = -Infinity
  #wasSilent = false

  constructor(journalctl: Journalctl, selection: string[]) {
    this.#journalctl = journalctl
    this.#selection = selection
  }

  /** `hasFound` says whether there were new entries after the last wait. If the follower has missed them, it starts again. */
  async wait(hasFound: boolean, stop: AbortSignal): Promise<void> {
    if (hasFound && this.#wasSilent && !this.#output.signal.aborted) this.close()
    this.#child ??= this.#start()
    const output = this.#output
    const wake = (): void => output.abort()
    stop.addEventListener('abort', wake)
    this.#wasSilent = await setTimeout(POLL_MS, true, { signal: output.signal }).catch(() => false)
    stop.removeEventListener('abort', wake)
    const pauseMs = Math.max(0, this.#wokeAt + PAUSE_MS - performance.now())
    await setTimeout(pauseMs, undefined, { signal: stop }).catch(() => stop.throwIfAborted())
    this.#output = new AbortController()
    this.#wokeAt = performance.now()
  }

  close(): void {
    this.#child?.kill('SIGKILL')
    this.#child = undefined
  }

  #start(): ChildProcess {
    const child = this.#journalctl.follow(this.#selection)
    const forget = (): void => {
      if (this.#child === child) this.#child = undefined
    }
    child.stdout.on('data', () => this.#output.abort())
    return child.on('error', forget).on('close', forget)
  }
}
