/** The rate limit of repair traffic. */
import assert from 'node:assert/strict'
import { TokenBucket } from '../../../../src/core/anti-entropy/pull/token-bucket.ts'
import { SETTINGS } from '../../../harness/fleet.ts'

const PER_SECOND = 1_000
const TIMEOUT_MS = 30_000

function newBudget(): TokenBucket {
  const repair = { ...SETTINGS.repair, bytesPerSecond: PER_SECOND, sessionTimeout: TIMEOUT_MS }
  return new TokenBucket(repair, 0)
}

describe('core: the anti-entropy rate limiter', () => {
  it('allows a burst of at most one second of tokens', () => {
    const budget = newBudget()
    assert.ok(budget.hasTokens(60_000))
    budget.spend(PER_SECOND)
    assert.ok(!budget.hasTokens(60_000))
    assert.ok(budget.hasTokens(60_001))
  })

  it('allows sending again once the refill has made up for a negative balance', () => {
    const budget = newBudget()
    budget.spend(3 * PER_SECOND)
    const at = budget.readyAt()
    assert.equal(at, 2_001)
    assert.ok(!budget.hasTokens(2_000))
    assert.ok(budget.hasTokens(at))
  })

  it('waits at most a third of the session timeout, even after a huge burst (R16, seed 608606)', () => {
    const budget = newBudget()
    budget.spend(1_000_000)
    budget.spend(1_000_000)
    assert.ok(budget.readyAt() <= TIMEOUT_MS / 3 + 1)
    assert.ok(!budget.hasTokens(TIMEOUT_MS / 3))
    assert.ok(budget.hasTokens(TIMEOUT_MS / 3 + 1))
  })
})
