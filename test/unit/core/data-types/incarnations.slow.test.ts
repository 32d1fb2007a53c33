/**
 * How a new incarnation of a key merges with the previous one, whose TTL another daemon may have
 * extended during a partition.
 */
import assert from 'node:assert/strict'
import { encodeSubkey } from '../../../../src/core/data-types/keys/subkeys.ts'
import { OperationBatch } from '../../../../src/core/data-types/write/operation-batch.ts'
import {
  mergedValueBytes,
  visibleElements,
  visibleKeyType,
  readMergedValue,
  createCommittedView,
} from '../../../../src/core/data-types/read/reading.ts'
import { readVisibleValues } from '../../../../src/core/data-types/read/visible-values.ts'
import {
  addMember,
  increment,
  removeCollectionElement,
  removeKey,
  makeExpireCommand,
  setField,
  makeSetStringCommand,
} from '../../../../src/core/data-types/index.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import { stateOf } from '../../../harness/fleet-text.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const KEY = binary('online')
const MINUTE_MS = 60_000

function membersOf(fleet: SimCluster, node: SimNode): string[] {
  const entries = visibleElements(
    createCommittedView(node.live.replica),
    KEY,
    'm',
    fleet.now(node).wall,
  )
  return Array.from(entries, ({ field }) => field)
}

function agree(fleet: SimCluster): void {
  fleet.pass(50)
  const isEqual = (): boolean => new Set(fleet.nodes.map(stateOf)).size === 1
  assert.ok(fleet.until(isEqual, 10 * MINUTE_MS), 'the fleet agrees')
}

/** Two nodes that are cut off from each other, after both know a member, and the deadlines that its key was given (minutes). */
function cutAfter(ends: readonly number[]): {
  fleet: SimCluster
  a: SimNode
  b: SimNode
  wall: number
} {
  const fleet = new SimCluster({ seed: 1, nodes: 2 })
  const [a, b] = fleet.nodes as [SimNode, SimNode]
  fleet.startAll()
  agree(fleet)
  const { wall } = fleet.now(a)
  fleet.command(a, (txn) => addMember(txn, KEY, 'old'))
  for (const end of ends) {
    fleet.command(a, makeExpireCommand(KEY, wall + end * MINUTE_MS))
  }
  agree(fleet)
  fleet.partition(a, b)
  return { fleet, a, b, wall }
}

