/** Counters, hashes and sets in simulated fleets, under partitions, restarts and data loss. */
import assert from 'node:assert/strict'
import { encodeSubkey } from '../../../../src/core/data-types/keys/subkeys.ts'
import {
  mergedValueBytes,
  counterStateOfItem,
  visibleElements,
  visibleKeyType,
  mergeSiblings,
  createCommittedView,
} from '../../../../src/core/data-types/read/reading.ts'
import { keyExpiryTime } from '../../../../src/core/data-types/read/reading.ts'
import type { WriteTransaction } from '../../../../src/core/data-types/write/transaction.ts'
import { TOMBSTONE_RETENTION_MS } from '../../../../src/core/data-types/counter/shards.ts'
import {
  addMember,
  increment,
  removeCollectionElement,
  removeKey,
  makeExpireCommand,
  setField,
} from '../../../../src/core/data-types/index.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import { stateOf } from '../../../harness/fleet-text.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const KEY = binary('likes')
const MINUTE_MS = 60_000

function valueOf(fleet: SimCluster, node: SimNode, name = KEY): string | undefined {
  const subkey = mergeSiblings(node.live.replica.siblings(name), fleet.now(node).wall)
  return subkey && Buffer.from(mergedValueBytes(subkey)).toString()
}

function agree(fleet: SimCluster): void {
  fleet.pass(50)
  const isEqual = (): boolean => new Set(fleet.nodes.map(stateOf)).size === 1
  assert.ok(fleet.until(isEqual, 10 * MINUTE_MS), 'the fleet agrees')
}

function twoNodes(): { fleet: SimCluster; a: SimNode; b: SimNode } {
  const fleet = new SimCluster({ seed: 1, nodes: 2 })
  const [a, b] = fleet.nodes
  fleet.startAll()
  agree(fleet)
  return { fleet, a: a!, b: b! }
}

describe('a counter', () => {
  it('returns a distinct value to each increment in a shared commit', () => {
    const { fleet, a, b } = twoNodes()
    const given = Array.from({ length: 16 }, () =>
      fleet.command(a, (txn) => increment(txn, KEY, 1n)),
    )
    agree(fleet)
    assert.deepEqual(
      given.flat(),
      Array.from({ length: 16 }, (_, i) => BigInt(i + 1)),
    )
    assert.equal(valueOf(fleet, b), '16')
  })

  it('is exact after a partition in which both sides incremented and one side reset it', () => {
    const { fleet, a, b } = twoNodes()
    fleet.command(a, (txn) => increment(txn, KEY, 10n))
    agree(fleet)
    fleet.partition(a, b)
    fleet.command(a, (txn) => increment(txn, KEY, 5n))
    fleet.write(b, [{ op: 'put', key: KEY, value: Buffer.from('100') }])
    fleet.command(b, (txn) => increment(txn, KEY, 1n))
    fleet.pass(MINUTE_MS)
    fleet.heal()
    agree(fleet)
    for (const node of fleet.nodes) assert.equal(valueOf(fleet, node), '106')
  })

  it('keeps the increments of one daemon when a peer loses its copy and increments the counter itself', () => {
    const { fleet, a, b } = twoNodes()
    fleet.settings.repair.removalsMax = 0
    fleet.command(a, (txn) => increment(txn, KEY, 7n))
    agree(fleet)
    // Like an error in memory: the item disappears, but the context still says that it was seen.
    for (const item of b.live.replica.siblings(KEY)) b.live.replica.remove(item)
    fleet.command(b, (txn) => increment(txn, KEY, 1n))
    fleet.pass(10 * MINUTE_MS)
    assert.equal(valueOf(fleet, a), '8')
  })

  it('keeps a bounded stored size over 200 daemon restarts spread across ten weeks', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    const [node] = fleet.nodes as [SimNode]
    // Nothing expires here, and so much time has very many purges.
    fleet.settings.expiry.purgeInterval = TOMBSTONE_RETENTION_MS
    fleet.startAll()
    for (let i = 0; i < 200; i++) {
      // Later than the doubt about the clock after each start.
      fleet.pass(TOMBSTONE_RETENTION_MS / 20)
      fleet.command(node, (txn) => increment(txn, KEY, 1n))
      fleet.pass(1_000)
      fleet.crash(node)
      fleet.restart(node)
    }
    assert.equal(valueOf(fleet, node), '200')
    const items = node.live.replica.siblings(KEY)
    const shards = items.map((item) => counterStateOfItem(item).plus.size)
    // Shards are rolled up once the oldest is three weeks old, and there are twenty starts a week.
    assert.ok(shards.reduce((a, b) => a + b) <= 3 * 20 + 2, `${shards.join()} lanes`)
  })
})

