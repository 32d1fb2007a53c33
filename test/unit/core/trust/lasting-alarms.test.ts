/** A difference between replicas that lasts does not flood the log or the link. */
import assert from 'node:assert/strict'
import { loseItems } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { fleetOf, putKeys } from '../../../harness/wary-fleet.ts'

describe('a removal that is held back for half an hour', () => {
  it('is logged again, but rarely, also with a repair interval below a second', () => {
    const fleet = fleetOf(2)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.settings.repair.interval = 900
    let logged = 0
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const one of effects)
          if (one.type === 'log' && one.fields['code'] === 'REMOVALS_HELD') logged++
      },
    })
    fleet.startAll()
    putKeys(fleet, a, 5)
    fleet.pass(10_000)
    loseItems(a)
    fleet.pass(30 * 60_000)
    assert.equal(b.live.replica.keys, 5)
    assert.ok(logged > 1 && logged < 10, `${logged} lines`)
  })
})
