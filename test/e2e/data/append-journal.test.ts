/** `hearsay append --journal` with a real journald and a real journalctl. */
import assert from 'node:assert/strict'

import { numbered } from '../../harness/appended.ts'
import { until } from '../../harness/daemons.ts'
import { untilSaid, useJournalRig } from '../../harness/journal-rig.ts'

describe('append --journal', () => {
  const rig = useJournalRig({ hasNamespace: true })

  it('stores each entry once and whole, across kills of itself and the daemon, and a full map', async () => {
    const messages = [`long ${'x'.repeat(5_000)}`, ...numbered(4_000)]
    await rig.journal.log('app', messages.slice(0, 3_000))
    await untilSaid(rig.start(), /waiting for room/)
    await rig.stop('SIGTERM')
    await rig.journal.log('app', messages.slice(3_000))
    for (const last of ['1200', '2400']) {
      rig.start()
      await rig.consume(last)
      await rig.stop()
    }
    const run = rig.start('', 'out/ --retry-timeout 1h')
    await rig.daemon.kill()
    await rig.daemon.start()
    assert.deepEqual(await rig.consume('3999'), messages)
    assert.doesNotMatch(run.err, /dropped|no position/)
  })

  it('stores the rest of a boot, and boots that it has missed, also if their clocks were behind', async () => {
    rig.start()
    await rig.journal.log('app', ['a'])
    await rig.consume('a')
    await rig.stop()
    await rig.journal.log('app', ['b'])
    for (const [message, signal, offset] of [
      ['c', 'SIGKILL', '-1d'],
      ['d', 'SIGTERM', '-1d'],
      ['e', 'SIGKILL', '-2d'],
    ] as const) {
      await rig.journal.shutDown(signal)
      await rig.journal.boot(offset)
      await rig.journal.log('app', [message])
    }
    rig.start()
    await rig.consume('e')
    await rig.stop()
    await rig.journal.log('app', ['f'])
    const run = rig.start()
    assert.deepEqual(await rig.consume('f'), ['a', 'b', 'c', 'd', 'e', 'f'])
    assert.doesNotMatch(run.err, /dropped/)
    const all = rig.journal.journalctl('--output=json').trim().split('\n')
    assert.equal(rig.consumed['out/']!.length, all.length)
  })

  it('keeps a position for each prefix and set of filters, and shares it between equal runs', async () => {
    const startAll = (): void => {
      rig.start('-t app')
      rig.start('--identifier=app')
      rig.start('MESSAGE=x + MESSAGE=y')
      rig.start('--grep ^[xy]$ --output-fields PRIORITY', 'other/')
    }
    startAll()
    await rig.journal.log('noise', ['x'])
    await rig.journal.log('app', numbered(1_500))
    await rig.consume('1499')
    await Promise.all([rig.consume('x'), rig.consume('x', 'other/')])
    assert.deepEqual(
      rig.running.map(({ child }) => child.exitCode),
      [null, null, null, null],
    )
    await rig.stop()
    await rig.journal.log('noise', ['y'])
    await rig.journal.log('app', ['last'])
    await rig.journal.shutDown()
    await rig.journal.boot()
    startAll()
    await Promise.all([rig.consume('y'), rig.consume('y', 'other/')])
    assert.deepEqual(await rig.consume('last'), [...numbered(1_500), 'last'])
    assert.equal(rig.consumed['out/']!.length, 1_503)
    assert.deepEqual(
      rig.consumed['other/']!.map((one) => [one['MESSAGE'], one['_UID']]),
      [
        ['x', undefined],
        ['y', undefined],
      ],
    )
  })

  it('applies --since only to its first run, also if that has stored no entry', async () => {
    await rig.journal.log('app', ['earlier boot'])
    await rig.journal.shutDown()
    await rig.journal.boot()
    await rig.journal.log('app', ['before'])
    await rig.journal.log('noise', ['other'])
    rig.start('-t app --since now')
    await until('the position', async () => (await rig.map.count()).count === 1)
    await rig.stop()
    await rig.journal.log('app', ['between'])
    rig.start('-t app --since now')
    assert.deepEqual(await rig.consume('between'), ['between'])
  })

  it('says when the journal has dropped entries between two runs, or a whole boot', async () => {
    rig.start()
    await rig.journal.log('app', ['a'])
    await rig.consume('a')
    await rig.stop()
    await rig.journal.log('app', numbered(100))
    rig.journal.vacuum()
    await rig.journal.log('app', ['b'])
    const second = rig.start()
    await rig.consume('b')
    await untilSaid(second, /dropped entries that were not read: 10\d between 20/)
    await rig.stop()
    await rig.journal.shutDown()
    await rig.journal.boot()
    rig.journal.vacuum()
    await rig.journal.log('app', ['c'])
    const third = rig.start()
    assert.deepEqual(await rig.consume('c'), ['a', 'b', 'c'])
    await untilSaid(third, /dropped the boot \w+: what it had after 20/)
  })

  it('says so also if it had stored no entry of that boot', async () => {
    rig.start('-t app')
    await until('the position', async () => (await rig.map.count()).count === 1)
    await rig.stop()
    await rig.journal.log('app', ['lost'])
    rig.journal.vacuum()
    await rig.journal.log('app', ['kept'])
    const run = rig.start('-t app')
    assert.deepEqual(await rig.consume('kept'), ['kept'])
    await untilSaid(run, /dropped entries that were not read: .*; some may have passed the filters/)
  })

  for (const filters of ['', '-t app'])
    it(`says when the journal drops entries while the map is full (filters: ${filters || 'none'})`, async () => {
      await rig.journal.log('app', numbered(6_000))
      const run = rig.start(filters)
      await untilSaid(run, /waiting for room/)
      rig.journal.vacuum()
      await rig.journal.log('app', ['last'])
      const messages = await rig.consume('last')
      assert.deepEqual(messages, [...numbered(messages.length - 1), 'last'])
      assert.ok(messages.length < 6_000)
      await untilSaid(run, /dropped entries that were not read: [\d,]+ between/)
    })

  it('does not store its own log, or that of the unit', async () => {
    const own = await rig.journal.stream('own')
    rig.start('', 'out/ --json', ['ignore', own, own])
    await rig.journal.log('hearsay-append', ['of another instance'])
    for (const message of ['a', 'b', 'c']) {
      await rig.journal.log('app', [message])
      await rig.consume(message)
    }
    assert.match(rig.journal.journalctl('--identifier=own'), /no position[^]*"stored"/)
    const identifiers = new Set(rig.consumed['out/']!.map((one) => one['SYSLOG_IDENTIFIER']))
    assert.deepEqual([identifiers.has('own'), identifiers.has('hearsay-append')], [false, false])
  })

  it('exits with 1 and the words of journalctl if that fails, and leaves no position', async () => {
    const run = rig.start('--priority loud')
    assert.equal(await run.code, 1)
    assert.match(run.err, /loud[^]*journalctl has ended with code 1 \(JOURNAL_FAILED\)/)
    assert.deepEqual((await rig.map.status()).appenders ?? [], [])
  })
})
