/** When the wall clock is untrusted, and for how long (R12). */
import assert from 'node:assert/strict'
import { ClockMonitor } from '../../../../src/core/self/clock.ts'

const SKEW = 5_000
const START = { wall: 1_700_000_000_000, mono: 0 }
const HOUR = 3_600_000

function watchOf({ configured = true, committedAt = 0 } = {}): ClockMonitor {
  return new ClockMonitor(SKEW, configured, START, committedAt)
}

/** This long after the start, on a clock that was moved by `drift` in the meantime. */
function after(ms: number, drift = 0): { wall: number; mono: number } {
  return { wall: START.wall + ms + drift, mono: ms }
}

describe('the clock monitor', () => {
  it('distrusts the wall clock after a start until a peer reports the same time', () => {
    const watch = watchOf()
    assert.ok(watch.state(after(HOUR)).doubt)
    watch.recordPeerOffset('a', SKEW)
    assert.ok(!watch.state(after(HOUR)).doubt)
  })

  it('distrusts the wall clock once many small drifts add up to more than the allowed skew', () => {
    const watch = watchOf()
    watch.recordPeerOffset('a', 0)
    const step = SKEW / 10
    for (let i = 1; i <= 10; i++) watch.detectJumpOrSuspend(after(i * HOUR, i * step))
    assert.ok(!watch.state(after(11 * HOUR)).doubt)
    watch.detectJumpOrSuspend(after(11 * HOUR, 11 * step))
    const { doubt, reason } = watch.state(after(11 * HOUR))
    assert.ok(doubt)
    assert.match(reason ?? '', /moved by 6 s/)
  })

  it('keeps trusting a wall clock that drifts back and forth within the allowed skew', () => {
    const watch = watchOf()
    watch.recordPeerOffset('a', 0)
    for (let i = 1; i <= 100; i++)
      watch.detectJumpOrSuspend(after(i * HOUR, i % 2 === 0 ? SKEW : -SKEW))
    assert.ok(!watch.state(after(101 * HOUR)).doubt)
  })

  it('trusts the wall clock again after a jump only once a peer confirms the new time', () => {
    const watch = watchOf()
    watch.recordPeerOffset('a', 0)
    watch.detectJumpOrSuspend(after(1, HOUR))
    assert.ok(watch.state(after(1)).doubt)
    watch.recordPeerOffset('a', -HOUR)
    assert.ok(watch.state(after(2)).doubt)
    watch.detectJumpOrSuspend(after(3, 0))
    watch.recordPeerOffset('a', 0)
    assert.ok(!watch.state(after(4)).doubt)
  })

  it('distrusts the wall clock when more than half of the peers report a different time', () => {
    const watch = watchOf()
    watch.recordPeerOffset('a', 0)
    watch.recordPeerOffset('b', HOUR)
    assert.ok(!watch.state(after(1)).doubt)
    watch.recordPeerOffset('c', HOUR)
    assert.ok(watch.state(after(1)).doubt)
    assert.equal(watch.state(after(1)).reason, '2 of 3 peers have another time')
  })

  it('trusts the wall clock after ten minutes without a jump if no peers are configured, but never if they are only unreachable', () => {
    const [alone, isolated] = [watchOf({ configured: false }), watchOf()]
    assert.ok(alone.state(after(599_999)).doubt)
    assert.ok(!alone.state(after(600_000)).doubt)
    assert.ok(isolated.state(after(24 * HOUR)).doubt)
  })

  it('reports a wall clock that is behind the time of the latest commit', () => {
    const watch = watchOf({ committedAt: START.wall + SKEW + 1 })
    assert.match(watch.state(after(0)).reason ?? '', /earlier than the latest commit/)
  })

  it('warns only if peers disagree on the time, the clock jumps, or the last local commit is dated in the future', () => {
    const watch = watchOf()
    assert.equal(watch.skewWarning(after(HOUR)), undefined)
    watch.recordPeerOffset('a', 2 * HOUR)
    assert.match(watch.skewWarning(after(HOUR)) ?? '', /1 of 1 peers have another time/)
    watch.recordPeerOffset('a', 0)
    assert.equal(watch.skewWarning(after(HOUR)), undefined)
    watch.detectJumpOrSuspend(after(HOUR, -HOUR))
    assert.match(watch.skewWarning(after(HOUR, -HOUR)) ?? '', /moved by -3600 s/)
    const behindStore = watchOf({ configured: false, committedAt: START.wall + HOUR })
    assert.match(behindStore.skewWarning(after(0)) ?? '', /earlier than the latest commit/)
  })

  it('does not warn of a wrong clock after a machine without peers is suspended', () => {
    const alone = watchOf({ configured: false })
    assert.ok(alone.detectJumpOrSuspend(after(1, 8 * HOUR)))
    assert.ok(alone.state(after(1, 8 * HOUR)).doubt)
    assert.equal(alone.skewWarning(after(1, 8 * HOUR)), undefined)
  })

  it('distinguishes even a short system suspend from slight clock drift', () => {
    const watch = watchOf()
    assert.ok(!watch.detectJumpOrSuspend(after(HOUR, 999)))
    assert.ok(watch.wasMachineSuspended(after(HOUR, 2_000)))
    assert.ok(watch.detectJumpOrSuspend(after(HOUR, 2_000)))
    assert.ok(!watch.wasMachineSuspended(after(HOUR, 2_000)))
    assert.ok(!watch.detectJumpOrSuspend(after(2 * HOUR, 2_000)))
  })

  it('keeps trusting the wall clock after the peers that confirmed the time have disconnected', () => {
    const watch = watchOf()
    watch.recordPeerOffset('a', 0)
    watch.removePeer('a')
    assert.ok(!watch.state(after(HOUR)).doubt)
  })
})
