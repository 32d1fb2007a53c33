/** A replica whose values leave memory: what it returns, and when it is full. */
import assert from 'node:assert/strict'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { applyDelta } from '../../../../src/core/map/delta.ts'
import { decodeItem, newKeyLifetime } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Loader } from '../../../../src/core/map/records/loader.ts'
import { EMPTY_META, ITEM_RECORD } from '../../../../src/core/map/records/record-layout.ts'
import { encodeReplica } from '../../../../src/core/map/records/records.ts'
import { encodeSnapshotBlocks } from '../../../../src/core/map/records/snapshot-file.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { FakeValueDisk } from '../../../harness/fake-value-disk.ts'
import { quickHash } from '../../../harness/quick-hash.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { applyWrite } from '../../../harness/writes.ts'

const MiB = 1024 * 1024
const UNLIMITED = { writes: Infinity, peers: Infinity }
const LIMITS = { valueBytes: 4_000_000, siblings: 64 }
const PEER = 'p'.repeat(16)

const both = (bytes: number) => ({ writes: bytes, peers: bytes })
const describeItem = (item: Item) => ({
  ...(item as object),
  deadline: item.deadline(),
  isFixed: item.isFixed,
  bytes: item.envelopeBytes,
  envelope: Buffer.from(item.envelope).toString('base64'),
  value: Buffer.from(item.value()).toString('base64'),
})
const contentsOf = (replica: Replica) => Array.from(replica.fromKey(''), describeItem)

