/**
 * Every node that accepts writes gets some, until every node has every key. Copies are copies of gossip payloads, as their
 * receivers counted them.
 */
import type { Turn } from '../bench-run.ts'
import { metered } from '../meter.ts'
import { converged } from '../../../harness/daemons.ts'
import { HearsayNode } from '../systems/hearsay.ts'
import { allHold, keysOf, newPuts, writeAll } from '../systems/system.ts'
import type { Cluster } from '../systems/system.ts'

const IN_FLIGHT = 64

/** Every node that accepts writes gets its share of new keys. */
export async function writeEverywhere(
  cluster: Cluster,
  prefix: string,
  keys: number,
  valueBytes?: number,
): Promise<void> {
  const writable = cluster.nodes.filter((node) => node.writable)
  const writers = await Promise.all(writable.map((node) => node.writer()))
  const shareOf = (i: number): number =>
    Math.floor(((i + 1) * keys) / writers.length) - Math.floor((i * keys) / writers.length)
  await Promise.all(
    writers.map((writer, i) =>
      writeAll(writer, newPuts(`${prefix}${i}-`, shareOf(i), valueBytes), IN_FLIGHT),
    ),
  )
  await Promise.all(writers.map((writer) => writer.close()))
}

interface Traffic {
  messages: number
  commits: number
  received: number
  copies: number
  itemsPulled: number
}

async function trafficOf(nodes: readonly HearsayNode[]): Promise<Traffic> {
  const statuses = await Promise.all(nodes.map(({ daemon }) => daemon.client.status()))
  const sum = (of: (status: (typeof statuses)[number]) => number): number =>
    statuses.reduce((total, status) => total + of(status), 0)
  return {
    messages: sum(({ transport }) => transport.gossipPublished),
    commits: sum(({ counters }) => counters['commits'] ?? 0),
    received: sum(({ transport }) => transport.gossipReceived),
    copies: sum(({ transport }) => transport.gossipReceived + transport.gossipDuplicates),
    itemsPulled: sum(({ counters }) => counters['repairItemsReceived'] ?? 0),
  }
}

/** Measured until every node has every key. */
export async function measureConvergence(
  cluster: Cluster,
  { note, costs, repetition }: Turn,
  keys: number,
): Promise<void> {
  const deliveries = keys * (cluster.nodes.length - 1)
  const nodes = cluster.nodes.filter((node) => node instanceof HearsayNode)
  const before = await trafficOf(nodes)
  const held = await keysOf(cluster.nodes[0]!)
  let written = 0
  const from = performance.now()
  const { window } = await metered(cluster.nodes, async () => {
    await writeEverywhere(cluster, `k${repetition}-`, keys)
    written = performance.now() - from
    await allHold(cluster.nodes, held + keys)
  })
  note('until all have all', 'keys/s', keys / window.seconds, '≥ 12,000')
  note('until all is acknowledged', 's', written / 1000)
  note('from then until all have all', 's', window.seconds - written / 1000)
  costs(window, keys === 10_000 ? '≤ 4' : undefined)
  note('wire bytes per key per other node', 'B', window.wireBytes / deliveries, '≤ 450')
  if (nodes.length === 0) return
  await converged(nodes.map(({ daemon }) => daemon))
  const after = await trafficOf(nodes)
  const copies = after.copies - before.copies
  note('copies per delivery', '', copies / (after.received - before.received), '≤ 1.5')
  note('keys per gossip message', '', keys / (after.messages - before.messages))
  const commits = after.commits - before.commits
  note('commits of all nodes per 1,000 keys', '', (commits / keys) * 1000)
  const itemsPulled = after.itemsPulled - before.itemsPulled
  note('items pulled', 'of deliveries', itemsPulled / deliveries)
}
