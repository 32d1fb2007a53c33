/** Pub/Sub messages of up to 1 MiB between whole daemons. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { DaemonConfig } from '../../../src/index.ts'
import { hasSynced, MapFleet, sees } from '../../harness/map-fleet.ts'
import { WireClient } from '../../harness/redis.ts'
import { until } from '../../harness/waits.ts'

function learnsOfSubscriber(client: WireClient, channel: string): Promise<boolean> {
  return until(`a subscriber of ${channel}`, async () =>
    (await client.say(`PUBSUB NUMSUB ${channel}`)).endsWith(':1]'),
  )
}

describe('large Pub/Sub messages', () => {
  const fleet = new MapFleet()
  const clients: WireClient[] = []
  afterEach(() => {
    for (const client of clients.splice(0)) client.end()
    return fleet.end()
  })

  function connect(name: string): WireClient {
    clients.push(new WireClient(fleet.path(`${name}.sock`)))
    return clients.at(-1)!
  }

  for (const map of ['default', 'orders']) {
    it(`reach another member in order, after earlier writes (${map === 'default' ? map : 'named'} map)`, async () => {
      const socketFor = (name: string): Partial<DaemonConfig> => ({
        extraSockets: [
          { path: fleet.path(`${name}.sock`), protocol: 'redis', access: 'full', map },
        ],
      })
      await fleet.found(socketFor('hub'))
      await fleet.admin.createMap({ name: 'orders' })
      const second = await fleet.join({ name: 'second' }, socketFor('second'))
      const [publisher, reader, listener] = [connect('hub'), connect('second'), connect('second')]
      await publisher.say('SET begun yes')
      await sees(second, map, 'begun', 'yes')
      await hasSynced(second, map)
      await listener.say('SUBSCRIBE news')
      await learnsOfSubscriber(publisher, 'news')
      // Gossip may begin later in this direction.
      await publisher.say('SUBSCRIBE back')
      await learnsOfSubscriber(reader, 'back')

      const texts = [70_000, 2, 1024 * 1024, 4].map((size) => randomBytes(size / 2).toString('hex'))
      await connect('hub').all([
        ['SET', 'order', 'x'.repeat(200_000)],
        ...texts.map((text) => ['PUBLISH', 'news', text]),
      ])
      const heard = await listener.next()
      assert.equal(await reader.say('STRLEN order'), ':200000')
      heard.push(...(await listener.next(texts.length - 1)))
      assert.deepEqual(
        heard.map(({ items }) => items![2]!.text),
        texts,
      )
    })
  }
})
