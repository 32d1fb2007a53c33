/** A ticket of several uses belongs to the fleet (F6). */
import assert from 'node:assert/strict'
import { pino } from 'pino'
import { HANDOVERS_MAX } from '../../../src/roster/records/limits.ts'
import { Refusals } from '../../../src/roster/admin/refusals.ts'
import { signRemoval } from '../../../src/roster/admin/removal.ts'
import { lostChangeViews } from '../../../src/roster/admin/review.ts'
import {
  issueTicket,
  redeemableTickets,
  redeemTicket,
  secretToRedeem,
} from '../../../src/roster/tickets/tickets.ts'
import { Machine, meet } from './machines.ts'

const hostOf = ({ admin }: Machine) => ({
  adminKey: () => Promise.resolve(admin),
  createMap: () => Promise.resolve(),
})
const secretAt = (hub: Machine, ticket: string) =>
  secretToRedeem(hub.state, hub.peer, hostOf(hub), ticket)
const joinAt = (hub: Machine, ticket: string, peer: string) =>
  redeemTicket(hub.state, hub.peer, hostOf(hub), { ticket, peer }, 0)

describe('a ticket of several uses', () => {
  let first: Machine
  let second: Machine
  let ticket: string
  beforeEach(async () => {
    first = await Machine.found()
    ticket = await first.ticket('pump', { leaf: true, uses: 3 })
    second = await first.add('second')
  })

  it('is taken over by an admin machine only when a device has proved its secret', async () => {
    const { size } = second.roster
    assert.equal(await secretAt(second, ticket), first.state.secrets.get(ticket))
    assert.equal(second.roster.size, size)
    await joinAt(second, ticket, 'device1')
    assert.ok(second.roster.mayRedeem(second.peer, ticket))
    assert.ok(second.roster.isOrWasRedeemer(first.peer, ticket))
  })

  it('is the only kind of ticket that another admin machine takes over without a command', async () => {
    const single = await first.ticket('valve', { leaf: true })
    await meet(first, second)
    await assert.rejects(secretAt(second, single), /only first redeems it.*--refused/)
    await assert.rejects(joinAt(second, single, 'device1'), /only first redeems it/)
    assert.equal(second.roster.membershipOf('device1'), 'unlisted')
  })

  it('stays redeemable if its redeemer is removed with --keep-tickets and no handover', async () => {
    const { peer } = first
    const removal = { type: 'remove', peer, name: 'first', at: 0, keepsTicket: true } as const
    await second.roster.append(second.admin, removal)
    assert.equal(redeemableTickets(second.roster, 0).length, 1)
    await joinAt(second, ticket, 'device1')
    assert.ok(!second.roster.isOrWasRedeemer(peer, ticket))
  })

  for (const hasMoved of [false, true]) {
    it(`admits nobody once a machine that ${hasMoved ? 'has redeemed' : 'redeems'} it is removed as stolen`, async () => {
      if (hasMoved) await joinAt(second, ticket, 'device1')
      const target = { member: { peer: first.peer, name: 'first' }, tickets: [] }
      const admin = { peer: second.peer, key: second.admin }
      const removed = await signRemoval(second.state, admin, target, { member: 'first' }, 0)
      assert.equal(removed.ticketsOrphaned, 1)
      await assert.rejects(secretAt(second, ticket))
      await assert.rejects(joinAt(second, ticket, 'device2'))
    })
  }

  it('is handed over only a bounded number of times for a device that has joined already', async () => {
    const bounce = async (): Promise<void> => {
      for (let turn = 0; turn < 2 * HANDOVERS_MAX.atFirst; turn++) {
        await joinAt(turn % 2 === 0 ? second : first, ticket, 'device1')
        await meet(first, second)
      }
    }
    await assert.rejects(bounce(), /moved it too often/)
    await joinAt(second, ticket, 'device2')
    assert.ok(second.roster.mayRedeem(second.peer, ticket))
  })

  it('that was overused during a partition makes both sides list the same surplus devices for removal', async () => {
    await joinAt(first, ticket, 'device9')
    await meet(first, second)
    for (const peer of ['device1', 'device2']) await joinAt(first, ticket, peer)
    for (const peer of ['device3', 'device4']) await joinAt(second, ticket, peer)
    assert.deepEqual(lostChangeViews(first.state), [])
    await meet(first, second)
    const listed = lostChangeViews(first.state)
    assert.deepEqual(
      listed.map(({ peer }) => peer),
      ['device2', 'device4'],
    )
    assert.match(listed[0]!.text, /removal of pump-.*used-up ticket/)
    assert.deepEqual(lostChangeViews(second.state), listed)
  })

  it('appears in the list of refusals with the reason, until a device joins with the ticket', async () => {
    const request = { name: 'valve', leaf: true, uses: 3 }
    const { state, peer, admin: key, roster } = first
    const { ticket: id } = await issueTicket(state, { peer, key }, request, Date.now())
    const refusals = new Refusals(pino({ level: 'silent' }))
    refusals.note(roster, { kind: 'ticket', id, reason: 'no key' })
    assert.deepEqual(refusals.list(roster), [
      { kind: 'ticket', id, name: 'valve', reason: 'no key' },
    ])
    await joinAt(first, id, 'device1')
    assert.deepEqual(refusals.list(roster), [])
  })
})
