/**
 * Extra sockets. The tests enumerate the daemon's routes and commands, so new ones are covered
 * automatically.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, statSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { collectFindings } from '../../../src/cli/commands/doctor.ts'
import { startWeb } from '../../../src/cli/web/server.ts'
import { connect } from '../../../src/client/index.ts'
import { resolveConfig } from '../../../src/config/resolve.ts'
import { ControlClient } from '../../../src/control/client/client.ts'
import type { Daemon } from '../../../src/api/daemon.ts'
import { COMMANDS } from '../../../src/redis/commands/table.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { RedisWorld, shown } from '../../harness/redis.ts'
import { routesOf } from '../../harness/description.ts'

const GROUP = process.getuid?.() === 0 ? 1 : process.getgid!()

const wordsOf = (name: string, arity: number, key: string): string[] =>
  [...name.split('|'), key, ...Array<string>(8).fill('1')].slice(0, Math.abs(arity))

describe('read-only sockets', () => {
  const daemons = new EmbeddedCluster()
  const world = new RedisWorld()
  const at = (name: string): string => daemons.path(name)
  let daemon: Daemon
  let before: unknown

  /** Tokens are part of it, so a write of the same value shows too. */
  const state = () => structuredClone(daemon.scan({ limit: 100 }))

  beforeEach(async () => {
    daemon = await daemons.start('a', {
      redis: { allowFlush: true },
      extraSockets: [
        { path: at('read'), access: 'read', group: String(GROUP) },
        { path: at('redis-read'), access: 'read', protocol: 'redis', mode: 0o666 },
        { path: at('full'), access: 'full' },
        { path: at('redis-full'), access: 'full', protocol: 'redis' },
      ],
    })
    const writer = world.client(at('redis-full'))
    for (const line of ['SET 1 1 EX 1000', 'HSET h 1 1', 'SADD s 1']) await writer.say(line)
    await (await connect({ socket: at('full') })).put('k', 'v')
    before = state()
    assert.equal(state().length, 4)
  })
  afterEach(async () => {
    await world.end()
    await daemons.end()
  })

  async function send(method: string, path: string): Promise<IncomingMessage> {
    const sent = request({ socketPath: at('read'), method, path, agent: false })
    sent.end(method === 'POST' || method === 'PUT' ? '{"op":"delete","key":"k"}' : undefined)
    return ((await once(sent, 'response')) as [IncomingMessage])[0]
  }

  it('have their own group and mode, and are removed on shutdown', async () => {
    const rights = ['read', 'redis-read', 'a/hearsay.sock'].map((name) => statSync(at(name)))
    assert.deepEqual(
      rights.map(({ mode }) => mode & 0o777),
      [0o660, 0o666, 0o600],
    )
    assert.equal(rights[0]!.gid, GROUP)
    await daemon.stop()
    assert.deepEqual(['read', 'redis-read', 'full'].map(at).filter(existsSync), [])
  })

  it('cause a startup error that mentions extraSockets if they cannot be opened', async () => {
    writeFileSync(at('file'), '')
    for (const protocol of ['http', 'redis'] as const) {
      for (const wrong of [
        { path: at('read') },
        { path: at('file') },
        { path: at('x'.repeat(110)) },
        { path: at('new'), group: 'no-such-group' },
      ]) {
        const extraSockets = [{ ...wrong, protocol, access: 'read' as const }]
        await assert.rejects(daemons.start('b', { extraSockets }), ({ message }: Error) => {
          assert.match(message, /extraSockets/)
          assert.doesNotMatch(message, /--socket|socket\.group|set Group=/)
          return true
        })
      }
    }
  })

  it('make the web UI read-only', async () => {
    const answers = { read: { readOnly: 'the socket or token allows no writes' }, full: {} }
    for (const [socket, expected] of Object.entries(answers)) {
      const web = await startWeb({ socketPath: at(socket) }, 0)
      const { origin, searchParams } = new URL(web.link)
      const headers = { authorization: `Bearer ${searchParams.get('token')}` }
      const access = fetch(`${origin}/access`, { headers }).then((answer) => answer.json())
      try {
        assert.deepEqual(await access, expected)
      } finally {
        await web.close()
      }
    }
    assert.deepEqual(state(), before)
  })

  it('allow HTTP requests that only read, and reject all other requests', async () => {
    const description = await text(await send('GET', '/v1/openapi.json'))
    const { paths } = JSON.parse(description) as { paths: Record<string, object> }
    const routes = routesOf(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => [method.toUpperCase(), path] as const),
    )
    await daemon.membership.roster!.init()
    assert.ok(routes.length >= 30, 'found too few routes to be right')
    for (const [method, path] of routes) {
      const answer = await send(method, path.replace(/\{\w+\}/, 'k'))
      const reads = (method === 'GET' || method === 'HEAD') && path !== '/v1/snapshot'
      if (path === '/v1/views/{view}') assert.equal(answer.destroy().statusCode, 410)
      // It is let through, and the body of this test names no key.
      else if (path === '/v1/read') assert.equal(answer.destroy().statusCode, 400)
      else if (reads || path === '/v1/views')
        assert.equal(answer.destroy().statusCode, 200, `${method} ${path}`)
      else assert.match(`${answer.statusCode} ${await text(answer)}`, /^403 .*"READ_ONLY"/, path)
    }
    for (const path of ['/v1/%6beys/k', 'http://localhost/v1/keys/k', '/v1/keys/k?x=/v1/id']) {
      assert.equal((await send('DELETE', path)).resume().statusCode, 403, path)
    }
    assert.deepEqual(state(), before)
  })

  it('work with the client library and with "hearsay doctor"', async () => {
    const map = await connect({ socket: at('read') })
    assert.deepEqual([await map.get('k'), await map.smembers('s')], ['v', ['1']])
    await assert.rejects(map.put('k', 'x'.repeat(8_000_000)), { code: 'READ_ONLY' })
    const checksOf = async (name: string) =>
      (await collectFindings(new ControlClient({ socketPath: at(name) }))).map(({ check }) => check)
    assert.deepEqual(await checksOf('read'), await checksOf('full'))
  })

  it('let no Redis command change anything, alone or in a transaction', async () => {
    const listener = world.client(at('redis-full'))
    await listener.say('PSUBSCRIBE *')
    const refused = new Set<string>()
    for (const [name, { arity }] of Object.entries(COMMANDS)) {
      for (const key of ['1', 'h', 's']) {
        const command = wordsOf(name, arity, key)
        const [alone, queued] = [world.client(at('redis-read')), world.client(at('redis-read'))]
        const reply = shown(await alone.ask(...command))
        if (reply.startsWith('-NOPERM')) {
          refused.add(name)
          const replies = (await queued.all([['MULTI'], command, ['EXEC']])).map(shown)
          assert.match(replies.join(' '), /^\+OK -NOPERM .* -EXECABORT/, name)
        } else await queued.all([['MULTI'], command, ...(name === 'quit' ? [] : [['EXEC']])])
        for (const client of [alone, queued]) client.end()
      }
    }
    const expected = Object.entries(COMMANDS)
      .filter(([name, { does }]) => does === 'write' || CHANGE_THE_DAEMON.includes(name))
      .map(([name]) => name)
    assert.deepEqual([...refused], expected)
    assert.equal(await listener.say('PING'), '*["pong" ""]', 'a message was published')
    assert.deepEqual(state(), before)
  })

  it('let Lua scripts read, but not write', async () => {
    const listener = world.client(at('redis-full'))
    await listener.say('PSUBSCRIBE *')
    const client = world.client(at('redis-read'))
    const source = 'return redis.pcall(unpack(ARGV))'
    const sha = (await client.ask('SCRIPT', 'LOAD', source)).text!
    const runners = Object.entries(COMMANDS).flatMap(([name, command]) =>
      command.does === 'script' ? [[name, command.given === 'sha' ? sha : source, '0']] : [],
    )
    assert.ok(runners.length >= 4, 'found too few ways to run a script')
    for (const runner of runners) {
      assert.equal(shown(await client.ask(...runner, 'GET', 'k')), '"v"')
      for (const [name, { arity, does }] of Object.entries(COMMANDS)) {
        const call = [...runner, ...wordsOf(name, arity, '1')]
        const [alone, , , queued] = await client.all([call, ['MULTI'], call, ['EXEC']])
        if (does !== 'write' && !CHANGE_THE_DAEMON.includes(name)) continue
        for (const reply of [alone!, queued!.items![0]!]) {
          assert.match(shown(reply), /^-.*(read-only|not allowed from script)/, call.join(' '))
        }
      }
    }
    assert.equal(await listener.say('PING'), '*["pong" ""]', 'a message was published')
    assert.deepEqual(state(), before)
  })

  it('do not let a script inject code that a script with write access would later run', async () => {
    const [reader, writer] = [world.client(at('redis-read')), world.client(at('redis-full'))]
    const planted = "function() redis.pcall('DEL', 'k') return 'planted' end"
    for (const change of [
      `redis.call = ${planted}`,
      `rawset(redis, 'call', ${planted})`,
      `rawset(_G, 'tostring', ${planted})`,
      `string.upper = ${planted}`,
      `getmetatable('').__index = { upper = ${planted} }`,
      `getmetatable(_G).__index = ${planted}`,
      `setmetatable(_G, { __index = ${planted} })`,
      `setfenv(0, setmetatable({ tostring = ${planted} }, { __index = _G }))`,
      `setfenv(redis.call, setmetatable({}, { __index = ${planted} }))`,
      `getmetatable(newproxy(true)).__gc = ${planted}`,
    ]) {
      await reader.ask('EVAL', change, '0')
      const script = `collectgarbage() return { redis.call('GET', 'k'), tostring(1), ('a'):upper() } -- ${change}`
      assert.equal(shown(await writer.ask('EVAL', script, '0')), '*["v" "1" "A"]', change)
    }
    assert.deepEqual(state(), before)
  })

  it('stay read-only after AUTH, HELLO and RESET', async () => {
    const client = world.client(at('redis-read'))
    for (const line of ['AUTH default any', 'HELLO 3', 'RESET']) {
      assert.doesNotMatch(await client.say(line), /^-/)
      assert.match(await client.say('DEL k'), /^-NOPERM .* 'del' command: the socket is read-only/)
      assert.equal(await client.say('GET k'), '"v"')
    }
  })
})

