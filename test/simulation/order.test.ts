/** Some worlds of `npm run simulate -- --order`. */
import assert from 'node:assert/strict'
import { OrderWorld } from './order.ts'

describe('simulated fleets whose clients depend on the order of writes', () => {
  for (let seed = 1; seed <= 12; seed++) {
    it(`keep it, or say otherwise and return to it: seed ${seed}`, () => {
      const world = new OrderWorld(seed)
      world.run()
      assert.ok(world.oracle.commits.kept > 0, 'the oracle has checked nothing')
    })
  }
})
