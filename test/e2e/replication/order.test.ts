/**
 * What Redis clients of one daemon see of the writes of another. A large value is pulled, so gossip
 * overtakes it.
 */
import assert from 'node:assert/strict'
import { get } from 'node:http'
import type { IncomingMessage } from 'node:http'
import path from 'node:path'
import { converged, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { WireClient } from '../../harness/redis.ts'

const ROUNDS = 20
const large = (round: number): string => `${round}`.padEnd(100_000, '.')

describe('write ordering across replicas', () => {
  const fleet = useFleet()

  function clientOf({ dir }: TestDaemon): WireClient {
    const client = new WireClient(path.join(dir, 's-redis.sock'))
    fleet().onClose(() => client.end())
    return client
  }

  async function pair(): Promise<{ writer: WireClient; reader: WireClient; peer: TestDaemon }> {
    const daemons = await fleet().embedMany(2, { order: { wait: '10m' } })
    const [writer, reader] = daemons.map(clientOf) as [WireClient, WireClient]
    await writer.say('SET live none')
    await converged(daemons)
    await until('the order is kept', async () =>
      /hearsay_order:kept/.test(await reader.say('INFO replication')),
    )
    return { writer, reader, peer: daemons[1]! }
  }

  it('never exposes a later write before an earlier one, or a half-applied RENAME', async () => {
    const { writer, reader } = await pair()
    for (let round = 0; round < ROUNDS; round++) {
      await writer.all([
        ['SET', 'tmp', large(round)],
        ['RENAME', 'tmp', 'live'],
        ['SET', 'pointer', round],
      ])
      for (let isThere = false; !isThere;) {
        const [pointer, live] = (await reader.ask('MGET', 'pointer', 'live')).items!
        assert.notEqual(live!.text, '-1', 'live is absent')
        isThere = pointer!.text === `${round}`
        if (isThere) assert.ok(live!.text === large(round), 'the pointer is ahead of its data')
      }
    }
  })

  it('delivers a Pub/Sub message after the writes that precede it', async () => {
    const { writer, reader, peer } = await pair()
    const subscriber = clientOf(peer)
    await subscriber.say('SUBSCRIBE changed')
    await until('the subscription is known', async () =>
      (await writer.say('PUBSUB NUMSUB changed')).endsWith(':1]'),
    )
    for (let round = 0; round < ROUNDS; round++) {
      await writer.all([
        ['SET', 'live', large(round)],
        ['PUBLISH', 'changed', round],
      ])
      const [message] = await subscriber.next()
      assert.equal(message!.items![2]!.text, `${round}`)
      assert.ok((await reader.ask('GET', 'live')).text === large(round), 'the message is ahead')
    }
  })

  it('acknowledges WAIT for a delete only once the preceding writes have arrived', async () => {
    const { writer, reader } = await pair()
    for (let round = 0; round < ROUNDS; round++) {
      const replies = await writer.all([
        ['SET', 'other', large(round)],
        ['SET', 'live', large(round)],
        ['DEL', 'live'],
        ['WAIT', 1, 0],
      ])
      assert.equal(replies[3]!.text, '1')
      const [live, other] = (await reader.ask('MGET', 'live', 'other')).items!
      assert.deepEqual([live!.text === '-1', other!.text === large(round)], [true, true])
      await writer.all([
        ['SET', 'live', 'first'],
        ['WAIT', 1, 0],
      ])
    }
  })

  it('is reported as "kept" in the hearsay-order header of each HTTP read', async () => {
    const { peer } = await pair()
    const socketPath = peer.socket
    for (const route of ['/v1/keys/live', '/v1/keys/absent', '/v1/keys']) {
      const { headers } = await new Promise<IncomingMessage>((resolve, reject) => {
        const request = get({ socketPath, path: route, agent: false }, resolve)
        request.on('response', (answer) => answer.resume()).on('error', reject)
      })
      assert.equal(headers['hearsay-order'], 'kept', route)
    }
  })
})