describe('TTLs across a partition:', () => {
  for (const [what, ends] of [
    ['', [2]],
    [' (TTL shortened earlier)', [60, 2]],
  ] as const) {
    it(`a set keeps old and new elements if node A extends the TTL and node B recreates the set${what}`, () => {
      const { fleet, a, b, wall } = cutAfter(ends)
      fleet.command(a, makeExpireCommand(KEY, wall + 2.5 * MINUTE_MS))
      fleet.pass(2.1 * MINUTE_MS)
      fleet.command(b, (txn) => addMember(txn, KEY, 'new'))
      fleet.pass(1_000)
      assert.deepEqual(membersOf(fleet, b), ['new'])
      fleet.heal()
      agree(fleet)
      for (const node of [a, b]) assert.deepEqual(membersOf(fleet, node), ['new', 'old'])
    })
  }

  it('a set with two concurrent TTLs keeps its members when the shorter TTL is purged', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    fleet.command(a, (txn) => addMember(txn, KEY, 'old'))
    agree(fleet)
    fleet.partition(a, b)
    const { wall } = fleet.now(a)
    fleet.command(a, makeExpireCommand(KEY, wall + 2 * MINUTE_MS))
    fleet.pass(1_000)
    fleet.command(b, makeExpireCommand(KEY, wall + 120 * MINUTE_MS))
    fleet.command(b, (txn) => addMember(txn, KEY, 'new'))
    fleet.pass(1_000)
    fleet.heal()
    fleet.pass(60 * MINUTE_MS)
    for (const node of [a, b]) assert.deepEqual(membersOf(fleet, node), ['new', 'old'])
  })

  /** After the end of the longer TTL, and of everything that it has left. */
  function assertStays(fleet: SimCluster, members: readonly string[]): void {
    fleet.heal()
    agree(fleet)
    for (const minutes of [0, 15, 240]) {
      fleet.pass(minutes * MINUTE_MS)
      for (const node of fleet.nodes) {
        const missing = members.filter((one) => !membersOf(fleet, node).includes(one))
        assert.deepEqual(missing, [], `after ${minutes} minutes`)
      }
    }
  }

  for (const [when, minutes] of [
    ['seconds', 2.1],
    ['minutes', 4],
  ] as const) {
    it(`a set does not inherit a peer's extended TTL if it is recreated ${when} after expiring`, () => {
      const { fleet, a, b, wall } = cutAfter([2])
      fleet.command(a, makeExpireCommand(KEY, wall + 10 * MINUTE_MS))
      fleet.pass(minutes * MINUTE_MS)
      fleet.command(b, (txn) => addMember(txn, KEY, 'new'))
      fleet.pass(1_000)
      assertStays(fleet, ['new'])
    })
  }

  it('a key never expires if one side removed its TTL and the other extended it', () => {
    const { fleet, a, b, wall } = cutAfter([2])
    fleet.command(a, makeExpireCommand(KEY, 0))
    fleet.pass(1_000)
    fleet.command(b, makeExpireCommand(KEY, wall + 10 * MINUTE_MS))
    fleet.pass(1_000)
    assertStays(fleet, ['old'])
  })

  for (const [when, minutes] of [
    ['a live set', 1],
    ['an expired set', 2.1],
  ] as const) {
    for (const ttl of [0, 60]) {
      it(`if ${ttl === 0 ? 'SET' : 'SET EX'} overwrites ${when}, the new string ignores a concurrent EXPIRE`, () => {
        const { fleet, a, b, wall } = cutAfter([2])
        fleet.command(a, makeExpireCommand(KEY, wall + 10 * MINUTE_MS))
        fleet.pass(minutes * MINUTE_MS)
        const value = Buffer.from('x')
        const expiry = ttl === 0 ? 0 : fleet.now(b).wall + ttl * MINUTE_MS
        fleet.write(b, [{ op: 'put', key: KEY, value, expiry }])
        fleet.pass(1_000)
        fleet.heal()
        agree(fleet)
        fleet.pass(40 * MINUTE_MS)
        for (const node of [a, b]) {
          const { wall: now } = fleet.now(node)
          const shown = readMergedValue(createCommittedView(node.live.replica), KEY, KEY, now)
          assert.deepEqual(shown && mergedValueBytes(shown), new Uint8Array(value))
        }
      })
    }
  }

  it('a set that is deleted and recreated without a TTL never expires, although the old set expires on the peer', () => {
    const { fleet, a, wall } = cutAfter([2])
    fleet.command(a, makeExpireCommand(KEY, wall + 3 * MINUTE_MS))
    fleet.command(a, (txn) => removeKey(txn, KEY))
    fleet.pass(1_000)
    assert.equal(a.live.replica.keys, 0)
    fleet.command(a, (txn) => addMember(txn, KEY, 'new'))
    fleet.pass(4 * MINUTE_MS)
    assertStays(fleet, ['new'])
  })

  it('no TTL metadata remains after concurrent removals empty a set', () => {
    const { fleet, a, b } = cutAfter([2])
    fleet.heal()
    fleet.command(a, (txn) => addMember(txn, KEY, 'new'))
    fleet.command(a, makeExpireCommand(KEY, 0))
    agree(fleet)
    fleet.partition(a, b)
    fleet.command(a, (txn) => removeCollectionElement(txn, KEY, 'm', 'old'))
    fleet.command(b, (txn) => removeCollectionElement(txn, KEY, 'm', 'new'))
    fleet.pass(1_000)
    fleet.heal()
    agree(fleet)
    fleet.pass(5_000)
    for (const node of [a, b]) assert.equal(node.live.replica.keys, 0)
    fleet.pass(30 * MINUTE_MS)
    for (const node of [a, b]) assert.equal(node.live.replica.size, 0)
  })

  it('a set that expired and was recreated on both sides shows only the new members', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    agree(fleet)
    fleet.partition(a, b)
    for (const [node, minutes] of [
      [a, 2],
      [b, 3],
    ] as const) {
      fleet.command(node, (txn) => addMember(txn, KEY, `old of ${node.id}`))
      const until = fleet.now(node).wall + minutes * MINUTE_MS
      fleet.command(node, makeExpireCommand(KEY, until))
    }
    fleet.pass(3 * MINUTE_MS + 1)
    // Members of both lives have not expired yet on their own.
    for (const node of [a, b]) fleet.command(node, (txn) => addMember(txn, KEY, node.id))
    fleet.pass(1_000)
    fleet.heal()
    agree(fleet)
    for (const node of [a, b]) assert.deepEqual(membersOf(fleet, node), [a.id, b.id])
  })

  it('a counter keeps all increments if it expires on node A while node B extends its TTL', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    agree(fleet)
    const { wall } = fleet.now(a)
    fleet.command(a, makeSetStringCommand(KEY, Buffer.from('5'), wall + 100 * MINUTE_MS))
    fleet.command(a, (txn) => increment(txn, KEY, 1n))
    fleet.command(a, makeExpireCommand(KEY, wall + 10 * MINUTE_MS))
    agree(fleet)
    fleet.partition(a, b)
    fleet.command(b, makeExpireCommand(KEY, wall + 50 * MINUTE_MS))
    fleet.pass(20 * MINUTE_MS)
    fleet.command(a, (txn) => increment(txn, KEY, 1n))
    fleet.pass(1_000)
    fleet.heal()
    agree(fleet)
    for (const node of [a, b]) {
      const { wall: now } = fleet.now(node)
      assert.equal(
        readMergedValue(createCommittedView(node.live.replica), KEY, KEY, now)?.number,
        7n,
      )
    }
  })

  for (const [when, minutes] of [
    ['expires', 3],
    ['is purged', 30],
  ] as const) {
    it(`a TTL extension preserves a set, even if a peer recreates the key and that copy ${when}`, () => {
      const { fleet, a, b, wall } = cutAfter([120, 2])
      fleet.command(a, makeExpireCommand(KEY, wall + 60 * MINUTE_MS))
      fleet.pass(2.1 * MINUTE_MS)
      fleet.command(b, (txn) => addMember(txn, KEY, 'new'))
      fleet.command(b, makeExpireCommand(KEY, wall + 4 * MINUTE_MS))
      fleet.pass(minutes * MINUTE_MS)
      const kinds = (): unknown[] =>
        fleet.nodes.map((node) =>
          visibleKeyType(createCommittedView(node.live.replica), KEY, fleet.now(node).wall),
        )
      assert.deepEqual(kinds(), ['set', undefined])
      fleet.heal()
      agree(fleet)
      assert.deepEqual(kinds(), ['set', 'set'])
      for (const node of [a, b]) assert.deepEqual(membersOf(fleet, node), ['old'])
      fleet.pass(240 * MINUTE_MS)
      for (const node of [a, b]) assert.equal(node.live.replica.size, 0)
    })
  }

  it('a malformed stored deadline is ignored', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    const [node] = fleet.nodes as [SimNode]
    fleet.startAll()
    fleet.command(node, (txn) => addMember(txn, KEY, 'old'))
    for (const value of ['x', '1;2;3;4', ';NaN', '9'.repeat(200_000), `;;${'1,'.repeat(2_000)}`]) {
      fleet.command(node, (txn) =>
        txn.replaceItems(encodeSubkey(KEY, 't'), txn.siblings(encodeSubkey(KEY, 't')), {
          value: Buffer.from(value),
        }),
      )
      fleet.command(node, (txn) => addMember(txn, KEY, 'new'))
      fleet.pass(1_000)
      assert.deepEqual(membersOf(fleet, node), ['new', 'old'], value.slice(0, 10))
    }
  })
})

