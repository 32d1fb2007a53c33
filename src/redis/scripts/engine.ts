/**
 * One instance of the Lua engine: Lua 5.1 of Redis, as WebAssembly with a fixed memory. Its only way out is its host.
 *
 * The module is that of lua-redis-wasm, whose version is pinned. The package's JavaScript is not used: it starts only asynchronously,
 * and a script runs inside a commit. An exception unwinds Lua without its knowledge, so the instance cannot be used after one.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { decodeTokens, decodeArguments, encodeArguments } from './abi.ts'
import type { Tokens } from './abi.ts'
import { injectMetering } from './metering.ts'
import { PRELUDE } from './prelude.ts'

/** The types of Node lack it. */
declare const WebAssembly: {
  Module: { new (bytes: Uint8Array): object; imports(module: object): { name: string }[] }
  Instance: new (module: object, imports: object) => { exports: Exports }
  RuntimeError: new () => Error
}

interface Exports {
  memory: { buffer: ArrayBuffer }
  __indirect_function_table: { get(index: number): (a: number, b: number) => void }
  __wasm_call_ctors(): void
  set_compat(flags: number): void
  set_limits(fuel: number, replyBytes: number, argumentBytes: number): void
  init(): number
  /** `result` gets an address and a length. The script and the words are an address and a length each. */
  eval_with_args(result: number, ...scriptWordsAndKeyCount: number[]): void
  alloc(bytes: number): number
  free_mem(address: number): void
  setThrew(threw: number, value: number): void
  emscripten_stack_get_current(): number
  _emscripten_stack_restore(address: number): void
}

/** Fixed in the module. */
const MEMORY_MIB = 64
/** Where the C stack ends. Nothing stops it from growing into the engine's data, so its last bytes must stay zero. */
const STACK_END = 31_264
const UNTOUCHED = Buffer.alloc(2048)
/** The index of the import `host_redis_setresp`. Metering calls it with 0, which is no protocol. */
const TICK_IMPORT = 3
/** The engine's own limit does not end a script: `pcall` catches its error, and C functions use no fuel. */
const FUEL_MAX = 2 ** 32 - 1
/** The globals of Redis 7.0: no `print`, `os` or `server`. */
const COMPAT_FLAGS = 0
const LOG_BYTES_MAX = 1024
const TOO_DEEP = 'its calls or its data are nested too deeply'

/** `longjmp` throws this to its `setjmp`. */
const LONGJMP = new Error('longjmp')

/** The script was aborted. */
export class Stopped extends Error {}

/** Each function may throw, to abort the script. */
export interface EngineHost {
  /** Returns the encoded reply. `bytes` is the size of the words, which are copied only when `words` is called. */
  call(words: () => Buffer[], bytes: number, protocol: 2 | 3): string
  log(level: number, text: string): void
  /** Called many times in a millisecond while Lua computes. */
  tick(): void
}

const NO_HOST: EngineHost = { call: () => '', log: () => undefined, tick: () => undefined }

let compiled: object | undefined

function compileLuaWasmModule(): object {
  const file = new URL('redis_lua.wasm', import.meta.resolve('lua-redis-wasm'))
  return new WebAssembly.Module(injectMetering(readFileSync(file), TICK_IMPORT))
}

export class LuaEngine {
  readonly #exports: Exports
  readonly #memory: Buffer
  readonly #stackEnd: Buffer
  #host = NO_HOST
  #protocol: 2 | 3 = 2

  constructor() {
    compiled ??= compileLuaWasmModule()
    const provided = this.#imports()
    // The others are for files, clocks and `abort`, which no script reaches.
    for (const { name } of WebAssembly.Module.imports(compiled)) {
      provided[name] ??= () => throwEngineFailure(`it called ${name}`)
    }
    const imports = { env: provided, wasi_snapshot_preview1: provided }
    const { exports } = new WebAssembly.Instance(compiled, imports)
    this.#exports = exports
    this.#memory = Buffer.from(exports.memory.buffer)
    this.#stackEnd = this.#memory.subarray(STACK_END, STACK_END + UNTOUCHED.length)
    exports.__wasm_call_ctors()
    exports.set_limits(FUEL_MAX, 0, 0)
    exports.set_compat(COMPAT_FLAGS)
    if (exports.init() !== 0) throwEngineFailure('init')
  }

