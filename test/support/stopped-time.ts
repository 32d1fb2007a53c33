/** Clocks and timers that move only when the test says so. Files, sockets and `setImmediate` work as always. */
import { syncBuiltinESMExports } from 'node:module'
import { setImmediate } from 'node:timers/promises'
import { install } from '@sinonjs/fake-timers'
import { NOW } from './status-fixture.ts'

/** More than any work in memory needs. */
const TURNS = 20
/** Not 0, so that a moment cannot pass for a duration. */
const UPTIME_MS = 100 * 24 * 3_600_000

/** For each test of the current suite. The wall clock begins at `NOW`. */
export function useStoppedTime() {
  let clock: ReturnType<typeof install>
  beforeEach(() => {
    clock = install({
      now: NOW - UPTIME_MS,
      toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
    })
    clock.tick(UPTIME_MS)
    syncBuiltinESMExports()
  })
  afterEach(() => {
    clock.uninstall()
    syncBuiltinESMExports()
  })
  return {
    tick: (ms: number): void => void clock.tick(ms),
    /** Also lets promises go on, before and after. */
    async pass(ms: number): Promise<void> {
      await turns()
      clock.tick(ms)
      await turns()
    },
    /** The process stands still: timers fire at the end. */
    stall: (ms: number): void => void clock.jump(ms),
    setWallClock: (ms: number): void => clock.setSystemTime(ms),
    timers: (): number => clock.countTimers(),
  }
}

/** Lets all work end that waits for no timer, file or socket. */
export async function turns(): Promise<void> {
  for (let turn = 0; turn < TURNS; turn++) await setImmediate()
}

/** The result, or `'waits'` if the promise waits for more than work in memory. */
export function soon<T>(promise: Promise<T>): Promise<T | 'waits'> {
  return Promise.race([promise, turns().then(() => 'waits' as const)])
}