describe('a replica with values on disk', () => {
  let disk: FakeValueDisk
  let replica: Replica
  const writer = { actor: 'a'.repeat(16), head: 0 }

  beforeEach(() => {
    disk = new FakeValueDisk()
    replica = new Replica(quickHash, disk.plan())
    writer.head = 0
  })

  /** The code of the refusal, or `done`. */
  function write(...mutations: LocalMutation[]): string {
    const change = new Change(replica)
    const applied = applyWrite(change, mutations, writer, 1, quickHash, LIMITS)
    change.apply()
    return 'code' in applied ? applied.code : 'done'
  }

  const put = (key: string, bytes = 4_000): LocalMutation => ({
    op: 'put',
    key,
    value: new Uint8Array(bytes).fill(key.length),
  })

  function limitMemory(bytes: number, heapBytes = Infinity): void {
    disk.valueBytesMin = 96
    replica.memory.set(UNLIMITED, both(bytes), both(heapBytes))
    replica.memory.residentBytesMax = 0.7 * bytes
  }

  /** Writes new keys until one is refused, and returns their number. */
  function fill(prefix = 'k', bytes?: number): number {
    let count = 0
    while (write(put(`${prefix}${count}`, bytes)) === 'done') count++
    return count
  }

  const records = () =>
    [...encodeReplica(replica, EMPTY_META, new Uint8Array(16), quickHash)]
      .flatMap(({ puts }) => puts)
      .sort((a, b) => Buffer.compare(a.key, b.key))
  const image = () => Array.from(encodeSnapshotBlocks(replica), (block) => block.slice())

  /** Undefined if the image is of no use. */
  function loadImage([header, ...blocks]: Uint8Array[], plan = disk.plan()): Replica | undefined {
    const loader = new Loader(quickHash, true, plan)
    loader.add(records().filter(({ key }) => key[0] !== ITEM_RECORD))
    disk.reads = 0
    const isWhole = loader.expectImage(header!) && blocks.every((one) => loader.addImage(one))
    return isWhole && loader.hasAllItems ? loader.finish().replica : undefined
  }

  it('come back byte for byte, also after their removal, through compaction and from an image', () => {
    const random = new Seeded(1, 'values')
    const stored = new Map<string, Item>()
    const removed: [Item, Item][] = []
    for (let counter = 1; counter <= 4_000; counter++) {
      const key = `${random.int(0, 400)}`.padEnd(random.pick([1, 1, 1, 1_000]), 'k')
      const [old] = replica.siblings(key)
      if (old !== undefined) {
        replica.remove(old)
        removed.push([old, stored.get(key)!])
      }
      const value = random.bytes(random.pick([0, 1, 127, 128, 2_000, 5_000]))
      const options = random.pick([
        { expiry: 0 },
        { expiry: 5_000 + counter, isFixed: random.chance(0.5) },
        { expiry: 0, lifetime: newKeyLifetime(random.pick([0, 9_000])) },
      ])
      const fields = { actor: PEER, counter, ms: counter, tick: 3, key, value, ...options }
      const { envelope } = makeRegister(fields, quickHash)
      // A field of a later release.
      const extra = random.chance(0.1) ? [0xa0, 0x01, 0x07] : []
      stored.set(key, decodeItem(Buffer.concat([envelope, Buffer.from(extra)]), quickHash)!)
      replica.context.add(PEER, [counter, counter])
      replica.insert(stored.get(key)!)
      replica.settle()
      if (random.chance(0.2)) replica.spill(random.pick([1_000, Infinity]))
    }
    assert.ok(removed.filter(([item]) => item.bytesOnDisk > 0).length > 1_000)
    for (const [item, written] of removed)
      assert.deepEqual(describeItem(item), describeItem(written))
    const [{ usedBytes }, { diskBytes }, blocks] = [disk, replica, image()]
    replica = loadImage(blocks)!
    assert.deepEqual([disk.reads, disk.usedBytes, replica.diskBytes], [0, usedBytes, diskBytes])
    const keys = [...stored.keys()].sort()
    assert.deepEqual(
      contentsOf(replica),
      keys.map((key) => describeItem(stored.get(key)!)),
    )
    for (const key of keys) replica.remove(replica.siblings(key)[0]!)
    assert.deepEqual(
      [replica.diskBytes, replica.spillableBytes, replica.slabs.liveBytes],
      [0, 0, 0],
    )
  })

  it('are joined by the others of an image if memory has shrunk, and make it useless if they are gone', () => {
    limitMemory(2 * MiB)
    for (let at = 0; at < 1_000; at++) write(put(`k${at}`))
    const blocks = image()
    const loaded = loadImage(blocks, disk.plan(MiB / 2))!
    assert.ok(loaded.diskBytes > replica.diskBytes)
    assert.deepEqual(contentsOf(loaded), contentsOf(replica))
    assert.equal(loadImage(blocks), undefined)
  })

  it('have the same record in an image as long as its version stays', () => {
    write(put('key', 10))
    replica.spill(Infinity)
    assert.deepEqual(
      image().map((block) => Buffer.from(block).toString('base64')),
      [
        'OAIBuOi19Q2FqsjBDL70sLQOz/DK8wU=',
        'gAAAU2FhYWFhYWFhYWFhYWFhYWEAAAEAAAAAAQAAIAAANwMAAQAAAAAAAAAAAPA/AAAAAAAA8D8AAAAAOHSt3gUVMsg+OozmT7hyXmtleQAAAAEAAAAO',
      ],
    )
  })

  it('are none while there is room, and then the oldest', () => {
    limitMemory(MiB)
    for (let at = 0; at < 150; at++) write(put(`k${at}`))
    assert.equal(disk.usedBytes, 0)
    for (let at = 150; at < 300; at++) write(put(`k${at}`))
    const isOnDisk = Array.from(replica.fromDot('', 0), (item) => item.bytesOnDisk > 0)
    assert.ok(isOnDisk[100] === true && isOnDisk[200] === false)
    assert.equal(isOnDisk.lastIndexOf(true) + 1, isOnDisk.indexOf(false))
    assert.equal(disk.reads, 0)
  })

  it('let a map grow until its keys fill the memory, as forecast', () => {
    limitMemory(MiB / 4)
    for (let at = 0; at < 500; at++) write(put(`a${at}`))
    const { forecastCapacity } = replica.memory
    fill()
    assert.ok(replica.bytes > 20 * (MiB / 4))
    assert.ok(replica.bytes - replica.memory.overcountBytes <= MiB / 4 + 64 * 1024)
    assert.ok(Math.abs(replica.bytes / forecastCapacity - 1) < 0.2)
    assert.equal(write(put('a0')), 'done')
  })

  for (const bytes of [100, 4_000]) {
    it(`of ${bytes} bytes are copied once out of logs with some garbage, and never out of others`, () => {
      const compactAll = (): number => {
        let copied = 0
        for (let step; (step = replica.compactLog(1 / 32)) > 0;) copied += step
        return copied
      }
      for (let n = 0; n < 3_000; n++) write(put(`k${n}`, bytes))
      replica.spill(Infinity)
      assert.equal(compactAll(), 0)
      for (let n = 0; n < 3_000; n += 8) write({ op: 'delete', key: `k${n}` })
      const before = contentsOf(replica)
      disk.freeBytes = 0
      assert.equal(compactAll(), 0)
      disk.freeBytes = Infinity
      const copied = compactAll()
      assert.ok(Math.abs(copied / replica.diskBytes - 1) < 1 / 4, `${copied} bytes`)
      assert.deepEqual(contentsOf(replica), before)
    })
  }

  it('make no room on the heap', () => {
    limitMemory(MiB, 2 * MiB)
    fill()
    assert.ok(replica.diskBytes > MiB && replica.diskBytes < 2 * MiB)
  })

  it('make no room in a map that has reached its size, which still takes smaller overwrites', () => {
    limitMemory(MiB)
    replica.memory.set(both(4 * MiB), both(MiB))
    fill()
    assert.ok(replica.bytes <= 4 * MiB && replica.diskBytes > 2 * MiB)
    assert.equal(write({ op: 'delete', key: 'k0' }, put('x', 1), put('y', 1), put('z', 1)), 'done')
  })

  it('cannot be traded for keys in a full memory', () => {
    limitMemory(MiB / 4)
    fill()
    fill('small', 1)
    const keys = Array.from({ length: 10 }, (_, at) => put(`new${at}`, 1))
    assert.equal(write({ op: 'delete', key: 'k0' }, ...keys), 'MEMORY_FULL')
    assert.equal(write(put('k0', 1)), 'done')
  })

  it('can be overwritten by larger ones while the bound is below what the keys take', () => {
    limitMemory(MiB)
    for (let at = 0; at < 300; at++) write(put(`k${at}`))
    limitMemory(1_000)
    for (let at = 0; at < 300; at++) assert.equal(write(put(`k${at}`, 8_000)), 'done')
    assert.equal(write(put('new')), 'MEMORY_FULL')
    assert.ok(replica.slabs.liveBytes < MiB)
  })

  it('never let a write exceed the size of a map, also if memory is the tighter limit', () => {
    limitMemory(MiB / 4)
    replica.memory.set(both(MiB), both(MiB / 4))
    assert.deepEqual([write(put('a')), write(put('a', MiB))], ['done', 'MEMORY_FULL'])
    assert.equal(write(put('a', MiB / 2)), 'done')
  })

  it('stay readable on a full disk, where further values and overwrites only fill the memory', () => {
    limitMemory(MiB)
    for (let at = 0; at < 1_000; at++) write(put(`a${at}`))
    disk.roomBytes = disk.freeBytes = 0
    replica.spill(0)
    const { usedBytes } = disk
    assert.ok(fill() < 100)
    const before = contentsOf(replica)
    assert.equal(write(put('a0')), 'MEMORY_FULL')
    const [old] = replica.siblings('a1')
    const fields = { actor: PEER, counter: 1, ms: 2, tick: 0, expiry: 0, key: 'a1' }
    const item = makeRegister({ ...fields, value: new Uint8Array(3_990) }, quickHash)
    const change = new Change(replica)
    applyDelta(change, { dot: item, item, supersedes: [old!], announcedBytes: 0 })
    change.apply()
    assert.ok(replica.memory.isSkippingItems)
    assert.deepEqual(contentsOf(replica), before)
    for (let at = 0; at < 600; at++)
      if (at % 4 > 0) assert.equal(write({ op: 'delete', key: `a${at}` }), 'done')
    assert.equal(disk.usedBytes, usedBytes)
    disk.roomBytes = disk.freeBytes = Infinity
    replica.spill(0)
    assert.ok(fill('b') > 1_000)
  })

  it('can be overwritten again and again when memory is full and their file may not grow', () => {
    limitMemory(MiB)
    for (let at = 0; at < 1_000; at++) write(put(`a${at}`))
    disk.roomBytes = 0
    replica.spill(0)
    assert.ok(fill() < 100)
    const { diskBytes } = replica
    for (let at = 0; at < 3_000; at++) assert.equal(write(put(`a${at % 1_000}`)), 'done')
    assert.equal(write(put('a0', 40_000)), 'MEMORY_FULL')
    assert.ok(replica.diskBytes < 1.05 * diskBytes)
    assert.ok(replica.bytes - replica.memory.overcountBytes < 1.05 * MiB)
  })

  it('can only be deleted while overwrites exceed the room on the disk', () => {
    write(put('a'), put('b'))
    const { bytes } = replica
    replica.memory.setDiskLimits({ ...both(bytes), forecast: bytes, overwritesExceedRoom: true })
    assert.equal(write({ op: 'delete', key: 'b' }), 'done')
    assert.equal(write(put('a', 100)), 'STORE_FAILED')
  })

  it('count against the room on the disk, at which only growth is refused', () => {
    limitMemory(MiB)
    replica.memory.setDiskLimits({ writes: 3 * MiB, peers: 3 * MiB, forecast: 3 * MiB })
    const count = fill()
    assert.ok(replica.bytes > 2.9 * MiB && replica.bytes <= 3 * MiB)
    fill('small', 1)
    assert.equal(write(put('new')), 'STORE_FAILED')
    for (let at = 0; at < count; at++) assert.equal(write(put(`k${at}`)), 'done')
    for (const key of ['k0', 'k1']) assert.equal(write({ op: 'delete', key }), 'done')
    assert.equal(write(put('new')), 'done')
  })

  for (const isDamaged of [false, true]) {
    it(`leave memory during the load of ${isDamaged ? 'a damaged' : 'an intact'} store, even into the room of the store`, () => {
      for (let at = 0; at < 2_000; at++)
        write(put(`k${(at * 7) % 2_000}`, at % 3 === 0 ? 10 : 1_000))
      disk.roomBytes = 0
      const loader = new Loader(quickHash, true, disk.plan(MiB / 2))
      loader.add(records())
      if (isDamaged) loader.damaged('a table is missing')
      const loaded = loader.finish().replica
      assert.ok(loaded.slabs.liveBytes < MiB / 2)
      assert.deepEqual(contentsOf(loaded), contentsOf(replica))
    })
  }
})
