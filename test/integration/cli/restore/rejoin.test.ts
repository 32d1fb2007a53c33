/** `hearsay restore --data` makes a backup the store of a data directory. */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { writeBackup } from '../../../../src/store/backup-writer.ts'
import { openDataDirectory } from '../../../../src/store/data-dir.ts'
import { openLevelStore } from '../../../../src/store/level-store.ts'
import { contentOf, put } from '../../contract/store-model.ts'
import { manifestOf, sent } from '../../../unit/store/snapshots.ts'
import { describeOneMap } from '../../../harness/each-map.ts'
import { ended, useFileCommands } from '../../../harness/file-commands.ts'
import { hangUp } from '../../../harness/hang-up.ts'
import { printed } from '../../../harness/typing.ts'

const RESTORE = 'restore ~/backup --data ~/data'
const DONE = ended(
  0,
  '~/data now has the backup of 1970-01-01T00:00:00.005Z, 2 values. Start hearsayd with the key file of its fleet (--network-key): its peers send what was written since, and it deletes what they have deleted since',
)
const IDENTITY = Buffer.from(privateKeyToProtobuf(await generateKeyPair('Ed25519')))

describeOneMap('hearsay restore into a data directory', (served) => {
  const { disk, hearsay } = useFileCommands(served)
  const { puts: records } = put(['a', '1'], ['b', '2'])
  const backUp = (identity?: Uint8Array, manifest = manifestOf(records)) =>
    writeBackup(
      disk.at('backup'),
      [sent({ records }, { manifest })],
      identity && { 'identity.key': identity },
    )
  const identityNow = (): Buffer => readFileSync(disk.at('data/identity.key'))

  const { HEARSAY_DATA } = process.env
  afterEach(() => {
    if (HEARSAY_DATA === undefined) delete process.env['HEARSAY_DATA']
    else process.env['HEARSAY_DATA'] = HEARSAY_DATA
  })

  it('restores the records, but not the private key', async () => {
    await backUp(IDENTITY)
    assert.deepEqual(await hearsay(RESTORE), DONE)
    assert.notDeepEqual(identityNow(), IDENTITY)
    const data = await openDataDirectory(disk.at('data'))
    assert.deepEqual(Object.fromEntries(await contentOf(data.store)), { a: '1', b: '2' })
    await data.close()
  })

  it('keeps every store that it has set aside', async () => {
    await backUp()
    for (const value of ['first', 'second']) {
      const data = await openDataDirectory(disk.at('data'))
      await data.store.commit(put(['only here', value]), { sync: true })
      await data.close()
      assert.equal((await hearsay(RESTORE)).code, 0)
    }
    const kept = []
    for (const name of ['store.replaced', 'store.replaced.2']) {
      const store = await openLevelStore(disk.at(`data/${name}`))
      kept.push(Object.fromEntries(await contentOf(store))['only here'])
      await store.close()
    }
    assert.deepEqual(kept, ['first', 'second'])
  })

  it('does not ask for a network key file if the backed-up daemon had none', async () => {
    await backUp(undefined, { ...manifestOf(records), cluster: '0'.repeat(32) })
    assert.match((await hearsay(RESTORE)).err, /Start hearsayd: its peers/)
  })

  it('takes the directory from HEARSAY_DATA, and never guesses it', async () => {
    process.env['HEARSAY_DATA'] = ''
    assert.match((await hearsay('restore ~/backup')).err, /name the data directory/)
    const [manifest] = await backUp()
    process.env['HEARSAY_DATA'] = disk.at('data')
    assert.deepEqual(JSON.parse(printed(await hearsay('restore ~/backup --json'))), {
      data: '~/data',
      manifest,
    })
  })

  it('rejects --overwrite without --revive', async () => {
    assert.deepEqual(
      await hearsay(`${RESTORE} --overwrite`),
      ended(2, '--overwrite goes with --revive (BAD_ARGUMENT)'),
    )
  })

  it('restores the private key with --with-identity, also a second time', async () => {
    await backUp(IDENTITY)
    for (const time of ['first', 'second']) {
      assert.deepEqual(await hearsay(`${RESTORE} --with-identity`), DONE)
      assert.deepEqual([identityNow(), disk.mode('data/identity.key')], [IDENTITY, '600'], time)
    }
  })

  it('restores the private key into an empty directory with mode 755, such as a new volume', async () => {
    await backUp(IDENTITY)
    mkdirSync(disk.at('data'))
    chmodSync(disk.at('data'), 0o755)
    assert.deepEqual(await hearsay(`${RESTORE} --with-identity`), DONE)
    assert.deepEqual([identityNow(), disk.mode('data')], [IDENTITY, '700'])
  })

  it('writes nothing if the backup is damaged', async () => {
    await backUp(IDENTITY, { ...manifestOf(records), records: 3 })
    for (const command of [RESTORE, `${RESTORE} --with-identity`]) {
      assert.match((await hearsay(command)).err, /the backup in ~\/backup is damaged/)
      assert.deepEqual(disk.names(), ['backup'])
    }
  })

  it('never overwrites a different private key in the directory', async () => {
    await backUp(IDENTITY)
    await (await openDataDirectory(disk.at('data'))).close()
    const before = identityNow()
    assert.match(
      (await hearsay(`${RESTORE} --with-identity`)).err,
      /~\/data already has a private key/,
    )
    assert.deepEqual(identityNow(), before)
  })

  it('rejects --with-identity if the backup has no private key', async () => {
    await backUp()
    assert.deepEqual(
      await hearsay(`${RESTORE} --with-identity`),
      ended(2, '--with-identity: ~/backup does not have the private key (BAD_ARGUMENT)'),
    )
  })

  it('removes its temporary files when interrupted, and advises a rerun', async () => {
    await backUp()
    let left: string[] | undefined
    disk.before(/^rename data\/store$/, () => {
      hangUp()
      left = readdirSync(tmpdir())
    })
    assert.equal(
      (await hearsay(RESTORE)).err,
      `hearsay: interrupted; to restore, run the command again\n${DONE.err}`,
    )
    assert.deepEqual(left, [])
  })
})
