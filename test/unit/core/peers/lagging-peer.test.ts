import assert from 'node:assert/strict'
import type { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import { Peer } from '../../../../src/core/peers/peer.ts'

describe('range reconciliation that found nothing to repair', () => {
  it('is repeated once a minute while the peer lags, and at once when it has caught up', () => {
    const times = { linkedAt: 0, nextDigestAt: 0, helloDeadlineAt: 0 }
    const peer = new Peer('slow', {} as Responder, times)
    peer.dots = { seen: 10, behind: 90 }
    peer.recordReconciliationStart(0)
    assert.equal(peer.mayReconcileRanges(5_000), true)

    peer.foundNothingToRepair = true
    assert.equal(peer.mayReconcileRanges(5_000), false)
    assert.equal(peer.mayReconcileRanges(60_000), true)

    peer.dots = { seen: 100, behind: 0 }
    assert.equal(peer.mayReconcileRanges(5_000), true)
  })
})
