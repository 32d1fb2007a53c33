/** Keys whose TTL is refreshed repeatedly, like sessions and rate limits. */
import assert from 'node:assert/strict'
import type { WriteTransaction } from '../../../../src/core/data-types/write/transaction.ts'
import {
  visibleElements,
  createCommittedView,
} from '../../../../src/core/data-types/read/reading.ts'
import {
  addMember,
  increment,
  removeKey,
  makeExpireCommand,
  setField,
  makeSetStringCommand,
} from '../../../../src/core/data-types/index.ts'
import { TOMBSTONE_RETENTION_MS } from '../../../../src/core/data-types/counter/shards.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const [KEY, LIMIT] = [binary('session'), binary('limit')]
const MINUTE_MS = 60_000
const VALUE = Uint8Array.of(1)

function expire(fleet: SimCluster, node: SimNode, key: string, ms: number): void {
  const { wall } = fleet.now(node)
  fleet.command(node, makeExpireCommand(key, ms === 0 ? 0 : wall + ms))
}

function membersOf(fleet: SimCluster, node: SimNode): string[] {
  const entries = visibleElements(
    createCommittedView(node.live.replica),
    KEY,
    'm',
    fleet.now(node).wall,
  )
  return Array.from(entries, ({ field }) => field)
}

function started(nodes: number): { fleet: SimCluster; a: SimNode; b: SimNode } {
  const fleet = new SimCluster({ seed: 1, nodes })
  fleet.startAll()
  fleet.pass(5_000)
  const [a, b = a] = fleet.nodes
  return { fleet, a: a!, b: b! }
}

const KINDS: Record<string, (txn: WriteTransaction) => unknown> = {
  string: (txn) => makeSetStringCommand(KEY, VALUE, 0)(txn),
  counter: (txn) => increment(txn, KEY, 1n),
  hash: (txn) => setField(txn, KEY, 'name', VALUE),
  set: (txn) => addMember(txn, KEY, 'anna'),
}

describe('changing a TTL', () => {
  for (const [kind, write] of Object.entries(KINDS)) {
    it(`repeatedly on two daemons does not grow the stored data of a ${kind}`, () => {
      const { fleet, a } = started(2)
      fleet.command(a, write)
      fleet.pass(1_000)
      const sizes = Array.from({ length: 12 }, () => {
        for (const node of fleet.nodes) expire(fleet, node, KEY, 60 * MINUTE_MS)
        fleet.pass(50 * MINUTE_MS)
        return a.live.replica.size
      })
      assert.ok(Math.max(...sizes) <= 5, `numbers of items: ${sizes.join()}`)
    })
  }

  for (const ms of [60 * MINUTE_MS, 0]) {
    it(`with ${ms === 0 ? 'PERSIST' : 'EXPIRE'} at the last moment preserves all elements of a large set`, () => {
      const { fleet, a } = started(1)
      fleet.command(a, (txn) => {
        for (let at = 0; at < 3_000; at++) addMember(txn, KEY, String(at))
      })
      fleet.pass(1_000)
      expire(fleet, a, KEY, 1_000)
      fleet.pass(995)
      expire(fleet, a, KEY, ms)
      fleet.pass(MINUTE_MS)
      assert.equal(membersOf(fleet, a).length, 3_000)
    })
  }

  it('every second does not block the TTL extension of another key after a partition', () => {
    const { fleet, a, b } = started(2)
    const count = (seconds: number): void => {
      for (let second = 0; second < seconds; second++) {
        fleet.command(b, (txn) => increment(txn, LIMIT, 1n))
        expire(fleet, b, LIMIT, MINUTE_MS)
        fleet.pass(1_000)
      }
    }
    fleet.command(a, (txn) => addMember(txn, KEY, 'old'))
    expire(fleet, a, KEY, 5 * MINUTE_MS)
    count(5)
    fleet.partition(a, b)
    expire(fleet, a, KEY, 180 * MINUTE_MS)
    fleet.command(b, (txn) => addMember(txn, KEY, 'new'))
    count(10)
    fleet.heal()
    count(12 * 60)
    for (const node of [a, b]) assert.deepEqual(membersOf(fleet, node), ['new', 'old'])
  })

  it('and then deleting the key leaves nothing', () => {
    const { fleet, a } = started(1)
    fleet.command(a, (txn) => addMember(txn, KEY, 'anna'))
    expire(fleet, a, KEY, 10 * TOMBSTONE_RETENTION_MS)
    fleet.command(a, (txn) => removeKey(txn, KEY))
    assert.ok(fleet.until(() => a.live.replica.size === 0, 15 * MINUTE_MS))
  })
})
