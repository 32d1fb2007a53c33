/** The largest chunks of an honest leaf stay within the limits that a member has for leaves. */
import assert from 'node:assert/strict'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'

describe('a leaf', () => {
  it('uploads large values and then many deletes of short keys without being disconnected', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2, writers: 1 })
    const [member, leaf] = fleet.nodes as [SimNode, SimNode]
    const reasons: string[] = []
    fleet.observers.length = 0
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const one of effects) if (one.type === 'disconnect') reasons.push(one.reason)
      },
    })
    fleet.form()
    const forEachKey = (op: 'put' | 'delete'): void => {
      for (let from = 0; from < 20_000; from += 1_000) {
        fleet.write(
          leaf,
          Array.from({ length: 1_000 }, (_, at) => ({ op, key: `k${from + at}` })),
        )
        fleet.pass(100)
      }
    }
    forEachKey('put')
    fleet.agree()
    fleet.move(leaf, undefined)
    for (let at = 0; at < 400; at++)
      fleet.write(leaf, [{ op: 'put', key: `large${at}`, value: new Uint8Array(8_000) }])
    forEachKey('delete')
    fleet.pass(60_000)
    fleet.move(leaf, member)
    const isDone = fleet.until(() => member.live.replica.size === 400, 600_000)
    assert.deepEqual({ isDone, reasons }, { isDone: true, reasons: [] })
  })
})
