/** Sends the same Lua scripts to redis-server and to a daemon. Both must give the same replies. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { eventsUntilNow, RedisWorld, shown } from '../../harness/redis.ts'
import type { WireClient } from '../../harness/redis.ts'

/** One script in each line; `¶` is a line end. Each gets the keys `k` and `h`, and the arguments `a`, `7` and two odd bytes. */
const SCRIPTS = String.raw`
return 1
return
return 1, 2
return { 3.99, -3.99, 2^53, 2^63, -2^63, 0/0, 1/0 }
return { true, false, 'x', { 1, { 2 } }, nil, 5 }
return { KEYS, ARGV, #ARGV[3], select('#', ...) }
return { _G.KEYS[1], loadstring('return ARGV[1]')(), _VERSION }
return { function() end, cjson.null, coroutine.create(function() end), 1 }
return { ok = 'fine\r\nthen' }
return { err = 'MINE bad' }
return { err = 'bad' }
return { { err = 'E inner' }, { ok = 'inner' }, { ok = 1 }, { err = true, 4 } }
return setmetatable({}, { __index = function() return 'x' end })
return { { double = 3.5 }, { double = 0.1 }, { double = 1/0 }, { big_number = '123456789012345678901' } }
return { { map = { a = 1 } }, { set = { a = true } }, { verbatim_string = { format = 'md', string = 'x\ny' } } }
redis.setresp(3) return { true, false }
redis.setresp(4)
return { redis.error_reply('bad'), redis.error_reply('MY bad'), redis.error_reply('-MY bad'), redis.error_reply('very bad') }
return { redis.status_reply('fine'), redis.status_reply(), redis.error_reply(1) }
return { redis.sha1hex(''), redis.sha1hex(ARGV[3]), redis.sha1hex(1) }
redis.sha1hex()
return { redis.REDIS_VERSION:sub(1, 4), redis.LOG_WARNING, redis.REPL_ALL, redis.replicate_commands(), redis.acl_check_cmd('get', 'k') }
redis.set_repl(redis.REPL_ALL) redis.log(redis.LOG_DEBUG, 'a', 1)
redis.log(1)
redis.log(9, 'x')
return { redis.call('set', KEYS[1], ARGV[3]), redis.call('get', KEYS[1]), redis.call('get', 'none') == false }
return { redis.call('set', 'k', 1).ok, redis.call('incrby', 'k', ARGV[2]), redis.call('mget', 'k', 'none', 'k') }
redis.call('mset', 'a', 1800000000123456, 'b', 0.1, 'c', 10/2, 'd', 1e100) return redis.call('mget', 'a', 'b', 'c', 'd')
redis.call('set', 'k', 1, 'px', 1e6) return { redis.call('pttl', 'k') > 9e5, redis.call('type', 'k'), redis.call('dbsize'), redis.call('keys', '*') }
redis.call('hset', 'h', 'f', 1) redis.call('sadd', 's', 'm') return { redis.call('hgetall', 'h'), redis.call('smembers', 's'), redis.call('hrandfield', 'h', 1, 'withvalues') }
redis.setresp(3) redis.call('hset', 'h', 'f', 1) redis.call('sadd', 's', 'm') return { redis.call('hgetall', 'h').map.f, redis.call('smembers', 's'), redis.call('hrandfield', 'h', 1, 'withvalues') }
redis.setresp(3) return { type(redis.call('get', 'none')), type(redis.call('mget', 'none')[1]), redis.call('info', 'cluster') }
return { redis.call('ping'), redis.call('echo', 'x'), #redis.call('time'), redis.call('publish', 'news', 'x'), redis.call('pubsub', 'numsub', 'a') }
redis.call('select', 1) redis.call('set', 'k', 'one') return { redis.call('get', 'k'), redis.pcall('select', 99) }
redis.call('set', 'k', 'kept')¶redis.call('incr', 'k')¶redis.call('set', 'k', 'never')
redis.call('set', 'k', 'kept')¶¶return redis.call('hget', 'k', 'f')
redis.call('set', 'k', 'kept') error('mine')
local function f()¶redis.call('nothing')¶end¶f()
error({ err = 'MY error' })
error(42)
error()
error('plain', 0)
local t¶return t.x
return { redis.pcall('nothing'), redis.pcall('get'), redis.pcall(), redis.pcall('get', {}), redis.pcall('get', nil), redis.pcall('object') }
return { redis.pcall('multi'), redis.pcall('eval', 'return 1', 0), redis.pcall('subscribe', 'a'), redis.pcall('script', 'flush'), redis.pcall('config', 'get', 'a'), redis.pcall('wait', 0, 0) }
redis.call('get', true)
return redis.pcall('set', 'k', 1, 'ex', 0)
return { pcall(redis.call, 'incrby', 'k', 'x') }
return { select(2, pcall(error, { 5 })), pcall(function() return 1, 2 end) }
return { xpcall(function() redis.call('get') end, function(problem) return problem.err end) }
return coroutine.wrap(function() coroutine.yield(redis.call('incr', 'k')) end)()
return nothing
x = 1
redis.call = nil
string.format = nil
rawset(_G, 'x', 1)
setmetatable(_G, nil)
getmetatable('').__index = nil
return io
return os
return require
return dofile
return loadfile
return debug
return package
return print
return loadstring(string.dump(function() return 1 end)) == nil
return +
return 'open
local function f() return 1 + f() end return f()
return { tostring(10/2), tostring(1e15), tostring(2^53), 1/3 .. '', unpack({ 1, 2 }) }
return string.format('%d %i %5d|%-16d|%016d|%+d %s %.2f %% %q', 1800000000123, -5, '7', 2^40, -2^40, 2^40, 2^40, 0.5, 'a')
return ('%x %X %#x %o %u %012x %x %.15d %d %d'):format(2^40 + 255, 2^32 - 1, 2^33, 2^35 + 9, 2^33, 2^33, -1, 2^33, -0.5, -2^40 - 0.5)
local text = string.format('%d', 'x')
return { tonumber('ffffffffff', 16), tonumber('ffffffff', 16), tonumber('0x10'), tonumber('1e3'), tonumber('z', 36), tonumber('x') == nil }
local number = tonumber()
return { cjson.encode({ a = { 1, 2.5, 'x\0', true, cjson.null } }), cjson.encode({}), cjson.encode(1800000000123) }
local t = cjson.decode('{"a":[1800000000123,"\\u00e9",null]}') return { t.a[1], t.a[2], t.a[3] == cjson.null }
cjson.decode('{')
return cmsgpack.pack({ 1, -1, 300, 70000, 2^31, 2^32, 1800000000123, -1800000000123, 0.5, 'x', true, { a = 1 } })
return cmsgpack.unpack(cmsgpack.pack({ 1, -200, 2^31, 2^32 - 1, 1800000000123, -1800000000123, 'x', { 2 } }))
return { cmsgpack.unpack('\207\0\0\1\163\24\92\80\123\211\255\255\254\92\231\163\175\133\206\255\255\255\255') }
return { struct.pack('>HIs', 1, 2^32 - 1, 'x'), struct.unpack('>dI', struct.pack('>dI', 1800000000123, 2^32 - 1)) }
return { bit.band(255, 15), bit.tohex(-1), bit.lshift(1, 31), bit.tobit(2^40 + 5), math.floor(1800000000123.5), 1800000000123 % 1000 }
#!lua¶return redis.call('incr', 'k')
#!lua flags=no-writes,allow-stale¶return redis.call('incr', 'k')
#!lua flags=odd¶return 1
#!lua odd¶return 1
#!js¶return 1
#!lua
`
  .trim()
  .split('\n')

