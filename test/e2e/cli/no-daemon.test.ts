/** What commands say if no daemon answers at the socket, or something else does. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createNetServer } from 'node:net'

import { commandNames } from '../../harness/cli.ts'
import { InProcessHome } from '../../harness/in-process.ts'

describe('the CLI', function () {
  let home: InProcessHome

  beforeEach(() => {
    home = new InProcessHome()
  })

  afterEach(() => home.close())

  describe('without a daemon:', () => {
    const needing: string[][] = [
      ['put', 'k', 'v'],
      ['append', 'out/', 'v'],
      ['get', 'k'],
      ['get', 'k', '--all'],
      ['del', 'k'],
      ['type', 'k'],
      ['expire', 'k', '1h'],
      ['ttl', 'k'],
      ['persist', 'k'],
      ['incr', 'k'],
      ['decr', 'k'],
      ['hset', 'k', 'f', 'v'],
      ['hget', 'k', 'f'],
      ['hgetall', 'k'],
      ['hincr', 'k', 'f'],
      ['hdel', 'k', 'f'],
      ['sadd', 'k', 'm'],
      ['zadd', 'k', '1', 'm'],
      ['ltrim', 'k', '0', '1'],
      ...['zincr', 'zrem', 'zscore', 'lpush', 'rpush', 'lrem'].map((name) => [name, 'k', 'm']),
      ...['zrange', 'lrange', 'lpop', 'rpop'].map((name) => [name, 'k']),
      ['srem', 'k', 'm'],
      ['smembers', 'k'],
      ['sismember', 'k', 'm'],
      ['list'],
      ['watch'],
      ['render', '/dev/null', '-'],
      ['export'],
      ['forward', 'out/', '--dry-run'],
      ['mirror', '--dry-run'],
      ['import', '-'],
      ['status'],
      ['top', '--once'],
      ['doctor'],
      ['metrics'],
      ['peers'],
      ['members'],
      ['connect', '/ip4/127.0.0.1/tcp/1'],
      ['repair'],
      ['removals'],
      ['ready'],
      ['converged'],
      ['verify'],
      ['backup', 'somewhere'],
      ['id'],
      ['web'],
      ['leave'],
      ['leaves'],
      ['fleet', 'status'],
      ['map', 'list'],
      ['remove', '--local', '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD'],
      ['remove', '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD'],
      ['allow', 'list'],
      ['network-key', 'reload'],
    ]
    for (const args of needing) {
      it(`"hearsay ${args.join(' ')}" exits with code 4 and shows how to start the daemon`, async () => {
        mkdirSync(home.path('d'))
        writeFileSync(home.path('d/format'), '')
        const socket = home.path('d/s.sock')
        const { code, out, err } = await home.hearsay(...args, '--socket', socket)
        assert.deepEqual([code, out], [4, ''])
        assert.match(err, /^hearsay: no daemon: .*NO_DAEMON\)\n$/)
        assert(err.includes(`there is no socket ${socket}`), err)
        assert(err.includes(`hearsayd --data ${home.path('d')} --socket ${socket}`), err)
      })
    }

    it('this suite covers every command except help, network-key, completion, restore, batch and register', async () => {
      // A batch is read first; `test/e2e/data/data-types.test.ts` tries it.
      const needNone = ['help', 'network-key', 'completion', 'restore', 'batch', 'register']
      const tried = new Set([...needing.map(([name]) => name), ...needNone])
      assert.deepEqual(
        (await commandNames(home)).filter((name) => !tried.has(name)),
        [],
      )
    })

    it('--socket overrides HEARSAY_SOCKET, which overrides HEARSAY_DATA', async () => {
      const env = { HEARSAY_SOCKET: home.path('env.sock') }
      const flag = ['--socket', home.path('flag.sock')]
      assert.match(
        (await home.run('hearsay', ['id', ...flag], { env })).err,
        /no socket .*flag\.sock/,
      )
      assert.match((await home.run('hearsay', ['id'], { env })).err, /no socket .*env\.sock/)
      assert((await home.hearsay('id')).err.includes(home.path('d/hearsay.sock')))
    })

    it('--json prints the error as JSON', async () => {
      const { err } = await home.run('hearsay', ['--json', 'id'])
      const { error } = JSON.parse(err) as { error: { code: string; message: string } }
      assert.equal(error.code, 'NO_DAEMON')
    })

    it('the error distinguishes a stale socket from a file that is not a socket', async () => {
      const left = home.path('left.sock')
      const script = `require('net').createServer().listen(process.argv[1], () => process.kill(process.pid, 'SIGKILL'))`
      spawnSync(process.execPath, ['-e', script, left])
      const overLeft = await home.run('hearsay', ['id', '--socket', left])
      assert.equal(overLeft.code, 4)
      assert.match(overLeft.err, /no daemon: the daemon of the socket .* has exited\./)
      writeFileSync(home.path('file'), '')
      const overFile = await home.hearsay('id', '--socket', home.path('file'))
      assert.deepEqual([overFile.code, / is not a socket\./.test(overFile.err)], [4, true])
      const overDirectory = await home.hearsay('id', '--socket', home.dir)
      assert.equal(overDirectory.code, 4)
      assert.match(overDirectory.err, / is a directory, not a socket\./)
    })
  })

  describe('exits with code 1 if the socket is unusable', () => {
    it('because another HTTP server listens on it', async () => {
      const server = createServer((_request, response) => response.end('hi'))
      await once(server.listen(home.path('s')), 'listening')
      const { code, err } = await home.hearsay('id', '--socket', home.path('s'))
      server.close()
      assert.match(err, /is not a hearsay daemon.*DAEMON_FAILED/)
      assert.equal(code, 1)
    })

    it('because its server does not speak HTTP', async () => {
      const server = createNetServer((socket) => socket.end('220 mail ready\r\n'))
      await once(server.listen(home.path('s')), 'listening')
      const { code, err } = await home.hearsay('id', '--socket', home.path('s'))
      server.close()
      assert.match(err, /DAEMON_FAILED/)
      assert.equal(code, 1)
    })

    it('because its path is too long', async () => {
      const { code, err } = await home.hearsay('id', '--socket', `/tmp/${'x'.repeat(120)}`)
      assert.match(err, /SOCKET_PATH_TOO_LONG/)
      assert.equal(code, 1)
    })
  })
})
