/** `hearsay append --journal` while a real journal is damaged, flushed or absent. `npm run campaign -- journal` mixes these. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import { numbered } from '../../harness/appended.ts'
import { Home } from '../../harness/cli.ts'
import { until } from '../../harness/daemons.ts'
import { untilSaid, useJournalRig } from '../../harness/journal-rig.ts'

const FEW_FIELDS = '--output-fields=PRIORITY'

/** The boot and the number. The entry at the edge of a damaged page may have lost the rest of its cursor. */
const placeOf = (entry: Record<string, string>): string =>
  entry['__CURSOR']!.replace(/^s=\w+;|;m=.*/g, '')

describe('append --journal, with a faulty journal', () => {
  const rig = useJournalRig({ isVolatile: true })

  /** Leaves a position in a persistent journal. */
  async function storeFirstEntry(filters = ''): Promise<void> {
    rig.journal.persist()
    await rig.journal.log('app', ['first'])
    rig.start(filters)
    await rig.consume('first')
  }

  async function logIntoOwnFile(messages: string[]): Promise<string> {
    rig.journal.journalctl('--rotate')
    await rig.journal.log('app', messages)
    rig.journal.journalctl('--rotate')
    const files = rig.journal.archivedFiles()
    return files.find((file) => readFileSync(file).includes(`MESSAGE=${messages[0]}`))!
  }

  for (const filters of ['', '-t app'])
    it(`stores what follows a damaged page, and counts the rest (filters: ${filters || 'none'})`, async () => {
      const { journal } = rig
      await storeFirstEntry(filters)
      await rig.stop()
      const messages = numbered(1_000, 0, 'entry-')
      await journal.log('app', messages)
      const written = journal.entries().filter((one) => one['MESSAGE']!.startsWith('entry-'))
      await journal.shutDown('SIGKILL')
      await journal.boot('-1d')
      await journal.log('app', ['next'])
      const listShown = (): string[] =>
        journal
          .archivedFiles()
          .flatMap((file) => journal.entries(`--file=${file}`))
          .map(placeOf)
      // A page with an index of the file hides the rest from every reader.
      const torn = [150, 200, 250, 300, 450, 500].find((n) => {
        const mend = journal.tearPageOf(`entry-${n}`)
        return listShown().length > 950 || mend()
      })
      assert.notEqual(torn, undefined)
      rig.start(`${filters} ${FEW_FIELDS}`.trim())
      await rig.consume('next')
      const shown = new Set(listShown())
      const stored = rig.consumed['out/']!.map(placeOf)
      const missing = written.filter((one) => !stored.includes(placeOf(one)))
      const gaps = await rig.gaps()
      assert.equal(new Set(stored).size, stored.length)
      assert.ok(missing.length > 0)
      for (const entry of missing) {
        const ms = Number(entry['__REALTIME_TIMESTAMP']) / 1000
        assert.ok(gaps.some(({ from, to }) => from <= ms && ms <= to))
      }
      if (filters !== '') return
      assert.deepEqual(
        missing.filter((one) => shown.has(placeOf(one))),
        [],
      )
      assert.equal(
        gaps.reduce((sum, { count }) => sum + count!, 0),
        missing.length,
      )
    })

  it('reports a match that a damaged index hides without an error', async () => {
    const { journal } = rig
    await storeFirstEntry('-t app -t hidden')
    await rig.stop()
    await journal.log('hidden', ['lost'])
    const [lost] = journal.entries('MESSAGE=lost')
    await journal.shutDown('SIGKILL')
    await journal.boot()
    await journal.log('app', ['next'])
    journal.dropFromIndex('SYSLOG_IDENTIFIER=hidden')
    assert.deepEqual(journal.entries('-t', 'hidden'), [])
    rig.start('-t app -t hidden')
    await rig.consume('next')
    const ms = Number(lost!['__REALTIME_TIMESTAMP']) / 1000
    assert.ok((await rig.gaps()).some(({ from, to }) => from <= ms && ms <= to))
  })

  it('reports the end of a boot that is damaged in a file which the next boot has continued', async () => {
    const { journal } = rig
    await storeFirstEntry()
    await rig.stop()
    await journal.log('app', numbered(100, 0, 'entry-'))
    await journal.logAsUser(1000, ['user'])
    await journal.log('app', ['end'])
    const [end] = journal.entries('MESSAGE=end')
    await journal.shutDown()
    await journal.boot()
    await journal.log('app', numbered(100, 0, 'later-'))
    journal.journalctl('--rotate')
    journal.tearPageOf('end')
    await journal.log('app', ['next'])
    rig.start()
    await rig.consume('next')
    const ms = Number(end!['__REALTIME_TIMESTAMP']) / 1000
    const isStored = rig.consumed['out/']!.some((one) => one['__CURSOR'] === end!['__CURSOR'])
    assert.ok(isStored || (await rig.gaps()).some(({ from, to }) => from <= ms && ms <= to))
  })

  it('stores the entries of units that match a pattern only later', async () => {
    await untilSaid(rig.start('--unit pump@*'), /no unit of the filters has logged yet/)
    await rig.journal.logAbout('pump@1.service', 'a')
    await rig.consume('a')
    await rig.journal.logAbout('valve.service', 'other')
    await rig.journal.logAbout('pump@2.service', 'b')
    assert.deepEqual(await rig.consume('b'), ['a', 'b'])
  })

  it('stores each entry once, and reports no gap, while journald moves entries from /run to /var', async () => {
    const { journal } = rig
    const { child } = rig.start(FEW_FIELDS)
    const all: string[] = []
    const log = (name: string): Promise<void> => {
      const messages = ['again', 'again', ...numbered(20, 0, `${name}-`), 'again', name]
      all.push(...messages)
      return journal.log('app', messages)
    }
    await log('volatile')
    await rig.consume('volatile')
    journal.persist()
    await log('persistent')
    await rig.consume('persistent')
    for (const reader of ['follows', 'lags', 'sleeps']) {
      if (reader === 'sleeps') child.kill('SIGSTOP')
      journal.fillDisk()
      await log(`full-${reader}`)
      if (reader !== 'sleeps') await rig.consume(`full-${reader}`)
      if (reader === 'lags') child.kill('SIGSTOP')
      await log(`later-${reader}`)
      journal.freeDisk()
      await log(`free-${reader}`)
      child.kill('SIGCONT')
      assert.deepEqual(await rig.consume(`free-${reader}`), all)
    }
    assert.deepEqual(await rig.gaps(), [])
  })

  it('stores the files that return, in the middle and at the end of a boot, and withdraws their gap', async () => {
    const { journal } = rig
    await storeFirstEntry()
    await rig.stop()
    const middle = await logIntoOwnFile(['middle-1', 'middle-2'])
    await logIntoOwnFile(['between'])
    const end = await logIntoOwnFile(['end'])
    await journal.shutDown('SIGKILL')
    await journal.boot()
    await journal.log('app', ['next'])
    const bringBack = journal.hide([middle, end])
    rig.start()
    assert.deepEqual(await rig.consume('next'), ['first', 'between', 'next'])
    assert.ok((await rig.gaps()).some(({ count = 0 }) => count >= 2))
    await rig.stop()
    rig.start()
    await journal.log('app', ['running'])
    await rig.consume('running')
    bringBack()
    await rig.consume('middle-2')
    const stored = await rig.consume('end')
    assert.deepEqual(stored.slice(4).toSorted(), ['end', 'middle-1', 'middle-2'])
    await until('no gap', async () => (await rig.gaps()).length === 0)
  })

  it('names a leaf with a gap on its hub: in leaves, doctor and the metrics', async () => {
    const hub = rig.daemon
    const { ticket } = await hub.client.invite({ name: 'pump-1', leaf: true, ownMap: true })
    rig.daemon = await rig.fleet().start({ name: 'pump-1', settings: { join: ticket } })
    rig.mapName = 'own'
    await rig.untilReady()
    await storeFirstEntry()
    await rig.stop()
    rig.journal.hide([await logIntoOwnFile(numbered(100, 0, 'lost-'))])
    await rig.journal.log('app', ['kept'])
    rig.start()
    await until('the report', async () => (await hub.client.leaves({ problems: true })).leaves[0])
    const home = new Home()
    rig.fleet().onClose(() => home.close())
    const ask = (line: string) => home.hearsay('--socket', hub.socket, ...line.split(' '))
    const gap = /10\d between 20\S+Z and 20\S+Z/.source
    assert.match((await ask('leaves --problems')).out, new RegExp(`pump-1: entries .*${gap}`))
    const doctor = await ask('doctor')
    assert.deepEqual([doctor.code, /pump-1: entries of its journal/.test(doctor.out)], [1, true])
    assert.match((await ask('metrics')).out, /^hearsay_leaf_problem\{name="pump-1".*journal-gap/m)
    await until('the list', async () =>
      new RegExp(gap).test((await ask('--map pump-1 doctor')).out),
    )
  })

  it('reports an entry that is too large for the map as a gap', async () => {
    await storeFirstEntry()
    const input = `MESSAGE=large\n${numbered(10, 60_000, 'PART')
      .map((text) => `PART=${text}\n`)
      .join('')}`
    execFileSync(...rig.journal.wrap('logger', '--journald'), { input })
    await rig.journal.log('app', ['small'])
    await rig.consume('small')
    await until('the gap', async () => (await rig.gaps())[0]?.count === 1)
  })

  it('needs no --boot=all, which systemd 239 lacks, and refuses an older systemd by its version', async () => {
    const { dir } = rig.fleet()
    const script = `#!/bin/sh
      case "$*" in *--version*) exec echo "systemd $VERSION" ;; *--boot=all*) exit 1 ;; esac
      PATH=\${PATH#*:} exec journalctl "$@"`
    writeFileSync(path.join(dir, 'journalctl'), script, { mode: 0o755 })
    const startWith = (VERSION: string) =>
      rig.start('', 'out/', 'pipe', { PATH: `${dir}:${process.env['PATH']}`, VERSION })
    const refused = startWith('219')
    assert.equal(await refused.code, 1)
    assert.match(refused.err, /is of systemd 219, and --journal needs 236/)
    startWith('239')
    await rig.journal.log('app', ['a'])
    assert.deepEqual(await rig.consume('a'), ['a'])
  })
})
