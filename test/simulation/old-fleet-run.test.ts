/** Seeds of fleets of data format 1 that reach rare states. */
import assert from 'node:assert/strict'
import { OldFleetRun } from './old-fleet-run.ts'

describe('a fleet of data format 1', () => {
  for (const [seed, what] of [
    [9_400_349, 'extends its values once the clock is trusted again after a restart'],
    [9_402_849, 'keeps an increment of an old value that has outlived a concurrent EXPIRE'],
  ] as const)
    it(what, () => assert.doesNotThrow(() => new OldFleetRun(seed).run()))
})
