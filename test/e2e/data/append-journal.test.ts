/** `hearsay append --journal` with a real journald and a real journalctl. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcess, StdioOptions } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'

import type { ControlClient } from '../../../src/control/client/client.ts'
import { appended, numbered } from '../../harness/appended.ts'
import { bytes, PROJECT_ROOT, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { Journal, NAMESPACE } from '../../harness/journal.ts'

interface Running {
  child: ChildProcess
  err: string
  code: Promise<unknown>
}

describe('append --journal', function () {
  this.timeout(120_000)
  const fleet = useFleet()
  let journal: Journal
  let daemon: TestDaemon
  let map: ControlClient
  let running: Running[]
  /** What `consume` has taken, by prefix. */
  let consumed: Record<string, Record<string, string>[]>

  before(function () {
    if (process.getuid?.() !== 0) this.skip()
  })
  beforeEach(async () => {
    running = []
    consumed = {}
    journal = new Journal(path.join(fleet().dir, 'journal'))
    fleet().onClose(() => stop().then(() => journal.shutDown('SIGKILL')))
    const settings = { networkKey: fleet().networkKey().file, first: true }
    ;[daemon] = await Promise.all([fleet().start({ settings }), journal.boot()])
    await daemon.client.initRoster()
    await daemon.client.createMap({ name: 'logs', bytesMax: 2 ** 20 })
    map = daemon.client.map('logs')
    await until('the map', () =>
      map.ready().then(
        ({ ready }) => ready,
        () => false,
      ),
    )
  })

  function start(filters = '', own = 'out/', stdio: StdioOptions = 'pipe'): Running {
    const words = `--map logs append ${own} --journal -- ${NAMESPACE} ${filters}`.trim().split(' ')
    const hearsay = [process.execPath, path.join(PROJECT_ROOT, 'bin/hearsay')]
    const child = spawn(...journal.wrap(...hearsay, '--socket', daemon.socket, ...words), { stdio })
    const run = { child, err: '', code: once(child, 'close').then(([code]) => code as unknown) }
    child.stderr?.on('data', (chunk: Buffer) => (run.err += String(chunk)))
    running.push(run)
    return run
  }

  async function stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    for (const { child, code } of running.splice(0)) {
      child.kill(signal)
      await code
    }
  }

  /** Takes entries as `forward` does, until one has the message `last`. Returns all messages of `app` so far. */
  async function consume(last: string, prefix = 'out/'): Promise<string[]> {
    const all = (consumed[prefix] ??= [])
    const take = async (): Promise<boolean> => {
      const batch = await appended(map, prefix)
      if (batch.length > 0)
        await map.batch(batch.map(({ key }) => ({ op: 'delete', key: bytes(key) })))
      all.push(...batch.map(({ value }) => JSON.parse(value) as Record<string, string>))
      return all.some((entry) => entry['MESSAGE'] === last)
    }
    await until(`the entry ${last}`, take, {
      onFailure: () => running.map(({ err }) => err).join(''),
    })
    return all.filter((one) => one['SYSLOG_IDENTIFIER'] === 'app').map((one) => one['MESSAGE']!)
  }

  const untilSaid = (run: Running, text: RegExp) =>
    until(String(text), () => text.test(run.err), { onFailure: () => run.err })

  it('stores each entry once and whole, across kills of itself and the daemon, and a full map', async () => {
    const messages = [`long ${'x'.repeat(5_000)}`, ...numbered(4_000)]
    await journal.log('app', messages.slice(0, 3_000))
    await untilSaid(start(), /waiting for room/)
    await stop('SIGTERM')
    await journal.log('app', messages.slice(3_000))
    for (const last of ['1200', '2400']) {
      start()
      await consume(last)
      await stop()
    }
    const run = start('', 'out/ --retry-timeout 1h')
    await daemon.kill()
    await daemon.start()
    assert.deepEqual(await consume('3999'), messages)
    assert.doesNotMatch(run.err, /dropped|no position/)
  })

  it('stores the rest of a boot, and boots that it has missed, also if their clocks were behind', async () => {
    start()
    await journal.log('app', ['a'])
    await consume('a')
    await stop()
    await journal.log('app', ['b'])
    for (const [message, signal, offset] of [
      ['c', 'SIGKILL', '-1d'],
      ['d', 'SIGTERM', '-1d'],
      ['e', 'SIGKILL', '-2d'],
    ] as const) {
      await journal.shutDown(signal)
      await journal.boot(offset)
      await journal.log('app', [message])
    }
    start()
    await consume('e')
    await stop()
    await journal.log('app', ['f'])
    const run = start()
    assert.deepEqual(await consume('f'), ['a', 'b', 'c', 'd', 'e', 'f'])
    assert.doesNotMatch(run.err, /dropped/)
    const all = journal.journalctl('--output=json').trim().split('\n')
    assert.equal(consumed['out/']!.length, all.length)
  })

  it('keeps a position for each prefix and set of filters, and shares it between equal runs', async () => {
    const startAll = (): void => {
      start('-t app')
      start('--identifier=app')
      start('MESSAGE=x + MESSAGE=y')
      start('--grep ^[xy]$ --output-fields PRIORITY', 'other/')
    }
    startAll()
    await journal.log('noise', ['x'])
    await journal.log('app', numbered(1_500))
    await consume('1499')
    await Promise.all([consume('x'), consume('x', 'other/')])
    assert.deepEqual(
      running.map(({ child }) => child.exitCode),
      [null, null, null, null],
    )
    await stop()
    await journal.log('noise', ['y'])
    await journal.log('app', ['last'])
    await journal.shutDown()
    await journal.boot()
    startAll()
    await Promise.all([consume('y'), consume('y', 'other/')])
    assert.deepEqual(await consume('last'), [...numbered(1_500), 'last'])
    assert.equal(consumed['out/']!.length, 1_503)
    assert.deepEqual(
      consumed['other/']!.map((one) => [one['MESSAGE'], one['_UID']]),
      [
        ['x', undefined],
        ['y', undefined],
      ],
    )
  })

  it('applies --since only to its first run, also if that has stored no entry', async () => {
    await journal.log('app', ['earlier boot'])
    await journal.shutDown()
    await journal.boot()
    await journal.log('app', ['before'])
    await journal.log('noise', ['other'])
    start('-t app --since now')
    await until('the position', async () => (await map.count()).count === 1)
    await stop()
    await journal.log('app', ['between'])
    start('-t app --since now')
    assert.deepEqual(await consume('between'), ['between'])
  })

  it('says when the journal has dropped entries between two runs, or a whole boot', async () => {
    start()
    await journal.log('app', ['a'])
    await consume('a')
    await stop()
    await journal.log('app', numbered(100))
    journal.vacuum()
    await journal.log('app', ['b'])
    const second = start()
    await consume('b')
    await untilSaid(second, /dropped entries that were not read: 10\d between 20/)
    await stop()
    await journal.shutDown()
    await journal.boot()
    journal.vacuum()
    await journal.log('app', ['c'])
    const third = start()
    assert.deepEqual(await consume('c'), ['a', 'b', 'c'])
    await untilSaid(third, /dropped the boot \w+: what it had after 20/)
  })

  it('says so also if it had stored no entry of that boot', async () => {
    start('-t app')
    await until('the position', async () => (await map.count()).count === 1)
    await stop()
    await journal.log('app', ['lost'])
    journal.vacuum()
    await journal.log('app', ['kept'])
    const run = start('-t app')
    assert.deepEqual(await consume('kept'), ['kept'])
    await untilSaid(run, /dropped entries that were not read: .*; some may have passed the filters/)
  })

  for (const filters of ['', '-t app'])
    it(`says when the journal drops entries while the map is full (filters: ${filters || 'none'})`, async () => {
      await journal.log('app', numbered(6_000))
      const run = start(filters)
      await untilSaid(run, /waiting for room/)
      journal.vacuum()
      await journal.log('app', ['last'])
      const messages = await consume('last')
      assert.deepEqual(messages, [...numbered(messages.length - 1), 'last'])
      assert.ok(messages.length < 6_000)
      await untilSaid(run, /dropped entries that were not read: [\d,]+ between/)
    })

  it('does not store its own log, or that of the unit', async () => {
    const own = await journal.stream('own')
    start('', 'out/ --json', ['ignore', own, own])
    await journal.log('hearsay-append', ['of another instance'])
    for (const message of ['a', 'b', 'c']) {
      await journal.log('app', [message])
      await consume(message)
    }
    assert.match(journal.journalctl('--identifier=own'), /no position[^]*"stored"/)
    const identifiers = new Set(consumed['out/']!.map((one) => one['SYSLOG_IDENTIFIER']))
    assert.deepEqual([identifiers.has('own'), identifiers.has('hearsay-append')], [false, false])
  })

  it('exits with 1 and the words of journalctl if that fails', async () => {
    const run = start('--priority loud')
    assert.equal(await run.code, 1)
    assert.match(run.err, /loud[^]*journalctl has ended with code 1 \(JOURNAL_FAILED\)/)
  })
})
