/**
 * Runs Lua synchronously, in a thread that starts at the first script.
 *
 * The daemon waits for the thread, so a script is atomic. The thread is there to be terminated: nothing else ends every
 * endless script, and it never interrupts code of the daemon.
 */
import { MessageChannel, Worker } from 'node:worker_threads'
import { noMemoryFor } from '../../core/map/request-memory.ts'
import { Channel, TOO_DEEP } from './channel.ts'
import type { CallReply, FromLua, Job, Tokens } from './channel.ts'

/** Fixed in the engine. */
const MEMORY_MIB = 64
const START_MS = 10_000
const TOO_LARGE = noMemoryFor('its result, or for one of its commands', 'make them smaller')

/** The script was aborted. */
export class Stopped extends Error {}

/** Time that scripts may still take. The start of the thread does not count. */
export interface TimeBudget {
  readonly ms: number
  usedMs: number
}

export interface LuaHost {
  call(words: string[], protocol: 2 | 3): CallReply
  log(level: number, text: string): void
}

export class Lua {
  #thread: { worker: Worker; channel: Channel<Job | CallReply, FromLua> } | undefined

  /** Throws `Stopped`. */
  run(job: Job, budget: TimeBudget, host: LuaHost): Tokens {
    try {
      const channel = this.#thread?.channel ?? this.#start()
      const began = nowMs() - budget.usedMs
      channel.send(job)
      for (;;) {
        const leftMs = budget.ms - (nowMs() - began)
        const received = leftMs > 0 ? channel.receive(leftMs) : undefined
        budget.usedMs = nowMs() - began
        if (received === undefined) throw new Stopped(`it ran for more than ${budget.ms} ms`)
        if (received.type === 'done') return received.tokens
        if (received.type === 'too large') throw new Stopped(TOO_LARGE)
        if (received.type === 'broken') throw new Stopped(reasonOf(received.reason))
        if (received.type === 'log') host.log(received.level, received.text)
        channel.send(received.type === 'call' ? host.call(received.words, received.protocol) : null)
      }
    } catch (error) {
      this.stop()
      throw error
    }
  }

  /** The next script starts a new thread. */
  stop(): void {
    void this.#thread?.worker.terminate()
    this.#thread = undefined
  }

  #start(): Channel<Job | CallReply, FromLua> {
    const { port1, port2 } = new MessageChannel()
    const counts = new Int32Array(new SharedArrayBuffer(8))
    const worker = new Worker(new URL('lua-thread.js', import.meta.url), {
      workerData: { port: port2, counts },
      transferList: [port2],
      env: {},
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 4 },
      // The engine prints a line when it aborts, which does not belong into the log.
      stderr: true,
    })
    // A thread that fails says so on the channel, or misses its deadline.
    worker.on('error', () => undefined).unref()
    const channel = new Channel<Job | CallReply, FromLua>({ port: port1, counts }, 0)
    this.#thread = { worker, channel }
    const received = channel.receive(START_MS)
    if (received?.type === 'ready') return channel
    const reason = received?.type === 'broken' ? received.reason : `no answer within ${START_MS} ms`
    throw new Stopped(`the Lua engine did not start: ${reason}`)
  }
}

function reasonOf(failure: string): string {
  if (failure.includes('OOM')) return `it needs more than ${MEMORY_MIB} MiB of memory`
  // The C stack has grown beyond the start of the memory, or the thread's own stack is full.
  if (failure === TOO_DEEP || /out of bounds|call stack size/.test(failure)) return TOO_DEEP
  return `the Lua engine failed: ${failure}`
}

/** Real time, like that of `Atomics.wait`. */
function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}
