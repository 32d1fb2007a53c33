/** Dots far beyond the known counter of their actor are not accepted immediately (R15). */
import assert from 'node:assert/strict'
import { PLAUSIBLE_JUMP_MAX } from '../../../../src/core/dots/dot.ts'
import { CausalContext } from '../../../../src/core/dots/context.ts'
import {
  RANGE_CONFIRM_TIMEOUT_MS,
  DotRangeGuard,
} from '../../../../src/core/trust/dot-range-guard.ts'
import { hash } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { A, agree, fleetOf, putKeys } from '../../../harness/wary-fleet.ts'

describe('the guard against implausible dot ranges (R15)', () => {
  const range = (from: number, to: number) => ({ actor: A, from, to })

  it('accepts a range that ends near the highest counter seen from its actor', () => {
    const far = new DotRangeGuard()
    const near = range(1, PLAUSIBLE_JUMP_MAX)
    assert.equal(far.evaluateRange(near, 0, 'p', 0).range, near)
    assert.equal(far.countSuspectActors(new CausalContext(hash)), 0)
  })

  it('rejects a whole range that ends far beyond the highest counter seen, including its plausible part', () => {
    const far = new DotRangeGuard()
    assert.deepEqual(far.evaluateRange(range(1, 2 ** 40), 0, 'p', 0), {
      range: undefined,
      overdue: false,
    })
    assert.equal(far.evaluateRange(range(1, 2 ** 40), 7, 'p', 0).range, undefined)
    far.raiseKnownMaxCounter(A, 20)
    assert.equal(far.evaluateRange(range(8, 2 ** 40), 7, 'p', 0).range, undefined)
    const context = new CausalContext(hash)
    assert.equal(far.countSuspectActors(context), 1)
    context.add(A, [1, 2 ** 40])
    assert.equal(far.countSuspectActors(context), 0)
  })

  it('accepts a range that two different peers report, but not a range that one peer reports twice', () => {
    const far = new DotRangeGuard()
    far.evaluateRange(range(1, 2 ** 30), 0, 'p', 0)
    assert.equal(far.evaluateRange(range(1, 2 ** 30), 0, 'p', 1).range, undefined)
    assert.deepEqual(far.evaluateRange(range(1, 2 ** 30), 0, 'q', 2).range, range(1, 2 ** 30))
    assert.equal(far.evaluateRange(range(1, 2 ** 40), 0, 'q', 3).range, undefined, 'that is more')
  })

  it('accepts a suspicious range once the wait for a second peer to confirm it has timed out', () => {
    const far = new DotRangeGuard()
    far.evaluateRange(range(1, 2 ** 30), 0, 'p', 0)
    assert.equal(
      far.evaluateRange(range(1, 2 ** 30), 0, 'p', RANGE_CONFIRM_TIMEOUT_MS - 1).range,
      undefined,
    )
    assert.deepEqual(far.evaluateRange(range(1, 2 ** 30), 0, 'p', RANGE_CONFIRM_TIMEOUT_MS), {
      range: range(1, 2 ** 30),
      overdue: true,
    })
  })

  it('raises no alarm while the items of a long first sync keep approaching the range', () => {
    const far = new DotRangeGuard()
    const whole = range(1, 20_000_000)
    for (let minute = 0; minute <= 100; minute++) {
      const { overdue } = far.evaluateRange(whole, 200_000 * minute, 'p', 60_000 * minute)
      assert.equal(overdue, false, `after ${minute} minutes`)
    }
  })
})

describe('a healthy replica', () => {
  it("keeps accepting a writer's writes after a peer reports a corrupt, huge counter for that writer (R15)", () => {
    const fleet = fleetOf(3)
    const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
    fleet.startAll()
    putKeys(fleet, a, 3)
    assert.ok(agree(fleet))
    // A bit flips in the counter, so the checksum of the context does not follow. The write makes peers pull.
    ;(c.live.replica.context.get(a.live.actor!) as number[])[1]! += 2 ** 40
    c.live.replica.context.add('x'.repeat(16), [1, 1])
    fleet.pass(10 * fleet.settings.repair.interval)
    assert.equal(b.live.doubts().actors, 1)
    putKeys(fleet, a, 5)
    fleet.pass(10 * fleet.settings.repair.interval)
    assert.equal(a.live.replica.keys, 5)
    assert.equal(b.live.replica.keys, 5)
  })
})