describe('a counter on a standalone daemon', () => {
  /** Alone, it trusts its clock ten minutes after the start. */
  function aloneNode(): { fleet: SimCluster; node: SimNode } {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    fleet.settings.expiry.purgeInterval = TOMBSTONE_RETENTION_MS
    fleet.startAll()
    return { fleet, node: fleet.nodes[0]! }
  }

  it('keeps the right value across weekly restarts, even if it was reset right after startup', () => {
    const { fleet, node } = aloneNode()
    fleet.command(node, (txn) => increment(txn, KEY, 5n))
    fleet.write(node, [{ op: 'put', key: KEY, value: Buffer.from('100') }])
    fleet.pass(20 * MINUTE_MS)
    fleet.command(node, (txn) => increment(txn, KEY, 2n))
    for (let week = 1; week <= 5; week++) {
      fleet.pass(TOMBSTONE_RETENTION_MS)
      fleet.crash(node)
      fleet.restart(node)
      fleet.pass(20 * MINUTE_MS)
      fleet.command(node, (txn) => increment(txn, KEY, 1n))
      fleet.pass(1_000)
      assert.equal(valueOf(fleet, node), String(102 + week))
    }
  })

  it('keeps a bounded stored size if it is incremented right after each of 100 restarts', () => {
    const { fleet, node } = aloneNode()
    for (let i = 0; i < 100; i++) {
      fleet.command(node, (txn) => increment(txn, KEY, 1n))
      fleet.pass(TOMBSTONE_RETENTION_MS / 5)
      fleet.crash(node)
      fleet.restart(node)
    }
    assert.equal(valueOf(fleet, node), '100')
    const shards = node.live.replica.siblings(KEY).map((item) => counterStateOfItem(item).plus.size)
    assert.ok(shards.reduce((a, b) => a + b) <= 3 * 5 + 2, `${shards.join()} lanes`)
  })
})