describe('recreating a key that had a TTL:', () => {
  function oneNode(): { fleet: SimCluster; node: SimNode } {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    fleet.startAll()
    return { fleet, node: fleet.nodes[0]! }
  }

  it('a set that expires and is recreated 400 times shows only its newest members', () => {
    const { fleet, node } = oneNode()
    for (let incarnation = 0; incarnation < 400; incarnation++) {
      fleet.command(node, (txn) => addMember(txn, KEY, String(incarnation)))
      fleet.pass(100)
      assert.deepEqual(membersOf(fleet, node), [String(incarnation)])
      const { wall } = fleet.now(node)
      for (const end of [wall + 60 * MINUTE_MS, wall + 1]) {
        fleet.command(node, makeExpireCommand(KEY, end))
      }
      fleet.pass(100)
    }
  })

  for (const observed of [undefined, []]) {
    it(`overwriting an expired hash returns the dot of the new value${observed ? ' (put with a version token)' : ''}`, () => {
      const { fleet, node } = oneNode()
      fleet.command(node, (txn) => setField(txn, KEY, 'city', Buffer.from('Bern')))
      const { wall } = fleet.now(node)
      fleet.command(node, makeExpireCommand(KEY, wall + MINUTE_MS))
      fleet.pass(1.1 * MINUTE_MS)
      const put = { op: 'put', key: KEY, value: Buffer.from('x') } as const
      const write = new OperationBatch([observed ? { ...put, observed } : put])
      fleet.command(node, write.toWriteRequest().run)
      fleet.pass(1_000)
      const [{ actor, counter }] = node.live.replica.siblings(KEY) as [Item]
      assert.deepEqual(write.results({ dots: [], removed: [] })[0]?.dot, { actor, counter })
      assert.equal(
        visibleKeyType(createCommittedView(node.live.replica), KEY, fleet.now(node).wall),
        'string',
      )
    })
  }

  it('the modification time of a recreated set is the time of recreation', () => {
    const { fleet, node } = oneNode()
    fleet.command(node, (txn) => addMember(txn, KEY, 'a'))
    const until = fleet.now(node).wall + MINUTE_MS
    fleet.command(node, makeExpireCommand(KEY, until))
    fleet.pass(1.1 * MINUTE_MS)
    const { wall } = fleet.now(node)
    fleet.command(node, (txn) => addMember(txn, KEY, 'b'))
    fleet.pass(1_000)
    const [set] = readVisibleValues(node.live.replica, KEY, fleet.now(node).wall)
    assert.equal(set?.item.ms, wall)
  })

  it('the old TTL does not return, even if the delete used a version token', () => {
    const { fleet, node } = oneNode()
    fleet.command(node, (txn) => increment(txn, KEY, 1n))
    const until = fleet.now(node).wall + MINUTE_MS
    fleet.command(node, makeSetStringCommand(KEY, Buffer.from('x'), until))
    fleet.pass(1_000)
    const observed = node.live.replica.siblings(KEY)
    fleet.command(
      node,
      new OperationBatch([{ op: 'delete', key: KEY, observed }]).toWriteRequest().run,
    )
    fleet.command(node, (txn) => addMember(txn, KEY, 'new'))
    fleet.pass(2 * MINUTE_MS)
    assert.deepEqual(membersOf(fleet, node), ['new'])
  })
})
