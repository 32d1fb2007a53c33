/** A peer that gets almost no CPU time while another runs a queue: each job is deleted some jobs later. */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'

const QUEUE_JOBS = 50
const JOBS_PER_WRITE = 20
/** What one pause misses is too much for an atomic pull. */
const sizes = { ...SIZES, atomic: { items: 50, bytes: 20_000 }, chunkBytes: 1_024, fill: 64 }
const PAUSES = 20
const PAUSE_MS = 1_800

describe('a peer that was starved of CPU during a burst of writes and deletes', () => {
  for (const [seed, runsMs, gossipLoss, capacity] of [
    [1, 5, 1, Infinity],
    [2, 50, 0.9, Infinity],
    [3, 5, 0.5, 30_000],
    [4, 200, 1, 30_000],
  ] as const) {
    const room = capacity === Infinity ? '' : ', with little memory'
    it(`catches up within a minute, after slices of ${runsMs} ms${room}`, () => {
      const faults = { gossipLoss, linkDelay: [1, 20], commitTime: [0, 20] } as const
      const fleet = new SimCluster({ seed, nodes: 2, faults, sizes, trace: false })
      const [writer, starved] = fleet.nodes as [SimNode, SimNode]
      fleet.startAll()
      fleet.pass(5_000)
      starved.live.replica.memory.set({ writes: capacity / 2, peers: capacity })
      let job = 0
      const nextJob = () => [
        { op: 'delete' as const, key: binary(`job${job - QUEUE_JOBS}`) },
        { op: 'put' as const, key: binary(`job${job++}`), value: new Uint8Array(100) },
      ]
      const work = (ms: number): void => {
        fleet.write(writer, Array.from({ length: JOBS_PER_WRITE }, nextJob).flat())
        fleet.pass(ms)
      }
      for (let pause = 0; pause < PAUSES; pause++) {
        work(runsMs)
        fleet.stop(starved)
        for (let i = 0; i < 4; i++) work(PAUSE_MS / 4)
        fleet.resume(starved)
      }
      assert.notEqual(summaryOf(starved), summaryOf(writer))
      assert.ok(fleet.until(() => summaryOf(starved) === summaryOf(writer), 60_000))
    })
  }
})
