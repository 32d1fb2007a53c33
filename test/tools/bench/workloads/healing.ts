/**
 * From the return of a network until the writes of the outage have crossed. No delay is added. Needs root.
 *
 * Side by side: three nodes, one of which does not lead and is cut off by a router that drops its packets. A client at
 * another node writes five keys a second. The systems run at the same time, each on its own network.
 *
 * hearsay alone: a device and its hub both write five times a second, and the time ends when each has the other's writes.
 * In a feed only the hub writes. These cases run at the same time, too.
 *
 * Outages end in turn, except those of the leaf with a fixed period. Some forty processes share the machine, and their
 * handshakes and restarts would saturate two cores.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { ProcessCluster } from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { RoamingDevice } from '../../../harness/roaming-device.ts'
import type { DeviceOptions } from '../../../harness/roaming-device.ts'
import type { Bench, Notes, Workload } from '../bench-run.ts'
import { quantile } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import { mongodb } from '../systems/mongodb.ts'
import { keysOf, newPuts, waitFor } from '../systems/system.ts'
import type { System } from '../systems/system.ts'
import { NoWan, Wan } from '../wan.ts'

const LINK = { delayMs: 0, loss: 0 }
const WRITE_EVERY_MS = 200
const OUTAGES_S = { quick: [8, 4, 2], full: [600, 90, 45, 25, 15, 8, 6, 4, 3, 2] }
/** What the end of an outage has to itself, and the start of a hub. */
const RETURN_MS = 1_500
const START_MS = 2_000

/** The spans that are reserved for ends of outages. */
const returns: { from: number; until: number }[] = []

/** Waits until a link counts as stable, and an outage of this length would end alone. Chance keeps it out of step with any timer. */
async function untilTurn(outageS: number, needsMs = RETURN_MS): Promise<void> {
  let from = performance.now() + 11_000 + Math.random() * 3_000 + outageS * 1_000
  for (const other of returns.sort((a, b) => a.from - b.from))
    if (from < other.until && from + needsMs > other.from) from = other.until
  returns.push({ from, until: from + needsMs })
  await sleep(from - outageS * 1_000 - performance.now())
}

function noteTimes(note: Notes, seconds: readonly number[], goal: string): void {
  note('median', 's', quantile(seconds, 0.5))
  note('worst', 's', Math.max(...seconds), goal)
}

async function measureSystem(
  system: System,
  outages: readonly number[],
  note: Notes,
): Promise<void> {
  const owner = new ProcessCluster()
  let isWriting = true
  try {
    const wan = await Wan.create(owner, 3, LINK)
    const cluster = await system.openOn!(wan.hosts)
    owner.onClose(() => cluster.close())
    const { nodes } = cluster
    const far = (await nodes[2]!.isLeader?.()) === true ? 1 : 2
    const writer = await nodes[0]!.writer()
    const write = async (): Promise<void> => {
      for (const put of newPuts('h', Infinity)) {
        if (!isWriting) return writer.close()
        await Promise.all([writer.put(put).catch(() => undefined), sleep(WRITE_EVERY_MS)])
      }
    }
    const writing = write()
    const seconds: number[] = []
    for (const outage of outages) {
      await untilTurn(outage)
      await wan.isolate(far)
      await sleep(outage * 1_000)
      const wanted = await keysOf(nodes[0]!)
      await wan.set(LINK)
      const began = performance.now()
      await waitFor('the writes', async () => ((await nodes[far]!.keys()) ?? 0) >= wanted)
      seconds.push((performance.now() - began) / 1_000)
    }
    isWriting = false
    await writing
    noteTimes(note, seconds, '≤ 2')
  } finally {
    isWriting = false
    await owner.close()
  }
}

interface DeviceCase extends Omit<DeviceOptions, 'settings'> {
  name: string
  profile: 'default' | 'wan'
  goal: string
  isFeed?: boolean
  measure(roaming: RoamingDevice, outages: readonly number[]): Promise<number[]>
}

function afterEach(begin: (roaming: RoamingDevice) => () => void): DeviceCase['measure'] {
  return async (roaming, outages) => {
    const seconds: number[] = []
    for (const outage of outages) {
      await untilTurn(outage)
      const end = begin(roaming)
      await sleep(outage * 1_000)
      end()
      seconds.push(await roaming.untilCrossed(undefined, 10 * 60_000))
    }
    return seconds
  }
}

async function afterRestart(roaming: RoamingDevice, outages: readonly number[]): Promise<number[]> {
  const hub = roaming.hubs[0]!
  const seconds: number[] = []
  for (const outage of outages.slice(0, 3)) {
    await untilTurn(outage, START_MS + RETURN_MS)
    await Promise.all([hub.stop(), sleep(outage * 1_000)])
    await hub.start()
    seconds.push(await roaming.untilCrossed(hub, 10 * 60_000))
  }
  return seconds
}

async function afterSilentDeath(
  roaming: RoamingDevice,
  outages: readonly number[],
): Promise<number[]> {
  // Not while the daemons of the other cases start.
  await sleep(outages[0]! * 1_000)
  await untilTurn(0, 2 * RETURN_MS)
  const other = await roaming.loseOwnHub()
  // Until a write waits.
  await sleep(WRITE_EVERY_MS + 50)
  return [await roaming.untilCrossed(other, 10 * 60_000)]
}

