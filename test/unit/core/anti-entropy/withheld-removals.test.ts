/** Key reconciliation with a responder that knows a dot to be dead, and may lack its replacement (R5). */
import assert from 'node:assert/strict'
import { applyKeyState } from '../../../../src/core/anti-entropy/apply-key-state.ts'
import { decodeKeyState } from '../../../../src/core/anti-entropy/key-state.ts'
import {
  buildKeyStateResponse,
  encodeKeyStateRequest,
} from '../../../../src/core/anti-entropy/ranges/key-reconciliation.ts'
import { decodeActors } from '../../../../src/core/dots/codec.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { compareDots } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { binary, hash, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const ACTOR = 'a'.repeat(16)
const [FIRST, SECOND] = [1, 2].map((counter) =>
  makeRegister(
    {
      actor: ACTOR,
      counter,
      key: 'key',
      value: new Uint8Array(1),
      ms: counter,
      tick: 0,
      expiry: 0,
    },
    hash,
  ),
) as [Item, Item]

/** A replica that has seen both dots. It knows of the removals only second-hand. */
function replicaWith(...items: Item[]): Replica {
  const replica = new Replica(hash)
  const change = new Change(replica)
  for (const item of items) change.add(item)
  change.markDeadSecondHand(ACTOR, change.findUnseenDots(ACTOR, [1, 2]))
  change.apply()
  return replica
}

/** How many values the initiator has left after it has asked the responder about the key. */
function reconcile(initiator: Replica, responder: Replica, withholdsLastValues: boolean): number {
  const response = buildKeyStateResponse(
    responder,
    encodeKeyStateRequest(initiator, 1, ['key'], [], false),
    {
      wasRemovedAfterPull: () => false,
      skippedDots: new Map(),
      withholdsLastValues,
      bytesMax: 1024,
    },
  )!
  const state = decodeKeyState(response.keys[0]!, decodeActors(response.actors)!, hash)!
  const change = new Change(initiator)
  applyKeyState(change, state, {
    isDead: (dot) => state.removed.some((one) => compareDots(one, dot) === 0),
    checkMassDeletionGuard: () => 'heard',
    isPeerCatchingUp: response.catchingUp,
    mayHavePurged: () => false,
  })
  return change.siblings('key').length
}

describe('a responder that may lack the replacement of a dead dot (R5)', () => {
  it('withholds the removal of the last value', () => {
    assert.equal(reconcile(replicaWith(SECOND), replicaWith(), true), 1)
    assert.equal(reconcile(replicaWith(SECOND), replicaWith(), false), 0)
  })

  it('does not empty a key by showing a value that the initiator has removed', () => {
    assert.equal(reconcile(replicaWith(SECOND), replicaWith(FIRST), true), 1)
    assert.equal(reconcile(replicaWith(SECOND), replicaWith(FIRST), false), 0)
  })

  it('is asked before a pull empties a key for which it has logged another delete', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const key = binary('key')
    fleet.startAll()
    fleet.write(b, [{ op: 'put', key }])
    assert.ok(fleet.until(() => a.live.replica.size === 1, 60_000))
    fleet.partition(a, b)
    const { replica } = a.live
    const change = new Change(replica)
    for (const item of replica.siblings(key)) {
      change.remove(item)
      change.secondHandRemovals.addRange(item.actor, item.counter, item.counter)
    }
    change.apply()
    for (const op of ['put', 'delete'] as const) {
      fleet.write(a, [{ op, key }])
      fleet.pass(1_000)
    }
    Object.defineProperty(replica.memory, 'isSkippingItems', { value: true })
    fleet.connect(a, b)
    assert.ok(fleet.until(() => b.live.replica.context.includes(replica.context), 60_000))
    fleet.pass(10_000)
    assert.equal(b.live.replica.size, 1)
  })
})

describe('a responder whose initiator has pulled all its dots (O7)', () => {
  it('lists a value that the initiator has replaced, and does not send it again', () => {
    const request = encodeKeyStateRequest(replicaWith(SECOND), 1, ['key'], [], true)
    const { keys, actors } = buildKeyStateResponse(replicaWith(FIRST), request, {
      wasRemovedAfterPull: () => false,
      hasPulledAll: true,
      skippedDots: new Map(),
      withholdsLastValues: false,
      bytesMax: 1024,
    })!
    const { held, items } = decodeKeyState(keys[0]!, decodeActors(actors)!, hash)!
    assert.deepEqual([held, items], [[{ actor: ACTOR, counter: 1 }], []])
  })
})
