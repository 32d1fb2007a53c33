/** One seed: the fleet forms under load, suffers its faults, heals, and is read a last time. */
import { createHash } from 'node:crypto'
import { bytes, digestText } from '../../../harness/daemons.ts'
import type { ProcessCluster } from '../../../harness/daemons.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { eventually, TIMEOUT_MS } from '../timeouts.ts'
import { check } from './checkers/all.ts'
import type { Client } from './client.ts'
import { Cluster, DAEMONS, MAPS, MEMBERS } from './cluster.ts'
import type { Cast, ClusterOptions } from './cluster.ts'
import { drawRound } from './faults.ts'
import type { Fault } from './faults.ts'
import { brokenFirstSync } from './first-sync.ts'
import type { ExportHashes, History } from './history.ts'
import { readRace } from './races.ts'
import { Stage } from './stage.ts'
import { readKeys } from './tools.ts'
import { QUESTIONS } from './workload.ts'

const FIRST_SYNC_KBIT = 2_048
/** Few, so that the next fault often meets a fleet that has not recovered yet. */
const WRITES_BETWEEN = [5, 25] as const

export interface RunOptions extends ClusterOptions {
  rounds: number
}

/** Ends early once `isDecided`. Throws if a condition that must come does not. */
export async function run(
  fleet: ProcessCluster,
  history: History,
  options: RunOptions,
  isDecided: () => boolean,
): Promise<void> {
  const random = new Seeded(options.seed, 'faults')
  const cluster = await Cluster.found(fleet, history, options)
  const stage = new Stage(cluster, history, options.seed)
  try {
    await form(stage, new Seeded(options.seed, 'first sync'))
    for (const fault of Array.from({ length: options.rounds }, () => drawRound(random)).flat()) {
      if (isDecided()) return
      await inflict(stage, fault)
      await stage.untilWrites(random.int(...WRITES_BETWEEN))
    }
    if (isDecided()) return
    await untilRecovered(stage)
    await collectVerdicts(stage)
    await stage.workload.quiesce()
    await readFinals(stage)
  } finally {
    await stage.workload.stop()
  }
}

async function inflict(stage: Stage, fault: Fault): Promise<void> {
  console.log(`  ${fault.name}`)
  await stage.history.during('fault', { what: fault.name }, () => fault.run(stage))
  stage.cluster.heal()
}

/** `c` and the reader join a fleet with data over a slow link, so clients see their first sync. */
async function form(stage: Stage, random: Seeded): Promise<void> {
  const { cluster, workload } = stage
  const join = async (daemon: string): Promise<void> => {
    await cluster.join(daemon)
    workload.start(daemon)
    await stage.read(daemon)
  }
  workload.start('a')
  await join('b')
  await stage.untilReady('b')
  // Before the writing leaf joins, which could pass the new value on.
  await inflict(stage, brokenFirstSync(random.pick(MAPS)))
  await Promise.all([join('writer'), ...MAPS.map((map) => stage.replaceBulk(map))])
  for (const daemon of ['c', 'writer']) await stage.untilReady(daemon)
  cluster.throttle('reader', FIRST_SYNC_KBIT)
  await join('reader')
  await stage.untilWrites(WRITES_BETWEEN[1])
  cluster.heal()
  await stage.untilReady('reader')
}

/** Order and completeness must return while writes go on. */
async function untilRecovered({ workload }: Stage<Cast>): Promise<void> {
  for (const client of workload.clients) {
    const { daemon, map } = client.replica
    await eventually(`${daemon} to say kept and complete of ${map}`, async () => {
      const { order, completeness } = await client.status()
      return order?.state === 'kept' && completeness.state === 'complete'
    })
  }
}

/** Asks until each kind of verdict was given. Under faults that depends on luck and speed. */
async function collectVerdicts(stage: Stage): Promise<void> {
  const { workload, history } = stage
  workload.isCalm = true
  const unchecked = (): string[] =>
    check(history).flatMap(({ unchecked }) => unchecked.filter((one) => !one.startsWith('final')))
  const hasAll = async (): Promise<boolean> => {
    for (const member of MEMBERS) {
      for (const one of QUESTIONS) await workload.ask(workload.client(member, 'default'), one, 'a')
    }
    for (const daemon of DAEMONS) await stage.read(daemon)
    return unchecked().length === 0
  }
  await eventually('every kind of verdict', hasAll, () => unchecked().join(', '))
}

/** Waits until the replicas have converged, and reads each a last time. Clients must not write. */
export async function readFinals(stage: Stage<Cast>): Promise<void> {
  const { workload } = stage
  const maps = [...new Set(workload.clients.map(({ replica }) => replica.map))]
  const groups = maps.map((map) => workload.clients.filter(({ replica }) => replica.map === map))
  for (const clients of groups) await untilConverged(clients)
  await untilRecovered(stage)
  await workload.stop()
  for (const clients of groups) {
    const exports = await exportAtOneDigest(clients)
    for (const [at, client] of clients.entries()) await readFinal(stage, client, exports[at]!)
  }
}

/** Returns the digest. Only reads statuses: `converged` would start the repairs that must happen by themselves. */
function untilConverged(clients: readonly Client[]): Promise<string> {
  let digests: string[] = []
  const commonDigest = async (): Promise<string | false> => {
    const statuses = await Promise.all(clients.map((client) => client.status()))
    digests = statuses.map(digestText)
    const isSettled = statuses.every(({ context }) => context.dotsLost === 0)
    return new Set(digests).size === 1 && isSettled && digests[0]!
  }
  const what = `the replicas of ${clients[0]!.replica.map} to converge`
  return eventually(what, commonDigest, () => digests.join('\n'))
}

/** An export has dots, and compaction may give a counter a new one while no client writes. */
async function exportAtOneDigest(clients: readonly Client[]): Promise<ExportHashes[]> {
  // Not `eventually`, which would repeat an export that fails.
  for (const deadline = performance.now() + TIMEOUT_MS; performance.now() < deadline;) {
    const digest = await untilConverged(clients)
    const exports: ExportHashes[] = []
    for (const client of clients) exports.push(await hashExport(client))
    if ((await untilConverged(clients)) === digest) return exports
  }
  throw new Error(`${clients[0]!.replica.map} keeps changing although no client writes`)
}

async function hashExport(client: Client): Promise<ExportHashes> {
  const hashes: ExportHashes = []
  for await (const line of await client.http.export({ allowIncomplete: true })) {
    const { key } = JSON.parse(line) as { key: string }
    // A daemon shows a hash in place of a writer that it does not know.
    const hash = createHash('sha256').update(line.replaceAll(/"writer":"\w+"/g, ''))
    hashes.push(`${key} ${hash.digest('hex').slice(0, 16)}`)
  }
  return hashes
}

async function readFinal(
  { history, workload }: Stage<Cast>,
  client: Client,
  exported: ExportHashes,
): Promise<void> {
  const { map } = client.replica
  const { view } = await client.readRedis()
  const watcher = workload.watchers.get(client)!
  await watcher.follow(1, AbortSignal.timeout(TIMEOUT_MS))
  const races: Record<string, string> = {}
  for (const { key } of history.of('race', { map })) races[key] = await readRace(client, key)
  const bulk: Record<string, number> = {}
  for (const { prefix } of history.of('bulk', { map }))
    bulk[prefix] = (await client.http.count({ prefix: bytes(prefix) })).count
  for (const { prefix } of history.of('source', { map }))
    await readKeys(history, client, prefix, 'all')
  for (const { key } of history.of('undeleted', { map })) await client.lookUp(key)
  history.add('final', { ...client.replica, view, watched: watcher.view, exported, races, bulk })
}
