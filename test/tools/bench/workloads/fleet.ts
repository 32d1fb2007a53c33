/**
 * What one member pays in fleets of several sizes, beside Serf if it is installed.
 *
 * The daemons have the default settings, and are embedded in two processes. Bytes are IP bytes in both directions, for an
 * average member. A put and a join are net of the idle traffic meanwhile. For Serf a put is a user event, whose bytes
 * include the connection of its client. Nothing is timed, because all members share one machine.
 */
import path from 'node:path'
import { setTimeout as rest } from 'node:timers/promises'
import { ControlClient } from '../../../../src/control/client/client.ts'
import { DaemonHost } from '../../../harness/daemon-host.ts'
import { bytes, ProcessCluster, until } from '../../../harness/daemons.ts'
import type { Bench, Notes, Workload } from '../bench-run.ts'
import { loopbackBytes } from '../machine.ts'
import { hearsay } from '../systems/hearsay.ts'
import { SerfFleet, serfVersion } from '../systems/serf.ts'
import type { System } from '../systems/system.ts'

const WAIT = { waitMs: 10 * 60_000 }
const VALUE = 'v'.repeat(100)
const PUT_EVERY_MS = 200
const FIRST_PORT = 14_001

/** What the workload needs of either system. */
interface Fleet {
  /** Starts a member that knows only the address of the first. */
  add(): Promise<void> | void
  isWhole(): Promise<boolean> | boolean
  put(member: number, key: string): Promise<unknown>
  /** Payloads of gossip that all members have received: first copies, and further ones. */
  received?(): Promise<{ first: number; again: number }>
  /** Throws unless every member has so many keys. */
  untilAllHave?(keys: number): Promise<void>
  close(): Promise<void>
}

function hearsayFleet({ root }: Pick<System, 'root'>): Fleet {
  const files = new ProcessCluster()
  const networkKey = files.networkKey().file
  const hosts = [new DaemonHost({ root }), new DaemonHost({ root })]
  const clients: ControlClient[] = []
  const addressOf = (index: number): string => `/ip4/127.0.0.1/tcp/${FIRST_PORT + index}`
  const add = async (): Promise<void> => {
    const index = clients.length
    const data = path.join(files.dir, `m${index}`)
    const socketPath = path.join(data, 's')
    clients.push(new ControlClient({ socketPath, timeoutMs: WAIT.waitMs }))
    await hosts[index % hosts.length]!.start({
      name: `m${index}`,
      data,
      socket: { path: socketPath },
      first: index === 0,
      listen: [addressOf(index)],
      bootstrap: [addressOf(0)],
      networkKey,
    })
    await until('its first sync', async () => (await clients[index]!.ready()).ready, WAIT)
  }
  return {
    add,
    async isWhole() {
      for (const client of clients) {
        const members = await client.members()
        const reached = members.filter(({ state }) => ['self', 'linked', 'known'].includes(state))
        if (reached.length < clients.length || !(await client.ready()).ready) return false
      }
      return true
    },
    put: (member, key) => clients[member]!.put(bytes(key), bytes(VALUE)),
    async received() {
      const sum = { first: 0, again: 0 }
      for (const client of clients) {
        const { transport } = await client.status()
        sum.first += transport.gossipReceived
        sum.again += transport.gossipDuplicates
      }
      return sum
    },
    async untilAllHave(keys) {
      for (const client of clients)
        await until('all keys', async () => (await client.count()).count === keys, WAIT)
    },
    async close() {
      await Promise.all(hosts.map((host) => host.kill()))
      await files.close()
    },
  }
}

function serfFleet(): Fleet {
  const serf = new SerfFleet()
  return {
    add: () => serf.add(),
    isWhole: () => serf.isWhole(),
    put: (member, key) => serf.event(member, key, VALUE),
    close: () => serf.close(),
  }
}

/** The bytes of an average member during `work`. The loopback device counts each packet once, for two members. */
async function trafficOf(
  members: number,
  work: () => Promise<unknown>,
): Promise<{ bytes: number; seconds: number }> {
  const [before, began] = [loopbackBytes(), performance.now()]
  await work()
  const seconds = (performance.now() - began) / 1_000
  return { bytes: (2 * (loopbackBytes() - before)) / members, seconds }
}

async function measure(bench: Bench, fleet: Fleet, members: number, note: Notes): Promise<void> {
  const settleMs = bench.size(1_000, 15_000)
  const grow = async (count: number): Promise<void> => {
    // One after the other: many at once would starve each other on a small machine.
    for (let added = 0; added < count; added++) await fleet.add()
    await until('a whole fleet', () => fleet.isWhole(), WAIT)
    await rest(settleMs)
  }
  await grow(members)
  // The first member prunes its surplus links, and the others complete theirs.
  await rest(bench.size(0, 60_000))

  const idle = await trafficOf(members, () => rest(bench.size(1_000, 60_000)))
  const idleRate = idle.bytes / idle.seconds
  note('idle', 'B a second', idleRate)
  const netOf = async (work: () => Promise<unknown>): Promise<number> => {
    const { bytes, seconds } = await trafficOf(members, work)
    return bytes - idleRate * seconds
  }

  const puts = bench.size(10, 100)
  const before = await fleet.received?.()
  const putBytes = await netOf(async () => {
    for (let at = 0; at < puts; at++)
      await Promise.all([fleet.put(at % members, `key/${at}`), rest(PUT_EVERY_MS)])
    // Gossipsub advertises a payload for four seconds.
    await rest(bench.size(1_000, 5_000))
  })
  note('a put', 'kB', putBytes / puts / 1_000)
  await fleet.untilAllHave?.(puts)
  const after = await fleet.received?.()
  if (before !== undefined && after !== undefined)
    note('copies of it', '', 1 + (after.again - before.again) / (after.first - before.first))

  note('a join', 'kB', (await netOf(() => grow(1))) / 1_000)
}

export const fleetWorkload: Workload = {
  id: 'fleet',
  title: 'what one member pays, by the size of its fleet',
  async run(bench) {
    const systems = [hearsay, ...bench.rivalsAmong()].map((system: System) => ({
      name: system.name,
      open: () => hearsayFleet(system),
    }))
    const version = bench.hasRivals ? serfVersion() : undefined
    if (version !== undefined) systems.push({ name: 'serf', open: serfFleet })
    for (const members of bench.size([6], [24, 32, 60])) {
      for (const system of systems) {
        await bench.once(`${members} members`, system, async ({ note }) => {
          const fleet = system.open()
          try {
            await measure(bench, fleet, members, note)
          } finally {
            await fleet.close()
          }
        })
      }
    }
  },
}
