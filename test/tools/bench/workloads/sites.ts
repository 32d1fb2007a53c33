/**
 * Three sites with one node each, 20 ms apart in each direction. Needs root.
 *
 * Latency: the sites take turns to put new keys (`load.ts`). A system with a leader acknowledges
 * fastest at the leader's site, so that site also has a figure of its own.
 *
 * Partition: one site is cut off, while a client at every site keeps writing. A write succeeds if it
 * is acknowledged within a second. The nodes agree when each has the same number of keys, and no
 * fewer than were acknowledged, unless the system rolls writes back: those are counted as lost.
 * The leader's site is the one that acknowledges fastest; in hearsay
 * it is like any other. The systems run this part at the same time, each on its own WAN.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { ProcessCluster } from '../../../harness/daemons.ts'
import type { Bench, Notes, Workload } from '../bench-run.ts'
import { underLoad } from '../load.ts'
import type { Sample } from '../load.ts'
import { quantile } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import { mongodb } from '../systems/mongodb.ts'
import { keysOf, newPuts, waitFor, writeAll } from '../systems/system.ts'
import type { Cluster, Node, System, Writer } from '../systems/system.ts'
import { NoWan, Wan } from '../wan.ts'

const SITES = 3
const LINK = { delayMs: 20, loss: 0 }
const LOSSY_LINK = { ...LINK, loss: 0.01 }
/** Writes per second of all sites together. */
const RATE = 50
/** V8 optimises only code that has run often, so hearsay gets both loads before it is measured. */
const WARM_UP = [
  { rate: 500, seconds: 6 },
  { rate: RATE, seconds: 20 },
]
/** Writes per second of each site during a partition. */
const PARTITION_RATE = 10
const WRITE_TIMEOUT_MS = 1_000
const AGREEMENT_TIMEOUT_MS = 60_000
const LEADER_PROBES = 5

interface Deployment {
  wan: Wan
  cluster: Cluster
}

/** Makes the keys of each run new. */
let runs = 0

function noteLatencies(samples: readonly Sample[], note: Notes): void {
  const acknowledged = (some: readonly Sample[]): number[] => some.map((one) => one.acknowledgedMs)
  const visible = samples.map(({ visibleMs }) => visibleMs)
  const bySite = [...Map.groupBy(samples, ({ node }) => String(node)).values()]
  const fastest = Math.min(...bySite.map((own) => quantile(acknowledged(own), 0.5)))
  note('acknowledged, p50', 'ms', quantile(acknowledged(samples), 0.5))
  note('acknowledged, p50 of the fastest site', 'ms', fastest)
  note('acknowledged, p99', 'ms', quantile(acknowledged(samples), 0.99))
  note('visible everywhere, p50', 'ms', quantile(visible, 0.5))
  note('visible everywhere, p99', 'ms', quantile(visible, 0.99))
}

async function fastestSite(writers: readonly Writer[]): Promise<number> {
  const medians: number[] = []
  for (const writer of writers) {
    medians.push(quantile(await writeAll(writer, newPuts(`s${runs++}-`, LEADER_PROBES), 1), 0.5))
  }
  return medians.indexOf(Math.min(...medians))
}

/** Writes at a fixed rate, and returns the keys that were acknowledged within the timeout. */
async function tryWrites(writer: Writer, count: number): Promise<string[]> {
  const outcomes: Promise<string[]>[] = []
  for (const put of newPuts(`s${runs++}-`, count)) {
    const outcome = writer.put(put).then(
      () => [put.key],
      () => [],
    )
    outcomes.push(Promise.race([outcome, sleep(WRITE_TIMEOUT_MS, [])]))
    await sleep(1000 / PARTITION_RATE)
  }
  // Also if all are acknowledged, so that the partition of every system lasts equally long.
  await sleep(WRITE_TIMEOUT_MS)
  return (await Promise.all(outcomes)).flat()
}

function agreement(nodes: readonly Node[], keysMin: number): Promise<void> {
  const agree = async (): Promise<boolean> => {
    const counts = await Promise.all(nodes.map((node) => node.keys()))
    return counts.every((count = -1) => count === counts[0] && count >= keysMin)
  }
  return waitFor('agreement', agree, AGREEMENT_TIMEOUT_MS)
}

