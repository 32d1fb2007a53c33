/**
 * The stored records of a replica: loading restores the in-memory state, and corruption of any
 * record is detected (R8).
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { fromRanges } from '../../../../src/core/dots/intervals.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Hash } from '../../../../src/core/items/item.ts'
import {
  encodeReplica,
  encodeBatch,
  encodeBirth,
  addMapIdentityChange,
} from '../../../../src/core/map/records/records.ts'
import { Loader } from '../../../../src/core/map/records/loader.ts'
import { EMPTY_META, ITEM_RECORD } from '../../../../src/core/map/records/record-layout.ts'
import { StoreRehasher } from '../../../../src/core/map/records/store-rehasher.ts'
import type { LoadedReplica } from '../../../../src/core/map/records/loader.ts'
import type { RawRecord } from '../../../../src/core/map/records/raw-batch.ts'
import { rangeBoundAtTime } from '../../../../src/core/items/range-bound.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash } from '../../../harness/fleet.ts'
import { SimDisk } from '../../../harness/sim-disk.ts'
import { isChangeLogRecord } from '../../../../src/core/map/change-log/change-log.ts'

const MAP = new Uint8Array(16).fill(9)
const ACTORS = ['a', 'b', 'c'].map((letter) => letter.repeat(16))

/** One commit: dots to see, and items to add or to remove again. */
const step = fc.record({
  actor: fc.constantFrom(...ACTORS),
  counter: fc.integer({ min: 1, max: 12 }),
  key: fc.constantFrom('k', 'l'),
  op: fc.constantFrom('see', 'add', 'remove'),
})
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never
const commits = fc.array(fc.array(step, { maxLength: 4 }), { minLength: 1, maxLength: 12 })

function take(change: Change, { actor, counter, key, op }: Step): void {
  const held = change.findItemByDot(actor, counter)
  if (op === 'remove' && held !== undefined) change.remove(held)
  else if (op === 'see' && held === undefined) change.markSeen(actor, counter)
  else if (op === 'add' && !change.covers(actor, counter)) {
    const value = Uint8Array.of(counter)
    change.add(makeRegister({ actor, counter, key, value, ms: 5, tick: 0, expiry: 0 }, hash))
  }
}

interface Written {
  replica: Replica
  disk: SimDisk
}

function write(steps: readonly (readonly Step[])[], onBatch?: (written: Written) => void): Written {
  const written = { replica: new Replica(hash), disk: new SimDisk() }
  written.disk.write(encodeBirth(MAP, hash))
  written.disk.sync()
  for (const [index, batch] of steps.entries()) {
    const change = new Change(written.replica)
    change.forceCommit()
    for (const one of batch) take(change, one)
    written.disk.write(
      encodeBatch(change, { completeAsOf: index, clock: 1000 + index, lossAt: 0 }, hash),
    )
    written.disk.sync()
    change.apply()
    onBatch?.(written)
  }
  return written
}

/** Without the watermarks. They are no part of the map, and a replica that lacks them claims no order. */
function inSums(disk: SimDisk): RawRecord[] {
  return disk.records().filter((record) => !isChangeLogRecord(record))
}

function load(records: readonly RawRecord[]): LoadedReplica {
  const loader = new Loader(hash)
  loader.add(records)
  return loader.finish()
}

function textOf(replica: Replica): string {
  const items = Array.from(replica.fromDot('', 0), (item) => toBinaryString(item.envelope))
  const context = Array.from(replica.context, ([actor, set]) => `${actor} ${set.join()}`)
  const { count, lanes } = replica.sum(undefined, undefined)
  const sizes = [count, lanes.join(), replica.keys, replica.bytes]
  const orders = [replica.fromKey(''), replica.fromBound(rangeBoundAtTime(0, 0))].flatMap((order) =>
    Array.from(order, (item) => `${item.key} ${item.counter}`),
  )
  return [...context.sort(), ...items, ...orders, ...sizes].join('\n')
}

/** Loads without an error, but differs from what was written. */
function isWrong(loaded: LoadedReplica, replica: Replica, meta: object): boolean {
  if (loaded.damage.length > 0) return false
  const same =
    textOf(loaded.replica) === textOf(replica) &&
    JSON.stringify(loaded.meta) === JSON.stringify(meta) &&
    toBinaryString(loaded.map ?? new Uint8Array(0)) === toBinaryString(MAP)
  return !same
}

