/** Which daemons are missing in a fleet where no daemon is connected to all others. Whole daemons run in this process. */
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { defaultConfig } from '../../../src/config/config.ts'
import type { Daemon, Member } from '../../../src/api/daemon.ts'
import { until } from '../../harness/daemons.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'

const DAEMONS = 8

describe('cluster members', () => {
  const embedded = new EmbeddedCluster()
  afterEach(() => embedded.end())

  // As few connections, for its size, as in a fleet of hundreds.
  const connections = { ...defaultConfig('').connections, wanted: 1 }
  const start = (name: string, bootstrap: string[]): Promise<Daemon> =>
    embedded.start(name, { connections, bootstrap })

  const others = (one: Daemon): Member[] =>
    one.membership.members().filter(({ state }) => state !== 'self')

  it('in a partial mesh are reported missing only once they stop, not while they are reachable indirectly', async () => {
    const hub = await start('hub', [])
    const { addresses } = await hub.status()
    const daemons = [hub]
    for (let i = 1; i < DAEMONS; i++) daemons.push(await start(`d${i}`, addresses.slice(0, 1)))
    await until('everyone to know the names of all', () =>
      daemons.every((one) => {
        const known = others(one).filter(({ name }) => name !== undefined)
        return known.length === DAEMONS - 1
      }),
    )
    const states = daemons.flatMap((one) => others(one).map(({ state }) => state))
    assert.ok(states.includes('known'), 'some are not linked')
    assert.ok(!states.includes('away'), 'and none is missing')
    const gone = daemons.pop()!
    await gone.stop()
    await until('everyone to miss it', () =>
      daemons.every((one) =>
        others(one).some(({ peer, state }) => peer === gone.peerId && state === 'away'),
      ),
    )
    for (const one of daemons) assert.equal((await one.status()).members?.missing, 1)
  })

  it('are not forgotten when the clock jumps forward', async () => {
    const a = await start('a', [])
    const b = await start('b', (await a.status()).addresses)
    const isAway = (): boolean => others(a).some(({ state }) => state === 'away')
    await until('a to know b', () => others(a).some(({ state }) => state === 'linked'))
    await b.stop()
    await until('a to miss b', isAway)
    const { now } = Date
    Date.now = () => now() + 365 * 24 * 3600 * 1000
    try {
      assert.ok(isAway())
    } finally {
      Date.now = now
    }
    assert.ok(isAway())
  })

  it('are still listed after more than fourteen days of absence', async () => {
    await (await start('a', [])).stop()
    const daysAgo = (days: number): number => Date.now() - days * 24 * 3600 * 1000
    const members = [15, 13, 0].map((days) => ({
      peer: `peer ${days}`,
      name: `${days} days`,
      firstSeen: daysAgo(30),
      lastSeen: daysAgo(days),
    }))
    const file = embedded.path('a', 'members.json')
    await writeFile(file, JSON.stringify({ version: 1, members }))
    const names = others(await start('a', [])).map(({ name }) => name)
    assert.deepEqual(new Set(names), new Set(['15 days', '13 days', '0 days']))
  })
})
