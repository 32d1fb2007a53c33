/** `watch --exec`, `render` and `register` as processes, with real commands. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import path from 'node:path'

import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'
import { Home, parseLines } from '../../harness/cli.ts'
import { PROJECT_ROOT, until } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'

describe('CLI automation:', () => {
  const daemons = new EmbeddedCluster()
  let home: Home
  let map: Client

  const startDaemon = (name = 'a', settings = {}) =>
    daemons.start(name, { ...settings, socket: { path: home.path('s'), mode: 0o600 } })
  beforeEach(async () => {
    home = new Home()
    await startDaemon()
    map = await connect({ socket: home.path('s') })
  })
  afterEach(async () => {
    await home.close()
    await daemons.end()
  })

  /** A daemon with an empty disk and no peer to copy from. */
  const startSyncing = () => startDaemon('empty', { bootstrapExpect: 2 })
  const read = (name: string): string =>
    existsSync(home.path(name)) ? readFileSync(home.path(name), 'utf8') : ''

  function start(...args: string[]) {
    const child = home.spawn('hearsay', ['--socket', home.path('s'), ...args])
    const seen = { out: '', err: '' }
    child.stdout.on('data', (chunk: Buffer) => (seen.out += chunk.toString()))
    child.stderr.on('data', (chunk: Buffer) => (seen.err += chunk.toString()))
    const onFailure = (): string => JSON.stringify(seen)
    return {
      child,
      seen,
      exit: once(child, 'close'),
      says: (text: string) => until(text, () => seen.err.includes(text), { onFailure }),
      prints: (text: string) => until(text, () => seen.out.includes(text), { onFailure }),
      /** The input of `--exec` is written in pieces, so a line may have arrived in part. */
      printsLine: (text: string) =>
        until(text, () => seen.out.includes(text) && seen.out.endsWith('\n'), { onFailure }),
    }
  }

  describe('hearsay watch --exec', () => {
    it('runs the command at startup and once per batch of changes, but not if only a TTL changes', async () => {
      const watch = start('watch', 'w/', '--debounce', '500ms', '--exec', '--', 'cat')
      await watch.printsLine('[]')
      const keys = Array.from({ length: 20 }, (_, i) => `w/${i + 10}`)
      const value = '$(touch x); `touch x`'
      await map.batch(keys.map((key) => ({ op: 'put', key, value })))
      await watch.printsLine('w/29')
      await map.put('w/10', value, { ttlMs: 600_000 })
      await map.put('elsewhere', '1')
      await map.batch([
        ...keys.map((key) => ({ op: 'delete', key }) as const),
        { op: 'put', key: 'w/bytes', value: Uint8Array.of(255) },
        { op: 'incr', key: 'w/counter' },
        { op: 'hset', key: 'w/hash', field: 'f', value: '1' },
        { op: 'sadd', key: 'w/set', member: 'm' },
      ])
      await watch.printsLine('w/set')
      await map.hset('w/hash', { f: 'two' })
      await watch.printsLine('two')
      const kinds = (field: string) => [
        { key: 'w/bytes', valueBase64: '/w==' },
        { key: 'w/counter', kind: 'counter', value: '1' },
        { key: 'w/hash', kind: 'hash', fields: [{ field: 'f', value: field }] },
        { key: 'w/set', kind: 'set', members: [{ member: 'm' }] },
      ]
      const states = [[], keys.map((key) => ({ key, value })), kinds('1'), kinds('two')]
      assert.deepEqual(parseLines(watch.seen.out), states)
      assert.equal(existsSync(home.path('x')), false)
    })

    it('exits when its output pipe is closed', async () => {
      const program = path.join(PROJECT_ROOT, 'bin/hearsay')
      const line = '"$0" --socket "$1" watch --debounce 0s --exec -- cat | head -1'
      const shell = spawn('sh', ['-c', line, program, home.path('s')], { stdio: 'ignore' })
      await until('the pipeline has ended', async () => {
        await map.incr('changes')
        return shell.exitCode === 0
      })
    })

    it('never runs the command concurrently, continues after a failure, and forwards signals', async () => {
      const script =
        'trap "echo stopped; exit" TERM; cat; until rm go 2>&-; do sleep 0.05; done; echo end; exit 7'
      const watch = start('watch', '--debounce', '0s', '--exec', '--', 'sh', '-c', script)
      await watch.printsLine('[]')
      for (const value of ['1', '2', '3']) await map.put('k', value)
      writeFileSync(home.path('go'), '')
      await watch.printsLine('"3"')
      await watch.says('sh exited with code 7')
      watch.child.kill('SIGTERM')
      assert.deepEqual(await watch.exit, [null, 'SIGTERM'])
      assert.equal(watch.seen.out, '[]\nend\n[{"key":"k","value":"3"}]\nstopped\n')
    })

    it('does not run the command while a daemon that restarted empty is syncing', async () => {
      await map.put('k', 'old')
      const watch = start('watch', '--exec', '--', 'cat')
      await watch.printsLine('old')
      await daemons.stop()
      await startSyncing()
      await watch.says('waiting for the daemon to finish syncing')
      await daemons.stop()
      await startDaemon()
      await watch.says('the daemon is ready')
      await map.put('k', 'new')
      await watch.printsLine('new')
      assert.deepEqual(parseLines(watch.seen.out), [
        [{ key: 'k', value: 'old' }],
        [{ key: 'k', value: 'new' }],
      ])
    })
  })

  describe('hearsay render', () => {
    it('rewrites the output file only if the content changes, and preserves the file mode', async () => {
      writeFileSync(home.path('t'), '{{ "port" | get }}\n')
      writeFileSync(home.path('out'), 'old\n')
      chmodSync(home.path('out'), 0o640)
      const old = statSync(home.path('out'))
      const render = () =>
        start('render', 't', 'out', '--json', '--', 'sh', '-c', 'cat out; test -e mended || exit 9')
      const failed = render()
      assert.deepEqual([await failed.exit, failed.seen.out, read('out')], [[1, null], '', 'old\n'])
      assert.match(failed.seen.err, /BAD_TEMPLATE.*t: port is not in the map.*line:1/)

      await map.put('port', '80')
      const first = render()
      assert.deepEqual(await first.exit, [9, null])
      assert.equal(first.seen.out, '{"file":"out","changed":true}\n80\n')
      const written = statSync(home.path('out'))
      assert.notEqual(written.ino, old.ino)
      assert.equal(written.mode, old.mode)

      writeFileSync(home.path('mended'), '')
      const retry = render()
      assert.deepEqual(await retry.exit, [0, null])
      assert.equal(retry.seen.out, '{"file":"out","changed":false}\n80\n')

      const second = render()
      assert.deepEqual(await second.exit, [0, null])
      assert.equal(second.seen.out, '{"file":"out","changed":false}\n')
      assert.equal(statSync(home.path('out')).ino, written.ino)
      assert.deepEqual(
        readdirSync(home.dir).filter((name) => name.includes('.hearsay-')),
        [],
      )
    })

    it('--check keeps the old output file if the new content fails validation', async () => {
      writeFileSync(home.path('t'), '{{ "port" | get }}')
      writeFileSync(home.path('out'), 'old')
      await map.put('port', 'bad')
      const args = ['render', 't', 'out', '--check', "grep -qx '[0-9]*' {}"]
      const single = start(...args, '--', 'cat', 'out')
      const watch = start(...args, '--watch', '--', 'cat', 'out')
      assert.deepEqual(await single.exit, [1, null])
      await watch.says('the check exited with code 1')
      assert.equal(read('out'), 'old')
      await map.put('port', '80')
      await watch.prints('80')
      assert.deepEqual([single.seen.out, watch.seen.out], ['', '80'])
      assert.ok(!readdirSync(home.dir).some((name) => name.endsWith('.part')))
    })

    it('--command-timeout kills the command and its children', async () => {
      writeFileSync(home.path('t'), 'text')
      const render = start(
        'render',
        't',
        'out',
        '--command-timeout',
        '200ms',
        '--',
        'sh',
        '-c',
        'sleep 600; :',
      )
      // The output closes only when `sleep` has ended, too.
      assert.deepEqual(await render.exit, [124, null])
      assert.match(render.seen.err, /sh was ended after 200 ?ms/)
    })

    it('--watch retries a failed reload command after a restart, even if the output is unchanged', async () => {
      writeFileSync(home.path('t'), 'text')
      const failing = start('render', 't', 'out', '--watch', '--', 'false')
      await failing.says('it will run again')
      failing.child.kill('SIGKILL')
      await failing.exit
      await start('render', 't', 'out', '--watch', '--', 'cat', 'out').prints('text')
    })

    it('writes nothing while the daemon is syncing', async () => {
      await daemons.stop()
      await startSyncing()
      writeFileSync(home.path('t'), '{{ "blocked/" | list | size }}')
      const render = start('render', 't', 'out', '--timeout', '300ms')
      assert.deepEqual(await render.exit, [5, null])
      assert.match(render.seen.err, /still syncing/)
      assert.equal(existsSync(home.path('out')), false)
    })

    it('--watch re-renders when a key that the template reads changes, also after errors', async () => {
      writeFileSync(
        home.path('t'),
        '{% assign data = "which" | get | get | parse_json %}{{ data.n }}',
      )
      writeFileSync(home.path('broken'), '')
      await map.batch([
        { op: 'put', key: 'which', value: 'blue' },
        { op: 'put', key: 'blue', value: '{"n":1}' },
        { op: 'put', key: 'green', value: '{"n":2}' },
      ])
      const render = start(
        'render',
        't',
        'out',
        '--watch',
        '--',
        'sh',
        '-c',
        '! test -e broken && cat out',
      )
      await render.says('sh exited with code 1; it will run again')
      rmSync(home.path('broken'))
      await render.prints('1')
      await map.put('which', 'green')
      await render.prints('12')
      await map.put('green', '{')
      await render.says('out stays as it is')
      assert.equal(read('out'), '2')
      await map.put('green', '{"n":3}')
      await render.prints('3')
      assert.equal(render.seen.out, '123')
    })
  })

  describe('hearsay register', () => {
    const holds = (value: string | undefined) =>
      until(`the key to be ${value}`, async () => (await map.get('k')) === value)

    it('forwards input, signals and the exit code, and deletes the key on exit', async () => {
      const script =
        'trap "echo usr1" USR1; trap "exit 42" TERM; head -n 1; while :; do sleep 0.05; done'
      const service = start('register', 'k', 'v', '--ttl', '1h', '--', 'sh', '-c', script)
      service.child.stdin.write('hello\n')
      await service.prints('hello')
      await holds('v')
      service.child.kill('SIGUSR1')
      await service.prints('usr1')
      service.child.kill('SIGTERM')
      assert.deepEqual(await service.exit, [42, null])
      assert.equal(service.seen.err, 'hearsay: registered k\n')
      await holds(undefined)
    })

    it('writes its key only after --check-command succeeds, and deletes the key on SIGTERM', async () => {
      const service = start('register', 'k', 'v', '--ttl', '1h', '--check-command', 'test -e up')
      await service.says('its command exited with code 1')
      writeFileSync(home.path('up'), '')
      await holds('v')
      service.child.kill('SIGTERM')
      assert.deepEqual(await service.exit, [null, 'SIGTERM'])
      assert.equal(await map.get('k'), undefined)
    })

    it('trusts the --check-ca certificate in an HTTPS health check', async () => {
      const request =
        'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=a -addext subjectAltName=IP:127.0.0.1'
      execFileSync('openssl', request.split(' '), { cwd: home.dir, stdio: 'ignore' })
      const server = createTlsServer(
        { key: read('key'), cert: read('cert') },
        (_request, response) => response.end(),
      )
      await once(server.listen(0, '127.0.0.1').unref(), 'listening')
      const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
      await Promise.all([
        start('register', 'other', 'v', '--check', url).says('self-signed certificate'),
        start('register', 'k', 'v', '--check', url, '--check-ca', 'cert').says('registered k'),
      ])
      server.close()
    })

    it('keeps the key only while the health check passes and the child process is alive', async () => {
      let status = 200
      const server = createServer((_request, response) => response.writeHead(status).end())
      await once(server.listen(0, '127.0.0.1').unref(), 'listening')
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
      await daemons.stop()
      const script = 'echo $$; exec cat'
      const service = start(
        'register',
        'k',
        'v',
        '--ttl',
        '3s',
        '--check',
        url,
        '--',
        'sh',
        '-c',
        script,
      )
      await service.says('k is not registered: no daemon')
      await startDaemon()
      await holds('v')
      status = 503
      await service.says('the health check failed: HTTP status 503')
      await holds(undefined)
      status = 204
      await holds('v')
      await service.prints('\n')
      process.kill(Number(service.seen.out), 'SIGKILL')
      assert.deepEqual(await service.exit, [null, 'SIGKILL'])
      await holds(undefined)
      server.close()
    })
  })

  it('a command that cannot start is named in the error, with exit code 127', async () => {
    for (const args of [
      ['register', 'k', 'v'],
      ['watch', '--exec'],
    ]) {
      const ran = start(...args, '--', 'nginx -s reload')
      assert.deepEqual(await ran.exit, [127, null])
      assert.match(ran.seen.err, /cannot run nginx -s reload: no such program; no shell/)
    }
    assert.equal(await map.get('k'), undefined)
  })
})
