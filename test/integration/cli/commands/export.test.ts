/** What `hearsay export` writes, and what it tells the user. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { KeyCounter } from '../../../../src/cli/commands/export.ts'
import { formatNetworkKey, newNetworkKey } from '../../../../src/index.ts'
import { utf8 } from '../../../harness/control.ts'
import { clear, describeEachMap } from '../../../harness/each-map.ts'
import { EmbeddedCluster } from '../../../harness/embedded.ts'
import { ended } from '../../../harness/file-commands.ts'
import { expectSignalsReleased } from '../../../harness/hang-up.ts'
import { useReplacements } from '../../../harness/replacements.ts'
import { printed, typingAt } from '../../../harness/typing.ts'
import type { Shown } from '../../../harness/typing.ts'
import { until } from '../../../harness/waits.ts'
import { useWatchedDisk } from '../../../harness/watched-disk.ts'

describeEachMap('hearsay export', (served) => {
  const disk = useWatchedDisk()
  const replace = useReplacements()
  expectSignalsReleased()

  /** In a command and in its messages, `~` stands for the directory. */
  async function hearsay(line: string, { terminal = false } = {}): Promise<Shown> {
    const typing = typingAt(served.socketPath)
    const shown = await (terminal ? typing.onTerminal : typing)(line.replace('~', disk.at()))
    return { ...shown, err: shown.err.replaceAll(disk.at(), '~') }
  }

  beforeEach(async () => {
    await clear(served)
    for (const key of ['a', 'b']) await served.map.put(utf8(key), utf8('two\nlines'))
  })

  it('writes one line for each key, to standard output or to a file', async () => {
    const lines = printed(await hearsay('export'))
    assert.match(lines, /^\{"key":"a",.*\}\n\{"key":"b",.*\}\n$/)
    assert.deepEqual(await hearsay('export ~/file'), ended(0, 'exported 2 keys to ~/file'))
    assert.equal(readFileSync(disk.at('file'), 'utf8'), lines)
  })

  it('writes only the keys that match --prefix, even if their lines are very long', async () => {
    const keys = ['o', 'p"/1', 'p"/2', 'p"/\xff', 'p"0', `p"/${'\0'.repeat(1020)}`]
    for (const key of keys) {
      await served.map.put(Buffer.from(key, 'latin1'), utf8('x'.repeat(100_000)))
    }
    const all = printed(await hearsay('export')).split(/(?<=\n)/)
    assert.equal(printed(await hearsay('export --prefix p"/')), all.slice(3, 7).join(''))
    assert.deepEqual(
      await hearsay('export --prefix z ~/file'),
      ended(0, 'exported 0 keys to ~/file'),
    )
  })

  it('leaves no file on a full disk', async () => {
    disk.fail(/^appendFile/, 'ENOSPC')
    assert.deepEqual(
      await hearsay('export ~/file'),
      ended(1, '~/file: no space left on device (BAD_REQUEST)'),
    )
    assert.deepEqual(disk.names(), [])
  })

  it('waits for a daemon that is still syncing, unless it may be incomplete', async () => {
    replace(served.map, 'completeness', () => ({ state: 'syncing' }))
    const { code, out } = await hearsay('export --timeout 1ms')
    assert.deepEqual([code, out], [5, ''])
    assert.match((await hearsay('export --allow-incomplete')).err, /still syncing/)
  })

  it('shows its progress on a terminal, unless the exported data is printed to that terminal', async () => {
    assert.equal((await hearsay('export', { terminal: true })).err, '')
    const intoPipe = hearsay('export', { terminal: true })
    // The command has not asked the daemon yet, and its end restores the stream.
    process.stdout.isTTY = false
    assert.match((await intoPipe).err, /exporting \[=+\] 100% {2}2 keys/)
  })
})

describe('the key counter of hearsay export', () => {
  it('counts a key that spans several lines once', async () => {
    const line = (key: string, end = '') => `{"key":"${key}","members":[]${end}}\n`
    const more = line('a', ',"continued":true')
    const bytes = Buffer.from(line('a') + more + more + line('b'))
    for (const size of [1, 7, bytes.length]) {
      const counter = new KeyCounter()
      for (let at = 0; at < bytes.length; at += size) counter.add(bytes.subarray(at, at + size))
      assert.equal(counter.keys, 2)
    }
  })
})

describe('hearsay export of a key with two types', () => {
  const daemons = new EmbeddedCluster()
  after(() => daemons.end())

  it('fails and keeps the old file, unless it may leave the hidden type out', async () => {
    const networkKey = daemons.path('key')
    writeFileSync(networkKey, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    const [a, b] = [
      await daemons.start('a', { networkKey }),
      await daemons.start('b', { networkKey }),
    ]
    for (const key of ['k', 'other']) await a.put(utf8(key), utf8('shown'))
    await b.write([{ op: 'sadd', key: utf8('k'), member: utf8('hidden') }])
    await b.connect((await a.status()).addresses[0]!)
    await until(
      'both types have met',
      () => a.get(utf8('k'))?.siblings.length === 2 && a.completeness().state !== 'syncing',
    )
    const hearsay = typingAt(daemons.path('a', 'hearsay.sock'))
    const file = daemons.path('file')
    writeFileSync(file, 'yesterday')
    for (const line of [`export ${file}`, 'export --prefix k']) {
      const { code, err } = await hearsay(line)
      assert.match(err, /several types to k, .*--allow-incomplete/)
      assert.equal(code, 1)
    }
    assert.equal(readFileSync(file, 'utf8'), 'yesterday')
    assert.match((await hearsay('export --prefix o')).out, /^\{"key":"other"/)
    const { code, out } = await hearsay('export --allow-incomplete')
    assert.deepEqual([code, out.match(/shown|hidden/g)], [0, ['shown', 'shown']])
  })
})