describe('a key with a TTL', () => {
  it('loses no set element when SADD races with a TTL extension and the daemon then restarts', () => {
    const { fleet, a, b } = twoNodes()
    const { wall } = fleet.now(a)
    fleet.command(a, (txn) => addMember(txn, KEY, 'x'))
    fleet.command(a, makeExpireCommand(KEY, wall + 2 * MINUTE_MS))
    agree(fleet)
    fleet.partition(a, b)
    fleet.command(b, (txn) => addMember(txn, KEY, 'late'))
    fleet.command(a, makeExpireCommand(KEY, wall + 60 * MINUTE_MS))
    fleet.pass(1_000)
    fleet.heal()
    const until = (): number =>
      keyExpiryTime(createCommittedView(b.live.replica), KEY, fleet.now(b).wall)
    assert.ok(fleet.until(() => until() === wall + 60 * MINUTE_MS, MINUTE_MS))
    fleet.crash(b, b.disk.batches)
    fleet.restart(b)
    fleet.pass(10 * MINUTE_MS)
    for (const node of [a, b]) {
      const subkey = node.live.replica.siblings(encodeSubkey(KEY, 'm', 'late'))
      assert.ok(mergeSiblings(subkey, fleet.now(node).wall) !== undefined)
    }
  })

  it('notifies watchers exactly once, when the TTL ends, and not again when its data is purged', () => {
    const { fleet, a } = twoNodes()
    fleet.command(a, (txn) => addMember(txn, KEY, 'x'))
    const until = fleet.now(a).wall + 10 * MINUTE_MS
    fleet.command(a, makeExpireCommand(KEY, until))
    fleet.pass(MINUTE_MS)
    const told: number[] = []
    fleet.observers.push({
      after: (node, _event, effects) => {
        if (node !== a) return
        for (const effect of effects) {
          if (effect.type !== 'changed' || ![...effect.keys].includes(KEY)) continue
          told.push(fleet.now(a).wall)
        }
      },
    })
    fleet.pass(20 * MINUTE_MS)
    assert.equal(told.length, 1)
    assert.ok(Math.abs(told[0]! - until) < 1_000)
    assert.equal(
      visibleKeyType(createCommittedView(a.live.replica), KEY, fleet.now(a).wall),
      undefined,
    )
  })

  it('expires completely, including fields added concurrently with the TTL', () => {
    const { fleet, a, b } = twoNodes()
    fleet.command(a, (txn) => setField(txn, KEY, 'a', new Uint8Array(1)))
    agree(fleet)
    fleet.partition(a, b)
    fleet.command(b, (txn) => setField(txn, KEY, 'b', new Uint8Array(1)))
    const until = fleet.now(a).wall + MINUTE_MS
    fleet.command(a, makeExpireCommand(KEY, until))
    fleet.pass(MINUTE_MS / 2)
    fleet.heal()
    fleet.pass(60 * MINUTE_MS)
    for (const node of fleet.nodes) assert.equal(node.live.replica.size, 0)
  })
})

