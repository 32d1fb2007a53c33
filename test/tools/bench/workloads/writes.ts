/** Acknowledged writes to a single node, compared with synced puts to the store alone. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Turn, Workload } from '../bench-run.ts'
import { metered, quantile } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import { newPuts, writeAll } from '../systems/system.ts'
import type { Cluster, System } from '../systems/system.ts'

const STORE_RATE = fileURLToPath(new URL('../store-rate.js', import.meta.url))

/** Synced puts per second to the store alone, one at a time, in its own process. */
function storeRate(ms: number): number {
  const at = mkdtempSync(path.join(tmpdir(), 'store-'))
  const { stdout, status } = spawnSync(
    process.execPath,
    [STORE_RATE, path.join(at, 'db'), String(ms)],
    {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  )
  rmSync(at, { recursive: true })
  if (status !== 0) throw new Error('the measurement of the store failed')
  return Number(stdout)
}

/** Writes to the first node, one at a time and then many at a time. Returns how many a second it took one at a time. */
export async function measureWrites(
  { nodes }: Cluster,
  { note, repetition }: Turn,
  single: number,
  many: number,
): Promise<number> {
  const node = nodes[0]!
  const writer = await node.writer()
  await writeAll(writer, newPuts(`warm${repetition}-`, 200), 64)
  const one = await metered([node], () => writeAll(writer, newPuts(`one${repetition}-`, single), 1))
  const rate = single / one.window.seconds
  note('one in flight', 'writes/s', rate)
  note('one in flight, p50', 'ms', quantile(one.result, 0.5))
  note('one in flight, p99', 'ms', quantile(one.result, 0.99))
  const all = await metered([node], () => writeAll(writer, newPuts(`many${repetition}-`, many), 64))
  note('64 in flight', 'writes/s', many / all.window.seconds, '≥ 20,000')
  note('64 in flight, p50', 'ms', quantile(all.result, 0.5))
  note('64 in flight, p99', 'ms', quantile(all.result, 0.99))
  note('64 in flight, CPU per 10,000', 's', (all.window.cpuSeconds / many) * 10_000)
  note('64 in flight, CPU of the driver', 's', all.window.driverCpuSeconds)
  note('64 in flight, peak memory', 'MiB', all.window.peakMiB)
  await writer.close()
  return rate
}

export const writesWorkload: Workload = {
  id: 'writes',
  title: 'local writes, acknowledged when durable, on one node',
  async run(bench) {
    const systems: System[] = [hearsay, ...bench.rivals]
    await bench.alternatePlaced('one node', systems, async (turn) => {
      const cluster = await turn.system.open(1)
      try {
        // The speed of a disk changes within seconds, so the store is measured right before. That
        // also loads the disk and lets the new process settle, so it precedes every system's turn.
        const store = storeRate(bench.size(300, 2_000))
        const [single, many] = bench.size([500, 10_000], [5_000, 100_000])
        const rate = await measureWrites(cluster, turn, single, many)
        if (turn.system.isHearsay !== true) return
        turn.note("the store's own synced puts", 'puts/s', store)
        turn.note('one in flight against the store', 'times as long', store / rate, '≤ 1.5')
      } finally {
        await cluster.close()
      }
    })
  },
}
