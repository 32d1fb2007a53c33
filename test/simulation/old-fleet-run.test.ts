/** Seeds of fleets of data format 1 that reach rare states. */
import assert from 'node:assert/strict'
import { OldFleetRun } from './old-fleet-run.ts'

const SLOW_LINE_MS = 800

describe('a fleet of data format 1', () => {
  for (const [seed, what] of [
    [9_400_349, 'extends its values once the clock is trusted again after a restart'],
    [9_402_849, 'keeps an increment of an old value that has outlived a concurrent EXPIRE'],
    [199_291_399, 'lets EXPIRE undo the end of a TTL that was concurrent with a longer, old one'],
  ] as const)
    it(what, () => assert.doesNotThrow(() => new OldFleetRun(seed).run()))

  it('extends its values as soon as a slow catch-up has ended', () =>
    assert.doesNotThrow(() => new OldFleetRun(1).run(SLOW_LINE_MS)))
})
