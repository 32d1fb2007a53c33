/**
 * `npm run campaign -- admin-key`: the admin key of two hubs and their leaves changes while all write, and a third of the leaves is
 * offline. Once it is planned, and once a thief has the old key. No command is typed on a leaf.
 * With `--old`, the second hub, every other leaf and the thief run that release.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { bytes, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import type { ProcessCluster, Settings, TestDaemon } from '../../harness/daemons.ts'
import { choicesOf, program, wholeNumber } from '../../harness/program.ts'
import { campaign, warningsOf, withFleet } from './campaign.ts'
import { built } from './upgrade/builds.ts'

const SCENARIOS = ['planned', 'thief']
const PATIENT = { waitMs: 300_000 }
const WRITE_EVERY_MS = 3_000
/** Each start needs a CPU for a second. */
const STARTS_AT_ONCE = 8
/** The usual intervals: those of the tests are too costly for so many processes. */
const SETTINGS: Settings = {
  repair: { interval: '5s' },
  gossip: { heartbeat: '1s' },
  connections: { dialBackoffMax: '5s' },
  drainTimeout: '0s',
}

async function type({ socket }: TestDaemon, ...words: string[]): Promise<string> {
  const command = [path.join(PROJECT_ROOT, 'bin/hearsay'), '--socket', socket, ...words]
  return (await promisify(execFile)(process.execPath, command)).stdout
}

async function inBatches<T>(all: readonly T[], step: (one: T) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < all.length; at += STARTS_AT_ONCE)
    await Promise.all(all.slice(at, at + STARTS_AT_ONCE).map(step))
}

const keyOf = async ({ client }: TestDaemon): Promise<string> => (await client.roster()).admin

class Site {
  readonly hubs: TestDaemon[] = []
  readonly leaves: TestDaemon[] = []
  readonly #fleet: ProcessCluster
  /** The keys that each daemon has acknowledged. */
  readonly #written = new Map<TestDaemon, { map: string; keys: string[] }>()
  readonly #offline = new Set<TestDaemon>()
  readonly #writers: Promise<void>[] = []
  readonly #refusals: string[] = []
  #isWriting = true
  #factoryTicket = ''

  /** The `hearsayd` of an earlier release. */
  readonly #old: string | undefined

  constructor(fleet: ProcessCluster, old: string | undefined) {
    this.#old = old
    this.#fleet = fleet
  }

  get hub(): TestDaemon {
    return this.hubs[0]!
  }

