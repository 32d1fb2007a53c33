/**
 * Large fleets: how far a write travels and what that costs, and how a fleet heals of which half was partitioned for an hour.
 *
 *     npm run simulate -- --large 100,1000,10000
 *
 * The nodes are linked as daemons link themselves (`src/net/discovery/neighbourhood.ts`): two on either side of the ring, and others at
 * random until each has as many as a daemon wants. At most 100 of them write, 1,000 keys in all. Then the half of the ring is
 * partitioned, each half writes another 100 keys, and an hour later the links come back.
 *
 * Delays: 5 to 50 ms a hop, commits 1 to 5 ms. Message bytes, before framing and encryption. What a daemon would do
 * about lost links, dial others, is left out: the halves keep the links that they have. Repair intervals grow with the fleet, as an
 * operator would have them, so that an hour of silence does not cost an hour of computing.
 */
import { binary, SimCluster, SETTINGS } from '../harness/fleet.ts'
import { summaryOf } from '../harness/fleet-text.ts'
import type { SimNode } from '../harness/fleet.ts'
import { meshOf } from '../harness/sim-topologies.ts'

const WRITERS_MAX = 100
const KEYS = 1_000
const KEYS_PER_HALF = 100
const VALUE_BYTES = 256
const PARTITION_MS = 3_600_000
/** Time until all have met and compared. */
const SETTLE_MS = 60_000
const POLL_MS = 100
const AGREED_MS_MAX = 3_600_000

export interface LargeResult {
  nodes: number
  repairIntervalMs: number
  linksMean: number
  writers: number
  keys: number
  hopsMean: number
  hopsMax: number
  copiesPerDelivery: number
  /** Gossip bytes per key and node. */
  gossipBytesPerKey: number
  /** From the last write until all nodes have everything. */
  everywhereMs: number
  /** Bytes of one node in both directions while nothing happens. */
  idleBytesPerSecond: number
  /** From the moment when the links return until all nodes have everything. */
  healedMs: number
  /** All messages of repair until then, per node. The payload is that of KEYS_PER_HALF keys. */
  healBytesPerNode: number
  cpuSeconds: number
}

export function large(count: number, repairIntervalMs: number): LargeResult {
  const from = process.cpuUsage()
  const links = meshOf(count)
  const { repair } = SETTINGS
  const fleet = new SimCluster({
    isLegacy: true,
    seed: 1,
    nodes: count,
    settings: { ...SETTINGS, repair: { ...repair, interval: repairIntervalMs } },
    faults: { linkDelay: [5, 50], gossipDelay: [5, 50], commitTime: [1, 5] },
    topology: (a, b) => links[a.index]!.has(b.index),
    trace: false,
    faultless: true,
  })
  for (const node of fleet.nodes) fleet.start(node)
  eachLink(fleet, links, (a, b) => fleet.connect(a, b))
  fleet.pass(SETTLE_MS)

  const writers = fleet.nodes.slice(0, Math.min(count, WRITERS_MAX))
  write(fleet, writers, KEYS, 'key')
  const everywhereMs = untilAgreed(fleet)
  const { copies, deliveries, bytes, deliveriesByHops } = fleet.gossip
  const hops = deliveriesByHops.reduce((sum, at, distance) => sum + at * distance, 0)

  const idleFrom = fleet.network.bytes
  eachLink(fleet, links, (a, b) => {
    if (isFar(a, count) !== isFar(b, count)) fleet.partition(a, b)
  })
  fleet.pass(SETTLE_MS)
  const halves = [fleet.nodes.slice(0, WRITERS_MAX / 2), fleet.nodes.slice(-WRITERS_MAX / 2)]
  for (const [index, half] of halves.entries()) write(fleet, half, KEYS_PER_HALF, `half${index}`)
  fleet.pass(PARTITION_MS)
  const idleBytes = fleet.network.bytes - idleFrom

  const healFrom = fleet.network.bytes
  eachLink(fleet, links, (a, b) => fleet.connect(a, b))
  const healedMs = untilAgreed(fleet)
  const used = process.cpuUsage(from)
  return {
    nodes: count,
    repairIntervalMs,
    linksMean: links.reduce((sum, { size }) => sum + size, 0) / count,
    writers: writers.length,
    keys: KEYS,
    hopsMean: hops / deliveries,
    hopsMax: deliveriesByHops.length - 1,
    copiesPerDelivery: copies / deliveries,
    gossipBytesPerKey: bytes / KEYS / count,
    everywhereMs,
    idleBytesPerSecond: (2 * idleBytes) / count / ((PARTITION_MS + SETTLE_MS) / 1_000),
    healedMs,
    healBytesPerNode: (fleet.network.bytes - healFrom) / count,
    cpuSeconds: (used.user + used.system) / 1e6,
  }
}

/** Nodes stand on the ring in the order of their index; half of it is far. */
function isFar(node: SimNode, count: number): boolean {
  return node.index >= count / 2
}

function eachLink(
  fleet: SimCluster,
  links: readonly ReadonlySet<number>[],
  act: (a: SimNode, b: SimNode) => void,
): void {
  for (const [index, others] of links.entries()) {
    for (const other of others) {
      if (index < other) act(fleet.nodes[index]!, fleet.nodes[other]!)
    }
  }
}

/** Ten keys at a time, one writer after the other. */
function write(fleet: SimCluster, writers: readonly SimNode[], keys: number, prefix: string): void {
  for (let i = 0; i < keys; i++) {
    const writer = writers[Math.floor(i / 10) % writers.length]!
    const key = binary(`${prefix}${i}`)
    fleet.write(writer, [{ op: 'put', key, value: new Uint8Array(VALUE_BYTES) }])
    if (i % 10 === 9) fleet.pass(20)
  }
}

function untilAgreed(fleet: SimCluster): number {
  const from = fleet.time
  while (!agreed(fleet)) {
    if (fleet.time - from > AGREED_MS_MAX) throw new Error('the fleet does not agree')
    fleet.pass(POLL_MS)
  }
  return fleet.time - from
}

function agreed(fleet: SimCluster): boolean {
  const dots = Math.max(...fleet.nodes.map((node) => node.live.replica.context.dots))
  if (fleet.nodes.some((node) => node.live.replica.context.dots !== dots)) return false
  const first = summaryOf(fleet.nodes[0]!)
  return fleet.nodes.every((node) => summaryOf(node) === first)
}
