/** Clocks and timers that move only when the test says so. Files, sockets and `setImmediate` work as always. */
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { createClock, install } from '@sinonjs/fake-timers'
import type { Clock } from '@sinonjs/fake-timers'
import { useReplacements } from './replacements.ts'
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

/**
 * For each test of the current suite, stops only the timers that the files of one folder set. All
 * other timers and the clocks stay real, so a daemon can run behind the code under test.
 */
export function useStoppedTimersOf(folder: string) {
  const replace = useReplacements()
  let clock: Clock
  beforeEach(() => {
    clock = createClock()
    const stopped = new WeakSet<object>()
    for (const [set, clear] of [
      ['setTimeout', 'clearTimeout'],
      ['setInterval', 'clearInterval'],
    ] as const) {
      const setTimer: ProxyHandler<Function> = {
        apply(real, _this, args) {
          // The stack has the message, this trap, and then the caller.
          const caller = new Error().stack!.split('\n')[2] ?? ''
          if (!caller.includes(folder)) return Reflect.apply(real, undefined, args)
          const timer = Reflect.apply(clock[set], clock, args) as object
          stopped.add(timer)
          return timer
        },
      }
      const clearTimer: ProxyHandler<Function> = {
        apply: (real, _this, args) =>
          Reflect.apply(stopped.has(args[0]) ? clock[clear] : real, undefined, args),
      }
      replace(globalThis, set, new Proxy(globalThis[set], setTimer))
      replace(globalThis, clear, new Proxy(globalThis[clear], clearTimer))
    }
  })
  return {
    /** Also lets promises go on: before and after the timers. */
    pass: async (ms: number): Promise<void> => {
      await turns()
      clock.tick(ms)
      await turns()
    },
    timers: (): number => clock.countTimers(),
  }
}
