/** A resuming watcher learns that a key has expired, although its subkeys expire later. */
import assert from 'node:assert/strict'

import { addMember, makeExpireCommand } from '../../../../src/core/data-types/index.ts'
import type { WatchPosition } from '../../../../src/core/map/change-log/missed-changes.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const KEY = binary('visitors')
const HOUR_MS = 3_600_000

function withLife(): { fleet: SimCluster; node: SimNode } {
  const fleet = new SimCluster({ seed: 1, nodes: 1 })
  const [node] = fleet.nodes as [SimNode]
  fleet.startAll()
  fleet.command(node, (txn) => addMember(txn, KEY, 'x'))
  fleet.command(node, makeExpireCommand(KEY, fleet.now(node).wall + HOUR_MS))
  fleet.pass(1_000)
  return { fleet, node }
}

function missed(node: SimNode, position: WatchPosition): string[] {
  const found = node.live.missedSince(position)
  assert.ok(found?.isAll)
  return [...found.keys]
}

describe('the expiry of a key', () => {
  it('is reported to a watcher that resumes later, also after a restart', () => {
    const { fleet, node } = withLife()
    const before = node.live.watchPosition
    fleet.pass(HOUR_MS / 2)
    assert.deepEqual(missed(node, before), [])
    fleet.pass(HOUR_MS / 2)
    assert.deepEqual(missed(node, before), [KEY])
    const after = node.live.watchPosition
    assert.deepEqual(missed(node, after), [])
    fleet.restart(node)
    assert.deepEqual(missed(node, before), [KEY])
    assert.deepEqual(missed(node, after), [])
  })

  it('is undone when the clock is set back, and watchers are notified of that', () => {
    const { fleet, node } = withLife()
    const told: string[] = []
    node.wallAhead = 2 * HOUR_MS
    fleet.pass(60_000)
    const before = node.live.watchPosition
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) if (effect.type === 'changed') told.push(...effect.keys)
      },
    })
    node.wallAhead = 0
    fleet.pass(60_000)
    assert.ok(told.includes(KEY))
    assert.ok(missed(node, before).includes(KEY))
  })
})
