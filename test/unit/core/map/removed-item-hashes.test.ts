/** The store keeps the hashes of recently removed items, to detect a dot conflict after a restart (R14). */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import { hashPrefix } from '../../../../src/core/items/item.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Loader } from '../../../../src/core/map/records/loader.ts'
import type { RawRecord } from '../../../../src/core/map/records/raw-batch.ts'
import { EMPTY_META } from '../../../../src/core/map/records/record-layout.ts'
import { encodeBatch, encodeBirth } from '../../../../src/core/map/records/records.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash } from '../../../harness/fleet.ts'
import { SimDisk } from '../../../harness/sim-disk.ts'
import { MAP } from '../../../harness/sim-shell.ts'
import { item } from '../../../harness/wary-fleet.ts'

describe('the stored hashes of removed items', () => {
  let replica: Replica
  let disk: SimDisk

  beforeEach(() => {
    replica = new Replica(hash)
    disk = new SimDisk()
    disk.write(encodeBirth(MAP, hash))
  })

  function commit(run: (change: Change) => void): void {
    const change = new Change(replica)
    run(change)
    disk.write(encodeBatch(change, EMPTY_META, hash))
    change.apply()
  }

  function restart(records = disk.records(), keyedHash = hash): void {
    const loader = new Loader(hash)
    loader.add(records.filter((one) => !isOfHashes(one)))
    const loaded = loader.finish()
    assert.deepEqual(loaded.damage, [])
    replica = loaded.replica
    for (const one of records.filter(isOfHashes))
      assert.ok(replica.dropped.stored.tryLoadRecord(one, keyedHash))
  }

  function isOfHashes({ key }: RawRecord): boolean {
    return key[0] === 'h'.charCodeAt(0) && key[13] === 0xe0
  }

  function addAndRemove(...items: Item[]): void {
    commit((change) => items.forEach((one) => change.add(one)))
    commit((change) => items.forEach((one) => change.removeAndCacheItem(one)))
  }

  function conflicts(other: Item): boolean {
    return replica.dropped.hasConflict(other, hashPrefix(other))
  }

  it('tell another item with the same dot from the removed one', () => {
    addAndRemove(item(1, 'one'))
    restart()
    const others = [item(1, 'other'), item(1, 'one'), item(2, 'other')]
    assert.deepEqual(others.map(conflicts), [true, false, false])
  })

  it('do not bring back the winner of a conflict after its delete', () => {
    const winner = item(1, 'other')
    addAndRemove(item(1, 'one'))
    restart()
    commit((change) => change.insertDotConflictWinner(winner))
    commit((change) => change.remove(winner))
    assert.equal(conflicts(winner), false)
    restart()
    assert.equal(conflicts(winner), false)
  })

  it('are ignored if their record is corrupt', () => {
    addAndRemove(item(1, 'one'))
    const corrupt = ({ key, value }: RawRecord): RawRecord => {
      const at = value.length - 6
      return { key, value: value.with(at, value[at] === 65 ? 66 : 65) }
    }
    restart(disk.records().map((one) => (isOfHashes(one) ? corrupt(one) : one)))
    assert.equal(conflicts(item(1, 'one')), false)
  })

  it('are ignored in a store that was rehashed for another cluster', () => {
    addAndRemove(item(1, 'one'))
    restart(disk.records(), (bytes) => hash(bytes).toReversed())
    assert.equal(conflicts(item(1, 'other')), false)
  })

  for (const perCommit of [1, 300, 3_000]) {
    it(`are kept for the latest 1,024 items, with ${perCommit} in each commit`, () => {
      for (let first = 1; first <= 3_000; first += perCommit) {
        addAndRemove(...Array.from({ length: perCommit }, (_, at) => item(first + at)))
        if (first === 1_501) restart()
      }
      restart()
      const others = [3_000, 3_000 - 1_023, 3_000 - 1_024].map((counter) => item(counter, 'other'))
      assert.deepEqual(others.map(conflicts), [true, true, false])
      const records = disk.records().filter(isOfHashes)
      assert.ok(records.reduce((sum, { value }) => sum + value.length, 0) < 100_000)
    })
  }
})
