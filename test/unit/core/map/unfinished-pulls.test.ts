/** A pull that broke off has brought a value without the dots of those that it replaced (R3). */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Loader } from '../../../../src/core/map/records/loader.ts'
import { EMPTY_META } from '../../../../src/core/map/records/record-layout.ts'
import {
  encodeBatch,
  encodeBirth,
  encodeReplica,
} from '../../../../src/core/map/records/records.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { PULLS_MAX, UnfinishedPull } from '../../../../src/core/map/unfinished-pulls.ts'
import { hash } from '../../../harness/fleet.ts'
import { SimDisk } from '../../../harness/sim-disk.ts'
import { MAP } from '../../../harness/sim-shell.ts'
import { item } from '../../../harness/wary-fleet.ts'

const { actor } = item(1)
/** The responder has seen the counters up to this one. */
const SEEN = 100_000

describe('what an unfinished pull has shown', () => {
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

  function restart(): void {
    const loader = new Loader(hash)
    loader.add(disk.records())
    const loaded = loader.finish()
    assert.deepEqual(loaded.damage, [])
    replica = loaded.replica
  }

  /** One chunk arrives, with the counters from `first` to that of its last item. */
  function pull(first: number, ...items: Item[]): void {
    const evidence = new UnfinishedPull()
    commit((change) => {
      evidence.addDots('seen', actor, [1, SEEN])
      const ranges = new Map([[actor, [first, items.at(-1)!.counter]]])
      replica.unfinishedPulls.addChunk(change, evidence, ranges)
      for (const one of items) change.add(one)
    })
  }

  /** Whether the item of another peer is stored. */
  function isStored(one: Item): boolean {
    commit((change) => change.takeIfReplaced(one) || change.add(one))
    assert.ok(replica.context.covers(actor, one.counter))
    return replica.held(actor, one.counter) !== undefined
  }

  function remove(...items: Item[]): void {
    commit((change) => items.forEach((one) => change.remove(one)))
  }

  it('rejects an old value of a delivered key, but not of another key', () => {
    pull(1, item(5, 'a'))
    assert.deepEqual([item(1, 'a'), item(2, 'b'), item(9, 'a')].map(isStored), [false, true, false])
  })

  describe('to a peer that pulls during a commit', () => {
    const hasContextFor = ({ counter }: Item): boolean => {
      const dots = new Map([[actor, [counter, counter]]])
      return [...replica.unfinishedPulls.findKeyContexts(replica, dots)].length > 0
    }

    it('excludes a key whose value that commit both takes and removes', () => {
      const [stored, pulled] = [item(SEEN + 1, 'a'), item(5, 'a')]
      commit((change) => change.add(stored))
      commit((change) => {
        const evidence = new UnfinishedPull()
        evidence.addDots('seen', actor, [1, SEEN])
        replica.unfinishedPulls.addChunk(change, evidence, new Map([[actor, [5, 5]]]))
        change.add(pulled)
        change.remove(pulled)
        assert.ok(!hasContextFor(stored))
      })
      assert.ok(hasContextFor(stored))
    })

    it('includes a pull that this commit finishes', () => {
      pull(1, item(5, 'a'))
      commit((change) => {
        change.markSeen(actor, 1, SEEN)
        replica.unfinishedPulls.dropFinished(change)
        assert.ok(hasContextFor(item(5, 'a')))
      })
      assert.ok(!hasContextFor(item(5, 'a')))
    })
  })

  it('takes a value that the responder had not seen', () => {
    pull(1, item(5, 'a'))
    remove(item(5, 'a'))
    assert.ok(isStored(item(SEEN + 1, 'a')))
  })

  it('takes the new value of a key whose old one came from a stale peer, also after a restart', () => {
    pull(1, item(5, 'a'))
    assert.ok(isStored(item(2, 'b')))
    restart()
    assert.ok(isStored(item(9, 'b')))
  })

  it('outlasts a delete, a restart and a rewrite of the store', () => {
    pull(1, item(5, 'a'))
    remove(item(5, 'a'))
    restart()
    disk = new SimDisk()
    for (const batch of encodeReplica(replica, EMPTY_META, MAP, hash)) disk.write(batch)
    restart()
    assert.equal(isStored(item(1, 'a')), false)
  })

  it('leaves the store when all dots of the responder are here', () => {
    pull(1, item(5, 'a'))
    remove(item(5, 'a'))
    commit((change) => {
      change.markSeen(actor, 1, SEEN)
      replica.unfinishedPulls.dropFinished(change)
    })
    assert.equal(
      disk.records().filter(({ key }) => key[0] === 'h'.charCodeAt(0) && key[13] !== 255).length,
      0,
    )
  })

  it('is merged into at most 512 records, which still know the key of every pull', () => {
    pull(1, item(5, 'a'))
    remove(item(5, 'a'))
    const counters = Array.from({ length: PULLS_MAX + 100 }, (_, at) => 10 + at)
    for (const counter of counters) pull(counter, item(counter, `key ${counter}`))
    restart()
    assert.ok(replica.unfinishedPulls.size <= PULLS_MAX)
    assert.equal(isStored(item(1, 'a')), false)
    assert.deepEqual(
      counters.filter((one) => isStored(item(1_000 + one, `key ${one}`))),
      [],
    )
    assert.ok(isStored(item(2, 'another key')))
  })

  it('takes after a merge what only one of the responders had seen, and makes no witness of it', () => {
    const evidence = new UnfinishedPull()
    commit((change) => {
      evidence.addDots('seen', actor, [1, 2 * SEEN])
      const delivered = new Map([[actor, [SEEN + 1, SEEN + 9]]])
      replica.unfinishedPulls.addChunk(change, evidence, delivered)
    })
    for (let counter = 10; counter < 10 + PULLS_MAX; counter++) {
      const other = new UnfinishedPull()
      other.addDots('seen', actor, [1, counter + (counter % 2 === 0 ? SEEN : 0)])
      other.addDots('seen', actor.replace(/^./s, '?'), [1, counter % 2 === 0 ? 1 : 10 * SEEN])
      commit((change) => replica.unfinishedPulls.addChunk(change, other, new Map()))
    }
    assert.deepEqual([item(SEEN + 5, 'b'), item(7, 'b')].map(isStored), [true, true])
  })

  it('does not pile up while no pull leads to a commit', () => {
    for (let pulls = 0; pulls < 2 * PULLS_MAX; pulls++) {
      replica.unfinishedPulls.makeRoom()
      replica.unfinishedPulls.addChunk(new Change(replica), new UnfinishedPull(), new Map())
    }
    assert.ok(replica.unfinishedPulls.size <= PULLS_MAX + 1)
  })

  it('is given up when the deleted keys outgrow its memory', () => {
    replica.memory.heapShareBytes = 0
    const items = Array.from({ length: 1_100 }, (_, at) => item(10 + at, `${at}`.padEnd(1_000)))
    pull(1, ...items)
    remove(...items.slice(0, 500))
    assert.equal(isStored(item(1, items[0]!.key)), false)
    remove(...items.slice(500))
    restart()
    assert.ok(isStored(item(2, items[0]!.key)))
  })
})
