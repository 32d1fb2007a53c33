/** The scripts that a daemon knows, and their engine. As in Redis, they are neither stored nor replicated. */
import { hash } from 'node:crypto'
import { latin1Of } from '../../util/latin1.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure } from '../resp/reply.ts'
import type { Tokens } from './abi.ts'
import { Stopped } from './engine.ts'
import { Lua } from './lua.ts'
import type { Job, LuaHost, TimeBudget } from './lua.ts'

/** The time for one script, and for all scripts of one transaction. The daemon does nothing else meanwhile. */
const BUDGET_MS = 2_000
/** The size of the cache for SCRIPT LOAD, and of that for EVAL. */
const CACHE_BYTES_MAX = 16 * 1024 * 1024
const ENTRY_BYTES = 256
const SCRIPT_BYTES_MAX = 4 * 1024 * 1024

const FLAGS = new Set([
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
])
const NO_HOST: LuaHost = { call: () => null, log: () => undefined }

export interface Script {
  sha: string
  /** The script without its shebang, but with the same line numbers. */
  source: string
  /** Undefined without a shebang. */
  flags: ReadonlySet<string> | undefined
}

/** Drops the least recently used scripts. Clients send a script again when they get NOSCRIPT. */
class Cache {
  readonly scripts = new Map<string, Script>()
  #bytes = 0

  getAndTouch(sha: string): Script | undefined {
    const script = this.scripts.get(sha)
    if (script !== undefined) this.add(script)
    return script
  }

  add(script: Script): void {
    this.remove(script.sha)
    this.scripts.set(script.sha, script)
    this.#bytes += script.source.length + ENTRY_BYTES
    if (this.#bytes <= CACHE_BYTES_MAX) return
    for (const oldest of this.scripts.keys()) {
      if (this.#bytes <= CACHE_BYTES_MAX) return
      this.remove(oldest)
    }
  }

  remove(sha: string): void {
    const script = this.scripts.get(sha)
    if (this.scripts.delete(sha)) this.#bytes -= script!.source.length + ENTRY_BYTES
  }
}

export class Scripts {
  budgetMs = BUDGET_MS
  readonly #lua = new Lua()
  /** Two caches, so that a program that generates scripts for EVAL displaces no loaded one. */
  #caches = { load: new Cache(), eval: new Cache() }
  /** Scripts that were stopped in this turn of the event loop. */
  readonly #stopped = new Set<string>()

  get count(): number {
    return this.#caches.load.scripts.size + this.#caches.eval.scripts.size
  }

  createTimeBudget(): TimeBudget {
    return { ms: this.budgetMs, usedMs: 0 }
  }

  find(sha: string): Script | undefined {
    return this.#caches.load.getAndTouch(sha) ?? this.#caches.eval.getAndTouch(sha)
  }

  /** Throws a `Failure` if it does not compile. */
  add(bytes: Uint8Array, by: 'load' | 'eval'): Script {
    const sha = hash('sha1', bytes)
    const known = this.find(sha)
    if (known !== undefined && by === 'eval') return known
    const script = known ?? this.#compile(sha, bytes)
    this.#caches.eval.remove(sha)
    this.#caches[by].add(script)
    return script
  }

  flush(): void {
    this.#caches = { load: new Cache(), eval: new Cache() }
  }

  /** Throws `Stopped`. */
  run(
    script: Script,
    input: Omit<Job, 'source' | 'runs'>,
    budget: TimeBudget,
    host: LuaHost,
  ): Tokens {
    // A pipeline of one endless script would take the budget repeatedly, before anybody else is served.
    if (this.#stopped.has(script.sha)) throw new Stopped('it was over its budget a moment ago')
    try {
      return this.#lua.run({ source: script.source, runs: true, ...input }, budget, host)
    } catch (error) {
      if (this.#stopped.size === 0) setImmediate(() => this.#stopped.clear())
      this.#stopped.add(script.sha)
      throw error
    }
  }

  #compile(sha: string, bytes: Uint8Array): Script {
    if (bytes.length > SCRIPT_BYTES_MAX) {
      throw new Refusal(
        `ERR the script has ${bytes.length} bytes, at most ${SCRIPT_BYTES_MAX} are taken`,
      )
    }
    const script = { sha, ...parseShebang(latin1Of(bytes)) }
    const job = { source: script.source, keys: [], args: [], runs: false, bytesMax: 0 }
    try {
      const [outcome, problem] = this.#lua.run(job, this.createTimeBudget(), NO_HOST)
      if (outcome === '_') return script
      throw new Failure(`ERR Error compiling script (new function): ${problem}`)
    } catch (error) {
      if (!(error instanceof Stopped)) throw error
      throw new Refusal(`ERR the script was not compiled: ${error.message}`)
    }
  }
}

/** Splits off a first line such as `#!lua flags=no-writes,allow-stale`. */
function parseShebang(text: string): Omit<Script, 'sha'> {
  if (!text.startsWith('#!')) return { source: text, flags: undefined }
  const end = text.indexOf('\n')
  if (end === -1) throw new Failure('ERR Invalid script shebang')
  const [engine, ...options] = text.slice(0, end).trim().split(/\s+/)
  if (engine !== '#!lua') throw new Failure(`ERR Unexpected engine in script shebang: ${engine}`)
  const flags = options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw new Failure(`ERR Unknown lua shebang option: ${option}`)
    return option === 'flags=' ? [] : option.slice('flags='.length).split(',')
  })
  const unknown = flags.find((flag) => !FLAGS.has(flag))
  if (unknown !== undefined) throw new Failure(`ERR Unexpected flag in script shebang: ${unknown}`)
  return { source: text.slice(end), flags: new Set(flags) }
}
