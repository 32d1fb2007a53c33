/** The rules of leaves, grants and maps that need no daemon. */
import assert from 'node:assert/strict'
import type { GrantRequest } from '../../../src/api/requests.ts'
import { decodeMessage, exchangeRoster } from '../../../src/roster/protocol/exchange.ts'
import {
  summariseMapAccess,
  planMapCreation,
  planMapDrop,
  statementsToGrantAccess,
  planMapResync,
} from '../../../src/roster/records/map-changes.ts'
import type { Statement } from '../../../src/roster/records/records.ts'
import { Roster } from '../../../src/roster/records/roster.ts'
import { sign } from '../../../src/roster/records/signed.ts'
import type { Signed } from '../../../src/roster/records/signed.ts'
import { formatTicket, parseTicket } from '../../../src/roster/tickets/ticket.ts'
import { peerRemovalConfirmations, mapsViewOf } from '../../../src/roster/admin/views.ts'
import { Seeded } from '../../harness/seeded.ts'
import { Machine, meet } from './machines.ts'

const LEAF = { leaf: true }
const OWN = { leaf: true, ownMap: true }

async function append({ roster, admin }: Machine, statements: Iterable<Statement>): Promise<void> {
  for (const one of statements) await roster.append(admin, one)
}
const create = (on: Machine, name: string, bytesMax?: number) =>
  append(on, planMapCreation(on.roster, { name, ...(bytesMax !== undefined && { bytesMax }) }))
const grant = (on: Machine, request: GrantRequest) =>
  append(on, statementsToGrantAccess(on.roster, request))
const accessOf = (on: Machine, leaf: Machine) =>
  Object.fromEntries(on.roster.maps.accessOf(leaf.peer))
const allOf = ({ roster }: Machine) => roster.recordsMissingFrom([]).map(({ signed }) => signed)
/** For rosters that are loaded, and so check no signature. */
const unsigned = (statement: object): Signed => ({
  body: JSON.stringify({ ...statement, parents: [] }),
  signature: 's'.repeat(86),
})

