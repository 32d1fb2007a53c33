/**
 * Runs Lua within a budget of time and memory, in an engine that starts at the first script.
 *
 * The engine runs on the daemon's thread, so a script is atomic, and `redis.call` is a function call. It is stopped only while it
 * computes or between two commands, never in the middle of the daemon's code.
 */
import { randomInt } from 'node:crypto'
import { outOfMemoryMessage } from '../../core/memory/request-memory.ts'
import type { Reply } from '../resp/reply.ts'
import type { Tokens } from './abi.ts'
import { encodeReplyForLua } from './conversions.ts'
import { LuaEngine, Stopped } from './engine.ts'
import type { EngineHost } from './engine.ts'
import { ENTRY } from './prelude.ts'

const TOO_LARGE = outOfMemoryMessage('its result, or for one of its commands', 'make them smaller')

/** All strings have one character for each byte. */
export interface Job {
  source: string
  keys: string[]
  args: string[]
  /** Whether the script runs. Otherwise it is only compiled. */
  runs: boolean
  /** Heap that the daemon has for the result, and for the arguments of one command. */
  bytesMax: number
}

/** Time that scripts may still take. The start of the engine does not count. */
export interface TimeBudget {
  readonly ms: number
  usedMs: number
}

export interface LuaHost {
  call(words: Uint8Array[]): Reply
  log(level: number, text: string): void
}

export class Lua {
  #engine: LuaEngine | undefined

  /** Throws `Stopped`. */
  run({ source, keys, args, runs, bytesMax }: Job, budget: TimeBudget, host: LuaHost): Tokens {
    const engine = this.#engine ?? startEngine()
    // An engine that throws is not used again.
    this.#engine = undefined
    const began = nowMs() - budget.usedMs
    const tick = (): void => {
      budget.usedMs = nowMs() - began
      if (budget.usedMs > budget.ms) throw new Stopped(`it ran for more than ${budget.ms} ms`)
    }
    const call: EngineHost['call'] = (words, bytes, protocol) => {
      tick()
      if (bytes > bytesMax) throw new Stopped(TOO_LARGE)
      return encodeReplyForLua(host.call(words()), protocol)
    }
    const log: EngineHost['log'] = (level, text) => host.log(level, text)
    // Each script has a seed of its own. Otherwise one call of `math.randomseed` would make all later scripts draw alike on every daemon.
    const seed = randomInt(2 ** 48 - 1)
    const words = [...keys, ...args, source, runs ? 'run' : 'compile', `${bytesMax}`, `${seed}`]
    if (budget.usedMs > budget.ms) tick()
    const tokens = engine.run(ENTRY, words, keys.length, { call, log, tick })
    this.#engine = engine
    // A script that has ended is kept, however long its last command took: to discard it would save no time.
    budget.usedMs = nowMs() - began
    if (tokens[0] === 'too large') throw new Stopped(TOO_LARGE)
    return tokens
  }
}

function startEngine(): LuaEngine {
  try {
    return new LuaEngine()
  } catch (error) {
    // For example, a limit of the address space leaves no room for its memory.
    throw new Stopped(`the Lua engine did not start: ${(error as Error).message}`)
  }
}

/** Real time, also where a test has stopped the clocks. */
function nowMs(): number {
  const [seconds, nanoseconds] = process.hrtime()
  return seconds * 1e3 + nanoseconds / 1e6
}
