/**
 * Lua that runs once, before the globals become read-only. It makes the engine behave like Redis 7.0 on a 64-bit machine.
 *
 * The engine alone keeps 14 digits of a number in `redis.call`, has a C `long` of 32 bits, loses errors that are tables,
 * draws the same random numbers on every machine, compiles a script at each run, and overflows its stack on a deeply nested reply.
 */

/** Runs the job. Its source, whether it runs, its `bytesMax` and a seed are the last four of ARGV. */
export const ENTRY = 'return __hearsay()'

export const PRELUDE = String.raw`
local type, select, unpack, error, rawget, next, tostring = type, select, unpack, error, rawget, next, tostring
local pcall, xpcall, tonumber, format, gsub = pcall, xpcall, tonumber, string.format, string.gsub
local send, setresp, log = redis.pcall, redis.setresp, redis.log
local floor, ceil, concat = math.floor, math.ceil, table.concat
local INT32, INT64, DEPTH_MAX, COMPILED_BYTES_MAX = 2^31, 2^63, 200, 1024 * 1024
local ELEMENT_BYTES = 256
local protocol, bytesLeft = 2, 0

local function fail(message) error({ err = 'ERR ' .. message }) end

local function command(...)
  local count, words = select('#', ...), { ... }
  for at = 1, count do
    local kind = type(words[at])
    if kind == 'number' then words[at] = format('%.17g', words[at])
    elseif kind ~= 'string' then
      return { err = 'ERR Lua redis lib command arguments must be strings or integers' }
    end
  end
  local reply = send(unpack(words, 1, count))
  if protocol == 2 then return reply end
  if type(reply) ~= 'table' then return reply or nil end
  for at = #reply, 1, -1 do reply[at] = reply[at] or nil end
  return reply
end

redis.pcall = command
function redis.call(...)
  local reply = command(...)
  if type(reply) == 'table' and reply.err then error(reply) end
  return reply
end

function redis.setresp(...)
  if select('#', ...) ~= 1 then fail('redis.setresp() requires one argument.') end
  local version = tonumber((...))
  if version ~= 2 and version ~= 3 then fail('RESP version must be 2 or 3.') end
  protocol = version
  setresp(version)
end

function redis.log(level, ...)
  if select('#', ...) == 0 then fail('redis.log() requires two arguments or more.') end
  level = tonumber(level) or fail('First argument must be a number (log level).')
  if level < 0 or level > 3 then fail('Invalid debug level.') end
  local words = {}
  for at = 1, select('#', ...) do
    local word = select(at, ...)
    if type(word) == 'string' or type(word) == 'number' then words[#words + 1] = word end
  end
  log(level, concat(words, ' '))
end

local sha1hex = redis.sha1hex
function redis.sha1hex(...)
  if select('#', ...) ~= 1 then fail('wrong number of arguments') end
  local kind = type((...))
  return sha1hex((kind == 'string' or kind == 'number') and ... or '')
end

local BAD_REPLY = 'ERR wrong number or type of arguments'
function redis.error_reply(...)
  if select('#', ...) ~= 1 or type((...)) ~= 'string' then return { err = BAD_REPLY } end
  local text = gsub(..., '^%-', '')
  return { err = text:find(' ', 1, true) and text or 'ERR ' .. text }
end
function redis.status_reply(...)
  if select('#', ...) ~= 1 or type((...)) ~= 'string' then return { err = BAD_REPLY } end
  return { ok = ... }
end

redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = '7.0.15', 0x07000f
redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL = 0, 1, 2, 2, 3
function redis.replicate_commands() return true end
function redis.set_repl(flags)
  if flags ~= 3 then fail('hearsay stores and replicates every write: redis.set_repl takes only redis.REPL_ALL') end
end
-- There is one user, who may do everything, and no debugger.
function redis.acl_check_cmd() return true end
function redis.breakpoint() return false end
function redis.debug() end

-- Errors that a script catches or fails with show neither the markers of the engine nor the lines of this prelude.
local function public(problem)
  if type(problem) ~= 'string' then return problem end
  problem = gsub(problem, '__RLUA_E__:global%-read:(.*)$', "Script attempted to access nonexistent global variable '%1'")
  return (gsub(problem, '^hearsay:%d+: ', ''))
end

local function published(ok, ...)
  if ok then return true, ... end
  return false, public((...))
end

local resume = coroutine.resume
function coroutine.resume(...) return published(resume(...)) end
function _G.xpcall(run, handler)
  return xpcall(run, function(problem) return handler(public(problem)) end)
end

local function caught(ok, ...)
  if not ok and type((...)) == 'table' and type(rawget(..., 'err')) == 'string' then
    return false, rawget(..., 'err')
  end
  return published(ok, ...)
end
function _G.pcall(...) return caught(pcall(...)) end

-- Errors of a wrapped function name it, and the line of the script.
local function checked(name, ok, ...)
  if not ok then error(gsub(..., "'%?'", "'" .. name .. "'"), 3) end
  return ...
end

local function truncated(number) return number < 0 and ceil(number) or floor(number) end

-- As Redis makes a C int of a number: it keeps the lowest 32 bits. The engine would give the nearest int.
local function int32(number)
  if not (number >= -INT64 and number < INT64) then return 0 end
  return (truncated(number) % 2^32 + INT32) % 2^32 - INT32
end

-- The generator of Redis, rand48. Its state has two halves, so that each product is exact.
local stateHigh, stateLow = 0, 0
local function seed(state) stateHigh, stateLow = floor(state / 2^24), state % 2^24 end

local function intArgument(name, at, ...)
  local number = tonumber((select(at, ...)) or nil)
  if number then return int32(number) end
  local found = select('#', ...) < at and 'no value' or type((select(at, ...)))
  error(format("bad argument #%d to '%s' (number expected, got %s)", at, name, found), 3)
end

function math.randomseed(...) seed(intArgument('randomseed', 1, ...) % 2^32 * 2^16 + 0x330E) end

function math.random(...)
  local low = stateLow * 0xECE66D + 11
  stateHigh, stateLow = (stateHigh * 0xECE66D + stateLow * 0x5DE + floor(low / 2^24)) % 2^24, low % 2^24
  local fraction, count = (stateHigh * 2^7 + floor(stateLow / 2^17)) % (INT32 - 1) / (INT32 - 1), select('#', ...)
  if count == 0 then return fraction end
  if count > 2 then error('wrong number of arguments', 2) end
  local least, most = count == 2 and intArgument('random', 1, ...) or 1, intArgument('random', count, ...)
  if least > most then error(format("bad argument #%d to 'random' (interval is empty)", count), 2) end
  return floor(fraction * int32(most - least + 1)) + least
end

local function digits(number, letter)
  if letter == 'd' or letter == 'i' then return format('%.0f', number) end
  local high, low = floor(number / 2^32) % 2^32, number % 2^32
  if letter == 'u' then
    local rest = high * 967296 + low
    return format('%.0f%06d', high * 4294 + floor(rest / 1e6), rest % 1e6)
  end
  if letter == 'o' then return format('%o%010o%010o', floor(high / 2^28), high % 2^28 * 4 + floor(low / 2^30), low % 2^30) end
  return format('%' .. letter .. '%08' .. letter, high, low)
end

local function wide(flags, width, precision, letter, number)
  local text = digits(truncated(number), letter)
  local sign, rest = text:match('^(%-?)0*(.+)$')
  if letter == 'd' or letter == 'i' then
    if sign == '' then sign = flags:match('%+') or flags:match(' ') or '' end
  elseif flags:find('#') then sign = letter == 'o' and '0' or letter == 'u' and '' or '0' .. letter end
  local least = tonumber(precision:sub(2)) or flags:find('0') and not flags:find('%-') and (tonumber(width) or 0) - #sign or 0
  return format('%' .. (flags:match('%-') or '') .. width .. 's', sign .. ('0'):rep(least - #rest) .. rest)
end

function string.format(pattern, ...)
  local count, values, at = select('#', ...), { ... }, 0
  if type(pattern) == 'string' then
    pattern = gsub(pattern, '%%([-+ #0]*)(%d*)(%.?%d*)(.)', function(flags, width, precision, letter)
      if letter == '%' then return end
      at = at + 1
      local number = letter:find('[diuoxX]') and tonumber(values[at])
      if not number or number > -1 and number < INT32 or #width > 2 or #precision > 3 then return end
      if not (number >= -INT64 and number < 2 * INT64) then number = -INT64 end
      values[at] = wide(flags, width, precision, letter, number)
      return '%s'
    end)
  end
  return (checked('format', pcall(format, pattern, unpack(values, 1, count))))
end

function _G.tonumber(...)
  local number, text, base = checked('tonumber', pcall(tonumber, ...)), ...
  base = tonumber(base or 10)
  if not number or base == 10 then return number end
  -- Redis reads an unsigned integer of 64 bits.
  number, text = 0, tostring(text)
  for digit in gsub(text, base == 16 and '0[xX]' or '^$', '', 1):gmatch('%w') do number = number * base + tonumber(digit, base) end
  if number >= 2 * INT64 then return 2 * INT64 end
  return number > 0 and text:find('-', 1, true) and 2 * INT64 - number or number
end

for _, name in ipairs({ 'pack', 'unpack', 'size' }) do
  local narrow = struct[name]
  struct[name] = function(layout, ...)
    if type(layout) == 'string' and (layout:find('[lLT]') or layout:find('[iI][5-9]') or layout:find('[iI]%d%d')) then
      fail('struct has integers of at most 4 bytes here: use two of them, or a double (d)')
    end
    local count, values, at = select('#', ...), { ... }, 0
    if name == 'pack' and type(layout) == 'string' then
      for letter in layout:gmatch('[bBhHiIfdcs]') do
        at = at + 1
        local number = letter:find('[bBhHiI]') and tonumber(values[at] or nil)
        if number then values[at] = int32(number) end
      end
    end
    return checked(name, pcall(narrow, layout, unpack(values, 1, count)))
  end
end

-- Appends a type and a content; an aggregate has its length as content, and its elements follow.
local function flatten(value, out, depth)
  local function put(sign, content)
    bytesLeft = bytesLeft - ELEMENT_BYTES - (type(content) == 'string' and #content or 0)
    if bytesLeft < 0 then error('too large') end
    local length = #out
    out[length + 1], out[length + 2] = sign, content
  end
  local kind = type(value)
  if kind == 'string' then return put('$', value) end
  if kind == 'number' then return put(':', value >= -INT64 and value < INT64 and value or -INT64) end
  if kind == 'boolean' and protocol == 3 then return put('#', value and 1 or 0) end
  if value == true then return put(':', 1) end
  if kind ~= 'table' then return put('_', 0) end
  if depth > DEPTH_MAX then return put('-', 'ERR reached lua stack limit') end
  local function field(name, wanted, of)
    local found = rawget(of or value, name)
    return type(found) == wanted and found
  end
  if field('err', 'string') then return put('-', value.err) end
  if field('ok', 'string') then return put('+', value.ok) end
  if field('double', 'number') then return put(',', format('%.17g', value.double)) end
  if field('big_number', 'string') then return put('(', value.big_number) end
  local verbatim = field('verbatim_string', 'table')
  if verbatim and field('format', 'string', verbatim) and field('string', 'string', verbatim) then
    return put('=', format('%-3.3s:', verbatim.format) .. verbatim.string)
  end
  local map, set = field('map', 'table'), field('set', 'table')
  put(map and '%' or set and '~' or '*', 0)
  local lengthAt, length = #out, 0
  if map or set then
    for key, element in next, map or set do
      flatten(key, out, depth + 1)
      if map then flatten(element, out, depth + 1) end
      length = length + (map and 2 or 1)
    end
  else
    while rawget(value, length + 1) ~= nil do
      length = length + 1
      flatten(rawget(value, length), out, depth + 1)
    end
  end
  out[lengthAt] = length
end

-- There is no debug library, but the function "error" tells the line of each level of the stack.
local function located(problem)
  local text = type(problem) == 'table' and (rawget(problem, 'err') or 'ERR unknown error') or 'ERR ' .. tostring(public(problem))
  for level = 3, 12 do
    local line = select(2, pcall(error, '', level)):match('^user_script:(%d+):')
    if line then return { 'failed', tostring(text), line } end
  end
  return { 'failed', tostring(text) }
end

local compiled, compiledBytes, isRunning = {}, 0, false

local function run(source, runs)
  local script, problem = compiled[source]
  if not script then
    script, problem = loadstring(source, '@user_script')
    if not script then return { 'invalid', problem } end
    if compiledBytes > COMPILED_BYTES_MAX then compiled, compiledBytes = {}, 0 end
    compiled[source], compiledBytes = script, compiledBytes + #source + 256
  end
  if not runs then return { '_', 0 } end
  local ok, value = xpcall(script, located)
  if not ok then return type(value) == 'table' and value or { 'failed', 'ERR ' .. tostring(public(value)) } end
  local out = {}
  flatten(value, out, 1)
  return out
end

function __hearsay()
  if isRunning then fail('a script cannot run another one') end
  seed(tonumber(table.remove(ARGV)))
  protocol, isRunning, bytesLeft = 2, true, tonumber(table.remove(ARGV))
  local runs = table.remove(ARGV) == 'run'
  local ok, out = pcall(run, table.remove(ARGV), runs)
  isRunning = false
  -- The next script gets nearly all of the memory, also if this one has stopped the collector.
  collectgarbage(collectgarbage('count') > 8192 and 'collect' or 'step')
  if bytesLeft < 0 then return { 'too large' } end
  return ok and out or { 'failed', 'ERR ' .. tostring(public(out)) }
end
`
