/** Which daemons are missing, from what one daemon remembers, sees and hears. */
import assert from 'node:assert/strict'
import { membersOf, NO_SIGNS, summaryOf } from '../../src/daemon/member-states.ts'
import type { Knowledge, LinkedMember } from '../../src/daemon/member-states.ts'
import type { Member } from '../../src/membership-api.ts'
import type { BookEntry } from '../../src/net/address-book.ts'
import type { Failure } from '../../src/net/contacts.ts'
import { NOW, peer as linkedPeer } from '../support/status-fixture.ts'

const id = (name: string): string => `12D3KooW${'A'.repeat(36)}${name.padStart(8, 'B')}`
const X = id('x')
const Y = id('y')

const memory = (peer: string, name: string, firstSeen = 0, lastSeen = NOW - 60_000) =>
  [peer, { peer, name, firstSeen, lastSeen, dots: 90 }] as const

const failure = (mono: number, changes: Partial<Failure> = {}): Failure => ({
  peer: X,
  kind: 'unreachable',
  reason: 'nobody listens there',
  at: NOW,
  mono,
  ...changes,
})

function look(changes: Partial<Knowledge>): Member[] {
  return membersOf({
    self: { peer: id('self'), name: 'me', release: '1.0.0', addresses: [] },
    dots: 100,
    remembered: new Map([memory(X, 'x')]),
    signs: new Map(),
    linked: new Map(),
    told: new Map(),
    lost: new Set(),
    failures: [],
    book: new Map(),
    allows: () => true,
    ...changes,
  })
}

const stateOfX = (changes: Partial<Knowledge>): string | undefined =>
  look(changes).find(({ peer }) => peer === X)?.state

