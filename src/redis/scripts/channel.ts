/**
 * The messages between the daemon and its Lua thread. They take turns, and the one that waits is blocked.
 *
 * All strings have one character for each byte.
 */
import { receiveMessageOnPort } from 'node:worker_threads'
import type { MessagePort } from 'node:worker_threads'

export interface Job {
  source: string
  keys: string[]
  args: string[]
  /** Whether the script runs. Otherwise it is only compiled. */
  runs: boolean
  /** Heap that the daemon has for the result, and for the arguments of one command. */
  bytesMax: number
}

/** The reply to `redis.call`, in the forms of lua-redis-wasm. */
export type CallReply =
  | null
  | number
  | bigint
  | string
  | { ok: string }
  | { err: string }
  | { double: number }
  | { text: string }
  | { map: CallReply[] }
  | { set: CallReply[] }
  | CallReply[]

/** A value of Lua as a flat list of types and contents: see `flatten` in `prelude.ts`. */
export type Tokens = (string | number | bigint)[]

export type FromLua =
  | { type: 'ready' }
  | { type: 'call'; words: string[]; protocol: 2 | 3 }
  | { type: 'log'; level: number; text: string }
  | { type: 'done'; tokens: Tokens }
  /** A command or the result is above `bytesMax`. */
  | { type: 'too large' }
  /** The engine cannot be used any more. */
  | { type: 'broken'; reason: string }

export const TOO_DEEP = 'its calls or its data are nested too deeply'

export interface ChannelPorts {
  port: MessagePort
  /** How many messages each side has sent. */
  counts: Int32Array
}

export class Channel<Sent, Received> {
  readonly #ends: ChannelPorts
  readonly #side: 0 | 1
  #received = 0

  constructor(ends: ChannelPorts, side: 0 | 1) {
    this.#ends = ends
    this.#side = side
  }

  send(message: Sent): void {
    const { port, counts } = this.#ends
    port.postMessage(message)
    Atomics.add(counts, this.#side, 1)
    Atomics.notify(counts, this.#side)
  }

  /** Undefined if the time is over. */
  receive(withinMs = Infinity): Received | undefined {
    const { port, counts } = this.#ends
    const other = 1 - this.#side
    // The notice of an earlier message can come late, so a wake-up proves nothing.
    while (Atomics.load(counts, other) === this.#received) {
      if (Atomics.wait(counts, other, this.#received, withinMs) === 'timed-out') return undefined
    }
    this.#received = (this.#received + 1) | 0
    return receiveMessageOnPort(port)!.message as Received
  }
}
