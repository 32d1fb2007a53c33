/** A member with values on disk syncs with a release that has none, is downgraded to it, and upgraded again. */
import assert from 'node:assert/strict'
import { converged } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import {
  assertLargeValues,
  LARGE_VALUES,
  putLargeValue,
  SMALL_MEMORY,
} from '../../../harness/large-values.ts'
import { built } from './builds.ts'
import type { Plan } from './builds.ts'

const SYNC = { waitMs: 240_000 }
const OVERWRITTEN = 100

async function assertSpilled({ client }: TestDaemon): Promise<void> {
  const { memory } = await client.status()
  assert.ok(memory.valuesOnDisk!.bytes > memory.mapBytes / 2, JSON.stringify(memory))
}

export async function downgradeWithValuesOnDisk(
  fleet: ProcessCluster,
  plan: Plan,
): Promise<number> {
  const program = built(plan)
  const networkKey = fleet.networkKey().file
  const writer = await fleet.start({ name: 'writer', program, settings: { networkKey } })
  const small = await fleet.start({
    name: 'small',
    settings: { ...SMALL_MEMORY, networkKey, bootstrap: [writer.bootstrap] },
  })
  for (let id = 0; id < LARGE_VALUES; id++) await putLargeValue(writer, id)
  await converged([writer, small], SYNC)
  await writer.stop()
  await assertSpilled(small)

  const reader = await fleet.start({
    name: 'reader',
    program,
    settings: { networkKey, bootstrap: [small.bootstrap] },
  })
  await converged([small, reader], SYNC)
  await assertLargeValues(reader)
  await reader.stop()

  small.program = program
  await small.restart({ limits: { memory: '1GiB' } })
  await assertLargeValues(small)
  for (let id = 0; id < OVERWRITTEN; id++) await putLargeValue(small, id, 1)

  // The file that it kept before the downgrade is still there, and outdated.
  small.program = undefined
  await small.restart(SMALL_MEMORY)
  await assertSpilled(small)
  await assertLargeValues(small, (id) => (id < OVERWRITTEN ? 1 : 0))
  return LARGE_VALUES + OVERWRITTEN
}