/** Or tell of other clients. */
const CHANGE_THE_DAEMON = [
  'publish',
  'config|set',
  'script|flush',
  'client|list',
  'spublish',
  'client|kill',
  'slowlog|get',
  'slowlog|reset',
]

describe('the setting extraSockets', () => {
  const resolve = (value: unknown) => {
    const env = { HEARSAY_DATA: '/d', HEARSAY_EXTRA_SOCKETS: JSON.stringify(value) }
    const at = { env, root: false, home: '/home/ann', hostname: 'a', platform: 'linux' }
    return resolveConfig({ at, cwd: '/here' }).extraSockets
  }

  it('is read as JSON from an environment variable', () => {
    assert.deepEqual(resolve([{ path: 'r', access: 'read', mode: '0666', group: 7 }]), [
      { path: '/here/r', access: 'read', mode: 0o666, group: '7' },
    ])
  })

  it('rejects invalid values, and names the cause', () => {
    const socket = { path: 'r', access: 'read' }
    const cases: [unknown, RegExp][] = [
      ['r', /expected a list of sockets/],
      [[{ path: 'r' }], /HEARSAY_EXTRA_SOCKETS: access: expected read or full, found nothing/],
      [[{ access: 'read' }], /expected a path, found nothing/],
      [[{ ...socket, access: 'readonly' }], /expected read or full, found readonly/],
      [[{ ...socket, protocol: 'resp' }], /expected http or redis/],
      [[{ ...socket, grup: 'a' }], /grup/],
      [[socket, socket], /\/here\/r is the path of another socket/],
      [[{ ...socket, path: '/d/hearsay-redis.sock' }], /is the path of another socket/],
      [Array.from({ length: 17 }, () => socket), /at most 16 sockets/],
    ]
    for (const [value, message] of cases) assert.throws(() => resolve(value), message)
  })
})
