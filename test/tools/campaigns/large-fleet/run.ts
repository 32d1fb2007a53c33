/** One run: the members start at once, are restarted in turn, lose a tenth, and are partitioned in half. */
import { bytes } from '../../../harness/daemons.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { check } from '../guarantees/checkers/all.ts'
import type { Result } from '../guarantees/checkers/all.ts'
import type { Client } from '../guarantees/client.ts'
import { MAPS } from '../guarantees/cluster.ts'
import type { History } from '../guarantees/history.ts'
import { prepareRaces } from '../guarantees/races.ts'
import { readFinals } from '../guarantees/run.ts'
import { Stage } from '../guarantees/stage.ts'
import { Loops } from '../guarantees/workload.ts'
import { untilPruned } from '../pruning.ts'
import { eventually } from '../timeouts.ts'
import type { LargeCluster } from './cluster.ts'

const QUESTIONS = ['peers', 'fleet', 'after', 'fresh', 'session'] as const
/** These need leaves, an operator, a lone or a new member, or depend on luck. They are still judged where they occur. */
const OPTIONAL_CASES = [
  'leaves',
  'isolated',
  'undeleted key',
  'read beside a cut',
  'write without a network',
  'complete-as-of',
  'event order',
]
const LEASE_MS = 3_600_000
const [LEASES, SESSIONS] = ['leases/', 'sessions/']

type LargeStage = Stage<LargeCluster>

export function checkLargeFleet(history: History): Result[] {
  return check(history, (kind) => !OPTIONAL_CASES.includes(kind)).filter(
    ({ name }) => name !== 'tools',
  )
}

/** Each member sends requests, and each request costs every member, on one machine. The pauses grow with that. */
function loadOf({ members }: LargeCluster): number {
  return members.length ** 2
}

/** Throws if a condition that must come does not. */
export async function run(cluster: LargeCluster, history: History, seed: number): Promise<void> {
  const { members } = cluster
  const slowdown = { write: loadOf(cluster) / 3, question: loadOf(cluster) / 36, read: 4, watch: 4 }
  const calmTimeoutMs = 500 * members.length
  const stage = new Stage(cluster, history, seed, { slowdown, calmTimeoutMs, questions: QUESTIONS })
  const renewals = new Loops()
  const phase = async (what: string, work: () => Promise<void>): Promise<void> => {
    const began = performance.now()
    await history.during('fault', { what }, work)
    console.log(`  ${what}: ${Math.round((performance.now() - began) / 1_000)} s`)
  }
  try {
    await phase('all start at once', async () => {
      await cluster.form()
      await untilReach(cluster, members)
    })
    const observed = [members[0]!, members.at(-1)!]
    for (const name of members) {
      stage.workload.start(name, { onlyWrites: !observed.includes(name) })
      renewLeases(stage, name, renewals, new Seeded(seed, name))
    }
    await phase('each writes', async () => {
      const hasWritten = ({ replica }: Client): boolean =>
        history.of('write', replica).some(({ isAcknowledged }) => isAcknowledged)
      await eventually('a write on each replica', () => stage.workload.clients.every(hasWritten))
    })
    await phase('each is restarted in turn', () => restartInTurn(stage))
    await phase('a tenth is killed', () => crashTenth(stage))
    await phase('the fleet is partitioned in half', () => partition(stage))
    await phase('it heals', async () => {
      cluster.heal()
      await untilReach(cluster, members)
    })
    // After the heal each member dials its former neighbours at once, which can make a small fleet a full mesh.
    const daemons = members.map((name) => cluster.daemon(name))
    await phase('surplus links are pruned', () => untilPruned(daemons, cluster.linksWanted))
    await phase('every kind of verdict is given', () => collectVerdicts(stage, observed))
    await Promise.all([stage.workload.quiesce(), renewals.stop()])
    await phase('sessions expire, and are freed', () => endLeases(stage))
    await phase('all replicas agree, and are read', () => readFinals(stage))
    console.log(`  ${await describeGossip(stage)}`)
  } finally {
    await Promise.all([stage.workload.stop(), renewals.stop()])
  }
}

/** Each of the group reaches exactly the group, in every map. */
async function untilReach(cluster: LargeCluster, group: readonly string[]): Promise<void> {
  for (const name of group) {
    for (const map of MAPS) {
      let reached: string[] = []
      const reachesGroup = async (): Promise<boolean> => {
        const members = await cluster.daemon(name).client.map(map).members()
        reached = members.flatMap((one) =>
          ['self', 'linked', 'known'].includes(one.state) ? [one.name ?? ''] : [],
        )
        return reached.toSorted().join() === group.toSorted().join()
      }
      const what = `${name} to reach exactly ${group.join()} in ${map}`
      await eventually(what, reachesGroup, () => `it reaches ${reached.join()}`)
    }
  }
}

