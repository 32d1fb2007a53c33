/** The caps of the plan hold each for itself. So their sum must leave the memory to the map. */
import assert from 'node:assert/strict'
import { ATOMIC } from '../../../../src/core/contract/repair-sizes.ts'
import type { MemoryPlan } from '../../../../src/core/memory/memory-plan.ts'
import {
  daemonCaps,
  FILL_SHARES,
  NAMED_SHARES,
  SPILL_SHARES,
} from '../../../../src/core/memory/memory-shares.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { MemoryBudget } from '../../../../src/memory/memory-budget.ts'
import { memoryLimit } from '../../../../src/memory/memory-monitor.ts'
import { processMemory } from '../../../../src/memory/process-memory.ts'
import { LEVEL_OPTIONS } from '../../../../src/store/level-open.ts'
import { hash } from '../../../harness/fleet.ts'

const MiB = 1024 * 1024
const PROGRAM_BYTES = 30 * MiB

/** How many structures have each cap. A new row of the plan does not compile without a number here. */
const USERS: Record<keyof MemoryPlan, number> = {
  log: 3,
  tentativeRemovals: 1,
  unfinishedPulls: 1,
  indexCache: 2,
  removedItemsCache: 1,
  sessionKeys: 1,
  commit: 1,
  inbox: 1,
  staging: 1,
  oldValues: 2,
  // These bound parts of the map itself.
  slab: 0,
  hardLimit: 0,
}

function planOn(machineBytes: number) {
  const machine: typeof processMemory = {
    ...processMemory,
    machineMemory: () => machineBytes,
    heapLimit: () => Math.min(machineBytes, 4096 * MiB),
    heapUsed: () => PROGRAM_BYTES,
    external: () => 0,
    footprint: () => PROGRAM_BYTES,
  }
  const replica = new Replica(hash)
  new MemoryBudget(undefined, machine).registerMap({ replica: () => replica }).stop()
  const { plan } = replica.memory
  const rows = (Object.keys(USERS) as (keyof MemoryPlan)[])
    .filter((row) => USERS[row] > 0)
    .map((row) => {
      const bytes = row === 'staging' ? plan.staging(ATOMIC.bytes) : plan[row]
      return { row, bytes: USERS[row] * bytes }
    })
  return {
    limit: memoryLimit(undefined, machine),
    backlogs: replica.memory.requests.ledger.backlogs,
    sum: rows.reduce((sum, { bytes }) => sum + bytes, 0),
    table: rows.map(({ row, bytes }) => `${row} ${(bytes / MiB).toFixed(1)} MiB`).join('\n'),
  }
}

describe('the memory plan', () => {
  it('spills values first, then stops named maps, local writes and peers, and a load last', () => {
    const { writes, peersOnHeap, peers, load, requests } = FILL_SHARES
    const ofBound = [
      SPILL_SHARES.background,
      SPILL_SHARES.commit,
      NAMED_SHARES.writes,
      NAMED_SHARES.peers,
    ]
    const shares = [
      ...ofBound.map((share) => share * writes),
      writes,
      peersOnHeap,
      peers,
      load,
      requests,
      1,
    ]
    assert.ok(
      shares.every((share, at) => at === 0 || share > shares[at - 1]!),
      shares.join(),
    )
  })

  for (const machineMiB of [256, 1024, 8192]) {
    it(`gives the buffers of a map less than half of the limit, on a machine of ${machineMiB} MiB`, () => {
      const { sum, limit, table } = planOn(machineMiB * MiB)
      assert.ok(sum > 0 && sum < limit / 2, table)
    })

    it(`fits all caps of a daemon together into a machine of ${machineMiB} MiB`, () => {
      const { sum, backlogs, limit } = planOn(machineMiB * MiB)
      const parts = {
        program: PROGRAM_BYTES,
        buffersOfMap: sum,
        clientBacklogs: backlogs.replies.max + backlogs.commands.max,
        // LevelDB fills one while it flushes the other.
        memtablesOfDefault: 2 * LEVEL_OPTIONS.writeBufferSize,
        ...daemonCaps(limit),
      }
      const total = Object.values(parts).reduce((all, bytes) => all + bytes)
      assert.ok(total < machineMiB * MiB, JSON.stringify(parts))
    })

    it(`gives the backlogs of clients an eighth of the limit at most, on a machine of ${machineMiB} MiB`, () => {
      const { backlogs, limit } = planOn(machineMiB * MiB)
      assert.ok(backlogs.replies.max + backlogs.commands.max <= limit / 8)
    })
  }
})
