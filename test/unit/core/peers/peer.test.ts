/**
 * The state kept per peer: how far this replica lags behind it, and when to compare digests next.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'

import { CausalContext } from '../../../../src/core/dots/context.ts'
import { PERSISTENT_DIFFERENCE_MS, Peer } from '../../../../src/core/peers/peer.ts'
import type { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import type { DigestComparison, Digest } from '../../../../src/core/anti-entropy/digest.ts'

const INTERVAL_MS = 5_000
const NOW = { wall: 1_000_000, mono: 0 }
const digest: Digest = {
  contextHash: '',
  dots: 0,
  fingerprint: '',
  items: 0,
  settled: '',
  writer: undefined,
  clock: NOW.wall,
  complete: true,
}
const equal: DigestComparison = {
  contextsEqual: true,
  behind: 0,
  fingerprintsEqual: true,
  settledEqual: true,
}
const underWay: DigestComparison = {
  contextsEqual: false,
  behind: 0,
  fingerprintsEqual: false,
  settledEqual: true,
}
const FILL = 100

const hash = (bytes: Uint8Array): Uint8Array => createHash('md5').update(bytes).digest()

function newPeer(): Peer {
  return new Peer('them', {} as Responder, { linkedAt: 0, nextDigestAt: 0, helloDeadlineAt: 0 })
}

describe('per-peer anti-entropy state:', () => {
  it('a digest mismatch brings the next comparison forward, with exponential backoff if mismatches persist', () => {
    const peer = newPeer()
    const waits = [equal, underWay, underWay, underWay, underWay, underWay, equal, underWay].map(
      (comparison) => {
        peer.planSessionFromDigest(digest, comparison, NOW, FILL)
        return peer.nextComparisonDelayMs(INTERVAL_MS)
      },
    )
    assert.deepEqual(waits, [5_000, 1_000, 2_000, 4_000, 5_000, 5_000, 5_000, 1_000])
  })

  it('if the peer is not fully synced, the next digest comparison comes early', () => {
    const peer = newPeer()
    peer.planSessionFromDigest({ ...digest, complete: false }, equal, NOW, FILL)
    assert.equal(peer.nextComparisonDelayMs(INTERVAL_MS), 1_000)
  })

  it('if gossip delay cannot explain a mismatch, digests are compared every second without backoff', () => {
    const peer = newPeer()
    for (let i = 0; i < 5; i++) {
      peer.planSessionFromDigest(digest, { ...underWay, settledEqual: false }, NOW, FILL)
      assert.equal(peer.nextComparisonDelayMs(INTERVAL_MS), 1_000)
    }
  })

  it('the delay until the next comparison never exceeds the regular interval', () => {
    const peer = newPeer()
    peer.planSessionFromDigest(digest, underWay, NOW, FILL)
    assert.equal(peer.nextComparisonDelayMs(300), 300)
  })

  it('the count of missing changes falls as they arrive, whichever daemon delivers them', () => {
    const peer = newPeer()
    const context = new CausalContext(hash)
    const actor = 'a'.repeat(16)
    assert.equal(peer.dotsBehind(context), undefined)
    peer.recordMissingDots(new Map([[actor, [3, 7]]]), context, { mono: 0 })
    assert.equal(peer.dotsBehind(context), 5)
    context.add(actor, [1, 4])
    assert.equal(peer.dotsBehind(context), 3)
    context.add(actor, [5, 9])
    assert.equal(peer.dotsBehind(context), 0)
  })

  it('replication lag is measured from the oldest change that is still missing', () => {
    const peer = newPeer()
    const context = new CausalContext(hash)
    const actor = 'a'.repeat(16)
    const tells = (missing: [number, number], mono: number): void =>
      peer.recordMissingDots(new Map([[actor, missing]]), context, { mono })
    assert.equal(peer.lagStartTime(context), undefined)
    tells([3, 7], 10)
    assert.equal(peer.lagStartTime(context), 10)
    context.add(actor, [1, 6])
    tells([7, 20], 20)
    assert.equal(peer.lagStartTime(context), 10)
    context.add(actor, [7, 7])
    assert.equal(peer.lagStartTime(context), 20)
    context.add(actor, [8, 20])
    assert.equal(peer.lagStartTime(context), undefined)
  })

  it('range reconciliation starts after two unexplained digest mismatches, and is rate-limited', () => {
    const peer = newPeer()
    const compare = (mono: number): string => {
      const comparison = { ...underWay, settledEqual: false }
      return peer.planSessionFromDigest(digest, comparison, { ...NOW, mono }, FILL).ranges
    }
    assert.deepEqual([compare(0), compare(0), compare(0)], ['none', 'settled', 'settled'])
    peer.recordReconciliationStart(0)
    assert.equal(compare(0), 'none')
    assert.equal(compare(2_999), 'none')
    assert.equal(compare(3_000), 'settled')
  })

  it('a bulk sync triggers no range reconciliation, unless the sync stalls', () => {
    const peer = newPeer()
    let mono = 0
    const rangesWhen = (behind: number): string => {
      const comparison = { ...underWay, settledEqual: false, behind }
      mono += 3_000
      const { ranges } = peer.planSessionFromDigest(digest, comparison, { ...NOW, mono }, FILL)
      if (ranges !== 'none') peer.recordReconciliationStart(mono)
      return ranges
    }
    rangesWhen(10 * FILL)
    assert.deepEqual(
      [9, 8, 2, 1].map((fills) => rangesWhen(fills * FILL)),
      ['none', 'none', 'none', 'none'],
    )
    assert.equal(rangesWhen(FILL - 1), 'settled')
    assert.equal(rangesWhen(5 * FILL), 'settled')
    assert.equal(rangesWhen(4.5 * FILL), 'settled')
    assert.equal(rangesWhen(3 * FILL), 'none')
    assert.equal(rangesWhen(3 * FILL), 'settled')
  })

  it('a replica does not count as caught up until the peer has sent its whole causal context', () => {
    const peer = newPeer()
    const context = new CausalContext(hash)
    const actor = 'a'.repeat(16)
    context.add(actor, [1, 7])
    peer.recordMissingDots(new Map([[actor, [3, 7]]]), context, { mono: 0, isPart: true })
    assert.equal(peer.hasLocalReplicaEverCaughtUp(context), false)
    peer.recordMissingDots(new Map([[actor, [3, 9]]]), context, { mono: 0 })
    assert.equal(peer.hasLocalReplicaEverCaughtUp(context), false)
    context.add(actor, [8, 9])
    assert.equal(peer.hasLocalReplicaEverCaughtUp(context), true)
  })

  it("after a digest mismatch, a replica waits for the peer's list of missing changes, up to a timeout", () => {
    const peer = newPeer()
    const context = new CausalContext(hash)
    peer.planSessionFromDigest(digest, equal, { ...NOW, mono: 0 }, FILL)
    assert.equal(peer.shouldWaitForMissingDots(context, 0), false)
    peer.planSessionFromDigest(digest, underWay, { ...NOW, mono: 10 }, FILL)
    peer.planSessionFromDigest(digest, underWay, { ...NOW, mono: 5_000 }, FILL)
    assert.equal(peer.shouldWaitForMissingDots(context, 5_000), true)
    assert.equal(peer.mayHaveUnpulledDots(context), true)
    assert.equal(peer.shouldWaitForMissingDots(context, 10 + PERSISTENT_DIFFERENCE_MS + 1), false)
    peer.recordMissingDots(new Map(), context, { mono: 6_000 })
    assert.equal(peer.shouldWaitForMissingDots(context, 6_000), false)
    assert.equal(peer.mayHaveUnpulledDots(context), false)
  })

  it('matching digests clear the list of missing dots', () => {
    const peer = newPeer()
    peer.recordMissingDots(new Map([['a'.repeat(16), [3, 7]]]), new CausalContext(hash), {
      mono: 0,
    })
    peer.planSessionFromDigest(digest, equal, NOW, FILL)
    assert.equal(peer.dotsBehind(new CausalContext(hash)), 0)
  })
})