/** A lease outlasts the run. A session often expires before its renewal, so garbage collection has work. */
function renewLeases(
  { workload, cluster }: LargeStage,
  name: string,
  loops: Loops,
  random: Seeded,
) {
  const client = workload.client(name, 'default')
  const pauseMs = 50 * loadOf(cluster)
  let isFirst = true
  loops.add(async () => {
    const began = performance.now()
    const [prefix, ttlMs] = random.chance(0.5) ? [LEASES, LEASE_MS] : [SESSIONS, pauseMs]
    const renew = () => client.http.put(bytes(prefix + name), bytes(''), { ttlMs })
    if (!isFirst) await workload.attempt(client, renew)
    isFirst = false
    // A busy machine gets less load.
    const backoffMs = 20 * cluster.members.length * (performance.now() - began)
    return Math.max(random.int(0, 2 * pauseMs), backoffMs)
  })
}

async function endLeases({ workload, cluster, history }: LargeStage): Promise<void> {
  const clients = cluster.members.map((name) => workload.client(name, 'default'))
  for (const { http, replica } of clients) {
    await http.put(bytes(SESSIONS + replica.daemon), bytes(''), { ttlMs: 1_000 })
    await http.put(bytes(LEASES + replica.daemon), bytes(''), { ttlMs: LEASE_MS })
  }
  // To the checkers, the leases have replaced the sessions.
  for (const prefix of [SESSIONS, LEASES])
    history.add('bulk', { map: 'default', prefix, keys: clients.length })
  for (const client of clients) {
    const countOf = async (prefix: string): Promise<number> =>
      (await client.http.count({ prefix: bytes(prefix) })).count
    await eventually(`${client.replica.daemon} to free all sessions`, async () => {
      if ((await countOf(LEASES)) < clients.length || (await countOf(SESSIONS)) > 0) return false
      return (await client.status()).garbage?.items === 0
    })
  }
}

/** The workload writes rarely, so each fault gets some writes of its own. */
async function writeOn({ workload }: LargeStage, names: readonly string[]): Promise<void> {
  for (const name of names) for (const map of MAPS) await workload.write(workload.client(name, map))
}

/** As an operator does it: the next one when this one is complete again. */
async function restartInTurn(stage: LargeStage): Promise<void> {
  for (const name of stage.cluster.members) {
    await writeOn(stage, [name])
    await stage.cluster.restart(name)
    await stage.read(name)
    const { http } = stage.workload.client(name, 'default')
    await eventually(
      `${name} to be complete again`,
      async () => (await http.ready()).completeness.state === 'complete',
    )
  }
}

async function crashTenth(stage: LargeStage): Promise<void> {
  const { cluster } = stage
  await writeOn(stage, cluster.members.slice(-2))
  const victims = await cluster.crashTenth(async (dead) => {
    const alive = cluster.members.filter((name) => !dead.includes(name))
    await writeOn(stage, alive.slice(-3))
    await untilReach(cluster, alive)
  })
  for (const name of victims) await stage.read(name)
  await untilReach(cluster, cluster.members)
}

/** Each half must stay a fleet, and both write the same keys. */
async function partition(stage: LargeStage): Promise<void> {
  const { cluster, history, workload } = stage
  const races: (() => Promise<void>)[] = []
  for (const map of MAPS) {
    const [here, there] = cluster.halves.map((half) => workload.client(half[1]!, map))
    races.push(await prepareRaces(history, here!, there!))
  }
  cluster.partition()
  for (const race of races) await race()
  for (const half of cluster.halves) await untilReach(cluster, half)
  await writeOn(
    stage,
    cluster.halves.flatMap((half) => half.slice(0, 2)),
  )
}

async function collectVerdicts(stage: LargeStage, [asker = '', writer = '']: string[]) {
  const { workload, history } = stage
  workload.isCalm = true
  const unchecked = (): string[] =>
    checkLargeFleet(history)
      .flatMap((result) => result.unchecked)
      .filter((kind) => !kind.startsWith('final') && kind !== 'log')
  const hasAll = async (): Promise<boolean> => {
    const token = workload.clients.find((one) => one.replica.map === 'default' && one.token)?.token
    for (const question of QUESTIONS)
      await workload.ask(workload.client(asker, 'default'), question, token?.writer ?? writer)
    await writeOn(stage, [writer])
    await stage.read(writer)
    return unchecked().length === 0
  }
  await eventually('every kind of verdict', hasAll, () => unchecked().join(', '))
  workload.isCalm = false
}

/** Throws if the fleet is a full mesh, because then nothing was relayed. */
async function describeGossip({ workload }: LargeStage): Promise<string> {
  const texts: string[] = []
  for (const map of MAPS) {
    const clients = workload.clients.filter(({ replica }) => replica.map === map)
    let [links, first, again] = [0, 0, 0]
    for (const client of clients) {
      const { peers, transport } = await client.status()
      links += peers.length / clients.length
      first += transport.gossipReceived
      again += transport.gossipDuplicates
    }
    if (links > clients.length - 1.01) throw new Error(`all members are linked in ${map}`)
    texts.push(`${map}: ${links.toFixed(1)} links, ${(1 + again / first).toFixed(2)} copies`)
  }
  return texts.join('; ')
}
