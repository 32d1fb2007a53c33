/** The rules of the roster that need no daemon. F7 and F8 are in `test/integration/roster/`. */
import assert from 'node:assert/strict'
import { HearsayError } from '../../../src/errors.ts'
import { decodeMessage, exchangeRoster } from '../../../src/roster/protocol/exchange.ts'
import { MESSAGE_BYTES_MAX } from '../../../src/roster/records/limits.ts'
import { sign } from '../../../src/roster/records/signed.ts'
import { formatTicket, parseTicket } from '../../../src/roster/tickets/ticket.ts'
import { redeemableTickets, takeOverJoinTickets } from '../../../src/roster/tickets/tickets.ts'
import { peerRemovalConfirmations } from '../../../src/roster/admin/views.ts'
import { mutateText } from '../../tools/fuzz/mutate.ts'
import { Seeded } from '../../harness/seeded.ts'
import { Machine, meet, MemoryChannel } from './machines.ts'

const recordsIn = (messages: Buffer[] = []) => messages.flatMap((one) => decodeMessage(one).records)
const allOf = ({ roster }: Machine) => roster.recordsMissingFrom([]).map(({ signed }) => signed)

describe('the signed membership roster', () => {
  let first: Machine
  beforeEach(async () => (first = await Machine.found()))

  it('keeps a member removed even if another admin concurrently readmits that member (F1)', async () => {
    const [second, x] = [await first.add('second'), await first.add('x')]
    await meet(first, second)
    await first.remove(x)
    await second.redeem(await second.ticket('x'), x)
    await second.add('y')
    await meet(first, second)
    for (const one of [first, second]) assert.deepEqual(one.names(), ['first', 'second', 'y'])
  })

  it('rejects a new member whose record is signed by an ordinary member instead of the admin key (F2)', async () => {
    const [x, next] = [await first.add('x'), await first.outsider()]
    await x.roster.append(x.identity, { type: 'member', peer: next.peer, name: 'next' })
    await assert.rejects(meet(first, x), /a record with a wrong signature/)
    assert.deepEqual(first.names(), ['first', 'x'])
  })

  it('does not admit an unlisted peer, even if that peer has a copy of the roster (F3)', async () => {
    const next = await first.outsider()
    for (const signed of allOf(first)) await next.roster.mergeRecord(signed)
    await meet(first, next)
    assert.equal(first.admits(next), false)
  })

  it('syncs between a member that was offline and a member that joined meanwhile (F4)', async () => {
    const away = await first.add('away')
    const newer = await first.add('newer')
    await away.add('other')
    assert.equal(away.admits(newer), false)
    await meet(away, newer)
    for (const one of [away, newer])
      assert.deepEqual(one.names(), ['away', 'first', 'newer', 'other'])
  })

  it('is not disclosed to an outsider or to a removed member (F4)', async () => {
    const x = await first.add('x')
    await first.remove(x)
    await first.confirm()
    for (const [other, you] of [
      [x, 'removed'],
      [await first.outsider(), 'unlisted'],
    ] as const) {
      const [sent = []] = await meet(first, other)
      for (const { records, receipts } of sent.map(decodeMessage))
        assert.deepEqual([...records, ...receipts], [])
      assert.equal(decodeMessage(sent.at(-1)!).you, you)
    }
  })

  it('aborts a sync with a peer that never stops sending (F4)', async () => {
    const message = {
      admin: first.roster.label,
      origin: first.roster.lineage.origin,
      digests: ['d'.repeat(43), 'd'.repeat(43)],
      you: 'member',
      records: allOf(first),
    }
    let rounds = 0
    const channel = {
      send: () => assert.ok(rounds++ < 10_000, 'the exchange does not end'),
      receive: () => Promise.resolve(Buffer.from(JSON.stringify(message))),
    }
    await assert.rejects(
      exchangeRoster(first.roster, 'anybody', channel),
      /too many roster messages/,
    )
  })

  it('accepts only admin-signed records from fuzzed sync messages (F4)', async () => {
    const away = await first.add('away')
    const newer = await first.add('newer')
    const [, sent = []] = await meet(await first.outsider(), newer)
    const valid = Buffer.from(
      JSON.stringify({ ...decodeMessage(sent[0]!), records: allOf(first).slice(-2) }),
    )
    const random = new Seeded(1)
    for (let run = 0; run < 1_000; run++) {
      const inputs = [mutateText(valid, valid, random), sent[0]!]
      const channel = {
        send: () => undefined,
        receive: () => Promise.resolve(inputs.shift() ?? sent[0]!),
      }
      await exchangeRoster(away.roster, newer.peer, channel).catch((error: unknown) =>
        assert.ok(error instanceof HearsayError),
      )
    }
    const bodies = new Set(allOf(first).map(({ body }) => body))
    assert.ok(allOf(away).every(({ body }) => bodies.has(body)))
  })

  it('rejects a record whose predecessor is missing, so that a peer cannot hide a removal (F5)', async () => {
    const [away, x] = [await first.add('away'), await first.add('x')]
    await meet(first, away)
    await first.remove(x)
    await first.ticket('later')
    await assert.rejects(away.roster.mergeRecord(allOf(first).at(-1)!), /before its predecessors/)
    assert.deepEqual(redeemableTickets(away.roster, 0), [])
  })

  it('lets only the same peer id redeem a single-use join ticket again (F6)', async () => {
    const ticket = await first.ticket('x')
    const x = await first.redeem(ticket, await first.outsider())
    await first.redeem(ticket, x)
    await assert.rejects(first.redeem(ticket, await first.outsider()), /used already/)
    assert.deepEqual(first.names(), ['first', 'x'])
  })

  it('rejects an expired join ticket (F6)', async () => {
    const ticket = await first.ticket('x', { ttlMs: 1_000, uses: 2 })
    await first.redeem(ticket, await first.outsider(), 999)
    await assert.rejects(first.redeem(ticket, await first.outsider(), 1_000), /expired at 1970/)
  })

  it('appends a peer id suffix to the name of a joining daemon if that name is taken (F6)', async () => {
    const tickets = [
      await first.ticket('x'),
      await first.ticket('x'),
      await first.ticket('pump', { uses: 2 }),
    ]
    const ends: string[] = []
    for (const ticket of [...tickets, tickets[2]!]) {
      ends.push((await first.redeem(ticket, await first.outsider())).peer.slice(-6))
    }
    const names = ['first', 'x', `x-${ends[1]}`, `pump-${ends[2]}`, `pump-${ends[3]}`]
    assert.deepEqual(first.names(), names.sort())
    await assert.rejects(first.add('x'), /is for the member x/)
  })

  it('does not let a removed machine reuse its join ticket, under any peer id (F6)', async () => {
    const ticket = await first.ticket('pump', { uses: 5 })
    const x = await first.redeem(ticket, await first.outsider())
    await first.remove(x)
    await assert.rejects(first.redeem(ticket, x), /removed from the fleet/)
    await assert.rejects(first.redeem(ticket, await first.outsider()), /revoked/)
  })

  it('revokes the join ticket of a member if only one of two concurrent removals uses --keep-tickets (F6)', async () => {
    const ticket = await first.ticket('pump', { uses: 5 })
    const x = await first.redeem(ticket, await first.outsider())
    const second = await first.add('second')
    const removal = { type: 'remove', peer: x.peer, name: 'x', at: 0, keepsTicket: true } as const
    await first.roster.append(first.admin, removal)
    await first.redeem(ticket, await first.outsider())
    await second.remove(x)
    await meet(first, second)
    for (const { roster } of [first, second]) assert.deepEqual(redeemableTickets(roster, 0), [])
  })

  it('makes exactly one member responsible for a join ticket, even if two members claim the ticket concurrently (F6)', async () => {
    const ticket = await first.ticket('pump', { uses: 5 })
    const [b, c] = [await first.add('b'), await first.add('c')]
    const redeemers = ({ roster }: Machine) =>
      [first, b, c].filter(({ peer }) => roster.mayRedeem(peer, ticket))
    const take = ({ state, roster, peer, admin }: Machine) =>
      takeOverJoinTickets(state, { peer, key: admin }, redeemableTickets(roster, 0))
    assert.deepEqual(redeemers(c), [first])
    await Promise.all([take(b), take(c)])
    assert.equal(b.state.secrets.get(ticket), first.state.secrets.get(ticket))
    await meet(b, c)
    assert.deepEqual([redeemers(b), redeemers(b).length], [redeemers(c), 1])
    await meet(first, c)
    await take(first)
    await meet(first, b)
    assert.deepEqual(redeemers(b), [first])
  })

  it('lets two members connect by presenting their signed records, even if neither knows the other yet (F9)', async () => {
    const first = await Machine.found()
    const second = await first.add('second')
    const [a, b] = [await first.add('a'), await second.add('b')]
    await meet(a, b)
    assert.deepEqual([a.admits(b), b.admits(a)], [true, true])
  })

  it('believes an unknown peer that it was removed only if that peer proves to be a member', async () => {
    const first = await Machine.found()
    const x = await first.add('x')
    await first.remove(x)
    const later = await first.add('later')
    for (const proof of [later.proof, undefined]) {
      const [ofX, ofLater] = [new MemoryChannel(), new MemoryChannel()]
      ofX.other = ofLater
      ofLater.other = ofX
      const [{ standing, wasRemoved }] = await Promise.all([
        exchangeRoster(x.roster, later.peer, ofX, 0, x.proof),
        exchangeRoster(later.roster, x.peer, ofLater, 0, proof),
      ])
      assert.deepEqual([standing, wasRemoved], ['removed', proof !== undefined])
    }
  })

  it('does not admit a peer that shows the membership record of another peer, or that was removed (F9)', async () => {
    const first = await Machine.found()
    const second = await first.add('second')
    const [x, b] = [await first.add('x'), await second.add('b')]
    const outsider = await first.outsider()
    const [ofOutsider, ofB] = [new MemoryChannel(), new MemoryChannel()]
    Object.assign(ofOutsider, { other: ofB, breaksAfter: 2 })
    ofB.other = ofOutsider
    void exchangeRoster(outsider.roster, b.peer, ofOutsider, 0, x.proof).catch(() => undefined)
    await assert.rejects(exchangeRoster(b.roster, outsider.peer, ofB, 0, b.proof), /another peer/)
    await first.remove(x)
    await meet(first, b)
    await meet(x, b)
    assert.deepEqual([b.admits(x), x.admits(b), outsider.roster.size], [false, false, 0])
  })

  it('stores and forwards unknown record types from a later release', async () => {
    const [x, y] = [await first.add('x'), await first.add('y')]
    const later = await sign(first.admin, 'record', { type: 'group', name: 'grüße', parents: [] })
    await first.roster.mergeRecord(later)
    await meet(first, x)
    await meet(x, y)
    assert.deepEqual(allOf(y).at(-1), later)
  })

  it('counts a member as having seen a removal only if that member signed the acknowledgement', async () => {
    const [b, c, x] = [await first.add('b'), await first.add('c'), await first.add('x')]
    const missing = () =>
      peerRemovalConfirmations(first.roster)
        .missingFor(x.peer)
        .map(({ name }) => name)
    await c.confirm()
    await first.remove(x)
    await first.confirm()
    await meet(first, b)
    await b.confirm()
    await meet(b, c)
    await meet(first, c)
    assert.deepEqual(missing(), ['c'])
    const body = { ...b.roster.removalReceiptOf(b.peer), signed: undefined, peer: c.peer }
    await assert.rejects(
      first.roster.mergeRemovalReceipt(await sign(b.identity, 'receipt', body)),
      /wrong signature/,
    )
    await c.confirm()
    await meet(first, c)
    assert.deepEqual(missing(), [])
  })

  it('syncs one new acknowledgement of member removals without resending those of all other members', async () => {
    const members: Machine[] = []
    for (let i = 0; i < 30; i++) members.push(await first.add(`m${i}`))
    for (const one of members) {
      await one.confirm()
      await meet(first, one)
    }
    await first.confirm()
    const last = members.at(-1)!
    const sent = (await meet(first, last)).flat().flatMap((one) => decodeMessage(one).receipts)
    const alike = members.filter(({ peer }) => peer.at(-1) === first.peer.at(-1))
    assert.equal(sent.length, 1 + 2 * alike.length)
    assert.deepEqual(last.roster.digests().both, first.roster.digests().both)
  })

  it('sends a long history in bounded messages, and later only what is new', async () => {
    const x = await first.add('x')
    for (let i = 0; i < 700; i++) await first.ticket(`t${i}`)
    const [whole = []] = await meet(first, x)
    assert.equal(x.roster.size, first.roster.size)
    assert.ok(whole.length > 3 && whole.every(({ length }) => length <= MESSAGE_BYTES_MAX))
    await first.ticket('one-more')
    assert.ok((await meet(first, x)).flatMap(recordsIn).length <= 3)
    assert.equal((await meet(first, x)).flat().length, 2)
  })

  it('parses a join ticket, also line-wrapped, and detects any changed character', () => {
    const addresses = [
      '/ip4/10.0.0.1/tcp/4001',
      '/ip6/2001:db8::1/tcp/1',
      '/dns/hub.example/tcp/4001',
    ]
    const hexes = {
      id: '01'.repeat(8),
      secret: '02'.repeat(32),
      cluster: '03'.repeat(16),
      admin: '04'.repeat(8),
    }
    const ticket = { ...hexes, peer: first.peer, addresses }
    const text = formatTicket(ticket)
    assert.deepEqual(parseTicket(` ${text.slice(0, 70)}\n${text.slice(70)}\n`), ticket)
    for (let at = 9; at < text.length - 1; at++) {
      const changed = text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1)
      for (const bad of [changed, text.slice(0, at)])
        assert.throws(() => parseTicket(bad), /damaged/)
    }
    assert.throws(() => parseTicket(text.slice(1)), /not a ticket/)
    assert.throws(() => parseTicket(text.replace('hearsay1', 'hearsay3')), /later version/)
  })
})