describe('the signed membership roster', () => {
  let first: Machine
  beforeEach(async () => (first = await Machine.found()))

  it('records a joining leaf node with dedicated record types, and not as a full member (L1)', async () => {
    const shop = await first.add('shop', LEAF)
    assert.equal(first.roster.membershipOf(shop.peer), 'leaf')
    assert.deepEqual([first.names(), shop.names()], [['first'], ['first']])
    const types = allOf(first).map(({ body }) => (JSON.parse(body) as Statement).type)
    assert.deepEqual(types, ['member', 'inviteLeaf', 'leaf'])
  })

  it('treats a peer as a leaf node if it concurrently joins as a full member and as a leaf node (L1)', async () => {
    const second = await first.add('second')
    const both = await first.add('both')
    await both.confirm()
    await meet(first, both)
    await second.redeem(await second.ticket('both', LEAF), both)
    await meet(first, second)
    for (const { roster } of [first, second]) {
      assert.equal(roster.membershipOf(both.peer), 'leaf')
      assert.equal(roster.members().length, 2)
      assert.equal(roster.removalReceiptOf(both.peer), undefined)
    }
  })

  it('needs no acknowledgement from leaf nodes to confirm the removal of a peer (L1)', async () => {
    await first.confirm()
    const [shop, other] = [await first.add('shop', LEAF), await first.add('other', LEAF)]
    assert.notEqual(shop.roster.removalReceiptOf(first.peer), undefined)
    await first.remove(other)
    await first.confirm()
    await shop.confirm()
    const [, ofShop = []] = await meet(first, shop)
    assert.deepEqual(
      ofShop.flatMap((one) => decodeMessage(one).receipts),
      [],
    )
    assert.deepEqual(peerRemovalConfirmations(first.roster).missingFor(other.peer), [])
    const [toRemoved = []] = await meet(first, other)
    assert.deepEqual(
      toRemoved.flatMap((one) => decodeMessage(one).records),
      [],
    )
  })

  it('does not let a listed peer switch between full member and leaf node (L2)', async () => {
    const [shop, hub] = [await first.add('shop', LEAF), await first.add('hub')]
    const [forMembers, forLeaves] = [
      await first.ticket('m', { uses: 2 }),
      await first.ticket('l', LEAF),
    ]
    await assert.rejects(first.redeem(forMembers, shop), /is for a member, .* that of a leaf/)
    await assert.rejects(first.redeem(forLeaves, hub), /is for a leaf, .* that of a member/)
    await assert.rejects(first.ticket('shop'), /shop is a leaf/)
    await assert.rejects(first.ticket('hub', LEAF), /hub is a member/)
  })

  it('grants map access to current and future leaf nodes by name or prefix, and reports the access left after a revocation', async () => {
    const [one, other] = [await first.add('shop-1', LEAF), await first.add('kiosk', LEAF)]
    await create(first, 'orders')
    const exact = { pattern: 'shop-1', map: 'orders', access: 'write' } as const
    const all = { pattern: 'shop-*', map: 'orders', access: 'read' } as const
    for (const request of [exact, all, { ...all, map: 'default' }]) await grant(first, request)
    const later = await first.add('shop-2', LEAF)
    assert.deepEqual(
      [one, later, other, first].map((leaf) => accessOf(first, leaf)),
      [{ orders: 'write', default: 'read' }, { orders: 'read', default: 'read' }, {}, {}],
    )
    assert.deepEqual(first.roster.maps.writersOf('orders'), [{ peer: one.peer, name: 'shop-1' }])
    await grant(first, { ...all, undo: true })
    assert.deepEqual(summariseMapAccess(first.roster, all), {
      leaves: 2,
      withAccess: 1,
      grants: [exact],
    })
    await first.remove(one)
    assert.deepEqual([accessOf(first, one), first.roster.maps.writersOf('orders')], [{}, []])
  })

  it('lets no leaf node write the default map, even with a signed access grant', async () => {
    const shop = await first.add('shop', LEAF)
    const request = { pattern: '*', map: 'default', access: 'write' } as const
    assert.throws(() => statementsToGrantAccess(first.roster, request), /only members write/)
    await append(first, [{ type: 'grant', ...request }])
    await append(first, [{ type: 'leaf', peer: shop.peer, name: 'default', ownMapBytes: 1 }])
    assert.deepEqual(accessOf(first, shop), {})
  })

  it('revokes only the access grants that the signing admin has seen, not concurrent ones', async () => {
    const [shop, second] = [await first.add('shop', LEAF), await first.add('second')]
    const request = { pattern: 'shop', map: 'default', access: 'read' } as const
    await second.ticket('apart')
    for (const one of [first, second]) await grant(one, request)
    await grant(first, { ...request, undo: true })
    await meet(first, second)
    assert.deepEqual(accessOf(first, shop), { default: 'read' })
    await grant(first, { ...request, undo: true })
    assert.deepEqual(accessOf(first, shop), {})
  })

  it('never allows the name of a dropped map to be reused (N1)', async () => {
    const second = await first.add('second')
    const pump = await first.add('pump', OWN)
    await append(first, planMapDrop(first.roster, 'pump'))
    await create(second, 'pump')
    await meet(first, second)
    assert.deepEqual([second.roster.maps.has('pump'), accessOf(second, pump)], [false, {}])
    assert.throws(() => planMapCreation(first.roster, { name: 'pump' }), /never used again/)
    await assert.rejects(first.ticket('pump', OWN), /never used again/)
    assert.throws(() => planMapResync(first.roster, 'pump'), { code: 'NO_SUCH_MAP' })
  })

  it('lets a new leaf node inherit the per-device map of a removed leaf with the same name (N1)', async () => {
    const old = await first.add('pump', OWN)
    await create(first, 'pump', 2 ** 22)
    await first.remove(old)
    const next = await first.add('pump', OWN)
    assert.deepEqual([accessOf(first, old), accessOf(first, next)], [{}, { pump: 'write' }])
    assert.deepEqual(
      [first.created, first.roster.maps.sizeLimitsByMap.get('pump')],
      [['pump'], 2 ** 22],
    )
  })

  it('rejects a joining leaf node whose generated name collides with the name of an existing map', async () => {
    const device = await first.outsider()
    await create(first, `pump-${device.peer.slice(-6)}`)
    const ticket = await first.ticket('pump', { ...OWN, uses: 9 })
    await assert.rejects(first.redeem(ticket, device), /is taken/)
  })

  it('is synced from a leaf node to a new member that the leaf node does not know yet (F9)', async () => {
    const pump = await first.add('pump', OWN)
    const hub = await first.outsider()
    await append(hub, [{ type: 'member', peer: hub.peer, name: 'hub' }])
    await meet(hub, pump)
    assert.deepEqual([accessOf(hub, pump), pump.admits(hub)], [{ pump: 'write' }, true])
  })

  it('accepts from a leaf node only admin-signed records, and only a few messages per sync', async () => {
    const shop = await first.add('shop', LEAF)
    const digests = ['d'.repeat(43), 'd'.repeat(43)]
    let rounds = 0
    const sending = (records: Signed[]) => {
      const message = { admin: first.roster.label, origin: '', digests, you: 'member', records }
      const receive = () => Promise.resolve(Buffer.from(JSON.stringify(message)))
      return exchangeRoster(first.roster, shop.peer, { send: () => void rounds++, receive })
    }
    await assert.rejects(sending(allOf(first)), /too many roster messages/)
    assert.ok(rounds < 5)
    const own = { type: 'grant', pattern: '*', map: 'default', access: 'read', parents: [] }
    await assert.rejects(sending([await sign(shop.identity, 'record', own)]), /wrong signature/)
  })

  it('does not announce a new leaf node to other leaves if it writes only its own map', async () => {
    await create(first, 'orders')
    await grant(first, { pattern: 'till*', map: 'orders', access: 'write' })
    const before = first.roster.revisionForLeaves
    await first.add('pump', OWN)
    assert.equal(first.roster.revisionForLeaves, before)
    await first.add('till', LEAF)
    assert.notEqual(first.roster.revisionForLeaves, before)
  })

  it('announces no invitation to leaves, but its handover and its revocation (A12)', async () => {
    const { roster, admin, peer } = first
    const before = roster.revisionForLeaves
    const ticket = await first.ticket('pump', OWN)
    assert.equal(roster.revisionForLeaves, before)
    await roster.append(admin, { type: 'handover', ticket, peer, epoch: 1 })
    await roster.append(admin, { type: 'revoke', ticket })
    assert.equal(roster.revisionForLeaves, before + 2)
  })

  it('keeps the same state if its records are reordered, or are reissued for a new admin key', () => {
    const stateOf = (roster: Roster) => ({
      ...mapsViewOf(roster),
      leaves: new Set(roster.maps.leafNodes().map((leaf) => ({ ...leaf, joined: false }))),
      access: ['p', 'q', 'r'].map((peer) => roster.maps.accessOf(peer)),
      resyncs: ['a', 'b', 'c'].map((map) => roster.maps.resyncRequestCount(map)),
    })
    const load = (records: Signed[]) => new Roster(first.admin.publicKey, { records, receipts: [] })
    for (let seed = 1; seed <= 200; seed++) {
      const random = new Seeded(seed)
      const records: Signed[] = []
      for (let at = 0; at < 14; at++) {
        const [peer, name] = [random.pick(['p', 'q', 'r']), random.pick(['a', 'b', 'c'])]
        const [pattern, access] = [random.pick(['*', 'a', 'b*']), random.pick(['read', 'write'])]
        const statement = random.pick<object>([
          { type: 'leaf', peer, name },
          { type: 'leaf', peer, name, ownMapBytes: at },
          { type: 'map', map: name, bytesMax: at },
          { type: 'grant', pattern, map: name, access },
          { type: 'grant', pattern, map: name, access },
          { type: 'ungrant', grant: [...load(records).maps.grantRecords.keys()][0] },
          { type: random.pick(['drop', 'resync']), map: name },
          { type: random.pick(['member', 'remove']), peer, name },
        ])
        records.push(unsigned({ ...statement, at }))
      }
      const [roster, shuffled] = [load(records), load(random.some(records, records.length))]
      assert.deepEqual(stateOf(shuffled), stateOf(roster), `seed ${seed}`)
      assert.deepEqual(new Set(shuffled.members()), new Set(roster.members()), `seed ${seed}`)
      const copies = [...roster.maps.statements()].map((one, at) => unsigned({ ...one, at }))
      assert.deepEqual(stateOf(load(copies)), stateOf(roster), `seed ${seed}`)
    }
  })

  it('allows 2,000 named maps in a three-member fleet, and then refuses invitations that would add a map or a member', async () => {
    const pumps = Array.from({ length: 1_999 }, (_, at) => {
      const [peer, name] = [String(at).padEnd(52, 'p'), `pump-${at}`]
      return unsigned({ type: 'leaf', peer, name, ticket: '0'.repeat(16), ownMapBytes: 2 ** 20 })
    })
    for (const name of ['second', 'third']) await first.add(name)
    const records = [...allOf(first), ...pumps]
    first.state.roster = new Roster(first.admin.publicKey, { records, receipts: [] })
    await create(first, 'last')
    await assert.rejects(first.ticket('pump', OWN), /3 members has at most 2000 named maps/)
    await assert.rejects(first.ticket('fourth'), /4 members has at most 1333 named maps/)
    await first.ticket('shop', LEAF)
  })

  it('does not count the own maps of removed leaves towards that limit, also under a new admin key', async () => {
    for (const name of ['second', 'third']) await first.add(name)
    const pumps = Array.from({ length: 2_000 }, (_, at) => {
      const leaf = { peer: String(at).padEnd(52, 'p'), name: `pump-${at}` }
      return [
        unsigned({ type: 'leaf', ...leaf, ownMapBytes: 2 ** 20 }),
        unsigned({ type: 'remove', ...leaf, at }),
      ]
    })
    const load = (records: Signed[]) =>
      new Roster(first.admin.publicKey, { records: [...members, ...records], receipts: [] })
    const members = allOf(first)
    const reissued = [...load(pumps.flat()).maps.statements()].map((one) => unsigned(one))
    for (const records of [pumps.flat(), reissued]) {
      first.state.roster = load(records)
      assert.equal(first.state.roster.maps.sizeLimitsByMap.size, 2_000)
      await first.ticket('pump', OWN)
    }
  })

  it('uses the prefix hearsay2- for join tickets that specify a role, and rejects them with the prefix hearsay1- (L3)', () => {
    const hexes = { id: '01'.repeat(8), secret: '02'.repeat(32), cluster: '03'.repeat(16) }
    const rest = { admin: '04'.repeat(8), peer: first.peer, addresses: ['/ip4/127.0.0.1/tcp/1'] }
    for (const role of ['member', 'leaf'] as const) {
      const text = formatTicket({ ...hexes, ...rest, role })
      assert.deepEqual(parseTicket(text), { ...hexes, ...rest, role })
      assert.throws(() => parseTicket(text.replace('hearsay2-', 'hearsay1-')), /damaged/)
    }
  })
})
