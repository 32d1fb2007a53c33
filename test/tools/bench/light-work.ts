/**
 * Light work, which makes a fleet warm: V8 compiles what is used often, and memory reaches the size that it keeps. Every node has
 * a watch, and the nodes that accept writes take turns. The keys are always the same, so the map does not grow.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { allHold, keysOf, newPuts, value } from './systems/system.ts'
import type { Cluster } from './systems/system.ts'

const PAUSE_MS = 100
const KEYS = 1_000

export async function workLightly({ nodes }: Cluster, ms: number): Promise<void> {
  const held = await keysOf(nodes[0]!)
  const keys = [...newPuts('light-', KEYS)].map(({ key }) => key)
  const ends = await Promise.all(nodes.map((node) => node.watch(() => undefined)))
  const writers = await Promise.all(
    nodes.filter(({ writable }) => writable).map((node) => node.writer()),
  )
  const until = performance.now() + ms
  let written = 0
  while (performance.now() < until) {
    const writer = writers[written % writers.length]!
    await writer.put({ key: keys[written % KEYS]!, value: value(written) })
    written++
    await pause(PAUSE_MS)
  }
  await Promise.all(writers.map((writer) => writer.close()))
  for (const end of ends) end()
  await allHold(nodes, held + Math.min(written, KEYS))
}
