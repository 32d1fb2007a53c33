/** What `hearsay backup` copies, and what it tells the user. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { ended, useFileCommands } from '../../support/file-commands.ts'
import { printed } from '../../support/typing.ts'
import { snapshotOf } from '../restore/backups.ts'

describe('hearsay backup', () => {
  const { disk, hearsay, control } = useFileCommands()
  const content = (name: string): string => readFileSync(disk.at('backup', name), 'utf8')
  beforeEach(async () => {
    const { daemon } = control()
    const status = await daemon.status()
    daemon.status = async () => ({
      ...status,
      completeness: daemon.completenessNow,
      dataDir: disk.at(),
    })
    daemon.snapshot = () => snapshotOf(['a', null, 'b'], { items: 2, dots: 3, at: 0 })
  })

  it('says what it has copied, and warns if keys may be missing', async () => {
    control().daemon.completenessNow = { state: 'syncing' }
    assert.deepEqual(
      await hearsay('backup ~/backup'),
      ended(
        0,
        'this daemon is still syncing: missing keys may arrive soon',
        '2 values and 3 changes seen, as of 1970-01-01T00:00:00.000Z, are in ~/backup',
      ),
    )
    assert.deepEqual(disk.names('backup'), ['manifest.json', 'store'])
  })

  it('says which keys of a fleet it lacks', async () => {
    const { daemon } = control()
    const status = await daemon.status()
    daemon.status = async () => ({ ...status, cluster: { ...status.cluster, local: false } })
    const { err } = await hearsay('backup ~/backup')
    assert.match(err, /does not have the network key.*keep a copy of the key file\n$/)
  })

  it('prints the manifest with --json', async () => {
    assert.deepEqual(
      JSON.parse(printed(await hearsay('backup ~/backup --json'))),
      JSON.parse(content('manifest.json')),
    )
  })

  it('copies the private key with --with-identity, or nothing if it cannot read the key', async () => {
    assert.match(
      (await hearsay('backup ~/backup --with-identity')).err,
      /~\/identity.key cannot be read .* run this as the daemon's user/,
    )
    assert.deepEqual(disk.names(), [])
    writeFileSync(disk.at('identity.key'), 'a private key')
    await hearsay('backup ~/backup --with-identity')
    assert.equal(content('identity.key'), 'a private key')
  })
})
