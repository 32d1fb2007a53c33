/**
 * Internal rewrites, by compaction or for a TTL change, do not reach watchers as changes of fields.
 */
import assert from 'node:assert/strict'
import { isTombstone } from '../../../../src/core/data-types/counter/item-state.ts'
import { userKeyOf } from '../../../../src/core/data-types/keys/subkeys.ts'
import {
  addMember,
  increment,
  removeKey,
  makeExpireCommand,
} from '../../../../src/core/data-types/index.ts'
import type { WatchPosition } from '../../../../src/core/map/change-log/missed-changes.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import { stateOf } from '../../../harness/fleet-text.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const KEY = binary('key')
const HOUR_MS = 3_600_000

function watchedFleet(nodes = 2): {
  fleet: SimCluster
  a: SimNode
  b: SimNode
  told: Map<SimNode, string[]>
} {
  const fleet = new SimCluster({ seed: 1, nodes })
  const [a, b] = fleet.nodes as [SimNode, SimNode]
  const told = new Map<SimNode, string[]>(fleet.nodes.map((node) => [node, []]))
  fleet.observers.push({
    after: (node, _event, effects) => {
      for (const effect of effects) {
        if (effect.type !== 'changed') continue
        // A watcher gets each key of a user once for all its subkeys.
        told.get(node)!.push(...new Set(Array.from(effect.keys, userKeyOf)))
      }
    },
  })
  fleet.startAll()
  fleet.pass(1_000)
  return { fleet, a, b, told }
}

function agree(fleet: SimCluster): void {
  fleet.pass(50)
  assert.ok(fleet.until(() => new Set(fleet.nodes.map(stateOf)).size === 1, HOUR_MS))
}

/** All keys that a watcher missed which knew only this. */
function missed(node: SimNode, since: WatchPosition): string[] {
  const keys = new Set<string>()
  for (let position = since; ;) {
    const step = node.live.missedSince(position)
    assert.ok(step !== undefined, 'the log knows the state')
    for (const name of step.keys) keys.add(userKeyOf(name))
    if (step.isAll) return [...keys]
    position = step.position
  }
}

describe('watch notifications', () => {
  it('are not sent for a counter compaction, except to watchers that have not seen the value yet', () => {
    const { fleet, a, b, told } = watchedFleet()
    const first = b.live.watchPosition
    fleet.command(b, (txn) => increment(txn, KEY, 3n))
    agree(fleet)
    fleet.partition(a, b)
    fleet.command(b, (txn) => increment(txn, KEY, 1n))
    fleet.command(a, (txn) => removeKey(txn, KEY))
    fleet.heal()
    agree(fleet)
    for (const keys of told.values()) keys.length = 0
    const [before, known] = [b.live.replica.siblings(KEY), b.live.watchPosition]
    fleet.pass(3 * HOUR_MS)
    agree(fleet)
    assert.notDeepEqual(b.live.replica.siblings(KEY), before, 'its part repeats the reset')
    for (const keys of told.values()) assert.deepEqual(keys, [])
    assert.deepEqual(missed(b, known), [])
    assert.deepEqual(missed(b, first), [KEY])
  })

  it('are not sent when the tombstones of two expired incarnations are confirmed', () => {
    const { fleet, a, b, told } = watchedFleet(3)
    const c = fleet.nodes[2]!
    const deadline = fleet.now(a).wall + HOUR_MS
    for (const other of [b, c]) fleet.partition(a, other)
    for (const node of [a, b]) {
      fleet.command(node, (txn) => increment(txn, KEY, 1n))
      fleet.command(node, makeExpireCommand(KEY, deadline))
    }
    fleet.heal()
    agree(fleet)
    for (const other of [a, b]) fleet.partition(c, other)
    fleet.pass(HOUR_MS)
    fleet.command(c, (txn) => removeKey(txn, KEY))
    fleet.heal()
    const isDeleted = (node: SimNode): boolean => node.live.replica.siblings(KEY).every(isTombstone)
    assert.ok(fleet.until(() => fleet.nodes.every(isDeleted), HOUR_MS))
    for (const keys of told.values()) keys.length = 0
    fleet.pass(HOUR_MS)
    for (const keys of told.values()) assert.deepEqual(keys, [])
  })

  it('are not sent when a reset is repeated in one of two expired incarnations', () => {
    const { fleet, a, told } = watchedFleet()
    const b = fleet.nodes[1]!
    const count = (node: SimNode): void => {
      fleet.command(node, (txn) => increment(txn, KEY, 1n))
      fleet.command(node, makeExpireCommand(KEY, fleet.now(node).wall + 10_000))
      fleet.pass(1_000)
    }
    count(b)
    fleet.partition(a, b)
    fleet.write(a, [{ op: 'delete', key: KEY }])
    count(a)
    count(b)
    fleet.pass(60_000)
    fleet.heal()
    const isWaiting = (): boolean => b.live.replica.waitingTombstones.items > 0
    assert.ok(fleet.until(isWaiting, 60_000))
    told.get(b)!.length = 0
    assert.ok(fleet.until(() => !isWaiting(), 60_000))
    assert.deepEqual(told.get(b), [])
  })

  it('report a TTL change of a large key once on every daemon', () => {
    const { fleet, a, told } = watchedFleet()
    fleet.command(
      a,
      (txn) => {
        for (let i = 0; i < 2_500; i++) addMember(txn, KEY, String(i))
      },
      true,
    )
    agree(fleet)
    const known = fleet.nodes.map((node) => node.live.watchPosition)
    for (const until of [fleet.now(a).wall + HOUR_MS, 0]) {
      for (const keys of told.values()) keys.length = 0
      fleet.command(a, makeExpireCommand(KEY, until))
      agree(fleet)
      for (const keys of told.values()) assert.deepEqual(keys, [KEY])
    }
    for (const [index, node] of fleet.nodes.entries()) {
      assert.deepEqual(missed(node, known[index]!), [KEY])
    }
  })

  it('omit the purge of an expired key', () => {
    const { fleet, a, told } = watchedFleet()
    const expiry = fleet.now(a).wall + 1_000
    fleet.write(a, [{ op: 'put', key: KEY, value: new Uint8Array(1), expiry }])
    agree(fleet)
    fleet.pass(HOUR_MS)
    assert.equal(a.live.replica.size, 0)
    for (const keys of told.values()) assert.deepEqual(keys, [KEY, KEY], 'its put and its end')
  })
})