describe('the store of a replica', () => {
  it('restores the in-memory state after every batch', async () => {
    await fc.assert(
      fc.property(commits, (steps) => {
        let batches = 0
        write(steps, ({ replica, disk }) => {
          const loaded = load(disk.records())
          assert.deepEqual(loaded.damage, [])
          assert.equal(textOf(loaded.replica), textOf(replica))
          assert.deepEqual(loaded.meta, {
            completeAsOf: batches,
            clock: 1000 + batches,
            lossAt: 0,
          })
          assert.deepEqual(loaded.map, MAP)
          batches++
        })
      }),
    )
  })

  it('persists the optional map identity, and any later change of that identity', () => {
    const replica = new Replica(hash)
    const disk = new SimDisk()
    const named = (): string | undefined => load(disk.records()).meta.identity
    disk.write(encodeBirth(MAP, hash))
    assert.equal(named(), undefined)
    disk.restore(new Map())
    disk.write(encodeBirth(MAP, hash, ACTORS[0]))
    assert.equal(named(), ACTORS[0])
    const change = new Change(replica)
    change.forceCommit()
    const batch = encodeBatch(change, EMPTY_META, hash)
    addMapIdentityChange(batch, ACTORS[0], ACTORS[1])
    disk.write(batch)
    assert.equal(named(), ACTORS[1])
    const { damage, replica: loaded } = load(disk.records())
    assert.deepEqual([damage, loaded.context.actors], [[], 0])
    disk.restore(new Map())
    for (const one of encodeReplica(replica, { ...EMPTY_META, identity: ACTORS[2]! }, MAP, hash)) {
      disk.write(one)
    }
    assert.equal(named(), ACTORS[2])
    const rehash = new StoreRehasher(hash, hash)
    const adopted = [rehash.rehashRecords(disk.records()), rehash.buildFinalBatch(MAP)]
    disk.restore(new Map())
    for (const one of adopted) disk.write(one)
    assert.equal(named(), undefined)
  })

  it('keeps its data when it is migrated to another cluster, but no longer counts as fully synced', async () => {
    const theirs: Hash = (content) => hash(Buffer.concat([Uint8Array.of(7), content]))
    const theirMap = new Uint8Array(16).fill(8)
    await fc.assert(
      fc.property(commits, fc.integer({ min: 1, max: 9 }), (steps, slice) => {
        const { disk, replica } = write(steps)
        const change = new Change(replica)
        change.secondHandRemovals.add('d'.repeat(16), fromRanges([{ from: 3, to: 5 }]))
        const before = { completeAsOf: 77, clock: 5000, lossAt: 66 }
        disk.write(encodeBatch(change, before, hash))
        disk.sync()
        change.apply()
        const rehash = new StoreRehasher(hash, theirs)
        const other = new SimDisk()
        const all = disk.records()
        while (all.length > 0) other.write(rehash.rehashRecords(all.splice(0, slice)))
        other.write(rehash.buildFinalBatch(theirMap))
        other.sync()
        const loader = new Loader(theirs)
        loader.add(other.records())
        const { replica: adopted, meta, map, damage } = loader.finish()
        assert.deepEqual(damage, [])
        assert.deepEqual([meta, map], [{ ...before, completeAsOf: 0 }, theirMap])
        assert.deepEqual([...adopted.hearsay], [...replica.hearsay])
        assert.deepEqual([...adopted.context], [...replica.context])
        const envelopes = (of: Replica): Uint8Array[] =>
          Array.from(of.fromDot('', 0), ({ envelope }) => envelope)
        assert.deepEqual(envelopes(adopted), envelopes(replica))
        assert.ok(load(other.records()).damage.length > 0)
      }),
    )
  })

  it('loads as an empty, undamaged replica if it has no records', () => {
    const loaded = load([])
    assert.deepEqual(loaded.damage, [])
    assert.equal(loaded.map, undefined)
    assert.equal(loaded.replica.size, 0)
  })

  it('is detected as damaged if a record is missing', async () => {
    await fc.assert(
      fc.property(commits, fc.nat(), (steps, at) => {
        const { disk } = write(steps)
        const records = inSums(disk)
        records.splice(at % records.length, 1)
        assert.ok(load(records).damage.length > 0 || records.length === 0)
      }),
    )
  })

  it('never loads wrong data after a bit flip in a key or a value', async () => {
    await fc.assert(
      fc.property(commits, fc.nat(), fc.nat(), (steps, at, bit) => {
        const { disk, replica } = write(steps)
        const records = inSums(disk)
        const { key, value } = records[at % records.length]!
        const bytes = bit % 3 === 0 ? key : value
        const place = bit % (bytes.length * 8)
        bytes[place >> 3]! ^= 1 << (place & 7)
        const meta = { completeAsOf: steps.length - 1, clock: 999 + steps.length, lossAt: 0 }
        const map = load(records)
        // Another map id is valid by itself. Whoever opens the store compares it with the expected one.
        if (map.damage.length === 0 && toBinaryString(map.map ?? bytes) !== toBinaryString(MAP))
          return
        assert.ok(!isWrong(map, replica, meta))
      }),
      { numRuns: 1000 },
    )
  })

  it('never loads wrong data when the disk resurrects a deleted or overwritten record', async () => {
    await fc.assert(
      fc.property(commits, fc.nat(), (steps, at) => {
        const before: RawRecord[] = []
        const { disk, replica } = write(steps, (written) => before.push(...written.disk.records()))
        const records = new Map(
          disk.records().map(({ key, value }) => [toBinaryString(key), value]),
        )
        const stale = before[at % before.length]!
        records.set(toBinaryString(stale.key), stale.value)
        const mixed = [...records]
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .map(([key, value]) => ({ key: fromBinaryString(key), value }))
        const meta = { completeAsOf: steps.length - 1, clock: 999 + steps.length, lossAt: 0 }
        const loaded = load(mixed)
        // An older record of sums over the same content is valid by itself. It only says "complete" for an earlier time.
        if (loaded.damage.length === 0 && textOf(loaded.replica) === textOf(replica)) return
        assert.ok(!isWrong(loaded, replica, meta))
      }),
      { numRuns: 500 },
    )
  })

  it('never loads wrong data when a record is duplicated or out of order', async () => {
    await fc.assert(
      fc.property(commits, fc.nat(), fc.nat(), (steps, from, to) => {
        const { disk, replica } = write(steps)
        const records = disk.records()
        records.splice(to % records.length, 0, records[from % records.length]!)
        const meta = { completeAsOf: steps.length - 1, clock: 999 + steps.length, lossAt: 0 }
        assert.ok(!isWrong(load(records), replica, meta))
      }),
    )
  })

  it('yields the intact items after corruption, and a causal context of exactly their dots', async () => {
    await fc.assert(
      fc.property(commits, fc.nat(), fc.nat(), (steps, at, bit) => {
        const { disk, replica } = write(steps)
        const records = disk.records()
        const { value } = records[at % records.length]!
        value[(bit >> 3) % value.length]! ^= 1 << (bit & 7)
        const loaded = load(records)
        if (loaded.damage.length === 0) return
        const intact = [...loaded.replica.fromDot('', 0)]
        for (const item of intact) {
          assert.deepEqual(replica.held(item.actor, item.counter)?.envelope, item.envelope)
        }
        assert.ok(intact.length >= replica.size - 1)
        assert.equal(loaded.replica.context.dots, intact.length)
        for (const { actor, counter } of intact) {
          assert.ok(loaded.replica.context.covers(actor, counter))
        }
        assert.equal(loaded.meta.completeAsOf, 0)
        if ((loaded.itemsLost ?? 0) > 0)
          assert.equal(loaded.itemsLost, replica.size - intact.length)
      }),
      { numRuns: 500 },
    )
  })

  it('describes only some of many corrupt records, and still yields the intact items', () => {
    const additions = Array.from({ length: 100 }, (_, at) => {
      return { actor: ACTORS[0]!, counter: at + 1, key: 'k', op: 'add' } as const
    })
    const records = write([additions]).disk.records()
    const items = records.filter(({ key }) => key[0] === ITEM_RECORD)
    for (const { value } of items.slice(0, 60)) value.fill(0xff)
    const { damage, replica } = load(records)
    assert.ok(damage.length > 1 && damage.length < 60, damage.join())
    assert.equal(replica.size, 40)
  })

  it('loads in reasonable time when the causal context has half a million gaps', () => {
    const replica = new Replica(hash)
    const dots = Array.from({ length: 500_000 }, (_, i) => ({ from: 2 * i + 2, to: 2 * i + 2 }))
    replica.context.add(ACTORS[0]!, fromRanges(dots))
    const disk = new SimDisk()
    for (const batch of encodeReplica(replica, { ...EMPTY_META }, MAP, hash)) disk.write(batch)
    disk.sync()
    const { replica: loaded } = load(disk.records())
    assert.equal(loaded.context.dots, 500_000)
    assert.equal(loaded.context.gapCount, 500_000)
    assert.deepEqual(loaded.context.hash(), replica.context.hash())
  })

  it('restores the same replica after a full rewrite', async () => {
    await fc.assert(
      fc.property(commits, (steps) => {
        const { replica } = write(steps)
        const disk = new SimDisk()
        const meta = { completeAsOf: 7, clock: 8, lossAt: 9 }
        for (const batch of encodeReplica(replica, meta, MAP, hash)) disk.write(batch)
        disk.sync()
        const loaded = load(disk.records())
        assert.deepEqual(loaded.damage, [])
        assert.equal(textOf(loaded.replica), textOf(replica))
        assert.deepEqual(loaded.meta, meta)
        assert.deepEqual(loaded.map, MAP)
      }),
    )
  })
})
