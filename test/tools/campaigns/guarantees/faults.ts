/**
 * The faults of a run. Each round has every kind, and the seed draws their order, their pairs and
 * their victims. A fault lasts for a number of writes or until a condition holds, never for a time.
 */
import { bytes } from '../../../harness/daemons.ts'
import type { Seeded } from '../../../harness/seeded.ts'
import { eventually } from '../timeouts.ts'
import { DAEMONS, MAPS, mapsOf, MEMBERS, NAMED_MAP, writersOf } from './cluster.ts'
import { TOOLS } from './history.ts'
import { prepareRaces } from './races.ts'
import type { Stage } from './stage.ts'
import { Operator } from './tools.ts'

export interface Fault {
  name: string
  /** May leave the network broken. */
  run(stage: Stage): Promise<void>
}

const SLOW_KBIT = [256, 512, 1_024]
const CATCH_UP_KBIT = 1_024
/** Writes of the whole fleet. */
const WRITES = [5, 30] as const
/** The killed daemons of a round on which an operator works. Each command is a process, so more would cost time. */
const OPERATED = 2

const othersThan = (name: string): string[] => MEMBERS.filter((one) => one !== name)

type Inject = (stage: Stage, victim: string, random: Seeded) => Promise<void> | void

const NETWORK_FAULTS: Record<string, Inject> = {
  'cut off': ({ cluster }, victim) => cluster.partition([victim]),
  'in a split fleet': ({ cluster }, _, random) => cluster.partition(random.some(DAEMONS, 2)),
  'with a broken link': ({ cluster }, victim, random) =>
    cluster.partition([victim], [random.pick(othersThan(victim))]),
  'on a slow link': ({ cluster }, victim, random) =>
    cluster.throttle(victim, random.pick(SLOW_KBIT)),
  'beside a slow member': ({ cluster }, victim, random) =>
    cluster.throttle(random.pick(othersThan(victim)), random.pick(SLOW_KBIT)),
}

const PROCESS_FAULTS: Record<string, Inject> = {
  killed: (stage, victim, random) =>
    stage.cluster.crash(victim, () => stage.untilWrites(random.int(...WRITES))),
  'killed again while starting': ({ cluster }, victim, random) =>
    cluster.crash(victim, () => cluster.killWhileStarting(victim, 0.6 + 0.5 * random.float())),
  paused: (stage, victim, random) =>
    stage.cluster.pause(victim, () => stage.untilWrites(2 * random.int(...WRITES))),
  restarted: ({ cluster }, victim) => cluster.restart(victim),
  'killed with a member': ({ cluster }, victim, random) =>
    cluster.crash(victim, () => cluster.crash(random.pick(othersThan(victim)), async () => {})),
}

export function drawRound(random: Seeded): Fault[] {
  const shuffled = <T>(all: readonly T[]): T[] => random.some(all, all.length)
  const networks = shuffled(Object.entries(NETWORK_FAULTS))
  const processes = shuffled(Object.entries(PROCESS_FAULTS))
  const killed = writersOf(NAMED_MAP).filter((one) =>
    processes[DAEMONS.indexOf(one)]![0].startsWith('killed'),
  )
  const [tools, operated] = [shuffled(TOOLS), random.some(killed, OPERATED)]
  const pairs = DAEMONS.map((victim, i): Fault => {
    const [where, breakNetwork] = networks[i]!
    const [what, breakProcess] = processes[i]!
    const tool = operated.includes(victim) ? tools[i] : undefined
    const map = random.pick(mapsOf(victim))
    return {
      name: `${victim} is ${what}, ${where}${tool === undefined ? '' : `, during ${tool} in ${map}`}`,
      async run(stage) {
        await breakNetwork(stage, victim, random)
        const writes = stage.untilWrites(random.int(...WRITES))
        const strike = () => breakProcess(stage, victim, random)
        if (tool === undefined) await writes.then(strike)
        else
          await Promise.all([
            writes,
            new Operator(stage, stage.workload.client(victim, map)).work(tool, strike),
          ])
        await stage.read(victim)
      },
    }
  })
  const all = [...pairs, isolatedHub(random), loneRecovery(random), brokenCatchUp(random)]
  // Last, so that its megabytes need not cross a slow link.
  return [...shuffled(all), brokenRevive(random)]
}

function isolatedHub(random: Seeded): Fault {
  return {
    name: 'the reader and its member are cut off, and both sides write the same keys',
    async run(stage) {
      const { cluster, history, workload } = stage
      const reader = cluster.daemon('reader').client
      const link = await eventually('the reader to have a member', async () => {
        return (await reader.status()).leaf?.member
      })
      const hub = await cluster.nameOf(link.peer)
      const races: (() => Promise<void>)[] = []
      for (const map of MAPS) {
        const rival = map === NAMED_MAP ? 'writer' : random.pick(othersThan(hub))
        const [here, there] = random.some([hub, rival], 2).map((one) => workload.client(one, map))
        races.push(await prepareRaces(history, here!, there!))
      }
      const daemons = [hub, 'reader']
      cluster.partition(daemons)
      for (const race of races) await race()
      await eventually(`${hub} to lose its peers`, async () => {
        const statuses = await Promise.all(MAPS.map((map) => workload.client(hub, map).status()))
        return statuses.every(({ peers }) => peers.length === 0)
      })
      for (const daemon of daemons) await stage.untilNotComplete(daemon)
      await history.during('isolation', { daemons }, async () => {
        await stage.untilWrites(WRITES[0], hub)
        for (const daemon of daemons) await stage.read(daemon)
      })
    },
  }
}

/** No peer can send back what the disk has lost. */
function loneRecovery(random: Seeded): Fault {
  const victim = random.pick([...MEMBERS, 'writer'])
  return {
    name: `${victim} is killed after it has confirmed a write, and starts without a network`,
    async run(stage) {
      await stage.untilConfirmedBy(victim)
      await stage.cluster.crash(victim, async () => stage.cluster.partition([victim]))
      await stage.read(victim)
      await stage.untilWrites(2, victim)
    },
  }
}

function brokenRevive(random: Seeded): Fault {
  const victim = random.pick([...MEMBERS, 'writer'])
  const map = random.pick(mapsOf(victim))
  return {
    name: `${victim} is killed during the revive of a key of ${map} that takes several commits`,
    async run(stage) {
      const operator = new Operator(stage, stage.workload.client(victim, map), {
        hasLargeKey: true,
      })
      await operator.work('revive', () => stage.cluster.crash(victim, async () => {}))
      await stage.read(victim)
    },
  }
}

function brokenCatchUp(random: Seeded): Fault {
  const victim = random.pick(DAEMONS.filter((one) => one !== 'a'))
  const map = random.pick(mapsOf(victim))
  const isKilled = random.chance(0.5)
  return {
    name: `${victim} is ${isKilled ? 'killed' : 'restarted'} during a slow catch-up of ${map}`,
    async run(stage) {
      const { cluster, workload } = stage
      let prefix = ''
      await cluster.crash(victim, async () => {
        prefix = await stage.replaceBulk(map)
        await stage.untilWrites(WRITES[0])
        cluster.throttle(victim, CATCH_UP_KBIT)
      })
      await eventually(`${victim} to show ${prefix}`, async () => {
        return (await workload.client(victim, map).http.count({ prefix: bytes(prefix) })).count > 0
      })
      await stage.read(victim)
      await (isKilled ? cluster.crash(victim, async () => {}) : cluster.restart(victim))
      await stage.read(victim)
    },
  }
}
