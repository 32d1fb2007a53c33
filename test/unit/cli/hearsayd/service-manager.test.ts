/** Which messages systemd gets and when, and what the log says if they are lost. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'

import { ServiceManager } from '../../../../src/cli/hearsayd/service-manager.ts'
import { loadProgress } from '../../../../src/daemon/base/load-progress.ts'
import { CollectedLog } from '../../../harness/collected-log.ts'
import { NotifyShell } from '../../../harness/notify-shell.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { useStoppedTime } from '../../../harness/stopped-time.ts'

const WATCHED = { WATCHDOG_USEC: '3000000' }
const ALIVE = 'well | WATCHDOG=1'

describe('systemd notifications', () => {
  const replace = useReplacements()
  const { pass } = useStoppedTime(0)
  let shell: NotifyShell
  let log: CollectedLog
  let ailment: string | undefined

  beforeEach(() => {
    shell = new NotifyShell(replace)
    log = new CollectedLog()
    ailment = undefined
  })

  async function ready(env: NodeJS.ProcessEnv = WATCHED): Promise<ServiceManager> {
    const manager = ServiceManager.fromEnvironment({ NOTIFY_SOCKET: 'notify', ...env }, log.logger)!
    await manager.notifyReady(() => ailment ?? 'well')
    assert.deepEqual(shell.take(), ['well | READY=1'])
    return manager
  }

  async function heardIn(ms: number): Promise<string[]> {
    await pass(ms)
    await setImmediate()
    return shell.take()
  }

  const logged = () => log.text().match(/(?<="code":")\w+/g) ?? []

  it('are not sent without NOTIFY_SOCKET', () => {
    for (const env of [{}, { NOTIFY_SOCKET: '' }])
      assert.equal(ServiceManager.fromEnvironment(env, log.logger), undefined)
  })

  const cases: [what: string, NodeJS.ProcessEnv, everyMs: number, message: string][] = [
    ['the watchdog is enabled', WATCHED, 1_000, ALIVE],
    [
      'the watchdog is enabled and WATCHDOG_PID is empty',
      { ...WATCHED, WATCHDOG_PID: '' },
      1_000,
      ALIVE,
    ],
    [
      'the watchdog monitors this process',
      { ...WATCHED, WATCHDOG_PID: `${process.pid}` },
      1_000,
      ALIVE,
    ],
    [
      'the watchdog monitors a different process',
      { ...WATCHED, WATCHDOG_PID: `${process.pid + 1}` },
      60_000,
      'well',
    ],
    ['the watchdog is disabled', {}, 60_000, 'well'],
  ]
  for (const [what, env, everyMs, message] of cases) {
    it(`are sent every ${everyMs / 1000} s if ${what}`, async () => {
      await ready(env)
      assert.deepEqual(await heardIn(everyMs - 1), [])
      assert.deepEqual(await heardIn(1), [message])
      assert.deepEqual(logged(), [])
    })
  }

  it('report a health problem as a one-line status, and still ping the watchdog', async () => {
    await ready()
    ailment = 'disk\nfull'
    assert.deepEqual(await heardIn(1_000), ['disk full | WATCHDOG=1'])
    ailment = undefined
    assert.deepEqual(await heardIn(1_000), [ALIVE])
  })

  it('extend the start timeout once a minute while a store is read, and only then', async () => {
    const manager = ServiceManager.fromEnvironment({ NOTIFY_SOCKET: 'notify' }, log.logger)!
    for (let round = 0; round < 2; round++) {
      assert.deepEqual(await heardIn(60_000), [])
      loadProgress.publish(undefined)
      loadProgress.publish(undefined)
      assert.deepEqual(await heardIn(0), ['reading the store | EXTEND_TIMEOUT_USEC=900000000'])
    }
    await manager.notifyReady(() => 'well')
    await heardIn(60_000)
    loadProgress.publish(undefined)
    assert.deepEqual(await heardIn(0), [])
  })

  it('end when the daemon stops', async () => {
    await (await ready()).notifyStopping()
    ailment = 'the store is closed'
    assert.deepEqual(await heardIn(5_000), ['stopping | STOPPING=1'])
    assert.ok(shell.stdin.writableEnded, 'the shell still waits for messages')
    assert.deepEqual(logged(), [])
  })

  it('log one error for each series of failures', async () => {
    shell.exitCode = 1
    const manager = await ready()
    assert.deepEqual(logged(), ['NOTIFY_FAILED'])
    await heardIn(1_000)
    shell.exitCode = 0
    await heardIn(1_000)
    shell.exitCode = 1
    await manager.notifyStopping()
    assert.deepEqual(logged(), ['NOTIFY_FAILED', 'NOTIFY_FAILED'])
  })

  const losses = {
    exits: () => shell.emit('exit'),
    fails: () => shell.emit('error', new Error('EAGAIN')),
    'closes its input': () => shell.stdin.emit('error', new Error('EPIPE')),
  }
  for (const [what, lose] of Object.entries(losses)) {
    it(`are dropped without blocking if the hung notifier process ${what}`, async () => {
      const manager = await ready()
      shell.exitCode = undefined
      assert.deepEqual(await heardIn(5_000), [ALIVE])
      lose()
      await setImmediate()
      assert.deepEqual(logged(), ['NOTIFY_FAILED'])
      assert.deepEqual(await heardIn(5_000), [])
      await manager.notifyStopping()
    })
  }
})
