/** Time that passes only when a test says so. Sockets and the turns of the event loop go on as usual. */
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { setImmediate } from 'node:timers/promises'
import { install, type Clock } from '@sinonjs/fake-timers'

export const START = Date.UTC(2030, 0)
const PATIENCE_SECONDS = 20

/** Call it in a `describe`. Each of its tests gets a new clock. */
export function steppedTime(): () => Clock {
  let clock: Clock
  beforeEach(() => {
    clock = install({
      now: START,
      toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
      shouldClearNativeTimers: true,
    })
    // For modules that import from node:timers/promises.
    syncBuiltinESMExports()
    // A process has always run for a while.
    clock.tick(1_000_000)
    clock.setSystemTime(START)
  })
  afterEach(() => {
    clock.uninstall()
    syncBuiltinESMExports()
  })
  return () => clock
}

/** Waits for a condition without a timer. */
export async function turnsUntil(what: string, holds: () => boolean): Promise<void> {
  const deadline = process.uptime() + PATIENCE_SECONDS
  while (!holds()) {
    assert.ok(process.uptime() < deadline, `it never happened that ${what}`)
    await setImmediate()
  }
}

/** Lets streams and unix sockets within this process pass on what they have. */
export async function turns(count = 10): Promise<void> {
  for (let turn = 0; turn < count; turn++) await setImmediate()
}