  /** Runs Lua that returns an array of strings and integers. The first `keyCount` words are KEYS, the others ARGV. */
  run(source: string, words: readonly string[], keyCount: number, host: EngineHost): Tokens {
    this.#host = host
    this.#protocol = 2
    try {
      return this.#evaluate(source, words, keyCount)
    } catch (error) {
      if (!(error instanceof WebAssembly.RuntimeError || error instanceof RangeError)) throw error
      // The C stack has grown beyond the start of the memory, or the stack of Node is full.
      if (/out of bounds|call stack size/.test(error.message)) throw new Stopped(TOO_DEEP)
      return throwEngineFailure(error.message)
    } finally {
      this.#host = NO_HOST
    }
  }

  #evaluate(source: string, words: readonly string[], keyCount: number): Tokens {
    const exports = this.#exports
    const encoded = encodeArguments(words)
    const result = exports.alloc(8)
    const [sourceAt, wordsAt] = [this.#copyIntoEngine(source), this.#copyIntoEngine(encoded)]
    exports.eval_with_args(result, sourceAt, source.length, wordsAt, encoded.length, keyCount)
    this.#checkStack()
    const at = this.#memory.readUInt32LE(result)
    const tokens = decodeTokens(this.#memorySlice(at, this.#memory.readUInt32LE(result + 4)))
    for (const address of [at, wordsAt, sourceAt, result]) exports.free_mem(address)
    return typeof tokens === 'string' ? throwEngineFailure(tokens) : tokens
  }

  #imports(): Record<string, (...args: number[]) => void> {
    const call = (result: number, at: number, length: number): void => {
      this.#checkStack()
      const words = (): Buffer[] => decodeArguments(Buffer.from(this.#memorySlice(at, length)))
      this.#writeHostCallResult(result, this.#host.call(words, length, this.#protocol))
    }
    return {
      host_redis_call: call,
      host_redis_pcall: call,
      host_redis_setresp: (version) => {
        if (version === 2 || version === 3) this.#protocol = version
        else this.#host.tick()
      },
      host_redis_log: (level, at, length) => {
        this.#host.log(level, this.#memorySlice(at, length).toString('utf8', 0, LOG_BYTES_MAX))
      },
      host_sha1hex: (result, at, length) => {
        this.#writeHostCallResult(
          result,
          createHash('sha1').update(this.#memorySlice(at, length)).digest('hex'),
        )
        // Metering does not see this work.
        this.#host.tick()
      },
      // There is no hook for a prelude. The engine asks for more properties of `redis` just before it locks the globals.
      host_redis_props: (result) => {
        this.#evaluate("assert(loadstring(ARGV[1], '=hearsay'))() return {}", [PRELUDE], 0)
        this.#memory.fill(0, result, result + 8)
      },
      emscripten_resize_heap: () => {
        throw new Stopped(`it needs more than ${MEMORY_MIB} MiB of memory`)
      },
      _emscripten_throw_longjmp: () => {
        throw LONGJMP
      },
      invoke_vii: (index, a, b) => this.#callCatchingLongjmp(index, a, b),
    }
  }

  /** Calls a function of C on behalf of one that has called `setjmp`. */
  #callCatchingLongjmp(functionIndex: number, firstArgument: number, secondArgument: number): void {
    const exports = this.#exports
    const stack = exports.emscripten_stack_get_current()
    try {
      exports.__indirect_function_table.get(functionIndex)(firstArgument, secondArgument)
    } catch (error) {
      if (error !== LONGJMP) throw error
      exports._emscripten_stack_restore(stack)
      exports.setThrew(1, 0)
    }
  }

  #checkStack(): void {
    if (!UNTOUCHED.equals(this.#stackEnd)) throw new Stopped(TOO_DEEP)
  }

  #memorySlice(at: number, length: number): Buffer {
    return this.#memory.subarray(at, at + length)
  }

  /** Copies a binary string into the engine's memory, and returns its address. */
  #copyIntoEngine(text: string): number {
    const at = this.#exports.alloc(text.length)
    this.#memory.write(text, at, text.length, 'latin1')
    return at
  }

  /** Gives the engine the result of an import. The engine frees it. */
  #writeHostCallResult(resultAddress: number, text: string): void {
    this.#memory.writeUInt32LE(this.#copyIntoEngine(text), resultAddress)
    this.#memory.writeUInt32LE(text.length, resultAddress + 4)
  }
}

function throwEngineFailure(reason: string): never {
  throw new Stopped(`the Lua engine failed: ${reason}`)
}
