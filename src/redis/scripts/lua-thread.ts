/**
 * The program of the Lua thread: Lua 5.1 of Redis, as WebAssembly with a fixed memory. Its only way out is the channel.
 */
import { randomInt } from 'node:crypto'
import { workerData } from 'node:worker_threads'
import type { LuaEngine, ReplyValue } from 'lua-redis-wasm'
import { Channel, TOO_DEEP } from './channel.ts'
import type { CallReply, ChannelPorts, FromLua, Job, Tokens } from './channel.ts'
import { ENTRY, PRELUDE } from './prelude.ts'

/** Where the C stack of this build ends. Nothing stops it from growing into the engine's data, so its last bytes must stay zero. */
const STACK_END = 31_264
const UNTOUCHED = Buffer.alloc(2048)

const channel = new Channel<FromLua, Job | CallReply>(workerData as ChannelPorts, 1)
let protocol: 2 | 3 = 2
let job: Job
let stackEnd: Uint8Array

const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

function valueOf(reply: CallReply): ReplyValue {
  if (typeof reply === 'string') return bytesOf(reply)
  if (reply === null || typeof reply !== 'object') return reply
  if (Array.isArray(reply)) return reply.map(valueOf)
  if ('ok' in reply) return { ok: bytesOf(reply.ok) }
  if ('err' in reply) return { err: bytesOf(reply.err) }
  if ('double' in reply) return reply
  if ('set' in reply) return { set: reply.set.map(valueOf) }
  if ('text' in reply) {
    return { verbatim_string: { format: bytesOf('txt'), string: bytesOf(reply.text) } }
  }
  const map: [ReplyValue, ReplyValue][] = []
  for (let at = 0; at < reply.map.length; at += 2) {
    map.push([valueOf(reply.map[at]!), valueOf(reply.map[at + 1]!)])
  }
  return { map }
}

function call(words: Buffer[]): ReplyValue {
  if (words.reduce((sum, { length }) => sum + length, 0) > job.bytesMax) {
    channel.send({ type: 'too large' })
  } else {
    channel.send({ type: 'call', words: words.map((word) => word.toString('latin1')), protocol })
  }
  return valueOf(channel.receive() as CallReply)
}

async function start(): Promise<LuaEngine> {
  const lua = await import('lua-redis-wasm')
  // The daemon's deadline ends a script. Fuel would not: `pcall` catches its error, and C functions use none.
  const module = await lua.load({ profile: 'redis-7.0', limits: { maxFuel: 2 ** 32 - 1 } })
  // The package has no hook for a prelude. It asks for `props` just before it locks the globals. Its version is pinned.
  const handlers = module['handlers'] as { props: (...args: unknown[]) => unknown }
  const { props } = handlers
  let problem: ReplyValue = null
  handlers.props = (...args) => {
    const early = new lua.LuaEngine(module['exports'], undefined)
    problem = early.evalWithArgs("assert(loadstring(ARGV[1], '=hearsay'))()", [], [PRELUDE])
    return props(...args)
  }
  const engine = module.create({
    redisCall: call,
    redisPcall: call,
    onSetResp: (version) => (protocol = version),
    log: (level, text) => {
      channel.send({ type: 'log', level, text: text.toString('utf8', 0, 1024) })
      channel.receive()
    },
  })
  if (problem !== null) throw new Error(String((problem as { err: Buffer }).err))
  const memory = (module['exports'] as { HEAPU8: Uint8Array }).HEAPU8
  stackEnd = memory.subarray(STACK_END, STACK_END + UNTOUCHED.length)
  return engine
}

function run(engine: LuaEngine): Tokens {
  const { source, keys, args, runs, bytesMax } = job
  protocol = 2
  // Each script has a seed of its own. Otherwise one call of `math.randomseed` would make all later scripts draw alike on every daemon.
  const seed = randomInt(2 ** 48 - 1)
  const words = [...args, source, runs ? 'run' : 'compile', String(bytesMax), String(seed)]
  const result = engine.evalWithArgs(ENTRY, keys.map(bytesOf), words.map(bytesOf))
  if (!UNTOUCHED.equals(stackEnd)) throw new Error(TOO_DEEP)
  if (!Array.isArray(result)) throw new Error(String((result as { err?: Buffer } | null)?.err))
  return result.map((one) => (Buffer.isBuffer(one) ? one.toString('latin1') : (one as number)))
}

try {
  const engine = await start()
  channel.send({ type: 'ready' })
  for (;;) {
    job = channel.receive() as Job
    const tokens = run(engine)
    channel.send(tokens[0] === 'too large' ? { type: 'too large' } : { type: 'done', tokens })
  }
} catch (error) {
  channel.send({ type: 'broken', reason: error instanceof Error ? error.message : String(error) })
}