describe('members of a fleet', () => {
  it('are named with all that is known of them, the missing ones first', () => {
    const [, met] = memory(X, 'x')
    const [gone, there, quiet, strange] = ['gone', 'there', 'quiet', 'strange'].map(id) as [
      string,
      string,
      string,
      string,
    ]
    const address = '/ip4/10.0.0.2/tcp/4001'
    const inBook = (peer: string): [string, BookEntry] => [
      peer,
      { peer, addresses: [address], lastSeen: 7 },
    ]
    const linkTo = (peer: string, name: string, lacks?: number): [string, LinkedMember] => {
      const link = { ...linkedPeer, peer, name, release: '0.3.0' }
      return [peer, lacks === undefined ? link : { ...link, lacks }]
    }
    const found = look({
      remembered: new Map([
        [X, { ...met, release: '0.2.0', configuredAt: [address] }],
        [gone, { peer: gone, name: 'gone', release: '0.1.5', firstSeen: 0, lastSeen: 6 }],
      ]),
      linked: new Map([linkTo(X, 'new name of x', 3), linkTo(there, 'there')]),
      told: new Map([
        [quiet, { name: 'quiet', release: '0.2.5' }],
        [id('self'), { name: 'me' }],
      ]),
      book: new Map([inBook(X), inBook(strange)]),
      signs: new Map([[gone, { ...NO_SIGNS, linked: 50 }]]),
    })
    assert.deepEqual(found, [
      { peer: gone, name: 'gone', release: '0.1.5', addresses: [], state: 'away', lastSeen: 6 },
      { peer: strange, addresses: [address], state: 'known', lastSeen: 7 },
      { peer: id('self'), name: 'me', release: '1.0.0', addresses: [], state: 'self', behind: 0 },
      {
        peer: X,
        name: 'new name of x',
        release: '0.3.0',
        addresses: [address],
        configuredAt: [address],
        state: 'linked',
        behind: 3,
      },
      { peer: quiet, name: 'quiet', release: '0.2.5', addresses: [], state: 'known' },
      {
        peer: there,
        name: 'there',
        release: '0.3.0',
        addresses: [linkedPeer.address],
        state: 'linked',
      },
    ])
  })

  const lost = new Map([[X, { ...NO_SIGNS, linked: 50 }]])
  const toldBefore = new Map([[X, { ...NO_SIGNS, told: 50 }]])

  it('is not missing only because it is not linked here', () => {
    assert.equal(stateOfX({}), 'known')
    assert.equal(stateOfX({ told: new Map([[X, {}]]), failures: [failure(99)] }), 'known')
    assert.equal(stateOfX({ signs: toldBefore }), 'known')
    assert.equal(stateOfX({ signs: lost, failures: [failure(51, { kind: 'parted' })] }), 'known')
  })

  it('is away after its link was lost or it did not answer, if no other daemon reports it', () => {
    assert.equal(stateOfX({ signs: lost }), 'away')
    assert.equal(stateOfX({ failures: [failure(1)] }), 'away')
    assert.equal(stateOfX({ signs: toldBefore, failures: [failure(51)] }), 'away')
    assert.equal(stateOfX({ signs: toldBefore, failures: [failure(49)] }), 'known')
    const [away] = look({ signs: lost, failures: [failure(51)] })
    assert.deepEqual(
      [away?.name, away?.behind, away?.lastSeen, away?.reason],
      ['x', 10, NOW - 60_000, 'nobody listens there'],
    )
  })

  it('is away if a linked daemon has lost it, and none is linked with it', () => {
    const elsewhere = { lost: new Set([X]) }
    const parted = [failure(51, { kind: 'parted' })]
    assert.equal(stateOfX(elsewhere), 'away')
    assert.equal(stateOfX({ ...elsewhere, signs: toldBefore }), 'away')
    assert.equal(stateOfX({ ...elsewhere, signs: lost, failures: parted }), 'away')
    assert.equal(stateOfX({ ...elsewhere, told: new Map([[X, {}]]) }), 'known')
  })

  it('is refused for a reason that is named', () => {
    const before = failure(50)
    const refused = failure(51, { kind: 'refused', reason: 'another map' })
    for (const failures of [
      [before, refused],
      [refused, before],
    ]) {
      const [x] = look({ signs: lost, failures })
      assert.deepEqual([x?.name, x?.behind], ['x', 10])
      assert.deepEqual([x?.state, x?.cause, x?.reason], ['refused', 'refused', 'another map'])
    }
    const [away] = look({ signs: lost, failures: [failure(51)] })
    assert.deepEqual([away?.state, away?.cause], ['away', 'unreachable'])
  })

  it('is no member if it is not on the allow list', () => {
    assert.deepEqual(
      look({ signs: lost, allows: () => false }).map(({ state }) => state),
      ['self'],
    )
  })

  it('was replaced if its name returned later with another identity, but not if two always shared it', () => {
    const linked = new Map([[Y, { ...linkedPeer, peer: Y, name: 'x' }]])
    const since = (firstSeen: number) =>
      new Map([memory(X, 'x'), memory(Y, 'x', firstSeen, NOW)] as const)
    const later = look({ signs: lost, linked, remembered: since(NOW - 30_000) })
    assert.deepEqual(
      later.find(({ peer }) => peer === X),
      {
        peer: X,
        name: 'x',
        addresses: [],
        lastSeen: NOW - 60_000,
        behind: 10,
        state: 'replaced',
        replacedBy: Y,
      },
    )
    assert.deepEqual(summaryOf(later, false), { known: 2, missing: 0, named: [] })
    assert.equal(stateOfX({ signs: lost, linked, remembered: since(NOW - 90_000) }), 'away')
  })

  it('was replaced only if it is missing, and by a daemon of its name that is there', () => {
    const replaced = {
      signs: lost,
      remembered: new Map([memory(X, 'x'), memory(Y, 'x', NOW, NOW)]),
    }
    assert.equal(stateOfX(replaced), 'replaced')
    assert.equal(stateOfX({ ...replaced, signs: new Map() }), 'known')
    assert.equal(stateOfX({ ...replaced, told: new Map([[Y, { name: 'y' }]]) }), 'away')
    assert.equal(stateOfX({ ...replaced, lost: new Set([Y]) }), 'away')
  })

  it('is too old for counters if it reports its name and no version', () => {
    const linked = new Map([
      [X, { ...linkedPeer, peer: X, name: 'x' }],
      [Y, { ...linkedPeer, peer: Y, name: 'y', release: '0.2.0' }],
    ])
    const all = look({ linked, remembered: new Map() })
    assert.deepEqual(
      summaryOf(all, true).tooOld?.map(({ name }) => name),
      ['x'],
    )
    assert.equal(summaryOf(all, false).tooOld, undefined)
  })

  it('names a configured address where no daemon ever answered, unless one is known to be there', () => {
    const address = '/dns4/first.example/tcp/4001'
    const { peer: _, ...unknown } = failure(1, { address })
    const none = { remembered: new Map(), failures: [unknown] }
    const why = { reason: unknown.reason, cause: 'unreachable' }
    const [nobody] = look(none)
    assert.deepEqual(nobody, { addresses: [address], state: 'unreached', ...why })
    assert.deepEqual(summaryOf(look(none), false), { known: 2, missing: 1, named: [nobody] })
    const [parted] = look({ ...none, failures: [{ ...unknown, kind: 'parted' }] })
    assert.deepEqual(parted, nobody)
    const [other] = look({ ...none, failures: [{ ...unknown, kind: 'network-key' }] })
    assert.deepEqual([other?.state, other?.cause], ['refused', 'network-key'])
    const [, met] = memory(X, 'x')
    const remembered = new Map([[X, { ...met, configuredAt: [address] }]])
    assert.deepEqual(
      look({ remembered, failures: [unknown] }).map(({ state }) => state),
      ['away', 'self'],
    )
    // It connected to this daemon, which cannot connect to it.
    const inbound = { ...linkedPeer, peer: X, address: '/dns4/first.example/tcp/50123' }
    const linked = new Map([[X, inbound]])
    assert.ok(look({ ...none, linked }).every(({ state }) => state !== 'unreached'))
  })
})
