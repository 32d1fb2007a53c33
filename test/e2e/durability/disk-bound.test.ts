/** A daemon stops growing while its disk has room to delete, to compact and to start, and gives space back. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, statSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { restoreDataDirectory } from '../../../src/cli/restore/rejoin.ts'
import { readBackupMaps } from '../../../src/store/backup-dir.ts'
import { converged, skipBecause, until, useFleet, WAIT_MS } from '../../harness/daemons.ts'
import { SCALE } from '../../harness/scale.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'
import { ext4Disk, fill, smallDisk } from '../../harness/small-disk.ts'
import { typingAt } from '../../harness/typing.ts'
import { Account } from '../../tools/campaigns/disk/account.ts'
import { runTrial } from '../../tools/campaigns/disk/trial.ts'

const MiB = 1024 * 1024
const LARGE = { valueBytes: 64 * 1024 }
const LONG_WAIT = { waitMs: 4 * WAIT_MS }

describe('the disk as a bound', function () {
  this.timeout(20 * WAIT_MS * SCALE)
  const fleet = useFleet()
  const random = new Seeded(SEED, 'values')

  it('refuses growth, says so, skips values of peers, and fetches them after deletes', async function () {
    const disk = smallDisk(fleet())
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    const b = await fleet().start({ settings: { bootstrap: [a.bootstrap] } })
    const [own, ofPeer] = [new Account(a.client, 'a', random), new Account(b.client, 'b', random)]
    assert.equal((await a.client.status()).memory.nearlyFull, false)

    const [refusal] = await own.load(48 * MiB, LARGE)
    assert.equal(refusal?.code, 'STORE_FAILED')
    assert.match(refusal.message, /disk .* nearly full.* deletes/)
    assert.deepEqual(await ofPeer.load(8 * MiB, LARGE), [])
    const { memory, store } = await until('skipped values', async () => {
      const status = await a.client.status()
      return status.counters['itemsLeftOut']! > 0 && status.store.roomBytes === 0 && status
    })
    assert.deepEqual([memory.nearlyFull, memory.boundBy, store.failing], [true, 'disk', undefined])
    assert.ok(memory.mapBytes > 16 * MiB, `it holds only ${memory.mapBytes} bytes`)
    const doctor = await typingAt(a.socket)('doctor')
    assert.match(doctor.out, /The disk of .* is nearly full/)
    assert.doesNotMatch(doctor.out, /memory is nearly full/)
    assert.match(await a.client.metrics(), /^hearsay_store_room_bytes\b/m)

    // The values of the peer have taken their margin, and TTLs have one beyond that.
    const [first, second] = [...own.shapes.keys()] as [string, string]
    await until('a TTL', async () => (await typingAt(a.socket)(['expire', first, '1h'])).code === 0)
    assert.equal((await typingAt(b.socket)(['expire', second, '1h'])).code, 0)
    await until('the TTL of the peer', async () => {
      const result = await a.client.get(Buffer.from(second))
      return result.found && result.expiresAt !== undefined
    })

    assert.deepEqual(await own.delete([...own.shapes.keys()]), [])
    await converged([a, b])
    await ofPeer.check(a.client)
    await until('a write', async () => (await own.load(MiB, LARGE)).length === 0)
    assert.deepEqual(a.logged('the store failed'), [])
  })

  it('takes the first write after another program has filled the disk during a flush, and has freed it', async function () {
    const disk = smallDisk(fleet(), 64)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    const own = new Account(a.client, 'k', random)
    assert.deepEqual(await own.load(0.75 * MiB, LARGE), [])
    const keys = [...own.shapes.keys()]
    // What is left takes one more value in the log, but not the table that the log then becomes.
    const foreign = path.join(disk.dir, 'foreign')
    await until('the reserve', () => statSync(path.join(a.data, 'reserve')).size > 0.75 * MiB)
    fill(foreign)
    truncateSync(foreign, statSync(foreign).size - MiB / 2)
    await until('a smaller plan', async () => (await a.client.status()).store.roomBytes === 0)
    assert.deepEqual(await own.overwrite(keys.slice(0, 1)), [])
    const levelLog = path.join(a.data, 'store', 'LOG')
    await until('a failed flush', () => readFileSync(levelLog, 'utf8').includes('No space left'))

    rmSync(foreign)
    assert.deepEqual(await own.delete(keys.slice(1, 3)), [])
    await a.restart()
    await own.check()
  })

  it('is reported by a leaf to its hub, and makes an append drop the oldest values if asked to', async function () {
    const disk = smallDisk(fleet(), 24)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const hub = await fleet().start({ settings: { networkKey: fleet().networkKey().file } })
    await hub.client.initRoster()
    const { ticket: join } = await hub.client.invite({ name: 'pump', leaf: true, ownMap: true })
    await hub.client.createMap({ name: 'pump', bytesMax: 64 * MiB })
    const leaf = await fleet().start({ data: path.join(disk.dir, 'data'), settings: { join } })
    const outbox = leaf.client.map('own')
    assert.match((await typingAt(leaf.socket)('doctor')).out, /ok +disk space/)
    const append = (dropOldest: boolean) =>
      outbox.append(Buffer.from('r/'), [randomBytes(256 * 1024)], { dropOldest })
    await assert.rejects(
      async () => {
        for (let count = 0; count < 96; count++) await append(false)
      },
      { code: 'STORE_FAILED', message: /nearly full/ },
    )
    await until('a status without room for another', async () => {
      await append(false).catch(() => undefined)
      return (await leaf.client.status()).store.roomBytes! < 300 * 1024
    })
    for (let count = 0; count < 40; count++) await append(true)
    await until('its report', async () => {
      const { problems } = (await hub.client.leaves()).leaves[0]!
      const detailOf = (wanted: string) => problems.find(({ kind }) => kind === wanted)?.detail
      return /disk/.test(detailOf('full') ?? '') && detailOf('disk-low') === 'its maps cannot grow'
    })
  })

  it('takes overwrites for ever on twice the size of the data, also beside a backup that nobody reads', async function () {
    const disk = smallDisk(fleet(), 64)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().embed({ data: path.join(disk.dir, 'data') })
    const own = new Account(a.client, 'k', random)
    assert.deepEqual(await own.load(30 * MiB, LARGE), [])
    const backup = (await a.client.snapshot())[Symbol.asyncIterator]()
    await backup.next()
    for (let round = 0; round < 2; round++)
      assert.deepEqual(await own.overwrite([...own.shapes.keys()]), [])
    await assert.rejects(
      async () => {
        while ((await backup.next()).done !== true) continue
      },
      { code: 'STORE_FAILED', message: /no space/ },
    )
    await own.check()
  })

  it('goes on from a backup of a full disk, on a disk of the same size', async function () {
    const disk = smallDisk(fleet(), 56)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    const own = new Account(a.client, 'k', random)
    assert.equal((await own.load(56 * MiB, LARGE))[0]?.code, 'STORE_FAILED')
    const [backup, type] = [path.join(fleet().dir, 'backup'), typingAt(a.socket)]
    assert.equal((await type(['backup', backup])).code, 0)
    await a.stop()
    rmSync(a.data, { recursive: true })
    await restoreDataDirectory(await readBackupMaps(backup), a.data, false)
    await a.start()
    assert.deepEqual(await own.overwrite([...own.shapes.keys()].slice(0, 100)), [])
    await own.check()
    assert.deepEqual(a.logged('the store failed'), [])
  })

  it('catches up with more overwrites than one commit has room for', async function () {
    const disk = smallDisk(fleet(), 56)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const b = await fleet().start({ name: 'large' })
    const settings = { bootstrap: [b.bootstrap] }
    const a = await fleet().start({ name: 'small', data: path.join(disk.dir, 'data'), settings })
    const ofPeer = new Account(b.client, 'b', random)
    assert.deepEqual(await ofPeer.load(24 * MiB, LARGE), [])
    await converged([a, b])
    await a.stop()
    assert.deepEqual(await ofPeer.overwrite([...ofPeer.shapes.keys()]), [])
    await a.start()
    await converged([a, b])
    await ofPeer.check(a.client)
    assert.deepEqual(a.logged('the store failed'), [])
  })

  it('refuses overwrites that compress worse before they fill the disk, also those of a peer', async function () {
    const disk = smallDisk(fleet(), 56)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const a = await fleet().start({ data: path.join(disk.dir, 'data') })
    const b = await fleet().start({ settings: { bootstrap: [a.bootstrap] } })
    const keys = Array.from({ length: 120 }, (_, at) => Buffer.from(`k${at}`))
    const zeros = Buffer.alloc(MiB / 2)
    const put = (to: typeof a, key: Buffer, value: Buffer) => to.client.put(key, value)
    for (const key of keys) await until('room', () => put(a, key, zeros))
    await assert.rejects(
      async () => {
        for (const key of keys) await put(a, key, randomBytes(zeros.length))
      },
      { code: 'STORE_FAILED', message: /nearly full.* compress/ },
    )
    for (const key of keys.slice(-30)) await put(b, key, randomBytes(zeros.length))
    await until('skipped values', async () => (await a.client.status()).counters['itemsLeftOut'])
    for (const key of keys.slice(0, 90)) await a.client.delete(key)
    await converged([a, b])
    await until('a write', () => put(a, keys[0]!, randomBytes(zeros.length)))
    assert.deepEqual(a.logged('the store failed'), [])
  })

  it('gives the space of deleted values back, from the store and from the value file', async () => {
    const a = await fleet().start({ settings: { limits: { memory: '64MiB' } } })
    const own = new Account(a.client, 'k', random)
    for (let mib = 0; mib < 128; mib += 2)
      await until('room in memory', async () => (await own.load(2 * MiB, LARGE)).length === 0)
    const fileBytes = (): number =>
      statSync(path.join(a.data, 'values.tmp-0'), { throwIfNoEntry: false })?.size ?? 0
    await until('values on disk', () => fileBytes() > 96 * MiB)
    // A scattered sixth leaves every table and every log mostly alive.
    for (const isDeleted of [(at: number) => at % 6 === 0, (at: number) => at < 1_400]) {
      const keys = [...own.shapes.keys()].filter((_, at) => isDeleted(at))
      assert.deepEqual(await own.delete(keys), [])
      await until(
        'a directory of at most twice the data',
        async () => {
          await a.client.put(Buffer.from('heartbeat'), randomBytes(200))
          const { store, memory } = await a.client.status()
          const isShown = memory.valuesOnDisk?.fileBytes === fileBytes()
          return isShown && store.sizeBytes + fileBytes() <= 2 * own.valueBytes + 4 * MiB
        },
        LONG_WAIT,
      )
    }
    await own.check()
    await a.restart()
    await own.check()
  })

  describe('at a start with less memory', () => {
    async function startWithMuchMemory(context: Mocha.Context) {
      const disk = ext4Disk(fleet(), 200)
      if ('reason' in disk) skipBecause(context, `no ext4 volume here: ${disk.reason}`)
      const data = path.join(disk.dir, 'data')
      const a = await fleet().start({ data, settings: { limits: { memory: '1GiB' } } })
      return { a, own: new Account(a.client, 'k', random) }
    }

    it('leaves the store its room, if the values fit into memory', async function () {
      const { a, own } = await startWithMuchMemory(this)
      assert.deepEqual(await own.load(60 * MiB, LARGE), [])
      await a.kill()
      // On a large disk, a part of the values would leave this memory.
      await a.start({ limits: { memory: '104MiB' } })
      assert.equal((await a.client.status()).memory.valuesOnDisk?.fileBytes, 0)
      await own.check()
    })

    it('moves the values that had no room, once deletes have made some', async function () {
      const { a, own } = await startWithMuchMemory(this)
      assert.equal((await own.load(200 * MiB, LARGE))[0]?.code, 'STORE_FAILED')
      await a.stop()
      // Half of the values are still more than this limit.
      await a.start({ limits: { memory: '64MiB' } })
      assert.deepEqual(await own.delete([...own.shapes.keys()].filter((_, at) => at % 2 === 0)), [])
      await until('room', async () => (await own.load(MiB, LARGE)).length === 0, LONG_WAIT)
      await own.check()
      assert.deepEqual(a.logged('the store failed'), [])
    })
  })

  it('keeps every write, starts and recovers through the steps of the campaign', async function () {
    const ext4 = ext4Disk(fleet(), 64)
    const disk = 'dir' in ext4 ? ext4 : smallDisk(fleet(), 64)
    if ('reason' in disk) skipBecause(this, `no small file system here: ${disk.reason}`)
    const steps = SCALE > 1 ? 3 * SCALE : (['neighbour', 'types', 'foreign'] as const)
    await runTrial(fleet(), { seed: SEED, steps, volume: disk.dir, volumeBytes: 64 * MiB })
  })
})