const ONE = "return redis.call('incr', 'k')"
const SHA = createHash('sha1').update(ONE).digest('hex')

/** Each is sent as one pipeline. `|` separates words. */
const DIALOGUES = [
  [`EVALSHA|${SHA}|0`, `EVAL|${ONE}|0`, `EVALSHA|${SHA.toUpperCase()}|0`, 'GET|k', 'EVALSHA|x|0'],
  [
    `SCRIPT|LOAD|${ONE}`,
    `SCRIPT|EXISTS|${SHA}|x`,
    `EVALSHA|${SHA}|0`,
    'SCRIPT|FLUSH',
    `EVALSHA|${SHA}|0`,
  ],
  [`EVAL|${ONE}|0`, `SCRIPT|EXISTS|${SHA}`, 'SCRIPT|FLUSH|ASYNC', 'SCRIPT|FLUSH|x', 'SCRIPT|KILL'],
  ['SCRIPT|LOAD|return +', 'SCRIPT', 'SCRIPT|x', 'SCRIPT|LOAD', 'EVAL|return 1'],
  ['EVAL|return 1|1', 'EVAL|return 1|-1', 'EVAL|return 1|x', 'EVAL|return ARGV|0|', 'EVAL||0'],
  ['SET|k|1', `EVAL_RO|${ONE}|0`, `EVALSHA_RO|${SHA}|0`, "EVAL_RO|return redis.call('get','k')|0"],
  ['EVAL_RO|#!lua\nreturn 1|0', "EVAL_RO|return redis.pcall('publish','a','b')|0"],
  ['MULTI', `SCRIPT|LOAD|${ONE}`, `EVALSHA|${SHA}|0`, 'EVAL|error()|0', 'INCR|k', 'EXEC'],
  ['MULTI', 'PUBLISH|a|1', "EVAL|redis.call('publish','a',2)|0", 'PUBLISH|a|3', 'EXEC'],
  ['WATCH|k', `EVAL|${ONE}|0`, 'MULTI', `EVAL|${ONE}|0`, 'EXEC', 'GET|k'],
  ['SELECT|2', `EVAL|${ONE}|0`, 'SELECT|0', 'GET|k', 'SELECT|2', 'GET|k', 'SELECT|0'],
]

