/** Records the fleets of `diverged.ts` with the releases that wrote data format 1. */
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ControlClient } from '../../../src/control/client/client.ts'
import { bytes, clockMovedBy, converged, ProcessCluster } from '../../harness/daemons.ts'
import type { Settings, TestDaemon } from '../../harness/daemons.ts'
import { program } from '../../harness/program.ts'
import { BUILDS_OPTION, built } from '../../tools/campaigns/upgrade/builds.ts'
import { DIVERGED, divergedPath, MEMBERS } from './diverged.ts'
import type { Times } from './diverged.ts'
import { exported, keep } from './stored.ts'

const HOUR_MS = 3_600_000
const [FAR, FURTHER] = [Date.UTC(2200, 0, 1), Date.UTC(2300, 0, 1)]
/** Long enough for the repairs that a merge causes, such as the extension of a hash's fields. */
const QUIET_MS = 3_000

const KINDS = ['string', 'counter', 'hash', 'set'] as const
const CHANGES = ['write', 'delete', 'recreate', 'extend', 'shorten', 'persist'] as const
const TTLS = ['none', 'soon', 'far'] as const

/** One key: how it starts, and what each member does to it. */
interface Case {
  key: Uint8Array
  kind: (typeof KINDS)[number]
  ttl: (typeof TTLS)[number]
  changes: (typeof CHANGES)[number][]
}

const { builds, only } = program('record-diverged', 'Records diverged fleets of data format 1.')
  .addOption(BUILDS_OPTION)
  .option('--only <name>', 'only this fleet')
  .parse()
  .opts<{ builds: string; only?: string }>()

for (const one of DIVERGED.filter(({ name }) => name === (only ?? name))) {
  const fleet = new ProcessCluster()
  try {
    await record(fleet, one)
  } finally {
    await fleet.close()
  }
}

/** Each kind meets each pair of changes. The TTL at the start, and the third change, take turns. */
function casesOf(version: string, isTriples: boolean): Case[] {
  const pairs = CHANGES.flatMap((one, at) => CHANGES.slice(at).map((other) => [one, other]))
  const lists = [...CHANGES.map((one) => [one]), ...pairs]
  return KINDS.slice(0, version === '0.1.0' ? 1 : undefined).flatMap((kind, kindAt) =>
    (isTriples ? pairs : lists).map((list, at) => {
      const changes = isTriples ? [...list.toReversed(), CHANGES[(5 * at + kindAt) % 6]!] : list
      const ttl = TTLS[(at + kindAt + Number(version === '0.9.0')) % TTLS.length]!
      return { key: bytes(`${kind}, TTL ${ttl}: ${changes.join(' ')}`), kind, ttl, changes }
    }),
  )
}

async function write(client: ControlClient, { key, kind }: Case, by: string): Promise<void> {
  const name = bytes(by)
  if (kind === 'string') await client.put(key, name)
  else if (kind === 'counter')
    await client.batch([{ op: 'incr', key, by: 10n ** BigInt(MEMBERS.indexOf(by) + 1) }])
  else if (kind === 'set') await client.batch([{ op: 'sadd', key, member: name }])
  else {
    await client.batch([
      { op: 'hset', key, field: name, value: name },
      { op: 'hset', key, field: bytes('last'), value: name },
      { op: 'hincr', key, field: bytes('writes'), by: 1n },
    ])
  }
}

async function record(
  fleet: ProcessCluster,
  { name, version, isTriples }: (typeof DIVERGED)[number],
): Promise<void> {
  const soonAt = Date.now() + HOUR_MS
  const cases = casesOf(version, isTriples)
  const { file } = fleet.networkKey()
  const clock = path.join(fleet.dir, 'clock')
  const pin: Settings = version === '0.9.0' ? { upgrade: { format: 1 } } : {}
  const daemons: TestDaemon[] = []
  for (const member of MEMBERS) {
    const settings = { networkKey: file, bootstrap: daemons.map(({ address }) => address), ...pin }
    const options = { name: member, program: built({ builds, old: version }), settings }
    daemons.push(await fleet.create({ ...options, wrap: clockMovedBy(clock) }))
  }
  const [a, b, c] = daemons as [TestDaemon, TestDaemon, TestDaemon]

  /** Release 0.1.0 sets a TTL only together with a value. */
  const setTtl = async ({ client, name: by }: TestDaemon, { key }: Case, expiresAt?: number) => {
    if (version === '0.1.0') await client.put(key, bytes(by), expiresAt ? { expiresAt } : {})
    else await client.batch([expiresAt ? { op: 'expire', key, expiresAt } : { op: 'persist', key }])
  }
  const change = async (daemon: TestDaemon): Promise<void> => {
    for (const one of cases) {
      const what = one.changes[daemons.indexOf(daemon)]
      if (what === 'delete' || what === 'recreate') await daemon.client.delete(one.key)
      if (what === 'write' || what === 'recreate') await write(daemon.client, one, daemon.name)
      if (what === 'extend') await setTtl(daemon, one, FURTHER)
      if (what === 'shorten') await setTtl(daemon, one, soonAt - 60_000)
      if (what === 'persist') await setTtl(daemon, one)
    }
    const own = `only on ${daemon.name}`
    await daemon.client.put(bytes(own), bytes(own))
    await daemon.client.put(bytes(`${own}, TTL soon`), bytes(own), { expiresAt: soonAt })
    await daemon.client.put(bytes(`${own}, TTL far`), bytes(own), { expiresAt: FAR })
  }
  const settled = async (some: TestDaemon[]): Promise<void> => {
    await converged(some)
    await sleep(QUIET_MS)
    await converged(some)
  }

  await Promise.all(daemons.map((one) => one.start()))
  for (const [at, one] of cases.entries()) {
    const creator = daemons[at % daemons.length]!
    await write(creator.client, one, 'shared')
    if (one.ttl !== 'none') await setTtl(creator, one, one.ttl === 'far' ? FAR : soonAt)
  }
  await settled(daemons)
  for (const one of [b, c]) await one.stop()
  await change(a)
  await a.stop()
  await change(await b.start())
  if (isTriples) await settled([b, await c.start()])
  await b.stop()
  await change(isTriples ? c : await c.start())
  await c.stop()

  const target = divergedPath(name)
  rmSync(target, { recursive: true, force: true })
  mkdirSync(target, { recursive: true })
  for (const one of daemons) {
    keep(one.data, path.join(target, one.name))
    // The recorded ports belong to somebody else when the fixture is opened.
    rmSync(path.join(target, one.name, 'peers.json'), { force: true })
  }
  cpSync(file, path.join(target, 'fleet.key'))
  const times: Times = { recordedAt: Date.now(), soonAt, laterAt: soonAt + HOUR_MS }
  writeFileSync(path.join(target, 'times.json'), `${JSON.stringify(times)}\n`)

  await Promise.all(daemons.map((one) => one.start()))
  await settled(daemons)
  writeFileSync(path.join(target, 'map.jsonl'), await exported(a.client))
  writeFileSync(clock, String(times.laterAt - Date.now()))
  await settled(daemons)
  writeFileSync(path.join(target, 'later.jsonl'), await exported(a.client))
}
