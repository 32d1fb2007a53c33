/** Time that passes only when a test says so, and promises that a test can look at without waiting for them. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { install } from '@sinonjs/fake-timers'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS

interface FakeTime {
  pass(ms: number): Promise<void>
  /** The process stands still for this long. Then its timers run late. */
  stall(ms: number): void
  /** Moves the wall clock only. */
  setClock(byMs: number): void
  assertNoTimers(): void
  /** What `Math.random` returns; 0.5 at the start of each test. */
  random: number
}

/** For the beginning of a `describe`. */
export function useFakeTime(): FakeTime {
  const { random } = Math
  let clock: ReturnType<typeof install>
  const time: FakeTime = {
    pass: async (ms) => void (await clock.tickAsync(ms)),
    stall: (ms) => void clock.jump(ms),
    setClock: (byMs) => clock.setSystemTime(Date.now() + byMs),
    assertNoTimers: () => assert.equal(clock.countTimers(), 0, 'a timer is still running'),
    random: 0.5,
  }
  beforeEach(() => {
    clock = install({
      now: Date.UTC(2030, 0),
      toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'],
      shouldClearNativeTimers: true,
    })
    // The monotonic clock of a real process is never zero.
    clock.tick(HOUR_MS)
    time.random = 0.5
    Math.random = () => time.random
  })
  afterEach(() => {
    Math.random = random
    clock.uninstall()
  })
  return time
}

/** Lets everything happen that needs no time. */
export const settle = (): Promise<void> => setImmediate()

/** Returns a function that tells how the promise stands: `waiting`, `done`, or the message of its error. */
export function follow(promise: Promise<unknown>): () => Promise<string> {
  let state = 'waiting'
  promise.then(
    () => (state = 'done'),
    (error: Error) => (state = error.message),
  )
  return () => settle().then(() => state)
}

/** How the promise stands when no time has passed. */
export const stateOf = (promise: Promise<unknown>): Promise<string> => follow(promise)()
