/** Checkpoints and read views through the clients, in each kind of map and on a reader. */
import assert from 'node:assert/strict'
import { connect } from '../../../src/client/index.ts'
import { utf8 } from '../../harness/control.ts'
import { describeEachMap } from '../../harness/each-map.ts'
import type { ServedMap } from '../../harness/each-map.ts'
import { MapFleet, sees } from '../../harness/map-fleet.ts'

type Client = Awaited<ReturnType<typeof connect>>

/** Checks after each batch of a watch that a pointer and its twin are equal, and that their target exists. */
async function copyUnderWrites(writer: Client, reader: Client): Promise<void> {
  const LAST = 15
  async function write(): Promise<void> {
    for (let at = 1; at <= LAST; at++) {
      await writer.put(`p/v${at}`, 'x'.repeat(20_000))
      await writer.batch(['p/a', 'p/b'].map((key) => ({ op: 'put', key, value: `p/v${at}` })))
      await writer.delete(`p/v${at - 1}`)
    }
  }
  const copy = new Map<string, string | undefined>()
  let writing: Promise<void> | undefined
  for await (const { changes, order } of reader.watchBatches('p/')) {
    for (const { key, value } of changes) copy.set(key, value)
    if (order !== 'kept') continue
    writing ??= write()
    const pointer = copy.get('p/a')
    assert.equal(copy.get('p/b'), pointer)
    assert.ok(pointer === undefined || copy.get(pointer) !== undefined)
    if (pointer === `p/v${LAST}`) break
  }
  await writing
}

describeEachMap('snapshot consistency: a client', oneMoment, { hasPeer: true })

function oneMoment(served: ServedMap): void {
  it('sees a consistent state after each batch of watch events, while a peer keeps writing', async () => {
    const { socket } = await served.peer.daemon.status()
    await copyUnderWrites(
      await connect({ socket: socket!, map: served.map.name }),
      await connect({ socket: served.socketPath }),
    )
  })

  it('can read a snapshot through a read view until the view is closed', async () => {
    const view = await served.client.openView()
    const { token } = await served.peer.map.put(utf8('k'), utf8('v'))
    assert.ok((await served.client.get(utf8('k'), { after: token })).found)
    assert.ok(!(await view.client.get(utf8('k'))).found)
    await assert.rejects(view.client.get(utf8('k'), { after: token }), { code: 'BAD_REQUEST' })
    await view.close()
    await assert.rejects(view.client.get(utf8('k')), { code: 'VIEW_ENDED' })
  })

  it('receives a whole streamed collection, even if the collection is deleted midway', async () => {
    const client = await connect({ socket: served.socketPath })
    const fields = Array.from({ length: 600 }, (_, at) => [`f${at}`, 'x'.repeat(5_000)] as const)
    await client.hset('hash', Object.fromEntries(fields))
    let count = 0
    for await (const _ of await served.client.kinds.fields(utf8('hash'))) {
      if (count++ === 0) await client.delete('hash')
    }
    assert.equal(count, fields.length)
  })
}

describe('snapshot consistency in a named map:', () => {
  const fleet = new MapFleet()
  const clientOf = (name: string) =>
    connect({ socket: fleet.path(name, 'hearsay.sock'), map: 'site', waitForReady: true })

  before(async () => {
    await fleet.found()
    await fleet.admin.createMap({ name: 'site' })
    await fleet.admin.grant({ pattern: 'shop', map: 'site', access: 'read' })
    await sees(await fleet.join({ name: 'shop', leaf: true }), 'site', 'none')
  })
  after(() => fleet.end())

  it('a watcher on a read-only leaf node sees a consistent state after each batch of events', async () => {
    const [hub, shop] = [await clientOf('hub'), await clientOf('shop')]
    await copyUnderWrites(hub, shop)
  })

  it('a checkpoint event in a multi-map watch names its map', async () => {
    for await (const event of await fleet
      .client('hub', 's*')
      .watch(utf8('none'), { checkpoints: true })) {
      assert.deepEqual([event.notice, event.order, event.map], ['checkpoint', 'kept', 'site'])
      break
    }
  })

  it('a watch of keys only names a changed key without its value', async () => {
    const events = await fleet.client('hub', 's*').watch(utf8('bare'), { keysOnly: true })
    await fleet.client('hub', 'site').put(utf8('bare'), utf8('v'))
    for await (const { key, map, entry } of events) {
      assert.deepEqual([Buffer.from(key).toString(), map, entry], ['bare', 'site', undefined])
      return
    }
    assert.fail('the watch has ended')
  })

  it('a read view on a read-only leaf node works for one map only, until the view is closed', async () => {
    const view = await fleet.client('shop', 'site').openView()
    const { token } = await fleet.client('hub', 'site').put(utf8('k'), utf8('v'))
    assert.ok((await fleet.client('shop', 'site').get(utf8('k'), { after: token })).found)
    assert.ok(!(await view.client.get(utf8('k'))).found)
    await assert.rejects(view.client.get(utf8('k'), { after: token }), { code: 'BAD_REQUEST' })
    await view.close()
    await assert.rejects(view.client.get(utf8('k')), { code: 'VIEW_ENDED' })
    const { client } = await fleet.client('hub', 'site').openView()
    await assert.rejects(client.map('default').get(utf8('k')), { code: 'VIEW_ENDED' })
  })
})
