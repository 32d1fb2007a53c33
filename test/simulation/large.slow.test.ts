/** The scenario of `npm run simulate -- --large`, in fleets that are just too large for a full mesh. */
import assert from 'node:assert/strict'
import { large } from './large.ts'

const LINKS = 8

describe('a simulated fleet under leases, churn and a partition', () => {
  it('keeps its promises, and twice the members cost each less than twice as much', () => {
    const [small, double] = [large(20, 1, LINKS), large(40, 1, LINKS)]
    for (const event of ['idleSecond', 'write', 'join', 'restart'] as const) {
      const [before, after] = [small[event].bytes, double[event].bytes]
      assert.ok(before > 0 && after < 2 * before, `${event}: ${before} and ${after} bytes`)
    }
  }).timeout(300_000)
})
