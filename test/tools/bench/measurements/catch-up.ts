/** A node has missed writes. Measured from the start of its process until it has all of them. */
import type { Turn } from '../bench-run.ts'
import { metered } from '../meter.ts'
import { HearsayNode } from '../systems/hearsay.ts'
import { allHold, fill, keysOf, newPuts, waitFor } from '../systems/system.ts'
import type { Cluster } from '../systems/system.ts'

const HELD = 1_000

/** The last node is stopped, misses new keys, and is started again. The others continue to run. */
export async function measureCatchUp(
  { nodes }: Cluster,
  { note, costs, repetition }: Turn,
  missed: number,
): Promise<void> {
  const late = nodes.at(-1)!
  const others = nodes.slice(0, -1)
  const writer = others.find(({ writable }) => writable)!
  const held = (await keysOf(late)) + HELD
  await fill(writer, newPuts(`before${repetition}-`, HELD))
  await allHold(nodes, held)
  await late.stop()
  await fill(writer, newPuts(`missed${repetition}-`, missed))
  await allHold(others, held + missed)
  let answered = 0
  const from = performance.now()
  const { window } = await metered(
    others,
    async () => {
      late.launch()
      await waitFor('an answer', async () => (await late.keys()) !== undefined)
      answered = performance.now() - from
      await allHold([late], held + missed)
    },
    () => [late],
  )
  note('until it holds all', 's', window.seconds, '≤ 1')
  note('until it answers', 's', answered / 1000)
  note('CPU of the late node', 's', window.processes.at(-1)!.cpuSeconds)
  costs(window)
  note('wire bytes per key', 'B', window.wireBytes / missed)
  if (!(late instanceof HearsayNode)) return
  const receipts = (await late.daemon.client.peers()).flatMap((p) => p.lastReceipt ?? [])
  const pulls = receipts.filter(({ itemsReceived }) => itemsReceived > 0)
  const fastest = pulls.map((one) => one.itemsReceived / (one.durationMs / 1000))
  note('bulk transfer, by the receipt', 'keys/s', Math.max(...fastest), '≥ 50,000')
  const items = pulls.reduce((sum, one) => sum + one.itemsReceived, 0)
  note('items received by all sessions', 'of missed', items / missed)
}