async function measurePartition(
  { wan, cluster: { nodes } }: Deployment,
  cutsLeader: boolean,
  seconds: number,
  note: Notes,
): Promise<void> {
  const writers = await Promise.all(nodes.map((node) => node.writer()))
  try {
    // A site that was cut off before may have all keys, and still not know the new leader.
    for (const writer of writers) {
      await waitFor(
        'write',
        async () => (await tryWrites(writer, 1)).length === 1,
        AGREEMENT_TIMEOUT_MS,
      )
    }
    const site = ((await fastestSite(writers)) + (cutsLeader ? 0 : 1)) % SITES
    await agreement(nodes, 0)
    const before = await keysOf(nodes[0]!)
    const tried = PARTITION_RATE * (seconds - WRITE_TIMEOUT_MS / 1000)
    await wan.isolate(site)
    const succeeded = await Promise.all(writers.map((writer) => tryWrites(writer, tried)))
    await wan.set(LINK)
    const healed = performance.now()
    const acknowledged = succeeded.flat()
    const there = succeeded[site]!.length
    note('writes that succeed there', '%', (100 * there) / tried)
    const elsewhere = (acknowledged.length - there) / (SITES - 1)
    note('writes that succeed elsewhere', '%', (100 * elsewhere) / tried)
    await agreement(nodes, before + (nodes[0]!.lost === undefined ? acknowledged.length : 0))
    note('from the heal until all agree', 's', (performance.now() - healed) / 1000)
    note('acknowledged writes that are lost', '', (await nodes[0]!.lost?.(acknowledged)) ?? 0)
  } finally {
    await Promise.all(writers.map((writer) => writer.close()))
  }
}

async function deploy(bench: Bench, owner: ProcessCluster, system: System): Promise<Deployment> {
  bench.progress(`sites  ${system.name} starts and warms up`)
  const wan = await Wan.create(owner, SITES, LINK)
  const cluster = await system.openOn!(wan.hosts)
  owner.onClose(() => cluster.close())
  const loads = system.isHearsay === true && !bench.quick ? WARM_UP : [{ rate: RATE, seconds: 1 }]
  await underLoad(cluster, SITES, async (load) => {
    for (const { rate, seconds } of loads) await load.offer(rate, seconds)
  })
  return { wan, cluster }
}

async function measure(bench: Bench, owner: ProcessCluster): Promise<void> {
  const systems = [
    hearsay,
    ...bench.rivalsAmong('etcd', 'NATS KV'),
    ...(bench.hasRivals ? mongodb() : []),
  ]
  const deployments = new Map<System, Deployment>()
  for (const system of systems) deployments.set(system, await deploy(bench, owner, system))
  for (const [setting, link, seconds] of [
    ['no loss', LINK, bench.size(1, 3)],
    ['1 % loss', LOSSY_LINK, bench.size(1, 5)],
  ] as const) {
    await bench.alternate(setting, systems, async ({ system, note }) => {
      const { wan, cluster } = deployments.get(system)!
      await underLoad(cluster, SITES, async (load) => {
        await wan.set(link)
        try {
          noteLatencies(await load.offer(RATE, seconds), note)
        } finally {
          await wan.set(LINK)
        }
      })
    })
  }
  const seconds = bench.size(3, 10)
  for (const cutsLeader of [false, true]) {
    const setting = `${cutsLeader ? 'the leader' : 'a follower'} cut off for ${seconds} s`
    const turns = systems.map((system) =>
      bench.once(setting, system, ({ note }) =>
        measurePartition(deployments.get(system)!, cutsLeader, seconds, note),
      ),
    )
    await Promise.all(turns)
  }
}

export const sitesWorkload: Workload = {
  id: 'sites',
  title: `${SITES} sites, ${LINK.delayMs} ms apart in each direction`,
  async run(bench) {
    const owner = new ProcessCluster()
    try {
      await measure(bench, owner)
    } catch (error) {
      if (!(error instanceof NoWan)) throw error
      bench.progress(`sites  left out: ${error.message}`)
    } finally {
      await owner.close()
    }
  },
}
