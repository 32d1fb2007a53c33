/**
 * Behaviour of Lua scripts that Redis does not have: commits, time budgets and limits.
 * `test/compat/redis/scripts.test.ts` has the rest.
 */
import assert from 'node:assert/strict'
import { Lua } from '../../../src/redis/scripts/lua.ts'
import { processMemory } from '../../../src/memory/process-memory.ts'
import { collectGarbage } from '../../harness/live-memory.ts'
import { encodeCommand } from '../../harness/redis.ts'
import { MemoryRedis } from '../../harness/redis-memory.ts'
import type { MemoryClient } from '../../harness/redis-memory.ts'
import { WAIT_MS } from '../../harness/waits.ts'

const SET = "redis.call('set', 'k', 1) redis.call('publish', 'news', 1) "
const STOPPED = /^-ERR the script was stopped, and nothing was written: /

function send(client: MemoryClient, ...scripts: string[]): void {
  client.socket.push(Buffer.concat(scripts.map((script) => encodeCommand(['EVAL', script, 0]))))
}

async function evaluate(client: MemoryClient, ...scripts: string[]): Promise<string> {
  send(client, ...scripts)
  return (await client.received()).join('; ')
}

describe('a Lua script', () => {
  const redis = MemoryRedis.forEachTest()

  async function listening(): Promise<MemoryClient> {
    const listener = redis.client()
    await listener.say('CONFIG SET notify-keyspace-events EA; PSUBSCRIBE *')
    return listener
  }

  it('commits atomically, with no write or keyspace event visible before the commit', async () => {
    const [client, other, listener] = [redis.client(), redis.client(), await listening()]
    redis.holdDisk()
    assert.equal(await evaluate(client, `${SET} return redis.call('sadd', 's', 1, 2)`), '')
    assert.equal(await other.say('EXISTS k s'), ':0')
    assert.deepEqual(await listener.received(), [])
    redis.releaseDisk()
    assert.deepEqual(await client.received(), [':2'])
    assert.equal((await listener.received()).length, 3)
    assert.equal(await other.say('EXISTS k s'), ':2')
    assert.equal(redis.commits, 1)
  })

  it('shares its commit with the other commands of a pipeline, in order', async () => {
    const line = 'EVAL return(redis.call("incr","n")) 0; INCR n; GET n'
    assert.equal(await redis.client().say(`${line}; ${line}`), ':1; :2; "2"; :3; :4; "4"')
    assert.equal(redis.commits, 1)
  })

  it('changes the reported memory use by less than 32 MiB, although Lua reserves a larger heap', async () => {
    collectGarbage()
    const before = processMemory.external()
    assert.equal(await evaluate(redis.client(), 'return 1'), ':1')
    collectGarbage()
    assert.ok(Math.abs(processMemory.external() - before) < 32 * 1024 * 1024)
  })

  it('can set a TTL that expires', async () => {
    const client = redis.client()
    await evaluate(client, "redis.call('incr', 'n') redis.call('pexpire', 'n', 1000)")
    redis.clock.tick(1000)
    assert.equal(await evaluate(client, "return redis.call('incr', 'n')"), ':1')
  })

  for (const [what, script] of [
    ['loops for ever', 'while true do end'],
    ['loops for ever around pcall', 'while true do pcall(function() while true do end end) end'],
    ['calls Redis commands in an endless loop', "while true do redis.pcall('get', 'k') end"],
    [
      'copies a large string in an endless loop',
      "local s = ('x'):rep(1e3):rep(5e3) while true do s:sub(2) collectgarbage() end",
    ],
    [
      'hashes a large string in an endless loop',
      "local s = ('x'):rep(1e3):rep(5e3) while true do redis.sha1hex(s) end",
    ],
    [
      'loops for ever in a coroutine',
      'coroutine.resume(coroutine.create(function() repeat until false end))',
    ],
    [
      'backtracks excessively in a pattern match',
      "return ('a'):rep(99):find(('a*'):rep(30) .. 'b')",
    ],
  ] as const) {
    it(`times out and writes nothing if it ${what}`, async () => {
      const [client, listener] = [redis.client(), await listening()]
      await client.say('SCRIPT LOAD return')
      redis.serverState.scripts.budgetMs = 200
      const reply = await evaluate(client, SET + script)
      assert.match(reply, /nothing was written: it ran for more than 200 ms$/)
      redis.serverState.scripts.budgetMs = WAIT_MS
      assert.equal(await evaluate(client, "return redis.call('exists', 'k')"), ':0')
      assert.deepEqual(await listener.received(), [])
    })
  }

  const BIG = "local big = ('x'):rep(1024):rep(1024) "
  for (const [what, script, error] of [
    [
      'exceeds its memory limit',
      `${BIG} local t = {} pcall(function() for i = 1, 99 do t[i] = big .. i end end)`,
      /nothing was written: it needs more than 64 MiB/,
    ],
    [
      'overflows the C stack',
      "local function f(n) return n > 0 and ('x'):gsub('x', function() return f(n - 1) end) end f(45)",
      STOPPED,
    ],
    [
      'overflows the stack of Node',
      "return ('a'):rep(1e5):find(('a?'):rep(1e5))",
      /nested too deeply/,
    ],
    [
      'nests its data too deeply',
      "cjson.decode(('['):rep(999))",
      /nothing was written: its calls or its data are nested too deeply/,
    ],
    [
      'writes too many bytes',
      `for i = 1, 99 do redis.pcall('setrange', 'big', 1e6, i) end`,
      /at most 67108864 bytes/,
    ],
    [
      'writes too many members',
      "for i = 0, 10 do local t = {} for j = 1, 1000 do t[j] = i * 1000 + j end redis.pcall('sadd', 's', unpack(t)) end",
      /at most 10000 strings/,
    ],
    [
      'catches the error for an oversized key',
      "redis.pcall('mset', 'a', 1, ('k'):rep(2000), 1) return 1",
      /has 2000 bytes/,
    ],
  ] as const) {
    it(`writes nothing if it ${what}, and later scripts still run`, async () => {
      const client = redis.client()
      assert.match(await evaluate(client, SET + script), error)
      assert.equal(await evaluate(client, "return redis.call('dbsize')"), ':0')
      redis.log.take('warn', /refused the Redis command EVAL: /)
    })
  }

  it('is kept if its time ends during its last command, and the next one is stopped', () => {
    const budget = { ms: WAIT_MS, usedMs: 0 }
    const call = (): number => (budget.ms = 0)
    const job = { source: "redis.call('del', 'k')", keys: [], args: [], runs: true, bytesMax: 1e6 }
    const lua = new Lua()
    const run = () => lua.run(job, budget, { call, log: () => undefined })
    assert.notEqual(run()[0], 'failed')
    assert.throws(run, /ran for more than 0 ms/)
  })

  it('that times out aborts its transaction, and an immediate second call is rejected', async () => {
    const client = redis.client()
    const sha = (await client.say('SCRIPT LOAD repeat\tuntil\tfalse')).slice(1, -1)
    redis.serverState.scripts.budgetMs = 100
    const [first, second] = (await client.say(`EVALSHA ${sha} 0; EVALSHA ${sha} 0`)).split('; ')
    assert.match(first!, /ran for more than 100 ms/)
    assert.match(second!, /over its budget a moment ago/)
    const replies = await client.say(`MULTI; SET k 1; EVALSHA ${sha} 0; EXEC; GET k`)
    assert.match(replies, /QUEUED; -ERR the script was stopped.* 100 ms; \$-1$/)
  })

  it('gets different random numbers on each daemon and run, even after an earlier script set a seed', async () => {
    const other = redis.anotherServer({})
    const drawn = new Set<string>()
    for (const client of [redis.client(), redis.client(other)]) {
      for (const before of ['return 1', 'math.randomseed(1)']) {
        await evaluate(client, before)
        drawn.add(await evaluate(client, "return math.random() .. ' ' .. math.random()"))
      }
    }
    assert.equal(drawn.size, 4)
  })

  it('sees no internal names in error messages', async () => {
    const client = redis.client()
    for (const call of [
      'pcall()',
      'coroutine.resume(1)',
      "error('x', 3)",
      'x = _G[{}]',
      'struct.pack()',
    ]) {
      for (const script of [call, `return select(2, pcall(function() ${call} end))`]) {
        assert.doesNotMatch(await evaluate(client, script), /hearsay:|RLUA|narrow/, script)
      }
    }
  })

  it('that returns a self-referencing table gets a stack limit error in its reply', async () => {
    const reply = await evaluate(redis.client(), 'local t = {} t[1] = t return t')
    assert.match(reply, /^(\*\[){200}-ERR reached lua stack limit\]{200}$/)
  })

  it('gets an error, not a wrong result, from struct.pack for an 8-byte integer', async () => {
    assert.match(await evaluate(redis.client(), "return struct.pack('>I8', 2^40)"), /at most 4 b/)
  })

  it('sees only the globals of Redis, and cannot bypass redis.allowFlush', async () => {
    const serverState = redis.anotherServer({ allowFlush: false })
    const client = redis.client(serverState)
    const names = 'local t = {} for name in pairs(_G) do t[#t + 1] = name end table.sort(t)'
    assert.equal(
      await evaluate(client, `${names} return table.concat(t, ' ')`),
      '"ARGV KEYS _G _VERSION __hearsay assert bit cjson cmsgpack collectgarbage coroutine error gcinfo getmetatable ipairs load loadstring math next pairs pcall rawequal rawget rawset redis select setmetatable string struct table tonumber tostring type unpack xpcall"',
    )
    assert.match(await evaluate(client, "redis.call('flushdb')"), /redis\.allowFlush/)
  })

  it('causes a log line when it calls an unknown command or redis.log', async () => {
    await evaluate(redis.client(), "redis.pcall('geoadd') redis.log(redis.LOG_WARNING, 'odd', 7)")
    redis.log.take('warn', /refused the Redis command GEOADD/)
    redis.log.take('warn', /a Lua script says: odd 7$/)
  })

  it('from SCRIPT LOAD stays cached while EVAL scripts are evicted', async () => {
    const client = redis.client()
    const sha = (await client.say('SCRIPT LOAD return(1)')).slice(1, -1)
    const padding = 'x'.repeat(1024 * 1024)
    for (let at = 0; at < 18; at++) await evaluate(client, `return ${at} --${padding}`)
    assert.equal(await client.say(`EVALSHA ${sha} 0`), ':1')
    assert.equal(redis.serverState.scripts.count, 16)
  })
})
