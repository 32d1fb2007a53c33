/** What any member says of the leaves of the whole fleet, with whole daemons. */
import assert from 'node:assert/strict'
import { rmSync, cpSync } from 'node:fs'
import { connect } from '../../../src/client/index.ts'
import { defaultConfig } from '../../../src/index.ts'
import type { Daemon, HearsayError } from '../../../src/index.ts'
import { CollectedLog } from '../../harness/collected-log.ts'
import { utf8 } from '../../harness/control.ts'
import { MapFleet, sees, textOf } from '../../harness/map-fleet.ts'
import { typingAt } from '../../harness/typing.ts'
import { until } from '../../harness/waits.ts'

const { connections } = defaultConfig('')
/** So every leaf is connected to `hub`. */
const NO_LEAVES = { connections: { ...connections, dialBackoffMax: 1_000, leaves: 0 } }

describe('a cluster member with no direct connection to the leaf nodes', () => {
  const fleet = new MapFleet()
  let second: Daemon
  const socketOf = (name: string): string => defaultConfig(fleet.path(name)).socket.path
  async function shows(line: string, code: number, text: RegExp): Promise<string> {
    const { out, err, code: actual } = await typingAt(socketOf('second'))(line)
    assert.match(out + err, text)
    assert.equal(actual, code, out + err)
    return out
  }
  const rowOf = (name: string) => second.leaves().leaves.find((leaf) => leaf.name === name)
  const has = (name: string, kinds: string): Promise<unknown> =>
    until(`${name} to have "${kinds}"`, () => {
      return (
        rowOf(name)
          ?.problems.map(({ kind }) => kind)
          .join() === kinds
      )
    })
  async function pump(name: string): Promise<Daemon> {
    const leaf = await fleet.join({ name, leaf: true, ownMap: true })
    await until(`the report of ${name}`, () => rowOf(name)?.release !== undefined)
    return leaf
  }

  beforeEach(async () => {
    await fleet.found()
    second = await fleet.join({ name: 'second' }, NO_LEAVES)
    await fleet.hasAllReceipts()
  })
  afterEach(() => fleet.end())

  it('lists each leaf node with its problems, even after restarting while all other nodes are down', async () => {
    const [, full, silent] = [await pump('well'), await pump('full'), await pump('silent')]
    await assert.rejects(
      async () => {
        for (let at = 0; ; at++) await full.map('own').put(utf8(`k${at}`), new Uint8Array(20_000))
      },
      { code: 'MEMORY_FULL' },
    )
    await until('its backlog', () => rowOf('silent')?.backlog)
    await silent.stop()
    await has('full', 'full')
    await until('the silence', () => rowOf('silent')?.connected === false)
    await shows(
      'leaves',
      0,
      /^silent +- +\S+ ago [^]*^well +hub +now +0\.\S+ +\S+.* 0%$[^]*3 leaves, 2 connected/m,
    )
    await shows('leaves', 0, /^silent .* was same +offline /m)
    assert.equal(rowOf('silent')?.backlog, undefined)
    const both = await shows(
      'leaves --problems --silent 0s',
      0,
      /^full: a map is full.*\(map full\)\nsilent: no member/m,
    )
    assert.doesNotMatch(both, /well/)
    assert.doesNotMatch(await shows('leaves --silent 0s', 0, /^silent /m), /^full/m)
    const hinted = await shows('leaves --problems', 0, /^full [^]*add --silent 10m/m)
    assert.doesNotMatch(hinted, /^silent/m)
    await shows('leaves --silent 5', 2, /--silent: expected a duration/)
    await shows('doctor', 1, /!! +leaves full +1 leaf, full: a map is full/)
    await shows('--map full doctor', 1, /!! +leaves full +1 leaf, full: a map is full/)
    assert.deepEqual((await second.map('well').status()).leaves?.problems, [])
    const metrics = await second.metrics()
    assert.match(metrics, /^hearsay_leaf_problem\{name="full",peer="\w+",problem="full"\} 1$/m)
    assert.deepEqual(metrics.match(/(?<=^hearsay_leaf_silent_seconds\{name=")\w+/gm), ['silent'])
    assert.throws(() => full.leaves(), { code: 'NOT_A_MEMBER' })

    const { lastSeen } = rowOf('silent')!
    await fleet.stop()
    second = await fleet.restart('second', NO_LEAVES)
    assert.deepEqual([rowOf('silent')?.lastSeen, rowOf('well')?.connected], [lastSeen, false])
    await has('full', 'full')
  })

  it('redeems a ticket of several uses while its inviter is down, if it has the admin key', async () => {
    cpSync(fleet.path('hub', 'admin.key'), fleet.path('second', 'admin.key'))
    assert.equal((await fleet.admin.invite({ name: 'one', leaf: true })).addresses.length, 1)
    const { ticket } = await fleet.admin.invite({ name: 'shop', leaf: true, uses: 5 })
    await until('the ticket', () => second.membership.roster!.requireView().invited.length === 2)
    await fleet.hub.stop()
    const { peerId } = await fleet.start('box', { join: ticket })
    assert.ok(second.leaves().leaves.some(({ peer }) => peer === peerId))
  })

  it('names a reader that has newer values than the restored members, and how to get them', async () => {
    await fleet.admin.createMap({ name: 'prices' })
    await fleet.admin.grant({ pattern: 'shop', map: 'prices', access: 'read' })
    await fleet.hub.map('prices').put(utf8('tea'), utf8('old'))
    await sees(await fleet.join({ name: 'shop', leaf: true }), 'prices', 'tea', 'old')
    await sees(second, 'prices', 'tea', 'old')
    await fleet.stop()
    cpSync(fleet.path('hub'), fleet.path('backup'), { recursive: true })
    const ofHub = { networkKey: fleet.path('fleet.key') }
    const [hub, shop] = [await fleet.restart('hub', ofHub), await fleet.restart('shop')]
    await hub.map('prices').put(utf8('tea'), utf8('new'))
    await sees(shop, 'prices', 'tea', 'new')
    await fleet.stop()
    rmSync(fleet.path('hub'), { recursive: true })
    cpSync(fleet.path('backup'), fleet.path('hub'), { recursive: true })
    await fleet.restart('hub', ofHub)
    second = await fleet.restart('second', NO_LEAVES)
    const ahead = await fleet.restart('shop')

    await has('shop', 'ahead')
    await shows('doctor', 1, /!! +leaves ahead +1 leaf, shop: it has changes that its member lacks/)
    await shows('leaves', 0, /"hearsay map resync prices" on the leaf.*--map prices import FILE/)
    const { file } = await ahead.map('prices').resync()
    await shows(`--map prices import ${file}`, 0, /./)
    await sees(ahead, 'prices', 'tea', 'new')
    await has('shop', '')
  })

  it('lets a program on a leaf know since when it is offline, and how many writes wait', async () => {
    const leaf = await pump('till')
    const till = await connect({ socket: socketOf('till'), map: 'own' })
    const isInSync = async (): Promise<boolean> => {
      const { connected, complete, waitingWrites } = await till.syncState()
      return connected && complete && waitingWrites === 0
    }
    await till.put('delivered', '1')
    // Only a comparison confirms a write, and the next one of this map is a minute away.
    await until('the confirmation', () => leaf.map('own').repair().then(isInSync))
    await fleet.hub.stop()
    const offlineAt = Date.now()
    await till.put('sale', '1')
    await till.put('sale', '2')
    await till.delete('delivered')
    assert.equal((await till.syncState()).waitingWrites, 3)
    await leaf.stop()
    await fleet.restart('till')
    await till.put('later', '1')
    const { completeAsOf, ...state } = await till.syncState()
    assert.deepEqual(state, { connected: false, complete: false, waitingWrites: 4 })
    assert.ok(completeAsOf!.getTime() <= offlineAt)
    assert.equal((await till.map('default').syncState()).waitingWrites, 4)
    await fleet.restart('hub', { networkKey: fleet.path('fleet.key') })
    await until('the delivery', isInSync)
  })

  it('reports that a leaf node was cloned, and only the clone shuts down', async () => {
    const first = await pump('pump')
    await first.map('own').put(utf8('k'), utf8('v'))
    await first.stop()
    cpSync(fleet.path('pump'), fleet.path('copy'), { recursive: true })
    const original = await fleet.restart('pump')
    const linkOf = async () => (await original.status()).leaf?.member?.connectedAt
    const connectedAt = await until('its link', linkOf)
    // Network delay makes a process look younger, so the two starts are well apart.
    await until('some uptime', async () => (await original.status()).upMs > 3_000)
    const log = new CollectedLog()
    const error = await new Promise<HearsayError>((onFatal) => {
      fleet.start('copy', {}, { log: log.logger, onFatal }).catch(onFatal)
    })
    assert.equal(error.code, 'DUPLICATE_IDENTITY')
    await has('pump', 'cloned')
    assert.equal(await linkOf(), connectedAt)
    await fleet.stop()
    assert.ok(!log.has(/no member is reached/), 'the copy has dialled further members')
    rmSync(fleet.path('copy', 'duplicate'))
    assert.equal(textOf((await fleet.restart('copy')).map('own'), 'k'), 'v')
  })

  it('waits for both read-only and writable leaf nodes in `converged --leaves`', async () => {
    const shop = await fleet.join({ name: 'shop', leaf: true })
    await fleet.admin.grant({ pattern: 'shop', map: 'default', access: 'read' })
    await sees(shop, 'default', 'price')
    await until('the report of a reader, without any named map', () => rowOf('shop')?.connected)
    await second.put(utf8('price'), utf8('12'))
    await shows('converged --leaves --timeout 30s', 0, /confirmed by 1 of 1 leaf/)
    assert.equal(textOf(shop, 'price'), '12')

    const writer = await pump('pump')
    await sees(second, 'pump', 'interval')
    await second.map('pump').put(utf8('interval'), utf8('60'))
    await shows('--map pump converged --leaves --timeout 30s', 0, /confirmed by 1 of 1 leaf/)
    assert.equal(textOf(writer.map('own'), 'interval'), '60')
    await fleet.admin.remove({ member: 'shop' })
    await until('the removal', () => rowOf('shop') === undefined)
    await shows('converged --leaves --timeout 30s', 0, /no leaf holds this map.*--map/)
    await writer.stop()
    await until('its absence', () => rowOf('pump')?.connected === false)
    await shows('--map pump converged --leaves', 1, /offline.*: pump\n/)
  })
})
