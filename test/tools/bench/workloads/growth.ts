/**
 * What a key costs when there are ten times the keys, when values are ten times as large, and when there are three times the
 * daemons. All daemons write, until all have everything.
 *
 * Wire bytes are without the key and its value. Every fleet writes some keys before. Otherwise the CPU time would mostly be
 * that of V8's compiler. Memory is that of the median daemon at rest. It is not divided by the keys, because much of it does not
 * depend on them.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Workload } from '../bench-run.ts'
import { residentMiB } from '../machine.ts'
import { metered, quantile } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import { KEY_BYTES, VALUE_BYTES, allHold, waitFor } from '../systems/system.ts'
import type { Node } from '../systems/system.ts'
import { writeEverywhere } from '../measurements/convergence.ts'

const ASK_MS = 250

/** Like `allHold`, but asks rarely: each answer costs CPU time, which is measured here. */
async function allHoldAtLast(nodes: readonly Node[], keys: number): Promise<void> {
  await waitFor(`${keys} keys on all`, async () => {
    await pause(ASK_MS)
    const held = await Promise.all(nodes.map((node) => node.keys()))
    return held.every((one) => one === keys)
  })
}

export const growthWorkload: Workload = {
  id: 'growth',
  title: 'what a key costs when there is more of everything',
  async run(bench) {
    const few = bench.size(1_000, 10_000)
    const restMs = bench.size(1_000, 30_000)
    const sizes = [
      [few, VALUE_BYTES, 5],
      [10 * few, VALUE_BYTES, 5],
      [few, 10 * VALUE_BYTES, 5],
      [few, VALUE_BYTES, 15],
    ] as const
    for (const [keys, valueBytes, daemons] of sizes) {
      const setting = `${keys} keys, values of ${valueBytes} bytes, ${daemons} daemons`
      await bench.once(setting, hearsay, async ({ note }) => {
        const cluster = await hearsay.open(daemons)
        try {
          const { nodes } = cluster
          await writeEverywhere(cluster, 'before', few)
          await allHold(nodes, few)
          const { window } = await metered(nodes, async () => {
            await writeEverywhere(cluster, 'k', keys, valueBytes)
            await allHoldAtLast(nodes, few + keys)
          })
          const wire = window.wireBytes / keys / (daemons - 1)
          note('CPU per key and daemon', 'µs', (window.cpuSeconds * 1e6) / keys / daemons)
          note('wire bytes per key and other daemon', 'B', wire - KEY_BYTES - valueBytes)
          await pause(restMs)
          const resident = nodes.map(({ pid }) => residentMiB(pid))
          note('memory of a daemon', 'MiB', quantile(resident, 0.5))
        } finally {
          await cluster.close()
        }
      })
    }
  },
}
