/** Named maps and leaves in whole daemons. */
import assert from 'node:assert/strict'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { mock } from 'node:test'
import { defaultConfig, Engine } from '../../../src/index.ts'
import { utf8 } from '../../harness/control.ts'
import { MapFleet, sees, textOf } from '../../harness/map-fleet.ts'
import { typingAt } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'

describe('a cluster with several maps (keyspaces)', () => {
  const fleet = new MapFleet()
  afterEach(() => fleet.end())
  const noSuchMap = { code: 'NO_SUCH_MAP' }

  it('isolates maps on every member, also after a restart, and deletes a dropped map', async () => {
    const hub = await fleet.found()
    assert.equal(readdirSync(fleet.path('hub')).includes('maps'), false)
    await fleet.admin.createMap({ name: 'orders' })
    const orders = hub.map('orders')
    assert.equal(orders.completeness().state, 'complete')
    await Promise.all([hub.put(utf8('k'), utf8('plain')), orders.put(utf8('k'), utf8('order'))])

    const second = await fleet.join({ name: 'second' })
    await Promise.all([sees(second, 'orders', 'k', 'order'), sees(second, 'default', 'k', 'plain')])
    await second.map('orders').put(utf8('k'), utf8('paid'))
    assert.equal(
      (await second.map('orders').waits.converged({ timeoutMs: 15_000 })).converged,
      true,
    )
    assert.deepEqual([textOf(orders, 'k'), textOf(hub, 'k')], ['paid', 'plain'])
    await second.stop()
    const again = await fleet.restart('second')
    assert.equal(textOf(again.map('orders'), 'k'), 'paid')

    const watch = orders.watch(utf8(''), new AbortController().signal)[Symbol.asyncIterator]()
    const ended = assert.rejects(watch.next(), noSuchMap)
    await fleet.admin.dropMap('orders')
    await ended
    await assert.rejects(orders.put(utf8('k'), utf8('late')), noSuchMap)
    await until(
      'its store is deleted',
      () => readdirSync(fleet.path('second', 'maps')).length === 0,
    )
    assert.throws(() => again.map('orders'), /was dropped/)
  })

  it('lets a leaf node read a map only while that node has read permission, and rejects its writes', async () => {
    const hub = await fleet.found()
    await hub.put(utf8('price'), utf8('12'))
    const shop = await fleet.join({ name: 'shop', leaf: true })
    assert.throws(() => shop.get(utf8('price')), noSuchMap)
    assert.equal((await shop.status()).keys, 0)

    const grant = { pattern: 'sh*', map: 'default', access: 'read' } as const
    await fleet.admin.grant(grant)
    await sees(shop, 'default', 'price', '12')
    await assert.rejects(shop.delete(utf8('price')), { code: 'READ_ONLY' })
    await assert.rejects(shop.waits.freshen({ staleMs: 1, timeoutMs: 1 }), { code: 'TOO_STALE' })
    const { token } = await hub.put(utf8('price'), utf8('13'))
    await shop.waits.arrival(utf8('price'), token, { timeoutMs: 15_000 })
    assert.equal(textOf(shop, 'price'), '13')
    assert.deepEqual([hub.peers(), hub.membership.members().length], [[], 1])

    await fleet.admin.grant({ ...grant, undo: true })
    await until('the grant is gone', () => shop.maps.names().length === 0)
    assert.throws(() => shop.get(utf8('price')), noSuchMap)
  })

  it("syncs the offline writes of a leaf node, and enforces the size limit of that node's map", async () => {
    const hub = await fleet.found()
    const pump = await fleet.join({ name: 'pump', leaf: true, ownMap: true, bytesMax: 2 ** 16 })
    assert.deepEqual(pump.maps.names(), ['pump'])
    await pump.map('own').put(utf8('t/1'), utf8('20'))
    await sees(hub, 'pump', 't/1', '20')
    const { addresses } = await hub.status()
    await until('it is complete', () => pump.map('own').completeness().state === 'complete')
    await hub.stop()
    await until('it is cut off', () => pump.map('own').completeness().state === 'complete-as-of')

    await pump.map('own').put(utf8('t/2'), utf8('21'))
    const large = pump.map('own').put(utf8('big'), new Uint8Array(2 ** 16))
    await assert.rejects(large, { code: 'MEMORY_FULL', message: /^this map is/ })
    const { outcome, maps } = await pump.leave()
    assert.deepEqual([outcome, maps], ['no-peer', ['pump']])
    await pump.stop()

    const listen = addresses.map((address) => address.replace(/\/p2p\/.*/, ''))
    const back = await fleet.restart('hub', { listen, networkKey: fleet.path('fleet.key') })
    await fleet.restart('pump')
    await sees(back, 'pump', 't/2', '21')
  })

  it('applies a raised map size limit on members and leaf nodes without a restart', async () => {
    const hub = await fleet.found()
    const pump = await fleet.join({ name: 'pump', leaf: true, ownMap: true, bytesMax: 2 ** 16 })
    await until('it is complete', () => pump.map('own').completeness().state === 'complete')
    // More than the link of a leaf with a small map takes in one message.
    const large = new Uint8Array(2 ** 21)
    await assert.rejects(hub.map('pump').put(utf8('hub'), large), { code: 'MEMORY_FULL' })

    await fleet.admin.createMap({ name: 'pump', bytesMax: 2 ** 24 })
    assert.equal((await hub.map('pump').status()).memory.nearlyFull, false)
    await hub.map('pump').put(utf8('hub'), large)
    await until('the leaf has it', () => pump.map('own').get(utf8('hub')) !== undefined)
    await pump.map('own').put(utf8('leaf'), large)
    await until('the hub has it', () => hub.map('pump').get(utf8('leaf')) !== undefined)
    assert.equal((await hub.status()).transport.protocolViolations, 0)
  })

  it("moves a leaf node's unreplicated writes to an export file when that node loses write permission (L9)", async () => {
    const hub = await fleet.found()
    await fleet.admin.createMap({ name: 'notes' })
    await hub.map('notes').put(utf8('a'), utf8('kept'))
    const write = { pattern: 'pad', map: 'notes', access: 'write' } as const
    await fleet.admin.grant({ ...write, access: 'read' })
    const reader = await fleet.join({ name: 'pad', leaf: true })
    await sees(reader, 'notes', 'a', 'kept')
    await fleet.admin.grant(write)
    await until('it is a writer', () => reader.maps.list()[0]?.role === 'writer')
    const [directory = ''] = readdirSync(fleet.path('pad', 'maps'))
    const files = (): string[] => readdirSync(fleet.path('pad', 'maps', directory))
    assert.ok(files().includes('store.replaced'), 'it writes with the store of a reader')
    await sees(reader, 'notes', 'a', 'kept')

    const { addresses } = await hub.status()
    await hub.stop()
    await reader.map('notes').put(utf8('b'), utf8('unsent'))
    await reader.stop()
    const listen = addresses.map((address) => address.replace(/\/p2p\/.*/, ''))
    const back = await fleet.restart('hub', { listen, networkKey: fleet.path('fleet.key') })
    await back.membership.roster!.grant({ ...write, undo: true })
    const former = await fleet.restart('pad')
    await until('it has saved', () => files().some((name) => name.startsWith('resync-')))
    await sees(former, 'notes', 'b', undefined)
    await sees(former, 'notes', 'a', 'kept')
    assert.equal(textOf(back.map('notes'), 'b'), undefined)
    const [problem] = (await former.status()).maps!.problems
    assert.equal(problem?.kind, 'resynced')
    const socket = defaultConfig(fleet.path('hub')).socket.path
    await typingAt(socket)(['--map', 'notes', 'import', problem.reason!])
    await sees(former, 'notes', 'b', 'unsent')
  })

  it('starts without a named map that cannot be opened, and reports the cause (N4)', async () => {
    const hub = await fleet.found()
    await fleet.admin.createMap({ name: 'broken' })
    const [directory = ''] = readdirSync(fleet.path('hub', 'maps'))
    await fleet.admin.createMap({ name: 'whole' })
    await hub.stop()
    rmSync(fleet.path('hub', 'maps', directory, 'store'), { recursive: true })
    writeFileSync(fleet.path('hub', 'maps', directory, 'store'), '')

    const again = await fleet.restart('hub', { networkKey: fleet.path('fleet.key') })
    assert.deepEqual(again.maps.names(), ['default', 'whole'])
    assert.throws(() => again.map('broken'), { code: 'STORE_FAILED', message: /cannot be opened/ })
  })

  it('closes only the map whose engine throws, and opens it again (N4)', async () => {
    const hub = await fleet.found()
    await fleet.admin.createMap({ name: 'orders' })
    const orders = hub.map('orders')
    await orders.put(utf8('k'), utf8('acknowledged'))
    const broken = mock.method(Engine.prototype, 'handleAll', () => assert.fail('a bug'))
    const asked = orders.waits.converged({ timeoutMs: 1 })
    broken.mock.restore()
    await assert.rejects(asked, { code: 'STORE_FAILED' })
    await until('it is closed', () => !hub.maps.names().includes('orders'))
    await hub.put(utf8('k'), utf8('v'))

    await fleet.admin.createMap({ name: 'other' })
    assert.equal(textOf(orders, 'k'), 'acknowledged')
  })
})
