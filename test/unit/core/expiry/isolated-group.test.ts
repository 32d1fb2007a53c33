/** A group is isolated only if no outsider has had a link since the round began (E7). */
import assert from 'node:assert/strict'
import { IsolatedGroup } from '../../../../src/core/expiry/gc/isolated-group.ts'

describe('an isolated group, after links with thousands of peers', () => {
  const pods = Array.from({ length: 5_000 }, (_, at) => `pod${at}`)

  /** The outsider's link ends at time 10, and those of the group's members after it. */
  function isIsolated(roundArrivedAt: number): boolean {
    const group = new IsolatedGroup('me', 'start')
    for (const [at, peer] of ['outsider', ...pods].entries()) {
      group.onLinkUp(peer)
      group.onLinkDown(peer, 10 + at)
    }
    group.setMembers('round', ['me', ...pods], roundArrivedAt, undefined)
    return group.describeForGcReport(undefined).fenceSize > 0
  }

  it('does not form if an outsider that it has forgotten was linked during the round', () => {
    assert.equal(isIsolated(5), false)
  })

  it('forms in a later round', () => {
    assert.equal(isIsolated(10_000), true)
  })
})
