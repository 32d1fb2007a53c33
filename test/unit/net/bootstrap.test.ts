/** What a bootstrap name stands for, and when it is resolved again. */
import assert from 'node:assert/strict'
import { isIP } from 'node:net'
import { Bootstrap } from '../../../src/net/dial/bootstrap.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import { peerId } from './peer-ids.ts'
import { useTimeAndChance } from './time-and-chance.ts'

const NAME = '/dns/fleet.test/tcp/4001'
const at = (host: string): string => `/ip${isIP(host)}/${host}/tcp/4001`
const REFUSED = new Error('connect ECONNREFUSED')

describe('a bootstrap host name', () => {
  const time = useTimeAndChance()

  async function begin(configured: string[], hosts: string[]) {
    const world = { hosts, lookups: 0, listed: [] as string[], isUrgent: false }
    const host = {
      listed: (addresses: string[]) => void (world.listed = addresses),
      isOwn: (address: string) => address === at('10.0.0.9'),
      isUrgent: () => world.isUrgent,
      tuning: { dialBackoffMinMs: 500, dialBackoffMaxMs: 60_000 },
      log: notingLog([]),
    }
    const bootstrap = new Bootstrap(configured, host, () => {
      world.lookups++
      if (world.hosts.length === 0) return Promise.reject(new Error('getaddrinfo ENOTFOUND'))
      return Promise.resolve(world.hosts.map((address) => ({ address, family: isIP(address) })))
    })
    bootstrap.start()
    await time.pass(0)
    return { bootstrap, world }
  }

  it('expands to all its addresses, unless it specifies a peer id or an address family', async () => {
    const hosts = ['10.0.0.1', '3fff::1', '10.0.0.2']
    assert.deepEqual((await begin([NAME], hosts)).world.listed, hosts.map(at))
    const v4 = await begin(['/dns4/fleet.test/tcp/4001'], hosts)
    assert.deepEqual(v4.world.listed, ['10.0.0.1', '10.0.0.2'].map(at))
    const one = `${NAME}/p2p/${peerId(1)}`
    assert.deepEqual((await begin([one], hosts)).bootstrap.addresses(), [one])
  })

  it('is re-resolved indefinitely with backoff, and promptly when a peer at one of its addresses disconnects', async () => {
    const { bootstrap, world } = await begin([NAME], ['10.0.0.1'])
    bootstrap.recordSuccess(at('10.0.0.1'), 'a')
    await time.pass(600_000)
    assert.ok(world.lookups < 20, `${world.lookups} lookups`)
    world.hosts = ['10.0.0.1', '10.0.0.2']
    await time.pass(60_000)
    assert.deepEqual(world.listed, world.hosts.map(at))
    world.hosts = ['10.0.0.3']
    bootstrap.linkDown('a')
    await time.pass(500)
    assert.deepEqual(world.listed, [at('10.0.0.3')])
    bootstrap.stop()
    time.assertNoTimers()
  })

  it('is re-resolved at least every two seconds while a new cluster is forming', async () => {
    const { world } = await begin([NAME], [])
    world.isUrgent = true
    await time.pass(600_000)
    world.hosts = ['10.0.0.1']
    await time.pass(2_000)
    assert.deepEqual(world.listed, [at('10.0.0.1')])
  })

  it('keeps its last addresses while DNS fails, and is reported as unresolved meanwhile', async () => {
    const { bootstrap, world } = await begin([NAME], ['10.0.0.1'])
    bootstrap.recordSuccess(at('10.0.0.1'), 'a')
    world.hosts = []
    await time.pass(1_000)
    assert.deepEqual(
      bootstrap.endpoints().map(({ address, peer, failure }) => [address, peer ?? failure?.reason]),
      [
        [at('10.0.0.1'), 'a'],
        [NAME, 'no address was found for its name.'],
      ],
    )
  })

  it("is reported as failed only when all its addresses, except this daemon's own, have failed", async () => {
    const { bootstrap } = await begin([NAME], ['10.0.0.1', '10.0.0.2', '10.0.0.9'])
    const failed = (): unknown[] => bootstrap.dnsNameFailures().map(({ address }) => address)
    bootstrap.recordFailure(at('10.0.0.1'), REFUSED)
    assert.deepEqual(failed(), [])
    bootstrap.recordFailure(at('10.0.0.2'), REFUSED)
    assert.deepEqual(failed(), [NAME])
    bootstrap.recordSuccess(at('10.0.0.2'), 'b')
    assert.deepEqual(failed(), [])
    assert.deepEqual((await begin([NAME], ['10.0.0.9'])).bootstrap.dnsNameFailures(), [])
  })
})
