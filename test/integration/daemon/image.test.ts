/**
 * A clean shutdown writes an image (a snapshot file) of a large map. The next start loads it only
 * if it matches the store.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { ITEM_RECORD } from '../../../src/core/map/records/record-layout.ts'
import { IMAGE_ITEMS_MIN } from '../../../src/daemon/engine/shutdown-snapshot.ts'
import type { Daemon, DaemonConfig } from '../../../src/index.ts'
import { writeSnapshotFile } from '../../../src/store/image-file.ts'
import { openLevelStore } from '../../../src/store/level-store.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'

const REFUSED = /image of the map cannot be used/
const key = (name: string): Buffer => Buffer.from(name)

describe('the shutdown image (snapshot file) of a map', () => {
  const daemons = new EmbeddedCluster()
  const image = (): string => daemons.path('copy', 'image')
  /** Outside of the slabs, and larger than a block of the image. */
  const values = { long: randomBytes(3_000), huge: randomBytes(300_000), last: key('small') }
  let log: CollectedLog
  let original: unknown

  function start(settings: Partial<DaemonConfig> = {}): Promise<Daemon> {
    log = new CollectedLog()
    return daemons.start('copy', settings, { log: log.logger })
  }

  async function contentOf(daemon: Daemon): Promise<unknown> {
    const { keys, digest, memory } = await daemon.status()
    const entries = [...Object.keys(values), 'hash', 'key 7'].map((name) => daemon.get(key(name)))
    return { keys, digest, bytes: memory.mapBytes, entries }
  }

  before(async () => {
    const daemon = await daemons.start('original')
    for (const [name, value] of Object.entries(values)) {
      await daemon.put(key(name), value, { expiresAt: Date.now() + 3_600_000 })
    }
    await daemon.write([{ op: 'hset', key: key('hash'), field: key('f'), value: key('v') }])
    for (let from = 0; from < IMAGE_ITEMS_MIN; from += 1_000) {
      const names = Array.from({ length: 1_000 }, (_, i) => key(`key ${from + i}`))
      await daemon.write(names.map((name) => ({ op: 'put', key: name, value: name })))
    }
    original = await contentOf(daemon)
    await daemons.stop()
  })
  beforeEach(() => {
    rmSync(daemons.path('copy'), { recursive: true, force: true })
    cpSync(daemons.path('original'), daemons.path('copy'), { recursive: true })
  })
  afterEach(() => daemons.stop())
  after(() => daemons.end())

  it('is consumed at startup, and restores an item that the store has lost', async () => {
    const store = await openLevelStore(daemons.path('copy', 'store'))
    for await (const [first] of store.load(assert.fail, { from: Uint8Array.of(ITEM_RECORD) })) {
      await store.commit({ puts: [], deletes: [first!.key] }, { sync: true })
      break
    }
    await store.close()
    const daemon = await start()
    assert.deepEqual(await contentOf(daemon), original)
    assert.ok(!existsSync(image()))
    assert.ok((await daemon.verify()).rewritten)
  })

  it('restores the items of a damaged LevelDB table', async () => {
    await (await start()).verify()
    await daemons.stop()
    const store = daemons.path('copy', 'store')
    const tables = readdirSync(store).filter((name) => name.endsWith('.ldb'))
    const [table, bytes] = tables
      .map((name) => [`${store}/${name}`, readFileSync(`${store}/${name}`)] as const)
      .find(([, all]) => all.includes(values.huge.subarray(100_000, 100_032)))!
    bytes[bytes.indexOf(values.huge.subarray(100_000, 100_032))]! ^= 1
    writeFileSync(table, bytes)
    assert.deepEqual(await contentOf(await start()), original)
    assert.equal(log.take('error', /store is damaged/)['itemsLost'], 0)
  })

  it('is logged when it is written and when it is loaded', async () => {
    await start()
    await daemons.stop()
    log.take('info', /was loaded from its image/)
    log.take('info', /an image of the map was written/)
  })

  it('is not used if the store has newer writes', async () => {
    await (await start({ drainTimeout: 0 })).put(key('last'), key('newer'))
    await daemons.stop()
    log.take('info', /no image of the map was written/)
    assert.doesNotMatch(readdirSync(daemons.path('copy')).join(), /image/)
    cpSync(daemons.path('original', 'image'), image())
    const daemon = await start()
    assert.match(String(log.take('info', REFUSED)['reason']), /other items/)
    assert.deepEqual(Buffer.from(daemon.get(key('last'))!.siblings[0]!.value), key('newer'))
  })

  const DAMAGES: Record<string, (bytes: Buffer) => Buffer> = {
    'a bit of a value is flipped': (bytes) => {
      bytes[bytes.indexOf(values.long)]! ^= 1
      return bytes
    },
    'it is empty': () => Buffer.alloc(0),
    'it is truncated after its first block': (bytes) =>
      bytes.subarray(0, 8 + bytes.readUInt32BE(0)),
  }
  for (const [what, damage] of Object.entries(DAMAGES)) {
    it(`is not used if ${what}`, async () => {
      writeFileSync(image(), damage(readFileSync(image())))
      assert.deepEqual(await contentOf(await start()), original)
      log.take('info', REFUSED)
    })
  }

  it('is not written if disk space is low, or the map is small', async () => {
    const limits = { bytes: 2 ** 60, deadline: Infinity }
    await assert.rejects(
      writeSnapshotFile(daemons.path('copy'), [key('block')], limits),
      /little room/,
    )
    await (await daemons.start('small')).put(key('a'), key('b'))
    await daemons.stop()
    for (const name of ['copy', 'small']) {
      assert.doesNotMatch(readdirSync(daemons.path(name)).join(), /image/)
    }
  })
})
