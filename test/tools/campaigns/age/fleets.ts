/** Real daemons whose stores and rosters have a history. */
import { readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { readKeyFile } from '../../../../src/config/key-file.ts'
import type { LeafKey } from '../../../../src/config/key-file.ts'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { encodeReplica } from '../../../../src/core/map/records/records.ts'
import { deriveClusterIdentity, mapId, peerHash } from '../../../../src/daemon/engine/cluster.ts'
import { openLevelStore } from '../../../../src/store/level-store.ts'
import { linked, until } from '../../../harness/daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from '../../../harness/daemons.ts'
import { DAY_MS, History } from '../../../harness/history.ts'
import { startRelay } from '../../../harness/relay.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { busy, kubernetes, meteredDevice, replaceDevices } from './histories.ts'
import type { Writes } from './histories.ts'

export const PATIENT = { waitMs: 300_000 }
/** The usual intervals: with those of the tests, idle traffic would hide what is measured. */
const SETTINGS: Settings = {
  repair: { interval: '5s', pullDelay: '1s', sessionTimeout: '30s' },
  gossip: { heartbeat: '1s' },
  connections: { compression: false },
}

export interface Age {
  days: number
  seed: number
  /** The `hearsayd` of another checkout. */
  program: string | undefined
}

export interface AgedFleet {
  /** Its clients send the commands. */
  writer: TestDaemon
  /** The other holders of the map. */
  peers: TestDaemon[]
  map: string
  /** The value of the counter `visits`. */
  visits: number
  /** The encoded size of all items, and 20 bytes for each actor. */
  keptBytes: number
  /** A new member, not yet started. */
  createMember(): Promise<TestDaemon>
  /** A new device, not yet started. Absent without a roster. */
  createDevice?(): Promise<{ daemon: TestDaemon; joinBytes(): number }>
}

export const FLEETS = {
  kubernetes: (fleet: ProcessCluster, age: Age) => startMembers(fleet, age, kubernetes),
  devices: startDevices,
  busy: (fleet: ProcessCluster, age: Age) => startMembers(fleet, age, busy),
}

function create(fleet: ProcessCluster, { program }: Age, name: string, settings: Settings) {
  const options = { name, settings: { ...SETTINGS, ...settings }, clientTimeoutMs: PATIENT.waitMs }
  return fleet.create({ ...options, ...(program !== undefined && { program }) })
}

async function startMembers(fleet: ProcessCluster, age: Age, writes: Writes): Promise<AgedFleet> {
  const { file, key } = fleet.networkKey()
  const members: TestDaemon[] = []
  const createMember = (): Promise<TestDaemon> => {
    const bootstrap = members.map(({ address }) => address)
    return create(fleet, age, `member${fleet.daemons.length}`, { networkKey: file, bootstrap })
  }
  for (let count = 0; count < 3; count++) members.push(await createMember())
  await Promise.all(members.map((one) => one.start()))
  await linked(members)
  await Promise.all(members.map((one) => one.stop()))
  const stores = members.map(({ data }) => data)
  const kept = await replaceStores(stores, { key, map: 'default', age, writes, writers: members })
  const [writer, ...peers] = await startAll(members, 'default')
  return { writer: writer!, peers, map: 'default', ...kept, createMember }
}

async function startDevices(fleet: ProcessCluster, age: Age): Promise<AgedFleet> {
  const hub = await (await create(fleet, age, 'hub1', { init: true })).start()
  await hub.stop()
  await replaceDevices(hub.data, age.days, new Seeded(age.seed, 'devices'))
  await hub.start()
  const invite = async (name: string, more: object, settings: Settings = {}) => {
    const { ticket } = await until('a ticket', () => hub.client.invite({ name, ...more }), PATIENT)
    return create(fleet, age, name, { join: ticket, ...settings })
  }
  const second = await (await invite('hub2', {})).start()
  const map = 'metered'
  const metered = { connections: { metered: true, compression: false } }
  const device = await (
    await invite(map, { leaf: true, ownMap: true, bytesMax: 2 ** 26 }, metered)
  ).start()
  const all = [device, hub, second]
  for (const one of all) await until('the map', () => one.client.map(map).ready(), PATIENT)
  for (const one of all) await one.stop()
  const stores = all.map(({ data }) =>
    path.join(data, 'maps', readdirSync(path.join(data, 'maps'))[0]!),
  )
  const key = readKeyFile(path.join(hub.data, 'network.key'))
  const kept = await replaceStores(stores, {
    key,
    map,
    age,
    writes: meteredDevice,
    writers: [device],
  })
  await startAll([hub, second, device], map)
  return {
    writer: device,
    peers: [hub, second],
    map,
    ...kept,
    createMember: () => invite(`hub${fleet.daemons.length}`, {}),
    createDevice: async () => {
      const relay = await startRelay(fleet, hub)
      const daemon = await invite('device', { leaf: true, addresses: [relay.address] })
      return { daemon, joinBytes: () => relay.bytesOfConnections()[0]! }
    },
  }
}

async function startAll(
  daemons: readonly TestDaemon[],
  map: string,
): Promise<readonly TestDaemon[]> {
  const sockets = (one: TestDaemon) => [
    { path: redisSocketOf(one), access: 'full', protocol: 'redis', map },
  ]
  await Promise.all(daemons.map((one) => one.start({ extraSockets: sockets(one) })))
  for (const one of daemons) await untilComplete(one, map)
  return daemons
}

/** It serves the aged map. */
export const redisSocketOf = ({ dir }: TestDaemon): string => path.join(dir, 'r')

export async function untilComplete({ client, name }: TestDaemon, map: string): Promise<void> {
  const isComplete = async () => (await client.map(map).status()).completeness.state === 'complete'
  await until(`${name} to be complete`, isComplete, PATIENT)
}

interface Past {
  key: LeafKey
  map: string
  age: Age
  writes: Writes
  writers: readonly TestDaemon[]
}

/** Gives the stopped daemons whose maps are in these directories the same history, which ends now. */
async function replaceStores(directories: readonly string[], past: Past) {
  const { key, map, age, writes, writers } = past
  const { id, hash } = deriveClusterIdentity(key)
  const now = Date.now()
  const history = new History({
    hash,
    random: new Seeded(age.seed, 'history'),
    beginsAt: now - age.days * DAY_MS - 60_000,
  })
  const hashes = writers.map(({ peerId }) => toBinaryString(peerHash(peerId)))
  const visits = writes(history, age.days, hashes)
  const { replica } = history
  const format2 = { isShared: true, hadFleet: true, forcedAt: 0 }
  const meta = { completeAsOf: now, clock: now, lossAt: 0, format2 }
  for (const directory of directories) {
    for (const name of ['store', 'image'])
      rmSync(path.join(directory, name), { recursive: true, force: true })
    const store = await openLevelStore(path.join(directory, 'store'))
    for (const batch of encodeReplica(replica, meta, mapId(id, map), hash))
      await store.commit(batch, { sync: false })
    await store.close()
  }
  let keptBytes = 20 * replica.context.actors
  for (const item of replica.fromKey('')) keptBytes += item.envelopeBytes
  return { visits, keptBytes }
}