describe('a very large set or hash', () => {
  it('is deleted completely, although that takes several commits', () => {
    const { fleet, a, b } = twoNodes()
    const members = Array.from({ length: 10_100 }, (_, i) => String(i))
    fleet.command(a, (txn) => {
      for (const member of members) addMember(txn, KEY, member)
    })
    agree(fleet)
    const view = createCommittedView(b.live.replica)
    assert.equal([...visibleElements(view, KEY, 'm', fleet.now(b).wall)].length, members.length)
    const heads = a.live.actor
    assert.ok(heads !== undefined)
    fleet.write(a, [{ op: 'delete', key: KEY }])
    agree(fleet)
    assert.equal(b.live.replica.size, 0)
  })

  it('does not slow down a new set under the same key after expiring', () => {
    const { fleet, a, b } = twoNodes()
    const members = Array.from({ length: 3_500 }, (_, i) => String(i))
    const add = (txn: WriteTransaction): void => {
      for (const member of members) addMember(txn, KEY, member)
    }
    fleet.command(a, add, true)
    const until = fleet.now(a).wall + MINUTE_MS
    fleet.command(a, makeExpireCommand(KEY, until))
    agree(fleet)
    // In a partition, the other daemon may make its TTL longer. So the members stay.
    fleet.partition(a, b)
    fleet.pass(1.1 * MINUTE_MS)
    for (const node of [a, b]) fleet.command(node, (txn) => addMember(txn, KEY, 'new'))
    fleet.pass(10_000)
    for (const node of [a, b]) {
      const { replica } = node.live
      assert.ok(replica.size > members.length)
      const siblings = replica.siblings.bind(replica)
      let reads = 0
      replica.siblings = (name) => {
        reads++
        return siblings(name)
      }
      fleet.command(node, (txn) => addMember(txn, KEY, node.id))
      fleet.pass(1_000)
      const shown = [
        ...visibleElements(createCommittedView(replica), KEY, 'm', fleet.now(node).wall),
      ]
      assert.ok(shown.length < 4)
      assert.ok(reads < 100, `${reads} reads`)
    }
  })

  it('is built by many concurrent commands', () => {
    const { fleet, a } = twoNodes()
    for (let i = 0; i < 30; i++) {
      fleet.command(a, (txn) => {
        for (let j = 0; j < 500; j++) addMember(txn, KEY, `${i} ${j}`)
      })
    }
    assert.ok(fleet.until(() => a.live.replica.size === 15_000, MINUTE_MS))
  })

  it('is deleted although it has more counter fields than fit in one commit', () => {
    const { fleet, a, b } = twoNodes()
    const count = (txn: WriteTransaction): void => {
      for (let i = 0; i < 2_500; i++) increment(txn, KEY, 1n, String(i))
    }
    fleet.command(a, count, true)
    agree(fleet)
    const done = fleet.command(a, (txn) => removeKey(txn, KEY))
    agree(fleet)
    assert.equal(done.length, 1)
    for (const node of [a, b]) {
      assert.equal(
        visibleKeyType(createCommittedView(node.live.replica), KEY, fleet.now(node).wall),
        undefined,
      )
    }
  })

  it('keeps a member that is added while its TTL is being extended', () => {
    const { fleet, a, b } = twoNodes()
    const add = (txn: WriteTransaction): void => {
      for (let i = 0; i < 3_500; i++) addMember(txn, KEY, String(i))
    }
    fleet.command(a, add, true)
    const { wall } = fleet.now(a)
    fleet.command(a, makeExpireCommand(KEY, wall + MINUTE_MS))
    agree(fleet)
    fleet.command(a, makeExpireCommand(KEY, wall + 60 * MINUTE_MS))
    fleet.command(a, (txn) => addMember(txn, KEY, '!'))
    fleet.pass(5 * MINUTE_MS)
    for (const node of [a, b]) {
      const { replica } = node.live
      const subkey = replica.siblings(encodeSubkey(KEY, 'm', '!'))
      assert.ok(mergeSiblings(subkey, fleet.now(node).wall) !== undefined)
    }
  })

  it('can be overwritten by two puts in quick succession, and the second put wins', () => {
    const { fleet, a, b } = twoNodes()
    const fill = (txn: WriteTransaction): void => {
      for (let i = 0; i < 2_500; i++) setField(txn, KEY, String(i), Buffer.from('v'))
    }
    fleet.command(a, fill, true)
    agree(fleet)
    const put = (value: string) => ({ op: 'put' as const, key: KEY, value: Buffer.from(value) })
    fleet.write(a, [put('x')])
    assert.ok(fleet.until(() => valueOf(fleet, a) === 'x', MINUTE_MS))
    // Two writes in one are done in one commit, so nothing is left for the first one to remove.
    fleet.write(a, [put('y'), { ...put('y'), key: binary('other') }])
    agree(fleet)
    for (const node of [a, b]) assert.equal(valueOf(fleet, node), 'y')
  })

  it('lists no duplicate after a member is removed and re-added in one commit', () => {
    const { fleet, a } = twoNodes()
    fleet.command(a, (txn) => addMember(txn, KEY, 'm'))
    agree(fleet)
    // The next two wait for the commit of this one, and share the one after it.
    fleet.command(a, (txn) => addMember(txn, KEY, 'n'))
    fleet.command(a, (txn) => removeCollectionElement(txn, KEY, 'm', 'm'))
    const seen = fleet.command(a, (txn) => {
      addMember(txn, KEY, 'm')
      return [...txn.subkeys(KEY, 'm')].length
    })
    agree(fleet)
    assert.deepEqual(seen, [2])
  })

  it('rejects an atomic write that exceeds one commit, and applies none of it', () => {
    const { fleet, a } = twoNodes()
    const written = fleet.command(
      a,
      (txn) => {
        for (let i = 0; i <= 10_000; i++) addMember(txn, KEY, String(i))
      },
      true,
    )
    fleet.pass(1_000)
    assert.deepEqual(written, [])
    assert.equal(a.live.replica.siblings(encodeSubkey(KEY, 'm', '0')).length, 0)
    fleet.command(a, (txn) => removeKey(txn, KEY))
  })
})
