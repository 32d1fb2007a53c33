/** Records the fleet that `fleets.ts` describes, with the programs of a built release. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { TICKET_TTL_MS } from '../../../src/api/limits.ts'
import type { ControlClient } from '../../../src/control/client/client.ts'
import { bytes, until } from '../../harness/daemons.ts'
import type { DaemonOptions, ProcessCluster, TestDaemon } from '../../harness/daemons.ts'
import { exportsOf, fleetPath, hasValuesOf, NAMED_MAP } from './fleets.ts'
import type { RecordedDaemon, RecordedFleet } from './fleets.ts'
import { isAtLeast, rankOf } from './releases.ts'
import { keep, prune } from './stored.ts'

/** Below the ports that tests draw, and those that the kernel gives out. Each release has ten. */
const FIRST_PORT = 19_000
const FOR_EVER = Date.UTC(2200, 0, 1)
const BALLAST = path.join(import.meta.dirname, 'ballast.js')

async function write(client: ControlClient, label: string): Promise<void> {
  const value = bytes(`${label} `.repeat(20))
  await until(`a write of ${label}`, () => client.put(bytes(label), value))
  await client.put(bytes(`${label}, with a TTL`), value, { expiresAt: FOR_EVER })
  await client.batch([
    { op: 'incr', key: bytes('counter') },
    { op: 'hset', key: bytes('hash'), field: bytes(label), value },
  ])
}

export async function recordFleet(
  fleet: ProcessCluster,
  root: string,
  version: string,
): Promise<void> {
  const hasLeaves = isAtLeast(version, '0.4.0')
  const hasValuesOnDisk = isAtLeast(version, '0.7.0')
  const hasSecretsInBackup = isAtLeast(version, '0.7.0')
  const portOf = (at: number): number => FIRST_PORT + 10 * rankOf(version) + at
  const program = path.join(root, 'bin/hearsayd')
  const start = (options: DaemonOptions): Promise<TestDaemon> =>
    fleet.start({ ...options, program, port: portOf(fleet.daemons.length) })
  rmSync(fleetPath(version), { recursive: true, force: true })
  mkdirSync(fleetPath(version))

  const hub = await start({
    name: 'hub',
    settings: { limits: { memory: '128MiB' } },
    wrap: ['env', `NODE_OPTIONS=--import=${BALLAST}`],
  })
  await hub.client.initRoster()
  await hub.restart()
  const invite = async (name: string, as = {}): Promise<string> =>
    (await hub.client.invite({ name, ttlMs: TICKET_TTL_MS.most, ...as })).ticket
  const member = await start({ name: 'member', settings: { join: await invite('member') } })
  const tickets: RecordedFleet['tickets'] = { 'boxed-member': await invite('boxed-member') }
  for (const one of [hub, member]) await write(one.client, `by ${one.name}`)

  let leaf: TestDaemon | undefined
  if (hasLeaves) {
    await until('the release of the member', () => hub.client.createMap({ name: NAMED_MAP }))
    for (const pattern of ['leaf', 'boxed-leaf']) {
      await hub.client.grant({ pattern, map: 'default', access: 'read' })
      await hub.client.grant({ pattern, map: NAMED_MAP, access: 'write' })
    }
    const asLeaf = { leaf: true, ownMap: true }
    tickets['boxed-leaf'] = await invite('boxed-leaf', asLeaf)
    leaf = await start({ name: 'leaf', settings: { join: await invite('leaf', asLeaf) } })
    await write(hub.client.map(NAMED_MAP), 'by hub')
    for (const map of [NAMED_MAP, 'leaf']) await write(leaf.client.map(map), 'delivered')
  }
  const maps = hasLeaves ? ['default', NAMED_MAP, 'leaf'] : ['default']
  await until('all to have every write', async () => {
    const [first, ...others] = await Promise.all(fleet.daemons.map((one) => exportsOf(one, maps)))
    return others.every((other) => hasValuesOf(other, first!))
  })

  const backup = [
    'backup',
    fleetPath(version, 'backup'),
    ...(hasSecretsInBackup ? ['--with-secrets'] : []),
  ]
  execFileSync(process.execPath, [
    path.join(root, 'bin/hearsay'),
    '--socket',
    hub.socket,
    ...backup,
  ])
  prune(fleetPath(version, 'backup'))
  const daemons: RecordedDaemon[] = []
  const stop = async (daemon: TestDaemon): Promise<void> => {
    const { name, peerId } = daemon
    const port = portOf(fleet.daemons.indexOf(daemon))
    daemons.push({ name, peerId, port, exports: await exportsOf(daemon, maps) })
    await daemon.stop()
    keep(daemon.data, fleetPath(version, name))
  }
  if (hasValuesOnDisk) {
    hub.signal('SIGUSR2')
    await until(
      'values on disk',
      async () => {
        const statuses = await Promise.all(maps.map((map) => hub.client.map(map).status()))
        return statuses.every(({ memory }) => memory.valuesOnDisk?.bytes)
      },
      { waitMs: 120_000 },
    )
  }
  for (const one of [hub, member]) await stop(one)
  if (leaf !== undefined) {
    for (const map of [NAMED_MAP, 'leaf']) await write(leaf.client.map(map), 'undelivered')
    await stop(leaf)
  }
  const recorded: RecordedFleet = { recordedAt: Date.now(), daemons, tickets, hasValuesOnDisk }
  writeFileSync(fleetPath(version, 'fleet.json'), `${JSON.stringify(recorded, undefined, 1)}\n`)
}