/** Online for 5 s in every two minutes, each time with another address. */
async function inWindows(roaming: RoamingDevice, outages: readonly number[]): Promise<number[]> {
  const seconds: number[] = []
  const totalS = outages.reduce((sum, outage) => sum + outage)
  for (let window = 0; window * 120 < totalS; window++) {
    const arrive = roaming.leaveNetwork()
    await sleep(Math.min(115, totalS) * 1_000)
    arrive()
    const [took] = await Promise.all([roaming.untilCrossed(), sleep(5_000)])
    seconds.push(took)
  }
  return seconds
}

/** Between two networks, in each of which the hub has one address. */
function commuting(): Pick<DeviceCase, 'goal' | 'measure' | 'hasTwoNetworks'> {
  let moves = 0
  const measure = afterEach((roaming) => roaming.leaveNetwork(++moves % 2 ? 'second' : 'first'))
  return { goal: '≤ 1', measure, hasTwoNetworks: true }
}

const DROPS = { goal: '≤ 2', measure: afterEach((roaming) => roaming.dropPackets()) }
const CABLE = { goal: '≤ 1', measure: afterEach((roaming) => roaming.pullCable()) }
const MOVE = { goal: '≤ 1', measure: afterEach((roaming) => roaming.leaveNetwork()) }
const WAKE = { goal: '≤ 1', measure: afterEach((roaming) => roaming.sleep()) }
const LEAF = { role: 'leaf', profile: 'default' } as const
const WAN_SPOKE = { role: 'spoke', profile: 'wan', isWebSocket: true, hasNamedMap: true } as const

const DEVICE_CASES: DeviceCase[] = [
  { name: 'a leaf, packets dropped', ...LEAF, ...DROPS },
  { name: 'a spoke, packets dropped', ...WAN_SPOKE, ...DROPS },
  { name: 'a leaf of a feed, packets dropped', ...LEAF, ...DROPS, isFeed: true },
  { name: 'a spoke of a feed, packets dropped', ...WAN_SPOKE, ...DROPS, isFeed: true },
  { name: 'a member, cable pulled', role: 'member', profile: 'wan', ...CABLE },
  { name: 'a member, new address', role: 'member', profile: 'default', ...MOVE },
  { name: 'a spoke, new address', ...WAN_SPOKE, ...MOVE },
  { name: 'a leaf, new address', ...LEAF, ...MOVE },
  { name: 'a spoke, hub at its other address', ...WAN_SPOKE, ...commuting() },
  { name: 'a leaf, woken up', ...LEAF, ...WAKE },
  { name: 'a spoke, woken up', ...WAN_SPOKE, ...WAKE },
  { name: 'a leaf, hub restarted', ...LEAF, goal: '≤ 10', measure: afterRestart },
  { name: 'a spoke, hub restarted', ...WAN_SPOKE, goal: '≤ 10', measure: afterRestart },
  {
    name: 'a leaf, one of two hubs dies',
    ...LEAF,
    hubs: 2,
    goal: '≤ 5',
    measure: afterSilentDeath,
  },
  { name: 'a leaf, online 5 s in 2 minutes', ...LEAF, goal: '≤ 5', measure: inWindows },
]

async function measureDevice(
  one: DeviceCase,
  system: System,
  outages: readonly number[],
  note: Notes,
): Promise<void> {
  const fleet = new ProcessCluster()
  try {
    const program = system.root && `${system.root}/bin/hearsayd`
    const roaming = await RoamingDevice.create(fleet, {
      ...one,
      settings: profileSettings(one.profile, system.root),
      ...(program && { programs: { hub: program, device: program } }),
    })
    if (typeof roaming === 'string') throw new NoWan(roaming)
    await roaming.keepWriting(one.isFeed === true ? roaming.hubs : undefined)
    noteTimes(note, await one.measure(roaming, outages), one.goal)
  } finally {
    await fleet.close()
  }
}

/** Daemons that start at the same moment would time out. */
const START_EVERY_MS = 4_000

async function measure(bench: Bench): Promise<void> {
  const outages = bench.size(OUTAGES_S.quick, OUTAGES_S.full)
  const builds = [hearsay, ...bench.rivalsAmong()]
  const systems = [
    hearsay,
    ...bench.rivalsAmong('etcd', 'redis'),
    ...(bench.hasRivals ? mongodb() : []),
  ]
  const turns = [
    ...systems.map(
      (system) => () =>
        bench.once('one of three nodes, packets dropped', system, ({ note }) =>
          measureSystem(system, outages, note),
        ),
    ),
    ...builds.flatMap((build) =>
      DEVICE_CASES.map(
        (one) => () =>
          bench.once(one.name, build, ({ note }) => measureDevice(one, build, outages, note)),
      ),
    ),
  ]
  await Promise.all(turns.map((turn, i) => sleep(i * START_EVERY_MS).then(turn)))
}

export const healingWorkload: Workload = {
  id: 'healing',
  title: 'from the return of a network until the writes of the outage have crossed',
  async run(bench) {
    const owner = new ProcessCluster()
    try {
      await Wan.create(owner, 2, LINK)
      await measure(bench)
    } catch (error) {
      if (!(error instanceof NoWan)) throw error
      bench.progress(`healing  left out: ${error.message}`)
    } finally {
      await owner.close()
    }
  },
}
