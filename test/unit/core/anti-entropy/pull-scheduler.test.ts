/** Which peer gets the next chunk. */
import assert from 'node:assert/strict'

import type { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import { TokenBucket } from '../../../../src/core/anti-entropy/pull/token-bucket.ts'
import { PullScheduler } from '../../../../src/core/anti-entropy/pull/pull-scheduler.ts'
import { SETTINGS } from '../../../harness/fleet.ts'

const CHUNK_BYTES = 1_000
const KEYS = 10
const SESSIONS_MAX = 4

/** Every peer that pulls from it asks again as soon as it has its answer. */
function newResponder(name: string, served: string[], chunks = Infinity, keys = KEYS): Responder {
  let left = chunks
  const one = {
    lastTurn: 0,
    isServingPull: true,
    countsTowardsPullLimit: true,
    get isReadyToSend() {
      return left > 0
    },
    sendChunk() {
      served.push(name)
      left--
      return { bytes: CHUNK_BYTES, keys }
    },
  }
  return one as unknown as Responder
}

function budgetOf(bytesPerSecond: number): TokenBucket {
  return new TokenBucket({ ...SETTINGS.repair, bytesPerSecond }, 0)
}

describe('core: the pull scheduler', () => {
  it('serves peers round-robin, even when the token bucket is always empty (seed 756905)', () => {
    const served: string[] = []
    const responders = ['a', 'b', 'c'].map((name) => newResponder(name, served))
    const scheduler = new PullScheduler(budgetOf(CHUNK_BYTES / 2), SESSIONS_MAX, () => responders)
    for (let mono = 0; served.length < 9; mono = scheduler.nextWakeupAt())
      scheduler.sendNextChunk(mono)
    assert.equal(served.join(''), 'abcabcabc')
  })

  it('lets short pulls of other peers not overtake a long one under the rate limit (seed 800000101)', () => {
    const served: string[] = []
    const responders = [newResponder('a', served)]
    const scheduler = new PullScheduler(budgetOf(CHUNK_BYTES / 2), SESSIONS_MAX, () => responders)
    scheduler.onPullOpened(responders[0]!, 0)
    const waiting = ['b', 'c', 'd']
    for (let mono = 0; served.length < 7;) {
      if (responders[1]?.isReadyToSend !== true && waiting.length > 0) {
        responders[1] = newResponder(waiting.shift()!, served, 1)
        scheduler.onPullOpened(responders[1], mono)
      }
      scheduler.onTick({ mono: (mono = scheduler.nextWakeupAt()), wall: 0 })
    }
    assert.equal(served.join(''), 'aabacad')
  })

  it('sends one chunk per call, and schedules the next immediately', () => {
    const served: string[] = []
    const scheduler = new PullScheduler(budgetOf(1e9), SESSIONS_MAX, () => [
      newResponder('a', served),
    ])
    scheduler.sendNextChunk(5)
    assert.equal(served.length, 1)
    assert.equal(scheduler.nextWakeupAt(), 5)
  })

  it('pauses between chunks while local clients are active', () => {
    const scheduler = new PullScheduler(budgetOf(1e9), SESSIONS_MAX, () => [newResponder('a', [])])
    const pauseAt = (mono: number): number => {
      scheduler.sendNextChunk(mono)
      return scheduler.nextWakeupAt() - mono
    }
    scheduler.recordClientRequest(1_000)
    assert.ok(pauseAt(1_001) > 0)
    assert.ok(pauseAt(1_100) > 0)
    assert.equal(pauseAt(2_000), 0)
    scheduler.recordClientRequest(2_001)
    assert.ok(scheduler.nextWakeupAt() > 2_000)
  })

  it('pauses longer after a chunk with more keys while clients are active', () => {
    const pauseAfter = (keys: number): number => {
      const responders = [newResponder('a', [], 1, keys), newResponder('b', [])]
      const scheduler = new PullScheduler(budgetOf(1e9), SESSIONS_MAX, () => responders)
      scheduler.recordClientRequest(1_000)
      scheduler.sendNextChunk(1_000)
      return scheduler.nextWakeupAt() - 1_000
    }
    assert.ok(pauseAfter(100) > 2 * pauseAfter(10))
    assert.ok(pauseAfter(0) > 0)
  })

  it('schedules nothing when no pull is pending', () => {
    const served: string[] = []
    const responders = [newResponder('a', served, 2)]
    const scheduler = new PullScheduler(budgetOf(1e9), SESSIONS_MAX, () => responders)
    for (let call = 0; call < 3; call++) scheduler.sendNextChunk(0)
    assert.equal(served.length, 2)
    assert.equal(scheduler.nextWakeupAt(), Infinity)
  })

  it('admits no pull that would time out waiting for the rate limiter', () => {
    const budget = budgetOf(CHUNK_BYTES / 2)
    const responders: Responder[] = []
    const scheduler = new PullScheduler(budget, SESSIONS_MAX, () => responders)
    const pulls = (): number => {
      responders.length = 0
      while (scheduler.mayStartPull(0)) responders.push(newResponder('a', []))
      return responders.length
    }
    assert.equal(pulls(), SESSIONS_MAX)
    budget.spend(1e9)
    const overdrawn = pulls()
    assert.ok(overdrawn > 0)
    assert.ok(overdrawn * budget.readyAt() < SETTINGS.repair.sessionTimeout)
  })
})
