/** What `hearsayd` prints, what signals do to it, and its exit codes. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { collectFindings } from '../../../../src/cli/commands/doctor.ts'
import type { Finding } from '../../../../src/api/web-ui.ts'
import { runDaemon } from '../../../../src/cli/hearsayd/run-daemon.ts'
import { formatNetworkKey, newNetworkKey } from '../../../../src/config/key-file.ts'
import { ControlClient } from '../../../../src/control/client/client.ts'
// Its modules must see the real process while they are loaded.
import '../../../../src/daemon.ts'
import { formatTicket } from '../../../../src/roster/tickets/ticket.ts'
import { VERSION } from '../../../../src/version.ts'
import { parseLines } from '../../../harness/cli.ts'
import { freePort } from '../../../harness/daemons.ts'
import { NotifyShell } from '../../../harness/notify-shell.ts'
import { PretendedProcess } from '../../../harness/pretended-process.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { until } from '../../../harness/waits.ts'

describe('the hearsayd process', () => {
  const replace = useReplacements()
  let dir: string
  let data: string
  let own: PretendedProcess

  beforeEach(() => {
    dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
    data = path.join(dir, 'data')
    own = new PretendedProcess('pipes')
    replace(process, 'env', { HEARSAY_DATA: data })
    replace(process, 'argv', ['node', 'hearsayd'])
  })
  afterEach(() => rmSync(dir, { recursive: true }))

  /** Starts the daemon, does `meanwhile`, and stops it. Returns the exit code. */
  function serve(meanwhile: () => unknown = () => undefined): Promise<number> {
    return own.during(async ({ stdout, stderr }) => {
      const ended = runDaemon()
      try {
        await until('it is ready', () => stdout.text.includes('is ready') || stderr.text !== '')
        assert.equal(stderr.text, '')
        await meanwhile()
      } finally {
        own.emit('SIGTERM')
        await ended
      }
      return ended
    })
  }

  function line(message: string): Record<string, unknown> {
    const found = parseLines<{ msg: string }>(own.stdout.text).find(({ msg }) =>
      msg.startsWith(message),
    )
    return found ?? assert.fail(`the log does not say "${message}":\n${own.stdout.text}`)
  }

  it('creates the directory of its socket, logs its paths, and stops cleanly', async () => {
    const socket = path.join(dir, 'run/h/socket')
    process.argv.push('--socket', socket)
    assert.equal(await serve(), 0)
    const ready = line('hearsayd is ready')
    assert.deepEqual([ready['version'], ready['data'], ready['socket']], [VERSION, data, socket])
    assert.equal(line('stopping; press Ctrl-C again')['signal'], 'SIGTERM')
    assert.match(own.stdout.text, /"msg":"stopped"\}\n$/)
    assert.ok(!existsSync(socket), 'the socket is still there')
    assert.equal(own.exitCode, undefined)
  })

  it('keeps its data private, and warns of a misspelt variable', async () => {
    process.env['HEARSAY_NAMEE'] = 'a'
    await serve()
    assert.equal((statSync(data).mode & 0o777).toString(8), '700')
    assert.equal(line('the variable HEARSAY_NAMEE is not a setting')['level'], 40)
  })

  it('warns in its log and in doctor that the environment overrides the file', async () => {
    const file = path.join(dir, 'hearsay.yaml')
    writeFileSync(file, `data: ${dir}/ssd\nname: a\nlog: { level: info }\n`)
    Object.assign(process.env, { HEARSAY_NAME: 'a', HEARSAY_LOG_LEVEL: 'warn' })
    process.argv.push('--config', file, '--log-level', 'info')
    let findings: Finding[] = []
    await serve(async () => {
      findings = await collectFindings(
        new ControlClient({ socketPath: path.join(data, 'hearsay.sock') }),
      )
    })
    const { level, msg } = line(
      `"data" in ${file} has no effect, because the variable HEARSAY_DATA`,
    )
    assert.equal(level, 40)
    assert.deepEqual(
      findings.filter(({ check }) => check === 'settings'),
      [{ check: 'settings', level: 'note', text: msg }],
    )
    assert.ok(!existsSync(path.join(dir, 'ssd')))
  })

  it('exits with 0 on SIGTERM while it waits to join a cluster', async () => {
    const peer = '12D3KooWEG6WPEnFL4Mgu44Kw7rPg2Te3bmgFq6zGhkv8DJfr8CD'
    const [id, secret, cluster] = ['0'.repeat(16), '0'.repeat(64), '0'.repeat(32)]
    const addresses = [`/ip4/127.0.0.1/tcp/${await freePort()}`]
    const ticket = formatTicket({ id, secret, cluster, admin: id, peer, addresses })
    Object.assign(process.env, { HEARSAY_JOIN: ticket, HEARSAY_JOIN_WAIT: 'true' })
    const code = await own.during(async ({ stdout }) => {
      const ended = runDaemon()
      await until('it waits', () => stdout.text.includes('waiting to join'))
      own.emit('SIGTERM')
      return ended
    })
    assert.equal(code, 0)
  })

  it('prints the welcome text on a terminal, and does not catch SIGHUP there', async () => {
    own = new PretendedProcess('terminal')
    await serve()
    assert.match(own.stdout.text, /In another terminal:[^]*INFO: hearsayd is ready\n/)
    assert.deepEqual(own.listeners('SIGHUP'), [])
  })

  it('logs why SIGHUP could not reload the network key, and keeps running', async () => {
    const file = path.join(dir, 'fleet.key')
    writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    process.argv.push('--network-key', file)
    const code = await serve(() => {
      rmSync(file)
      own.emit('SIGHUP')
    })
    assert.equal(code, 0)
    assert.equal(line('the network key was not reloaded')['code'], 'BAD_KEY_FILE')
  })

  it('defers a SIGHUP that comes during the start', async () => {
    const file = path.join(dir, 'fleet.key')
    writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    process.argv.push('--network-key', file)
    await own.during(async ({ stdout }) => {
      const ended = runDaemon(() => {
        rmSync(file)
        own.emit('SIGHUP')
      })
      await until('it is ready', () => stdout.text.includes('is ready'))
      own.emit('SIGTERM')
      return ended
    })
    assert.equal(line('the network key was not reloaded')['code'], 'BAD_KEY_FILE')
  })

  it('logs no error at SIGHUP if it has no key file', async () => {
    assert.equal(await serve(() => own.emit('SIGHUP')), 0)
    assert.doesNotMatch(own.stdout.text, /not reloaded/)
  })

  it('exits at once with 130 on the second signal', async () => {
    await serve(() => own.emit('SIGINT'))
    assert.equal(own.exitCode, 130)
  })

  for (const event of ['uncaughtException', 'unhandledRejection']) {
    it(`logs an ${event}, and exits with 70`, async () => {
      await serve(() => own.emit(event, new Error('oops')))
      assert.equal(line('a bug in hearsayd')['event'], event)
      assert.equal(own.exitCode, 70)
    })
  }

  it('tells systemd that it is ready, and that it stops', async () => {
    const shell = new NotifyShell(replace)
    process.env['NOTIFY_SOCKET'] = path.join(dir, 'notify')
    await serve()
    assert.deepEqual(shell.take(), [
      'complete, 0 peers, 0 agreed when last compared | READY=1',
      'stopping | STOPPING=1',
    ])
  })

  it('finishes its startup before it handles an early signal', async () => {
    own.on('newListener', (event) => {
      if (event === 'SIGTERM') process.nextTick(() => own.emit(event))
    })
    assert.equal(await own.during(() => runDaemon()), 0)
    assert.match(own.stdout.text, /hearsayd is ready[^]*stopping; press[^]*"stopped"/)
  })

  it('rejects a flag as an option value, without echoing its secret', async () => {
    process.argv.push('--name', '--join=secret')
    assert.equal(await own.during(() => runDaemon()), 2)
    assert.match(own.stderr.text, /^hearsayd: --name needs a value, but the flag --join follows/)
    assert.doesNotMatch(own.stderr.text, /secret/)
  })

  it('exits with 2 on a usage error', async () => {
    process.argv.push('--colour')
    assert.equal(await own.during(() => runDaemon()), 2)
    assert.equal(
      own.stderr.text,
      "hearsayd: unknown option '--colour'\n(--help explains, with examples)\n",
    )
  })

  it('exits with 1 on an invalid setting, after the warnings that may explain it', async () => {
    Object.assign(process.env, { HEARSAY_NAMEE: 'a', HEARSAY_FIRST: 'maybe' })
    assert.equal(await own.during(() => runDaemon()), 1)
    assert.match(
      own.stderr.text,
      /^hearsayd: warning: the variable HEARSAY_NAMEE .*\nhearsayd: HEARSAY_FIRST: .* \(BAD_CONFIG\)\n$/,
    )
  })

  for (const origin of ['the variable HEARSAY_SOCKET', 'socket.path in the settings file']) {
    it(`blames ${origin} if that socket is already in use`, async () => {
      const [socket, file] = [path.join(dir, 'other.sock'), path.join(dir, 'settings.yaml')]
      writeFileSync(file, `socket: { path: ${socket} }`)
      if (origin.includes('variable')) process.env['HEARSAY_SOCKET'] = socket
      else process.argv.push('--config', file)
      const other = createServer()
      await once(other.listen(socket), 'listening')
      assert.equal(await own.during(() => runDaemon()).finally(() => other.close()), 1)
      const said = `comes from ${origin}, .* ${data}/hearsay.sock \\(SOCKET_IN_USE\\)`
      assert.match(own.stderr.text, RegExp(said))
    })
  }

  it('asks for --network-key if the stored data belongs to a cluster', async () => {
    const file = path.join(dir, 'fleet.key')
    writeFileSync(file, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    process.env['HEARSAY_NETWORK_KEY'] = file
    process.env['HEARSAY_FIRST'] = 'true'
    await serve()
    delete process.env['HEARSAY_NETWORK_KEY']
    own = new PretendedProcess('pipes')
    assert.equal(await own.during(() => runDaemon()), 1)
    assert.match(own.stderr.text, /this daemon has none: name the key file with --network-key/)
  })

  it('fails with DATA_DIR_UNUSABLE, not a socket error, if the data directory cannot be created', async () => {
    writeFileSync(data, '')
    assert.equal(await own.during(() => runDaemon()), 1)
    assert.match(own.stderr.text, /\(DATA_DIR_UNUSABLE\)\n$/)
  })
})
