/** A daemon serves and backs up what it can read, and its bound is what it can write. */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { restoreDataDirectory } from '../../../src/cli/restore/rejoin.ts'
import { readBackupMaps } from '../../../src/store/backup-dir.ts'
import { bytes, converged, skipBecause, until, useFleet, WAIT_MS } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'
import {
  ext4Disk,
  fill,
  fillExceptRootBlocks,
  remount,
  smallDisk,
} from '../../harness/small-disk.ts'
import { typingAt } from '../../harness/typing.ts'
import { Account } from '../../tools/campaigns/disk/account.ts'
import { TypedKeys } from '../../tools/campaigns/disk/data-types.ts'
import { backUp, damageOneByte, replaceStoreByBackup } from '../../tools/campaigns/disk/stores.ts'

const KiB = 1024
const MiB = 1024 * KiB
const LARGE = { valueBytes: 64 * KiB }
const LONG_WAIT = { waitMs: 4 * WAIT_MS }

describe('a daemon whose disk', function () {
  this.timeout(20 * WAIT_MS)
  const fleet = useFleet()
  const random = new Seeded(SEED, 'values')
  const backup = (): string => path.join(fleet().dir, 'backup')
  const takesWrite = (daemon: TestDaemon) =>
    until('a write', () => daemon.client.put(bytes('new'), bytes('hello')), LONG_WAIT)

  function mounted(context: Mocha.Context, disk: ReturnType<typeof smallDisk>) {
    if ('reason' in disk) skipBecause(context, `no small file system here: ${disk.reason}`)
    return { dir: disk.dir, data: path.join(disk.dir, 'data') }
  }

  it('was filled by another program backs up every acknowledged write', async function () {
    const { dir, data } = mounted(this, smallDisk(fleet(), 24))
    const a = await fleet().start({ data })
    const [own, typed] = [new Account(a.client, 'k', random), new TypedKeys(typingAt(a.socket))]
    await typed.create()
    assert.deepEqual(await own.load(3 * MiB, { valueBytes: KiB }), [])
    await until('a failed store', async () => {
      fill(path.join(dir, `filler-${performance.now()}`))
      await own.load(64 * KiB, { valueBytes: KiB })
      return (await a.client.status()).store.failing
    })
    await backUp(a, backup())
    const copy = await fleet().create({ isEmbedded: true })
    await restoreDataDirectory(await readBackupMaps(backup()), copy.data, false)
    await copy.start()
    await own.check(copy.client)
    await typed.check(typingAt(copy.socket))
    assert.equal((await copy.client.status()).store.loss, undefined)
  })

  describe('has no room to repair a damaged store', () => {
    async function startDamaged(context: Mocha.Context, hasPeer: boolean) {
      const { dir, data } = mounted(context, smallDisk(fleet(), 64))
      const a = await fleet().start({ data })
      const peer = hasPeer && (await fleet().embed({ settings: { bootstrap: [a.bootstrap] } }))
      const own = new Account(a.client, 'k', random)
      assert.deepEqual(await own.load(32 * MiB, LARGE), [])
      if (peer) await converged([a, peer])
      await a.stop()
      damageOneByte(data)
      await a.start()
      const { keys } = await a.client.status()
      assert.ok(keys > 0.9 * own.shapes.size && keys < own.shapes.size, `${keys} keys`)
      return { a, own, dir, keys }
    }

    it('serves what is intact, and repairs it when there is room', async function () {
      const { a, own, dir } = await startDamaged(this, true)
      const wayOut = /needs \S+ MiB of free space.*"hearsay backup"/
      await assert.rejects(a.client.delete(bytes('k0')), { code: 'STORE_FAILED', message: wayOut })
      assert.match((await a.client.verify()).failure ?? '', wayOut)
      assert.match((await typingAt(a.socket)('doctor')).out.replaceAll(/\s+/g, ' '), wayOut)
      remount(dir, 'size=128m')
      await takesWrite(a)
      await until('the lost values', () => own.hasArrived())
    })

    it('starts again, and gets out through a backup', async function () {
      const { a, keys } = await startDamaged(this, false)
      await a.kill()
      await a.start()
      await replaceStoreByBackup(a, backup())
      assert.equal((await a.client.status()).keys, keys)
      await takesWrite(a)
    })
  })

  it('is read-only starts, serves and backs up all maps, and writes when it can', async function () {
    const { dir, data } = mounted(this, smallDisk(fleet()))
    const a = await fleet().start({ data, settings: { networkKey: fleet().networkKey().file } })
    await a.client.initRoster()
    await a.client.createMap({ name: 'named', bytesMax: 16 * MiB })
    const accounts = [a.client, a.client.map('named')].map((to) => new Account(to, 'k', random))
    for (const account of accounts) assert.deepEqual(await account.load(2 * MiB, LARGE), [])
    await a.kill()
    remount(dir, 'ro')
    await a.start()
    await a.restart()
    for (const account of accounts) await account.check()
    await assert.rejects(a.client.put(bytes('k'), bytes('v')), {
      code: 'STORE_FAILED',
      message: /read-only/,
    })
    assert.equal(await backUp(a, backup()), 64)
    remount(dir, 'rw')
    for (const account of accounts)
      await until('a write', async () => (await account.load(1, LARGE)).length === 0, LONG_WAIT)
    await a.restart()
    for (const account of accounts) await account.check()
    assert.deepEqual(a.logged('STORE_DAMAGED'), [])
  })

  it('has only blocks for root takes writes as root', async function () {
    const { dir, data } = mounted(this, ext4Disk(fleet(), 128, { rootPercent: 40 }))
    fillExceptRootBlocks(path.join(dir, 'filler'))
    const a = await fleet().embed({ data })
    assert.deepEqual(await new Account(a.client, 'k', random).load(4 * MiB, LARGE), [])
    assert.ok((await a.client.status()).store.freeBytes > 20 * MiB)
  })

  it('has few inodes refuses growth in time, says why, and takes deletes', async function () {
    const { dir, data } = mounted(this, smallDisk(fleet(), 200))
    remount(dir, 'nr_inodes=80')
    const a = await fleet().start({ data })
    const own = new Account(a.client, 'k', random)
    assert.match((await own.load(200 * MiB, LARGE))[0]?.message ?? '', /nearly full/)
    await until('the cause', async () => {
      await own.load(MiB, LARGE)
      return /free\s+inodes/.test((await typingAt(a.socket)('doctor')).out)
    })
    assert.deepEqual(await own.delete([...own.shapes.keys()]), [])
    await takesWrite(a)
    assert.deepEqual(a.logged('the store failed'), [])
  })

  it("is small keeps LevelDB's LOG and MANIFEST small through overwrites", async function () {
    const { data } = mounted(this, smallDisk(fleet(), 8))
    const a = await fleet().start({ data })
    const own = new Account(a.client, 'k', random)
    assert.deepEqual(await own.load(512 * KiB, { valueBytes: 4 * KiB }), [])
    const manifest = () =>
      readdirSync(path.join(data, 'store')).find((name) => name.startsWith('MANIFEST'))
    const [first, keys] = [manifest(), [...own.shapes.keys()]]
    for (let round = 0; manifest() === first; round++) {
      assert.ok(round < 3_000, 'the metadata is never renewed')
      assert.deepEqual(await own.overwrite(keys.slice(32 * (round % 4)).slice(0, 32)), [])
    }
    assert.deepEqual(await own.overwrite(keys), [])
    assert.ok(statSync(path.join(data, 'store', 'LOG')).size < 32 * KiB)
    assert.ok(!readdirSync(path.join(data, 'store')).includes('LOG.old'))
    await a.kill()
    await a.start()
    await own.check()
    assert.deepEqual(a.logged('the store failed'), [])
  })
})
