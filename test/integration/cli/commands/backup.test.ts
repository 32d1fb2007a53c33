/** What `hearsay backup` copies, and what it tells the user. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import type { BackupManifest, Status } from '../../../../src/api/daemon.ts'
import { utf8 } from '../../../harness/control.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { useFileCommands } from '../../../harness/file-commands.ts'
import { printed } from '../../../harness/typing.ts'

describeEachMap('hearsay backup', (served) => {
  const { disk, hearsay, replace, setCompleteness } = useFileCommands(served)
  const backUp = (flags = '') => hearsay(`--map ${served.map.name} backup ~/backup${flags}`)
  const content = (name: string): string => readFileSync(disk.at('backup', name), 'utf8')

  /** The manifest file of a named map lists it in `maps`. The output of --json also has its fields. */
  function manifest(): BackupManifest {
    const file = JSON.parse(content('manifest.json')) as BackupManifest & {
      maps?: BackupManifest[]
    }
    return { ...file.maps?.[0], ...file }
  }

  async function changeStatus(changes: Partial<Status>): Promise<void> {
    const status = await served.map.status()
    replace(served.map, 'status', () => Promise.resolve({ ...status, ...changes }))
  }

  it('reports what it copied, and warns if keys may be missing', async () => {
    for (const key of ['a', 'b', 'a']) await served.map.put(utf8(key), utf8('v'))
    const { dots } = (await served.map.status()).digest
    await changeStatus({ completeness: { state: 'syncing' } })
    const { code, out, err } = await backUp(' --allow-incomplete')
    const asOf = new Date(manifest().at).toISOString()
    const inMap = served.map.name === 'default' ? '' : ` in the map ${served.map.name}`
    assert.deepEqual(
      [code, out, ...err.split('\n').slice(0, 2)],
      [
        0,
        '',
        'hearsay: this daemon is still syncing: missing keys may arrive soon',
        `hearsay: 2 values and ${dots} changes seen${inMap}, as of ${asOf}, are in ~/backup`,
      ],
    )
    const { roster, leaf } = await served.map.status()
    const ofMember = roster !== undefined && leaf === undefined ? ['roster.json'] : []
    assert.deepEqual(disk.names('backup'), ['manifest.json', ...ofMember, 'store'])
  })

  it('writes nothing during the first sync', async () => {
    setCompleteness({ state: 'syncing' })
    const { code, err } = await backUp(' --timeout 1ms')
    assert.equal(code, 5)
    assert.match(err, /still copying the map .*--allow-incomplete/)
    assert.equal(existsSync(disk.at('backup')), false)
  })

  it('reminds only full cluster members to back up the network key', async () => {
    const { cluster } = await served.map.status()
    const { err } = await backUp()
    assert.equal(
      /does not have the network key.*keep a copy of the key file\n/.test(err),
      !cluster.local && served.map.role === 'member',
      err,
    )
  })

  it('prints the manifest with --json', async () => {
    assert.deepEqual(JSON.parse(printed(await backUp(' --json'))), manifest())
  })

  it('copies the private key with --with-identity', async () => {
    const { dataDir } = await served.daemon.status()
    await backUp(' --with-identity')
    assert.equal(content('identity.key'), readFileSync(path.join(dataDir, 'identity.key'), 'utf8'))
  })

  it('copies nothing with --with-identity if it cannot read the private key', async () => {
    await changeStatus({ dataDir: disk.at() })
    assert.match(
      (await backUp(' --with-identity')).err,
      /~\/identity.key cannot be read .* run this as the daemon's user/,
    )
    assert.deepEqual(disk.names(), [])
  })
})
