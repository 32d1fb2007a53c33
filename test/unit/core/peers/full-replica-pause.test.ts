/** How often a replica reconciles ranges with a full peer, while nothing changes (R19). */
import assert from 'node:assert/strict'
import { makeDigest } from '../../../../src/core/anti-entropy/digest.ts'
import type { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { Peer } from '../../../../src/core/peers/peer.ts'
import { hash } from '../../../harness/fleet.ts'

const MINUTE_MS = 60_000

describe('inconclusive range reconciliation with a full peer', () => {
  it('backs off, also for a replica that is out of order and would run one after each pull', () => {
    const replica = new Replica(hash)
    const digest = makeDigest(replica, { writer: undefined, complete: true }, 0, 0)
    const times = { linkedAt: 0, nextDigestAt: 0, helloDeadlineAt: 0 }
    const peer = new Peer('full', {} as Responder, times)
    const minutes: number[] = []
    for (let minute = 0; minute < 20; minute++) {
      const mono = minute * MINUTE_MS
      peer.fullReplicaPause.onDigestsCompared({ ...digest, isFull: true }, replica, mono)
      if (!peer.mayReconcileRanges(mono)) continue
      peer.recordReconciliationStart(mono)
      peer.fullReplicaPause.recordReconciliationWithoutRepairs(false, mono)
      minutes.push(minute)
    }
    assert.deepEqual(minutes, [0, 1, 3, 7, 15])
  })
})
