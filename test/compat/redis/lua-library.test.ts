/** Calls the standard library of Lua on redis-server and on a daemon. Both must give the same values and the same errors. */
import assert from 'node:assert/strict'
import { RedisWorld, shown } from '../../harness/redis.ts'
import type { WireClient } from '../../harness/redis.ts'

const CALLS = String.raw`
math.randomseed(7) return math.random(), math.random(100), math.random(5, 10), math.random(2^31 - 1)
math.randomseed(-5.5) return math.random()
math.randomseed(2^31) return math.random()
math.randomseed(2^63) return math.random()
math.randomseed(1) return math.random(1e10)
math.randomseed(1) return math.random(1e12), math.random(1, 2^32 + 10)
math.randomseed(1) return math.random(-2^31, 2^31 - 1), math.random(0, 2^31 - 1), math.random(-3, 3), math.random(2.9)
math.random(0)
math.random(2, 1)
math.random(1, 2, 3)
math.random('x')
math.random(nil)
math.randomseed()
return math.floor(-2^40 - 0.5), math.ceil(2^53), math.fmod(2^53, 7), math.fmod(-7, 3), math.modf(2^40 + 0.5)
return math.sqrt(2), math.exp(1), math.log(10), math.log10(2), math.pow(2, 0.5), math.sin(1e10), math.cos(1), math.tan(1), math.atan2(1, 2), math.sinh(1)
return math.huge, -math.huge, math.pi, math.max(1, 2^53), math.min(0, -2^53), math.abs(-2^40), math.frexp(2^40)
return 2^53 % 10, -5 % 3, 5 % -3, 5 % 0 ~= 5 % 0, 1e308 * 10, 2^1023 % 3
return tonumber('1e999'), tonumber('inf'), tonumber('nan') ~= nil, tonumber('0x1p4'), tonumber('0xffffffffff'), tonumber(' 1 '), tonumber('1 2'), tonumber(''), tonumber('9007199254740993')
return tonumber('-ff', 16), tonumber('-1', 2), tonumber('100000000', 16), tonumber('ffffffffffffffffff', 16), tonumber('-100000000', 16), tonumber(' 11 ', 2), tonumber('zzzzzzzz', 36)
tonumber('1', 99)
return ('abc'):byte(1, 2^40)
return ('abc'):byte(-2^40, -1)
return ('abc'):find('b', -2^40)
return ('abc'):match('b', 2^40)
return ('aaa'):gsub('a', 'b', 1e10)
return ('a\0b'):upper(), ('\200'):upper(), ('abc'):reverse(), ('a\0'):len(), string.char(0, 255), ('a,b'):gmatch('[^,]+')()
return ('THE (quick) fox'):find('%((%a+)%)')
return ('f(a(b)c)'):match('%b()'), ('hello world'):gsub('%f[%w]%w', string.upper), ('abc'):gsub('', '-')
string.char(256)
string.rep()
string.sub()
('x'):find('[')
return ('x'):find('[')
return ('x'):gsub('x', '%2')
return ('x'):bad()
return string.format('%g %e %.3f %5.1f %G %c %10s|%-5s|%q', 1e20, 2^40, 2^53, 0.25, 1e-10, 65, 'a', 'b', 'a\n\0"')
return string.format('%u %x %o %5.3d %05d', -1, -255, -8, -5, -42)
string.format('%y', 1)
string.format('%d')
string.format('%s', {})
string.format('%100d', 1)
string.format('%100d', 2^40)
string.format(nil)
return string.format(12)
return unpack({}, 1, 1e6)
return #{ unpack({}, 1, 7000) }
local t = { 3, 1, 2 } table.sort(t) table.insert(t, 1, 9) return table.concat(t, ','), table.remove(t), table.maxn({ [2^40] = 1 }), table.getn(t)
return table.concat({ 1, 2^40, 0.1, 1e15 }, ' ')
table.concat({ {} })
table.sort({ 1, 'a' })
table.insert({}, 1, 2, 3)
local t = { [2^32] = 'a', [2^31] = 'b', [0] = 'c' } return t[2^32], t[2^31], t[0], #t
local t = {} for k in pairs({ a = 1, b = 2, c = 3, [2^40] = 4, [1.5] = 1 }) do t[#t + 1] = k end return table.concat(t, ' ')
return 'a' < 'B', 'a\0b' < 'a\0c', '\200' > 'a', '10' + 1, '0x10' * 1, '1e2' + 0
return bit.tobit(2^32 + 1), bit.bor(2^40, 1), bit.bxor(-1, 2^31), bit.rshift(-1, 1), bit.arshift(-256, 4), bit.rol(1, 33), bit.bswap(1), bit.tohex(255, -4), bit.bnot(0), bit.tobit(2^53)
bit.band('x')
return cjson.encode({ [1.5] = 1 }), cjson.encode({ [-1] = 1 })
return cjson.decode('9007199254740993'), cjson.decode('1e400'), cjson.decode('-0.5e1'), cjson.decode('0x10'), cjson.decode('"\\ud83d\\ude00"')
cjson.encode(0/0)
cjson.encode(print)
cjson.encode(function() end)
cjson.encode({ [1000] = 1 })
cjson.decode('[1,]')
cjson.decode()
return cmsgpack.unpack(cmsgpack.pack(2^53, -2^53, 2^62, 0.1, -2^31 - 1))
return cmsgpack.pack({ [2^32 + 1] = 1 })
return cmsgpack.unpack_one(cmsgpack.pack(1, 2), 1)
return cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2, 0)
cmsgpack.unpack('\220')
cmsgpack.pack()
return struct.pack('>i4I4hb', -2^31, 2^32 - 1, -2, -3), struct.pack('>I', 2^32 + 5), struct.pack('>i', -2^31 - 1), struct.pack('>I', -1), struct.pack('>H', 2^40 + 1)
return struct.unpack('>iIhf', '\255\255\255\255\255\255\255\255\128\0\63\128\0\0')
return struct.size('!bd'), struct.size('!bi'), struct.pack('c3', 'abcd')
struct.unpack('>I', 'a')
struct.pack('>I', 'x')
struct.pack('y', 1)
return pcall(nil)
return pcall(error)
return pcall(function() error('x', 2) end)
error('x', 2)
error('x', 3)
local function f() error('x', 2) end f()
error(true)
assert(false)
assert(nil, 'mine')
return pcall(redis.setresp, 9)
return pcall(redis.sha1hex)
local t = {} for i = 1, 5000 do t[i] = 'k' end return redis.call('exists', unpack(t))
return pcall(function() return nothing end)
return pcall(function() x = 1 end)
return pcall(function() math.x = 1 end)
return pcall(function() return _G[1] end)
return pcall(loadstring, nil)
return loadstring('return +')
return type(getfenv), type(setfenv), type(load), type(gcinfo), type(collectgarbage('count')), type(rawequal)
return type(newproxy)
return coroutine.resume(coroutine.create(function() error('x') end))
return coroutine.resume(coroutine.create(function() string.format('%d', 'x') end))
coroutine.yield()
return xpcall(function() tonumber() end, function(e) return e end)
tostring()
ipairs()
setmetatable(1, {})
return 1 .. {}
return 1 < 'a'
return #5
table.remove(ARGV) table.insert(ARGV, 'x') return #ARGV
collectgarbage('x')
redis.call('set', 'k', 2^63) return redis.call('get', 'k'), redis.call('incrby', 'n', 2^53), redis.call('incrby', 'm', '9007199254740993')
return ('abc'):sub(1, 2^31), ('abc'):sub(-2^40), ('abc'):sub(2^32 + 1), ('abc'):sub(1, 1e15)
return cjson.encode({ 2^53, 1e15, 0.1, 1e100, 123456789012345 }), cjson.encode({ [1] = 1, [3] = 3 })
return xpcall(function() return nothing end, function(problem) return problem end)
return coroutine.resume(coroutine.create(function() return nothing end))
return pcall(coroutine.wrap(function() return nothing end))
return tonumber('0x1f', 16), tonumber('0x', 36), tonumber(11, 2), tonumber('11', '2'), tonumber('-0', 2)
math.randomseed(3) local sum = 0 for _ = 1, 1000 do sum = sum + math.random(1e6) end return sum
`
  .trim()
  .split('\n')

/** A reply would cut a number to an integer, and end at the first nil. */
const AS_TEXTS = `local function texts(...) local all = { ... } for at = 1, select('#', ...) do local one = all[at]
  all[at] = type(one) == 'number' and ('%.17g'):format(one) or type(one) == 'table' and 'table' or tostring(one) end return all end`

describe('the standard library of Lua on redis-server and on a daemon', function () {
  this.timeout(60_000)
  const world = new RedisWorld()
  let clients: WireClient[] = []

  before(async function () {
    const redis = await world.redisServer()
    if (redis === undefined) this.skip()
    clients = [redis, (await world.start({})).socket].map((where) => world.client(where))
  })
  after(() => world.end())

  for (const call of CALLS) {
    it(call.slice(0, 100), async () => {
      const script = `${AS_TEXTS} return texts((function() ${call} end)())`
      const [theirs, ours] = await Promise.all(clients.map((one) => one.ask('EVAL', script, 0)))
      assert.equal(shown(ours!), shown(theirs!))
    })
  }
})
