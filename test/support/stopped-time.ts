/** Clocks and timers that move only when the test says so. Files, sockets and `setImmediate` work as always. */
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { install } from '@sinonjs/fake-timers'
import type { Clock } from '@sinonjs/fake-timers'
import { NOW } from './status-fixture.ts'
import { turns } from './turns.ts'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS

/**
 * A libp2p node of an earlier test saves its addresses up to a second after its stop. Its queue then sets timers of one
 * millisecond. They stay real, so that the test that runs by then does not count them as its own.
 */
export function stopTimers(options: Parameters<typeof install>[0]): Clock {
  const real = setTimeout
  const clock = install({ ...options, shouldClearNativeTimers: true })
  globalThis.setTimeout = new Proxy(setTimeout, {
    apply(stopped, _this, args: Parameters<typeof setTimeout>) {
      const isOfQueue = args[1] === 1 && new Error().stack?.includes('/it-queue/') === true
      return (isOfQueue ? real : stopped)(...args)
    },
  })
  return clock
}

/**
 * For each test of the current suite. The wall clock begins at `NOW`.
 *
 * @param uptimeMs where the monotonic clock begins. Usually not 0, so that a moment cannot pass for a duration.
 */
export function useStoppedTime(uptimeMs = 2400 * HOUR_MS) {
  let clock: Clock
  beforeEach(() => {
    clock = stopTimers({
      now: NOW - uptimeMs,
      toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
    })
    clock.tick(uptimeMs)
    // For modules that import from node:timers/promises.
    syncBuiltinESMExports()
  })
  afterEach(() => {
    clock.uninstall()
    syncBuiltinESMExports()
  })
  return {
    tick: (ms: number): void => void clock.tick(ms),
    /** Also lets promises go on: before, between the timers, and after. */
    pass: async (ms: number): Promise<void> => {
      await turns()
      await clock.tickAsync(ms)
      await turns()
    },
    /** Until no timer is left. */
    passAll: async (): Promise<void> => void (await clock.runAllAsync()),
    /** The process stalls: timers fire at the end. */
    stall: (ms: number): void => void clock.jump(ms),
    setWallClock: (ms: number): void => clock.setSystemTime(ms),
    timers: (): number => clock.countTimers(),
    assertNoTimers: (): void => assert.equal(clock.countTimers(), 0, 'a timer is still running'),
  }
}
