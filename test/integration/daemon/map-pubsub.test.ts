/** Pub/Sub in a named map, between whole daemons. */
import assert from 'node:assert/strict'
import type { DaemonConfig } from '../../../src/index.ts'
import { hasSynced, MapFleet, sees } from '../../harness/map-fleet.ts'
import { shown, WireClient } from '../../harness/redis.ts'

describe('Pub/Sub in a named map', () => {
  const fleet = new MapFleet()
  const clients: WireClient[] = []
  afterEach(() => {
    for (const client of clients.splice(0)) client.end()
    return fleet.end()
  })

  const socketFor = (name: string): Partial<DaemonConfig> => ({
    extraSockets: [
      { path: fleet.path(`${name}.sock`), protocol: 'redis', access: 'full', map: 'orders' },
    ],
  })

  function connect(...socket: string[]): WireClient {
    clients.push(new WireClient(fleet.path(...socket)))
    return clients.at(-1)!
  }

  it("delivers a message only to that map's subscribers on full members, and only after the preceding writes", async () => {
    await fleet.found(socketFor('hub'))
    await fleet.admin.createMap({ name: 'orders' })
    await fleet.admin.grant({ pattern: 'till', map: 'orders', access: 'write' })
    const till = await fleet.join({ name: 'till', leaf: true }, socketFor('till'))
    const second = await fleet.join({ name: 'second' }, socketFor('second'))
    const [publisher, reader] = [connect('hub.sock'), connect('second.sock')]
    await publisher.say('SET begun yes')
    await Promise.all([till, second].map((one) => sees(one, 'orders', 'begun', 'yes')))
    for (const one of [till, second]) await hasSynced(one, 'orders')
    const listener = connect('second.sock')
    const others = [connect('second', 'hearsay-redis.sock'), connect('till.sock')]
    for (const client of [...others, listener]) await client.say('SUBSCRIBE news')
    while ((await publisher.say('PUBSUB NUMSUB news')) === '*["news" :0]');

    // Gossip only announces a value of this size, so the message arrives first.
    await publisher.ask('SET', 'order', 'x'.repeat(200_000))
    assert.equal(await publisher.say('PUBLISH news placed'), ':1')
    assert.deepEqual((await listener.next()).map(shown), ['*["message" "news" "placed"]'])
    assert.equal(await reader.say('STRLEN order'), ':200000')

    await publisher.say('SET ended yes')
    await sees(till, 'orders', 'ended', 'yes')
    for (const client of others) assert.equal(await client.say('PING'), '*["pong" ""]')
  })
})
