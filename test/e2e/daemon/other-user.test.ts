/** A data directory belongs to another user. The message must say so: the advice for a damaged directory would lose data. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'

import { Home, RunningDaemon } from '../../harness/cli.ts'
import { skipBecause } from '../../harness/daemons.ts'

const NOBODY = 65534

describe('hearsayd run by a user who does not own its files', function () {
  let home: Home

  before(async function () {
    if (process.getuid?.() !== 0 || spawnSync('setpriv', ['--version']).status !== 0) this.skip()
    home = new Home()
    chmodSync(home.dir, 0o755)
    const daemon = await RunningDaemon.start(home)
    await home.ok('put', 'greeting', 'hello')
    await daemon.stop()
    writeFileSync(home.path('d/allow.json'), '{}', { mode: 0o600 })
  })
  after(() => home?.close())

  /** What it says when the user `nobody` starts it. */
  function refusal(): string {
    const user = ['--reuid', `${NOBODY}`, '--regid', `${NOBODY}`, '--clear-groups']
    const program = [process.execPath, path.resolve('bin/hearsayd'), '--data', home.path('d')]
    const ran = spawnSync('setpriv', [...user, ...program], {
      env: { PATH: process.env['PATH'], HOME: home.dir },
      encoding: 'utf8',
      timeout: 60_000,
    })
    assert.equal(ran.status, 1, ran.stdout + ran.stderr)
    return ran.stderr
  }

  /** The directory and its files belong to the user `nobody`, except `one`. */
  function giveAllBut(one: string): void {
    for (const name of ['', ...(readdirSync(home.path('d'), { recursive: true }) as string[])]) {
      chownSync(home.path(`d/${name}`), NOBODY, NOBODY)
    }
    chownSync(home.path(`d/${one}`), 0, 0)
    chmodSync(home.path(`d/${one}`), one === '' || one === 'store' ? 0o700 : 0o600)
  }

  it('reports a permission error, not damage, for any file that it cannot read', () => {
    for (const name of ['', 'format', 'identity.key', 'store', 'CURRENT', 'LOCK', 'MANIFEST']) {
      // Its number changes whenever the store was opened.
      const file = readdirSync(home.path('d/store')).find((found) => found.startsWith(name))
      const one = /^[A-Z]/.test(name) ? `store/${file}` : name
      giveAllBut(one)
      const said = refusal()
      assert.match(said, /permission denied/i, `${one}: ${said}`)
      assert.match(said, /runs as the user 65534: run it as the user that owns/, one)
      assert.doesNotMatch(said, /is damaged|move/i, one)
    }
    giveAllBut('allow.json')
    assert.match(refusal(), /allow\.json cannot be read: permission denied\. This process runs as/)
  })

  it('does not damage the data when startup fails with a permission error', async () => {
    assert(!existsSync(home.path('d/store.damaged')))
    rmSync(home.path('d/allow.json'))
    await RunningDaemon.start(home)
    assert.equal(await home.ok('get', 'greeting'), 'hello')
  })
})

describe("when root runs hearsay in another user's data directory,", () => {
  let home: Home

  before(function () {
    if (process.getuid?.() !== 0) skipBecause(this, 'it needs root')
  })
  beforeEach(() => {
    home = new Home()
    chmodSync(home.dir, 0o755)
    mkdirSync(home.path('d'), { mode: 0o700 })
    chownSync(home.path('d'), NOBODY, NOBODY)
  })
  afterEach(() => home.close())

  const filesOfRoot = (): string[] =>
    readdirSync(home.path('d'), { recursive: true, encoding: 'utf8' }).filter(
      (name) => lstatSync(home.path(`d/${name}`)).uid !== NOBODY,
    )

  it('all files still belong to that user after a daemon crash or a restore', async () => {
    const daemon = await RunningDaemon.start(home)
    await home.ok('put', 'greeting', 'hello')
    await home.ok('backup', home.path('backup'))
    await daemon.stop('SIGKILL')
    assert.deepEqual(filesOfRoot(), [])

    symlinkSync(home.path('backup/manifest.json'), home.path('d/link'))
    await home.ok('restore', home.path('backup'), '--data', home.path('d'))
    assert.deepEqual(filesOfRoot(), [])
    assert.equal(lstatSync(home.path('backup/manifest.json')).uid, 0)

    writeFileSync(home.path('d/admin.key'), 'copied by root', { mode: 0o600 })
    await RunningDaemon.start(home)
    assert.equal(await home.ok('get', 'greeting'), 'hello')
    assert.deepEqual(filesOfRoot(), [])
  })

  it('a root-only network key file works, and the user still owns all data files afterwards', async () => {
    writeFileSync(home.path('fleet.key'), await home.ok('network-key'), { mode: 0o600 })
    const daemon = await RunningDaemon.start(home, ['--network-key', home.path('fleet.key')])
    assert.equal(await daemon.stop(), 0)
    assert.ok(existsSync(home.path('d/identity.key')))
    assert.deepEqual(filesOfRoot(), [])
  })

  it('an extra socket in a directory of root works, and the user still owns all data files afterwards', async () => {
    mkdirSync(home.path('of-root'), { mode: 0o700 })
    const socket = home.path('of-root/s')
    writeFileSync(
      home.path('extra.json'),
      JSON.stringify({ extraSockets: [{ path: socket, access: 'full' }] }),
    )
    const daemon = await RunningDaemon.start(home, ['--config', home.path('extra.json')])
    await home.ok('--socket', socket, 'put', 'k', 'v')
    assert.equal(await daemon.stop(), 0)
    assert.deepEqual(filesOfRoot(), [])
  })
})
