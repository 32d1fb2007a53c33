/** What a replica may confirm while a writer is out of order (O10). */
import assert from 'node:assert/strict'
import { Replica } from '../../../../src/core/map/replica.ts'
import { hash } from '../../../harness/fleet.ts'

describe('the watermarks of a writer that is out of order', () => {
  it('cover its writes only as far as all are applied, whatever the context has', () => {
    const { context, watermarks } = new Replica(hash)
    const actor = 'a'.repeat(16)
    context.add(actor, [1, 2, 4, 5])
    const marks = new Map([[actor, { applied: 2, exposed: 5 }]])
    watermarks.setState({
      marks,
      isVerified: true,
      isDamaged: false,
      lastRun: undefined,
      removalCredit: 0,
    })
    const covered = [1, 2, 3, 4, 5].filter((counter) => watermarks.covers({ actor, counter }))
    assert.deepEqual(covered, [1, 2])
  })
})

describe('watermarks that are not verified', () => {
  for (const [whose, peerHash, isCovered] of [
    ['this daemon', 'a'.repeat(8), true],
    ['another daemon', 'b'.repeat(8), false],
  ] as const) {
    it(`${isCovered ? 'cover' : 'do not cover'} the writes of ${whose}, whose store it is`, () => {
      const { context, watermarks } = new Replica(hash)
      const actor = 'a'.repeat(16)
      context.add(actor, [1, 1])
      watermarks.setState({ ...watermarks.state, lastRun: actor })
      watermarks.initializeAtStartup({
        areStoredValid: false,
        hasLostData: false,
        itemCount: 1,
        peerHash,
      })
      assert.equal(watermarks.covers({ actor, counter: 1 }), isCovered)
    })
  }
})
