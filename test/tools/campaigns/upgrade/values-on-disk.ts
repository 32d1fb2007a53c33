/** A member with values on disk syncs from the previous release, and is rolled back and upgraded again on its value file. */
import assert from 'node:assert/strict'
import { converged } from '../../../harness/daemons.ts'
import type { ProcessCluster } from '../../../harness/daemons.ts'
import {
  assertLargeValues,
  LARGE_VALUES,
  putLargeValue,
  SMALL_MEMORY,
} from '../../../harness/large-values.ts'
import { CHECKOUT, PREVIOUS, programOf, startWith } from './builds.ts'
import type { Plan } from './builds.ts'

const SYNC = { waitMs: 240_000 }
const OVERWRITTEN = 100

export async function rollWithValuesOnDisk(fleet: ProcessCluster, plan: Plan): Promise<number> {
  const networkKey = fleet.networkKey().file
  const program = programOf(plan, PREVIOUS)
  const writer = await fleet.start({ name: 'writer', program, settings: { networkKey } })
  const small = await fleet.start({
    name: 'small',
    settings: { ...SMALL_MEMORY, networkKey, bootstrap: [writer.bootstrap], drainTimeout: '5m' },
  })
  for (let id = 0; id < LARGE_VALUES; id++) await putLargeValue(writer, id)
  await converged([writer, small], SYNC)

  for (const [round, release] of [PREVIOUS, CHECKOUT].entries()) {
    await startWith(plan, small, release)
    const { memory } = await small.client.status()
    assert.ok(memory.valuesOnDisk!.bytes > memory.mapBytes / 2, JSON.stringify(memory))
    assert.equal(small.logged('loaded from its image').length, round + 1)
    await assertLargeValues(small, (id) => (id < OVERWRITTEN ? round : 0))
    for (let id = 0; id < OVERWRITTEN; id++) await putLargeValue(small, id, round + 1)
    await converged([writer, small], SYNC)
  }
  await assertLargeValues(writer, (id) => (id < OVERWRITTEN ? 2 : 0))
  return LARGE_VALUES + 2 * OVERWRITTEN
}