describe('Lua scripts on redis-server and on a daemon', function () {
  this.timeout(60_000)
  const world = new RedisWorld()
  let sides: { client: WireClient; listener: WireClient }[] = []

  before(async function () {
    const redis = await world.redisServer()
    if (redis === undefined) this.skip()
    sides = [redis, (await world.start({ allowFlush: true })).socket].map((where) => ({
      client: world.client(where),
      listener: world.client(where),
    }))
    for (const { listener } of sides) {
      await listener.ask('CONFIG', 'SET', 'notify-keyspace-events', 'EA')
      await listener.ask('PSUBSCRIBE', '*')
    }
  })
  after(() => world.end())

  async function compare(commands: string[][]): Promise<void> {
    for (const protocol of [2, 3]) {
      const told = sides.map(async ({ client, listener }) => {
        await client.all([['HELLO', protocol], ['FLUSHDB'], ['SCRIPT', 'FLUSH']])
        const replies = await client.all([...commands, ['GET', 'k'], ['DBSIZE']])
        return [...replies.map(shown), ...(await eventsUntilNow(listener))]
      })
      const [theirs, ours] = await Promise.all(told)
      assert.deepEqual(ours, theirs, `in RESP${protocol}`)
    }
  }

  for (const script of SCRIPTS) {
    it(script.slice(0, 100), () =>
      compare([['EVAL', script.replaceAll('¶', '\n'), '2', 'k', 'h', 'a', '7', '\0\xff']]),
    )
  }

  for (const lines of DIALOGUES) {
    it(JSON.stringify(lines).slice(0, 100), () => compare(lines.map((line) => line.split('|'))))
  }
})
