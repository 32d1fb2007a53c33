/** Checkpoints and read views through the clients, in a named map on a member and on a leaf. */
import assert from 'node:assert/strict'
import { connect } from '../../src/client/index.ts'
import { utf8 } from '../support/control.ts'
import { MapFleet, sees } from '../support/map-fleet.ts'

describe('one moment of a named map', () => {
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

  it('is what a copy on a leaf has after each batch, under steady writes', async () => {
    const [hub, shop] = [await clientOf('hub'), await clientOf('shop')]
    const LAST = 15
    async function write(): Promise<void> {
      for (let at = 1; at <= LAST; at++) {
        await hub.put(`p/v${at}`, 'x'.repeat(20_000))
        await hub.batch(['p/a', 'p/b'].map((key) => ({ op: 'put', key, value: `p/v${at}` })))
        await hub.delete(`p/v${at - 1}`)
      }
    }
    const copy = new Map<string, string | undefined>()
    let writing: Promise<void> | undefined
    for await (const { changes, order } of shop.watchBatches('p/')) {
      for (const { key, value } of changes) copy.set(key, value)
      if (order !== 'kept') continue
      writing ??= write()
      const pointer = copy.get('p/a')
      assert.equal(copy.get('p/b'), pointer)
      assert.ok(pointer === undefined || copy.get(pointer) !== undefined)
      if (pointer === `p/v${LAST}`) break
    }
    await writing
  })

  it('is marked with its map in the watch of a pattern', async () => {
    for await (const event of await fleet
      .client('hub', 's*')
      .watch(utf8('none'), { checkpoints: true })) {
      assert.deepEqual([event.notice, event.order, event.map], ['checkpoint', 'kept', 'site'])
      break
    }
  })

  it('is read in a view, which is valid in no other map and not after it is closed', async () => {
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

  it('is what the lines of a collection show, although it is deleted while they are sent', async () => {
    const hub = await clientOf('hub')
    const fields = Array.from({ length: 600 }, (_, at) => [`f${at}`, 'x'.repeat(5_000)] as const)
    await hub.hset('hash', Object.fromEntries(fields))
    let count = 0
    for await (const _ of await fleet.client('hub', 'site').kinds.fields(utf8('hash'))) {
      if (count++ === 0) await hub.delete('hash')
    }
    assert.equal(count, fields.length)
  })
})
