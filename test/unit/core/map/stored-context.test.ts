/** The records of a context that has a gap beside every item, as during a large pull (R3). */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Change } from '../../../../src/core/map/change.ts'
import { makeRegister } from '../../../harness/registers.ts'
import { Loader } from '../../../../src/core/map/records/loader.ts'
import type { RawRecord } from '../../../../src/core/map/records/raw-batch.ts'
import { CONTEXT_RECORD, EMPTY_META } from '../../../../src/core/map/records/record-layout.ts'
import {
  encodeBatch,
  encodeBirth,
  encodeReplica,
} from '../../../../src/core/map/records/records.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { encodeIntervals } from '../../../../src/core/dots/intervals.ts'
import { hash } from '../../../harness/fleet.ts'
import { SimDisk } from '../../../harness/sim-disk.ts'

const MAP = new Uint8Array(16).fill(9)
const ACTOR = 'a'.repeat(16)
/** More than a record that never lags can have. */
const GAPS = 1_100

class Puller {
  replica = new Replica(hash)
  readonly disk = new SimDisk()

  constructor() {
    this.disk.write(encodeBirth(MAP, hash))
    this.commit(true, (change) => {
      for (let n = 1; n <= GAPS; n++) add(change, 2 * n)
    })
  }

  /** Returns the bytes that the commit has written for the context. */
  commit(isPulling: boolean, run: (change: Change) => void): number {
    const change = new Change(this.replica)
    run(change)
    const batch = encodeBatch(change, EMPTY_META, hash, isPulling)
    this.disk.write(batch)
    this.disk.sync()
    change.apply()
    return contextRecords(batch.puts).reduce((bytes, { value }) => bytes + value.length, 0)
  }

  restart(records = this.disk.records()): void {
    const loader = new Loader(hash)
    loader.add(records)
    assert.ok(loader.hasSumsOf(this.replica))
    const { replica, damage } = loader.finish()
    assert.deepEqual(damage, [])
    assert.deepEqual([...replica.context], [...this.replica.context])
    this.replica = replica
  }
}

function add(change: Change, counter: number): void {
  const fields = { key: `k${counter}`, value: new Uint8Array(1), ms: 5, tick: 0, expiry: 0 }
  change.add(makeRegister({ actor: ACTOR, counter, ...fields }, hash))
}

function contextRecords(records: readonly RawRecord[]): RawRecord[] {
  return records.filter(({ key }) => key[0] === CONTEXT_RECORD)
}

describe('a context with many gaps', () => {
  it('is not rewritten for the items of a pull, and is whole in the store after it', () => {
    const puller = new Puller()
    assert.equal(
      puller.commit(true, (change) => add(change, 4 * GAPS)),
      0,
    )
    puller.restart()
    puller.commit(false, () => undefined)
    const [record] = contextRecords(puller.disk.records())
    assert.deepEqual(record?.value, encodeIntervals(puller.replica.context.get(ACTOR)))
  })

  it('does not delete a lagging record that was never written', () => {
    const change = new Change(new Puller().replica)
    change.forceCommit()
    assert.deepEqual(encodeBatch(change, EMPTY_META, hash, true).deletes, [])
  })

  it('loads as it was after any commit, also from a store that was rewritten', async () => {
    const step = fc.record({
      op: fc.constantFrom('see', 'add', 'remove', 'forget', 'restart', 'rewrite'),
      counter: fc.integer({ min: 2 * GAPS - 6, max: 2 * GAPS + 6 }),
      isPulling: fc.constantFrom(true, true, false),
    })
    const property = fc.property(fc.array(step, { minLength: 8, maxLength: 16 }), (steps) => {
      const puller = new Puller()
      for (const { op, counter, isPulling } of steps) {
        puller.commit(isPulling, (change) => {
          const held = change.findItemByDot(ACTOR, counter)
          if (op === 'see') change.markSeen(ACTOR, counter)
          else if (op === 'add' && !change.covers(ACTOR, counter)) add(change, counter)
          else if (op === 'remove' && held !== undefined) change.remove(held)
          else if (op === 'forget') change.removeDotsFromContext(ACTOR, [counter, counter])
        })
        if (op === 'restart') puller.restart()
        if (op !== 'rewrite') continue
        const disk = new SimDisk()
        for (const batch of encodeReplica(puller.replica, EMPTY_META, MAP, hash)) disk.write(batch)
        disk.sync()
        puller.restart(disk.records())
      }
      puller.restart()
    })
    await fc.assert(property, { seed: 1, numRuns: 20 })
  })

  it('does not hide the loss of a record (R8)', () => {
    const puller = new Puller()
    puller.commit(true, (change) => change.remove(change.findItemByDot(ACTOR, 2)!))
    const loader = new Loader(hash)
    loader.add(puller.disk.records().filter(({ key }) => key[0] !== CONTEXT_RECORD))
    assert.deepEqual(loader.finish().damage, ['the context differs from the one written'])
  })
})
