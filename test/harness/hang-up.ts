/** Interrupts a command that runs in the process of the test. */
import assert from 'node:assert/strict'

/** The command does what it does before a signal ends it. The process stays, so the command continues afterwards. */
export function hangUp(): void {
  const kill: unknown = Reflect.get(process, 'kill')
  process.kill = () => true
  try {
    process.emit('SIGHUP', 'SIGHUP')
  } finally {
    Reflect.set(process, 'kill', kill)
  }
}

/** Call it in a `describe`. A test fails if work that has ended would still react to a signal. */
export function expectSignalsReleased(): void {
  let before: number
  beforeEach(() => {
    before = process.listenerCount('SIGHUP')
  })
  afterEach(() => {
    if (process.listenerCount('SIGHUP') <= before) return
    hangUp()
    assert.fail('work that has ended still listens for signals')
  })
}
