/**
 * Data that a release has stored still opens: see `record.ts`. Do not weaken a line here that fails: the change that it
 * found breaks a store that somebody has.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { cpSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import { resolveConfig } from '../../../src/config/resolve.ts'
import { clockMovedBy, PROJECT_ROOT, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { InProcessHome } from '../../harness/in-process.ts'
import { VERSIONS } from './releases.ts'
import { exported, privateCopy, values, withoutWriter } from './stored.ts'

const RELEASES = path.join(PROJECT_ROOT, 'test/compat/released')
const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS

for (const version of VERSIONS)
  describe(`compatibility with release ${version}:`, () => describeRelease(version))

function describeRelease(version: string): void {
  const fleet = useFleet()
  const networkKey = (): string => privateCopy(kept('fleet.key'), fleet().dir)
  const kept = (name: string): string => path.join(RELEASES, version, name)
  const map = readFileSync(kept('map.jsonl'), 'utf8')
  const recordedAt = Number(/"ms":(\d+)/.exec(map)![1])
  /**
   * A daemon whose clock shows a time after the recording. Stored data ages: when a counter's tombstone expires, an export
   * shows another dot for it. With the real clock, the results would depend on the day of the run.
   */
  const daemonAfter = (ageMs: number): Promise<TestDaemon> => {
    const clock = path.join(fleet().dir, 'clock')
    writeFileSync(clock, String(recordedAt + ageMs - Date.now()))
    return fleet().create({ settings: { networkKey: networkKey() }, wrap: clockMovedBy(clock) })
  }

  it('its configuration file is accepted', () => {
    const config = resolveConfig({ file: kept('default.yaml') })
    assert.equal(config.repair.interval, 5_000)
  })

  it('its data directory opens completely, with the same peer id, and its keys accept new TTLs', async () => {
    const daemon = await daemonAfter(HOUR_MS)
    cpSync(kept('data'), daemon.data, { recursive: true })
    await daemon.start()
    assert.equal(await exported(daemon.client), map)
    assert.equal((await daemon.client.status()).store.loss, undefined)
    const writers = [...map.matchAll(/"writer":"(12D3\w+)"/g)].map(([, writer]) => writer)
    assert.deepEqual(new Set(writers), new Set([daemon.peerId]))

    const expiresAt = Date.UTC(2300, 0, 1)
    for await (const { key } of await daemon.client.list({})) {
      await daemon.client.batch([{ op: 'expire', key, expiresAt }])
    }
    await daemon.restart()
    assert.equal((await daemon.client.status()).format?.active, 2)
    assert.deepEqual(values(await exported(daemon.client)), values(map, expiresAt))
  })

  it('its data directory has the same values ten years later', async () => {
    const daemon = await daemonAfter(10 * YEAR_MS)
    cpSync(kept('data'), daemon.data, { recursive: true })
    await daemon.start()
    assert.deepEqual(values(await exported(daemon.client)), values(map))
  })

  it('its backup is restored completely, and is not changed', async () => {
    const before = filesOf(kept('backup'))
    const daemon = await daemonAfter(HOUR_MS)
    const home = new InProcessHome()
    try {
      await home.ok('restore', kept('backup'), '--data', daemon.data)
    } finally {
      await home.close()
    }
    await daemon.start()
    assert.equal(withoutWriter(await exported(daemon.client)), withoutWriter(map))
    // It may be on a read-only medium, and must be usable again.
    assert.deepEqual(filesOf(kept('backup')), before)
  })

  it('its export is imported completely', async () => {
    const daemon = await fleet().embed()
    const home = new InProcessHome()
    try {
      await home.ok('--socket', daemon.socket, 'import', kept('map.jsonl'))
    } finally {
      await home.close()
    }
    assert.deepEqual(values(await exported(daemon.client)), values(map))
  })
}

const hashOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

function filesOf(directory: string): Map<string, string> {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const files = names.sort().filter((name) => statSync(path.join(directory, name)).isFile())
  return new Map(files.map((name) => [name, hashOf(readFileSync(path.join(directory, name)))]))
}