  get recoveryKey(): string {
    return path.join(this.#fleet.dir, 'recovery')
  }

  get offline(): TestDaemon[] {
    return this.leaves.filter((_, index) => index % 3 === 2)
  }

  get online(): TestDaemon[] {
    return [...this.hubs, ...this.leaves].filter((one) => !this.#offline.has(one))
  }

  start(name: string, settings: Settings): Promise<TestDaemon> {
    const isOld = /^(hub2|thief|pump\d*[13579])$/.test(name)
    return this.#fleet.start({
      name,
      ...(isOld && this.#old !== undefined && { program: this.#old }),
      settings: { ...SETTINGS, ...settings },
      clientTimeoutMs: PATIENT.waitMs,
    })
  }

  async begin(leaves: number): Promise<void> {
    this.hubs.push(await this.start('hub1', { init: true }))
    await type(this.hub, 'fleet', 'recovery-key', this.recoveryKey)
    this.hubs.push(
      await this.start('hub2', { join: (await this.hub.client.invite({ name: 'hub2' })).ticket }),
    )
    const request = { name: 'pump', leaf: true, ownMap: true, uses: leaves + 1, ttlMs: 86_400_000 }
    this.#factoryTicket = (await until('a ticket', () => this.hub.client.invite(request))).ticket
    const names = Array.from({ length: leaves }, (_, index) => `pump${index}`)
    await inBatches(names, (name) => this.addLeaf(name))
    for (const hub of this.hubs) this.#keepWriting(hub, 'default')
    for (const leaf of this.leaves) await this.startWriting(leaf)
  }

  async addLeaf(name: string): Promise<TestDaemon> {
    const leaf = await this.start(name, { join: this.#factoryTicket, joinWait: true })
    this.leaves.push(leaf)
    return leaf
  }

  async startWriting(leaf: TestDaemon): Promise<void> {
    await until('its map', () => leaf.client.map('own').ready(), PATIENT)
    this.#keepWriting(leaf, (await leaf.client.status()).name)
  }

  #keepWriting(daemon: TestDaemon, map: string): void {
    const keys: string[] = []
    this.#written.set(daemon, { map, keys })
    const write = async (): Promise<void> => {
      while (this.#isWriting) {
        await sleep(WRITE_EVERY_MS)
        if (this.#offline.has(daemon)) continue
        const key = `${daemon.name}/${keys.length}`
        try {
          await daemon.client.map(map).put(bytes(key), bytes(key))
          keys.push(key)
        } catch (error) {
          if (!this.#offline.has(daemon)) this.#refusals.push(`${daemon.name}: ${String(error)}`)
        }
      }
    }
    this.#writers.push(write())
  }

  /** Their last writes may have reached no hub. */
  async switchOff(some: readonly TestDaemon[]): Promise<void> {
    for (const one of some) this.#offline.add(one)
    await Promise.all(some.map((one) => one.kill()))
  }

  switchOn(some: readonly TestDaemon[]): Promise<void> {
    return inBatches(some, async (one) => {
      await one.start()
      await until('its map', () => one.client.map('own').ready(), PATIENT)
      this.#offline.delete(one)
    })
  }

  /** Resolves to the seconds until all that are online obey the key of `first`. */
  async adoptKeyOf(first: TestDaemon): Promise<string> {
    const [key, began] = [await keyOf(first), performance.now()]
    for (const one of this.online)
      await until(`${one.peerId} to adopt ${key}`, async () => (await keyOf(one)) === key, PATIENT)
    return `${((performance.now() - began) / 1000).toFixed(1)} s`
  }

  async expectOldKeyAt(some: readonly TestDaemon[]): Promise<void> {
    const expected = some.map(({ peerId }) => peerId).sort()
    for (const { client, name } of this.hubs) {
      const isRight = async (): Promise<boolean> => {
        const { members, leaves = [] } = await client.roster()
        const named = [...members, ...leaves].flatMap(({ peer, oldKey }) => (oldKey ? [peer] : []))
        return named.sort().join() === expected.join()
      }
      await until(`${name} to name who obeys an old key`, isRight, PATIENT)
    }
  }

  /** Resolves to the number of writes, when both hubs have them all. */
  async finish(): Promise<number> {
    await sleep(2 * WRITE_EVERY_MS)
    this.#isWriting = false
    await Promise.all(this.#writers)
    assert.deepEqual(this.#refusals, [])
    for (const hub of this.hubs) {
      for (const [{ name }, { map, keys }] of this.#written) {
        const prefix = bytes(`${name}/`)
        // A write without an answer is repeated under the same key, so there are no others.
        const hasAll = async (): Promise<boolean> =>
          (await hub.client.map(map).count({ prefix })).count >= keys.length
        await until(`${hub.name} to have all writes of ${name}`, hasAll, PATIENT)
      }
    }
    return [...this.#written.values()].reduce((sum, { keys }) => sum + keys.length, 0)
  }
}

async function planned(site: Site): Promise<undefined> {
  for (const _ of [1, 2]) {
    await type(site.hub, 'fleet', 'rotate-key', '--yes')
    console.log(`  a planned change was adopted in ${await site.adoptKeyOf(site.hub)}`)
  }
  await site.startWriting(await site.addLeaf('late'))
}

/** The thief has a copy of the key, lists a machine with it, and there signs a successor of his own. */
async function stolen(site: Site): Promise<() => Promise<void>> {
  const since = new Date().toISOString()
  const [hub1, hub2] = site.hubs as [TestDaemon, TestDaemon]
  const giveKey = ({ data }: TestDaemon): void =>
    copyFileSync(path.join(hub1.data, 'admin.key'), path.join(data, 'admin.key'))
  giveKey(hub2)
  const thief = await site.start('thief', {
    join: (await hub2.client.invite({ name: 'thief' })).ticket,
  })
  giveKey(thief)
  const accomplice = await site.start('accomplice', {
    join: (await thief.client.invite({ name: 'accomplice' })).ticket,
  })
  await type(thief, 'fleet', 'rotate-key', '--yes')
  console.log(`  the thief's change was adopted in ${await site.adoptKeyOf(thief)}`)
  // Some leaves now choose a machine of the thief.
  const moved = site.leaves.filter((_, index) => index % 3 === 1)
  await site.switchOff(moved)
  await site.switchOn(moved)
  const captured = (await thief.client.leaves()).leaves.filter(
    ({ member }) => !member?.name.startsWith('hub'),
  )
  await type(
    hub1,
    'fleet',
    'rotate-key',
    '--yes',
    '--recovery-key',
    site.recoveryKey,
    '--without-since',
    since,
  )
  console.log(
    `  the recovery was adopted in ${await site.adoptKeyOf(hub1)}; ${captured.length} leaves were the thief's`,
  )
  // The daemon of the thief refuses this once it has heard of its removal.
  await type(thief, 'fleet', 'rotate-key', '--yes').catch((error: unknown) =>
    assert.match(String(error), /NOT_A_MEMBER/),
  )
  await thief.client.put(bytes('forged'), bytes('1'))
  await hub1.client.put(bytes('secret'), bytes('1'))
  return async () => {
    for (const { client, name } of site.hubs) {
      assert.deepEqual(
        (await client.roster()).members.map((one) => one.name),
        ['hub1', 'hub2'],
      )
      assert.equal((await client.getAll(bytes('forged'))).entry, undefined, name)
    }
    for (const { client, name } of [thief, accomplice]) {
      assert.equal((await client.getAll(bytes('secret'))).entry, undefined, name)
      assert.equal((await client.status()).leaves?.connected, 0, name)
    }
  }
}

const options = program(
  'npm run campaign -- admin-key',
  'Changes the admin key of real daemons while they write.',
)
  .option('--leaves <n>', 'leaves of the two hubs', wholeNumber(3), 50)
  .option('--scenarios <names>', 'which to run', choicesOf(SCENARIOS), SCENARIOS)
  .option('--old <version>', 'the release of half of the machines: the previous one')
  .option('--builds <dir>', 'where releases are built', path.join(tmpdir(), 'hearsay-releases'))
  .parse()
  .opts<{ leaves: number; scenarios: string[]; old?: string; builds: string }>()

await campaign(async () => {
  const { old, builds } = options
  for (const scenario of options.scenarios) {
    console.log(`${scenario}: two hubs and ${options.leaves} leaves`)
    await withFleet(
      () => scenario,
      async (fleet) => {
        const site = new Site(fleet, old && built({ builds, old }))
        await site.begin(options.leaves)
        const { offline } = site
        await site.switchOff(offline)
        const assertThiefIsOut = await (scenario === 'planned' ? planned(site) : stolen(site))
        const key = await keyOf(site.hub)
        await site.expectOldKeyAt(offline)
        await site.switchOn(offline)
        await site.adoptKeyOf(site.hub)
        await site.expectOldKeyAt([])
        const writes = await site.finish()
        assert.equal(await keyOf(site.hub), key)
        await assertThiefIsOut?.()
        assert.equal((await site.hub.client.roster()).lostChanges, undefined, 'a false alarm')
        console.log(
          `  ${offline.length} leaves were offline. All obey ${key}, and both hubs have all ${writes} writes`,
        )
        console.log(`  warnings: ${warningsOf(fleet).join('; ') || 'none'}`)
      },
    )
  }
  return true
})
