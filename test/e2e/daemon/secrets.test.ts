/** What another user of the machine can reach of a daemon: neither its map nor its ticket. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { ControlClient } from '../../../src/index.ts'
import { finished, Home, RunningDaemon } from '../../harness/cli.ts'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { until } from '../../harness/waits.ts'

describe('a daemon without a network key', () => {
  let home: Home
  beforeEach(() => (home = new Home()))
  afterEach(() => home.close())

  /** A user is whoever has that state directory. */
  const start = (name: string, user: string) =>
    RunningDaemon.start(home, ['--data', home.path(name)], { XDG_STATE_HOME: home.path(user) })
  const connect = (name: string, to: RunningDaemon) =>
    home.hearsay('--data', home.path(name), 'connect', to.ready.addresses[0]!)
  const joining = (user: string) =>
    home.run('hearsayd', ['--bootstrap', '127.0.0.1:1'], {
      env: { XDG_STATE_HOME: home.path(user) },
    })

  it('admits the daemons of its user, also if all make the secret at once, and no others', async () => {
    const [a] = await Promise.all([start('a', 'ann'), start('b', 'ann'), start('c', 'ben')])
    assert.equal((await connect('b', a)).code, 0)
    assert.match((await connect('c', a)).err, /the same user.*CONNECT_FAILED/)
    assert.deepEqual(readdirSync(home.path('ann')), ['hearsay-local.key'])
    assert.equal(statSync(home.path('ann/hearsay-local.key')).mode & 0o777, 0o600)
  })

  it('runs alone without a writable home, and does not pretend to join others', async () => {
    writeFileSync(home.path('file'), '')
    const [a] = await Promise.all([start('a', 'file'), start('b', 'file')])
    assert.match((await connect('b', a)).err, /CONNECT_FAILED/)
    const { code, err } = await joining('file')
    assert.match(err, /hearsay-local\.key, which cannot be used.*--network-key/)
    assert.equal(code, 1)
  })

  it('uses no secret that is damaged, or that others can read', async () => {
    const file = home.path('hearsay-local.key')
    writeFileSync(file, 'ab', { mode: 0o600 })
    assert.match((await joining('')).err, /it is damaged/)
    writeFileSync(file, 'ab'.repeat(32))
    chmodSync(file, 0o644)
    assert.match((await joining('')).err, /other users can read it/)
  })
})

describe('a ticket', () => {
  const home = new Home()
  before(() => RunningDaemon.start(home, ['--init', '--listen', '127.0.0.1:0']))
  after(() => home.close())

  const invite = (name: string) => home.ok('fleet', 'invite', name, '--leaf', '--uses', '9')
  const argumentsOf = (pid: number | undefined): string =>
    readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ')
  const joined = (name: string) => {
    const client = new ControlClient({ socketPath: home.path(`${name}/hearsay.sock`) })
    return until(`${name} to join`, () => client.id())
  }

  it('is cleared from the process list', async () => {
    const [ticket] = /hearsay\d-\S+/.exec(await invite('shop'))!
    const child = home.spawn('hearsayd', ['--data', home.path('shop'), `--join=${ticket}`])
    await joined('shop')
    assert.match(argumentsOf(child.pid), /--data \S+ --join=\*\s*$/)
  })

  it('of several uses is no argument of the printed command', async () => {
    const command = await invite('pump')
    assert.doesNotMatch(command.split('\n')[0]!, /hearsay\d-/)
    const PATH = `${PROJECT_ROOT}/bin:${process.env['PATH']}`
    const shell = spawn('sh', ['-c', `exec ${command}`], {
      env: { PATH, HEARSAY_DATA: home.path('pump') },
    })
    const ended = finished(shell)
    try {
      await joined('pump')
    } finally {
      shell.kill()
      await ended
    }
    writeFileSync(home.path('ticket'), command)
    home.spawn('hearsayd', ['--data', home.path('valve'), '--join-file', home.path('ticket')])
    await joined('valve')
  })
})
