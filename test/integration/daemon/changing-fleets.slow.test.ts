/** Fleets whose members come and go, or sit behind a hub. Whole daemons run in this process, on addresses of loopback. */
import assert from 'node:assert/strict'
import dns from 'node:dns/promises'
import { writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { mock } from 'node:test'
import { setTimeout as rest } from 'node:timers/promises'
import { evaluateChecks } from '../../../src/cli/health/checks.ts'
import { formatNetworkKey, newNetworkKey } from '../../../src/config/key-file.ts'
import { rotateKeyFile } from '../../../src/config/key-rotation.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon, DaemonConfig } from '../../../src/index.ts'
import { Home } from '../../harness/cli.ts'
import { bytes, freePort, until } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { deadAddress } from '../../harness/free-port.ts'
import { WireClient } from '../../harness/redis.ts'

const { connections } = defaultConfig('')
const [KEY, VALUE] = [bytes('k'), bytes('v')]
const TIMEOUT = { timeoutMs: 30_000 }

const states = (at: Daemon): string[] =>
  at.membership
    .members()
    .map(({ name, state }) => `${name} ${state}`)
    .sort()
const sees = (at: Daemon, ...expected: string[]): Promise<unknown> =>
  until(expected.join(', '), () => states(at).join() === expected.join())
const isReady = (one: Daemon): boolean => one.completeness().state !== 'syncing'
const problems = async (at: Daemon): Promise<string> =>
  evaluateChecks(await at.status(), Date.now()).problems.join(' ')

const QUICK = { ...defaultConfig('').repair, interval: 100, pullDelay: 0 }

async function isContentAlone(last: Daemon): Promise<void> {
  // Longer than a confirmation of a peer lasts.
  await rest(10 * QUICK.interval)
  await until('no problem', async () => (await problems(last)) === '')
  assert.equal(last.completeness().state, 'complete')
  await last.waits.freshen({ staleMs: 0, ...TIMEOUT })
}

describe('a cluster', () => {
  const daemons = new EmbeddedCluster()
  afterEach(async () => {
    await daemons.end()
    mock.reset()
    syncBuiltinESMExports()
  })

  const join = async (name: string, to: Daemon, settings: Partial<DaemonConfig> = {}) =>
    daemons.start(name, { bootstrap: (await to.status()).addresses, ...settings })

  it('joins a site that has enough links of its own to its restarted hub', async () => {
    // As behind NAT, nobody answers at the addresses that the hub and the gateway announce.
    const hidden = async (port: number): Promise<Partial<DaemonConfig>> => ({
      listen: [`/ip4/127.0.0.1/tcp/${port}`],
      announce: [await deadAddress()],
    })
    const [hubPort, gatewayPort] = [await freePort(), await freePort()]
    const through = (port: number): Partial<DaemonConfig> => ({
      bootstrap: [`/ip4/127.0.0.1/tcp/${port}`],
      connections: { ...connections, wanted: 2, dialBackoffMax: 1_000 },
    })
    const hubSettings = await hidden(hubPort)
    const hub = await daemons.start('hub', hubSettings)
    const gateway = await daemons.start('gateway', {
      ...through(hubPort),
      ...(await hidden(gatewayPort)),
    })
    const a = await daemons.start('a', { ...through(gatewayPort), listen: [] })
    await daemons.start('b', { ...through(gatewayPort), listen: [] })
    await sees(gateway, 'a linked', 'b linked', 'gateway self', 'hub linked')
    await hub.stop()
    await sees(gateway, 'a linked', 'b linked', 'gateway self', 'hub away')

    await (await daemons.start('hub', hubSettings)).put(KEY, VALUE)
    await until('the write of the hub on the site', () => a.get(KEY) !== undefined)
  })

  describe('in a hub-and-spoke topology', () => {
    const DIALS_ONLY = { listen: [] }

    async function star(settings: (name: string) => Partial<DaemonConfig> = () => ({})) {
      const hub = await daemons.start('hub', settings('hub'))
      const a = await join('a', hub, { ...DIALS_ONLY, ...settings('a') })
      const b = await join('b', hub, { ...DIALS_ONLY, ...settings('b') })
      await sees(a, 'a self', 'b known', 'hub linked')
      await sees(b, 'a known', 'b self', 'hub linked')
      return { hub, a, b }
    }

    it('relays write acknowledgements and freshness checks between spokes, and fails a fresh read if a spoke is offline', async () => {
      const { hub, a, b } = await star()
      const on = await a.waits.confirm(KEY, await a.put(KEY, VALUE), { peers: 2, ...TIMEOUT })
      assert.deepEqual(on.sort(), [hub.peerId, b.peerId].sort())
      // More reads than a daemon remembers echoes.
      for (let i = 0; i < 70; i++) {
        await b.put(KEY, bytes(String(i)))
        await a.waits.freshen({ staleMs: 0, ...TIMEOUT })
        assert.equal(Buffer.from(a.get(KEY)!.siblings[0]!.value).toString(), String(i))
      }
      await b.stop()
      await sees(a, 'a self', 'b away', 'hub linked')
      const message = new RegExp(`ms: b \\(${b.peerId}\\) is not connected; if`)
      await assert.rejects(a.waits.freshen({ staleMs: 0, ...TIMEOUT }), {
        code: 'TOO_STALE',
        message,
      })
    })

    it('learns which network secrets a daemon behind the hub accepts', async () => {
      const key = formatNetworkKey(newNetworkKey())
      const { a, b } = await star((name) => {
        writeFileSync(daemons.path(`${name}.key`), key, { mode: 0o600 })
        return { networkKey: daemons.path(`${name}.key`) }
      })
      await rotateKeyFile(daemons.path('b.key'))
      const { labels } = b.membership.reloadNetworkKey()
      await until(
        'the new secret',
        () => a.membership.networkKey().others?.[0]?.labels?.length === 2,
      )
      assert.deepEqual(a.membership.networkKey().others, [{ peer: b.peerId, labels }])
    })

    it('delivers every Pub/Sub message to more spokes than the gossip mesh degree', async () => {
      const hub = await daemons.start('hub')
      const names = Array.from({ length: 16 }, (_, i) => `s${i}`)
      for (const name of names) await join(name, hub, DIALS_ONLY)
      await until(
        'gossip',
        () => hub.peers().filter(({ gossip }) => gossip).length === names.length,
      )
      const { createClient } = await import('@redis/client')
      const clients = names.map((name) =>
        createClient({ socket: { path: daemons.path(name, 'hearsay-redis.sock'), tls: false } }),
      )
      const heard = names.map(() => new Set<string>())
      const publisher = new WireClient(daemons.path('s0', 'hearsay-redis.sock'))
      try {
        for (const [i, client] of clients.entries()) {
          await client.connect()
          await client.subscribe('news', (text) => heard[i]!.add(text))
        }
        const allHave = (text: string): boolean => heard.every((texts) => texts.has(text))
        await until('the mesh', async () => {
          await publisher.ask('PUBLISH', 'news', 'hello')
          return allHave('hello')
        })
        for (let i = 0; i < 20; i++) {
          await publisher.ask('PUBLISH', 'news', `item ${i}`)
          await until(`item ${i} at every spoke`, () => allHave(`item ${i}`))
        }
      } finally {
        publisher.end()
        for (const client of clients) client.destroy()
      }
    })

    it('compares digests with a spoke on a metered link only at the interval that the spoke sets', async () => {
      const { repair } = defaultConfig('')
      const { a, b } = await star((name) => ({
        repair: { ...repair, pullDelay: 0, interval: name === 'hub' ? 100 : 3_600_000 },
        connections: { ...connections, metered: name === 'a' },
      }))
      const times = new Map([a, b].map((one) => [one, new Set<number | undefined>()]))
      await until('30 comparisons with the other spoke', async () => {
        for (const [one, seen] of times) seen.add((await one.status()).peers[0]?.lastDigest?.at)
        return times.get(b)!.size >= 30
      })
      assert.ok(times.get(a)!.size < 10)
    })

    it('reports on both hub and spoke that the hub has reached connections.max', async () => {
      const { hub } = await star((name) =>
        name === 'hub' ? { connections: { ...connections, max: 2 } } : {},
      )
      const c = await join('c', hub, DIALS_ONLY)
      for (const one of [hub, c]) {
        await until('the limit', async () =>
          /hub has no room for c.*connections\.max/.test(await problems(one)),
        )
      }
    })

    it('forgets a dead member fleet-wide from any member, and readmits it when it returns', async () => {
      const { hub, a, b } = await star()
      await b.stop()
      await sees(a, 'a self', 'b away', 'hub linked')
      a.membership.forget(b.peerId, { fleet: true })
      await sees(hub, 'a linked', 'hub self')
      await hub.waits.freshen({ staleMs: 0, ...TIMEOUT })
      await join('b', hub, DIALS_ONLY)
      await sees(a, 'a self', 'b known', 'hub linked')
    })
  })

  describe('with departing members', () => {
    it('keeps the last writes of a member that leaves gracefully, and unlists that member until it returns', async () => {
      const a = await daemons.start('a')
      const b = await join('b', a)
      const c = await join('c', a)
      await sees(c, 'a linked', 'b linked', 'c self')
      const written = c.put(KEY, new Uint8Array(2_000_000))
      const leaving = c.leave()
      await assert.rejects(c.put(KEY, VALUE), { code: 'STOPPING' })
      await written
      const { outcome, peers } = await leaving
      assert.equal(outcome, 'stored')
      assert.ok([a, b].find(({ peerId }) => peerId === peers[0])?.get(KEY))
      await c.stop()
      await sees(a, 'a self', 'b linked')
      await sees(b, 'a linked', 'b self')
      await until('its address to be gone', () => b.membership.known().length === 1)
      await b.waits.freshen({ staleMs: 0, ...TIMEOUT })
      const back = await join('c', a)
      await sees(b, 'a linked', 'b self', 'c linked')
      assert.ok(back.get(KEY))
    })

    it('does not report a member as missing after a clean stop, even if it was the bootstrap peer', async () => {
      const a = await daemons.start('a', { members: { leaveOnStop: true } })
      const [b, c] = [await join('b', a), await join('c', a)]
      await until('b to have noted where a answers', () =>
        b.membership.members().some(({ configuredAt }) => configuredAt !== undefined),
      )
      await sees(c, 'a linked', 'b linked', 'c self')
      const failed = (await b.status()).transport.dialsFailed
      await a.stop()
      await until('a failed dial', async () => (await b.status()).transport.dialsFailed > failed)
      await sees(b, 'b self', 'c linked')
    })

    it('lets its last member serve reads with max-staleness 0 until that member restarts', async () => {
      const a = await daemons.start('a', { repair: QUICK })
      const settings = { repair: QUICK, bootstrap: (await a.status()).addresses }
      const b = await daemons.start('b', settings)
      await a.put(KEY, VALUE)
      await until('its copy', () => isReady(b))
      await sees(b, 'a linked', 'b self')
      await a.leave()
      await sees(b, 'b self')
      await isContentAlone(b)
      await b.stop()
      const again = await daemons.start('b', settings)
      await assert.rejects(again.waits.freshen({ staleMs: 0, ...TIMEOUT }), { code: 'TOO_STALE' })
    })

    it('does not report convergence after its only other member has timed out (forgetAfter)', async () => {
      const settings = { members: { forgetAfter: 3_000 } }
      let a = await daemons.start('a', settings)
      const b = await join('b', a)
      await sees(a, 'a self', 'b linked')
      await until('a to be complete', () => isReady(b))
      await b.stop()
      await sees(a, 'a self')
      assert.deepEqual(a.membership.known(), [])
      await a.stop()

      a = await daemons.start('a', settings)
      const home = new Home()
      const type = (...words: string[]) =>
        home.run('hearsay', ['--socket', daemons.path('a', 'hearsay.sock'), ...words])
      try {
        assert.equal(a.completeness().state, 'complete-as-of')
        assert.equal((await a.waits.converged(TIMEOUT)).reason, 'alone')
        assert.equal((await a.waits.convergedFleet(TIMEOUT)).reason, 'alone')
        await assert.rejects(a.waits.freshen({ staleMs: 0, ...TIMEOUT }), { code: 'TOO_STALE' })
        assert.match((await type('doctor')).out, /b fell silent/)
        assert.doesNotMatch((await type('doctor')).out, /All is well/)
        assert.match((await type('members')).out, /silent.*: b$/m)
        assert.match((await type('converged')).out, /not connected: b$/m)
        assert.match((await type('converged', '--fleet')).out, /not reached: b$/m)
        assert.equal((await type('leave')).code, 5)
        await a.stop()

        a = await daemons.start('a', { ...settings, repair: QUICK })
        assert.equal((await type('remove', '--away', '0s')).out, 'forgot b\n')
        await isContentAlone(a)
        assert.equal((await type('leave')).code, 0)
      } finally {
        await home.close()
      }
    })
  })

  describe('behind one DNS name', () => {
    let listed: number[]
    let port: number
    const host = (pod: number): string => `127.0.0.${pod}`

    beforeEach(async () => {
      port = await freePort()
      mock.method(dns, 'lookup', () =>
        Promise.resolve(listed.map((one) => ({ address: host(one), family: 4 }))),
      )
      syncBuiltinESMExports()
      writeFileSync(daemons.path('key'), formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    })

    const pod = (number: number, settings: Partial<DaemonConfig> = { bootstrapExpect: 3 }) =>
      daemons.start(`pod${number}`, {
        listen: [`${host(number)}:${port}`],
        bootstrap: [`fleet.test:${port}`],
        networkKey: daemons.path('key'),
        connections: { ...connections, dialBackoffMax: 1_000 },
        ...settings,
      })
    const waitsFor = (at: Daemon, text: RegExp): Promise<unknown> =>
      until(String(text), async () => text.test(await problems(at)))

    it('becomes ready once bootstrapExpect daemons have connected and every address has responded', async () => {
      listed = [2, 3]
      const pods = [await pod(2), await pod(3)]
      await waitsFor(pods[0]!, /2 of 3 expected daemons have met, waiting for 1 more\.$/)
      listed = [2, 3, 4, 5]
      for (const one of pods) await waitsFor(one, /127\.0\.0\.5/)
      pods.push(await pod(4))
      await waitsFor(
        pods[0]!,
        /3 of 3 expected daemons have met\. Waiting for an answer from [^;]*127\.0\.0\.5.*nothing listens/,
      )
      assert.ok(!pods.some(isReady))
      listed = [2, 3, 4]
      await until('all to be ready', () => pods.every(isReady))
      assert.equal((await pods[0]!.status()).formation, undefined)
    })

    it('waits for an offline member that has the data, instead of bootstrapping empty', async () => {
      listed = [2]
      const old = await pod(2, { bootstrapExpect: 1 })
      await until('the first to be ready', () => isReady(old))
      await old.put(KEY, VALUE)
      await old.stop()
      listed = [2, 3, 4, 5]
      const pods = [await pod(3), await pod(4), await pod(5)]
      for (const one of pods)
        await waitsFor(one, /3 of 3 .* Waiting for an answer from [^;]*127\.0\.0\.2\/[^;]*$/)
      assert.ok(!pods.some(isReady))
      await pod(2)
      for (const one of pods) {
        await until('its copy', () => isReady(one))
        assert.ok(one.get(KEY))
      }
    })

    it('merges two fleets once the name resolves to both', async () => {
      listed = [2, 3]
      const first = { first: true }
      const [a] = [await pod(2, first), await pod(3, first)]
      await a.put(KEY, VALUE)
      await sees(a, 'pod2 self', 'pod3 linked')
      const far = await pod(4, { bootstrap: [] })
      await pod(5, { bootstrap: [`${host(4)}:${port}`] })
      listed = [2, 3, 4]
      await until('the write of the other fleet', () => far.get(KEY) !== undefined)
    })

    it('becomes ready again after a restart if the name resolves to its only daemon', async () => {
      listed = [2]
      const settings = { bootstrapExpect: 1, repair: QUICK }
      const only = await pod(2, settings)
      await until('it to be ready', () => isReady(only))
      await only.put(KEY, VALUE)
      await only.stop()
      await isContentAlone(await pod(2, settings))
    })

    it('rejects a daemon configured both as the first node and to wait for bootstrapExpect nodes', async () => {
      await assert.rejects(pod(2, { first: true, bootstrapExpect: 3 }), { code: 'BAD_CONFIG' })
    })
  })
})
