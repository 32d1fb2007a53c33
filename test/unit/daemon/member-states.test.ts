/** How the state of each member is derived from the member list and local observations. */
import assert from 'node:assert/strict'
import type { MemberEntry } from '../../../src/core/members/member-entry.ts'
import { emptyMemberFields, makeRecord } from '../../../src/core/members/record.ts'
import type { MemberFields } from '../../../src/core/members/record.ts'
import { buildMemberList, summariseMembers } from '../../../src/daemon/members/member-states.ts'
import type { MemberSources, LinkedMember } from '../../../src/daemon/members/member-states.ts'
import type { Member } from '../../../src/api/membership.ts'
import type { BookEntry } from '../../../src/net/address/address-book.ts'
import type { Failure } from '../../../src/net/dial/dial-failures.ts'
import { quickHash } from '../../harness/quick-hash.ts'
import { NOW, peer as linkedPeer } from '../../harness/status-fixture.ts'

const id = (name: string): string => `12D3KooW${'A'.repeat(36)}${name.padStart(8, 'B')}`
const [X, Y, Z] = [id('x'), id('y'), id('z')]
const ADDRESS = '/ip4/10.0.0.2/tcp/4001'
const MONO = 100_000
const LAST_SEEN = NOW - 60_000

/** Unless told otherwise it has been unreachable since the monotonic time 50. */
function entry(
  peer: string,
  fields: Partial<MemberFields>,
  rest: Partial<MemberEntry> = {},
): MemberEntry {
  const record = makeRecord(
    { ...emptyMemberFields(peer), isProxy: false, hasSetName: true, ...fields },
    quickHash,
  )
  const times = { firstSeen: 0, lastSeen: LAST_SEEN, seenAt: 50, unreachableAt: 50 }
  return {
    record,
    shortId: peer,
    isReachable: false,
    isForgotten: false,
    isOverdue: false,
    ...times,
    ...rest,
  }
}

const x = (rest: Partial<MemberEntry> = {}, fields: Partial<MemberFields> = {}): MemberEntry =>
  entry(X, { name: 'x', ...fields }, rest)
const REACHABLE = { isReachable: true }

const failure = (mono: number, changes: Partial<Failure> = {}): Failure => ({
  peer: X,
  kind: 'unreachable',
  reason: 'nothing listens there',
  at: NOW,
  mono,
  ...changes,
})

const inBook = (peer: string, address = ADDRESS): [string, BookEntry] => [
  peer,
  { peer, addresses: [address], lastSeen: 7 },
]

function look(entries: MemberEntry[], changes: Partial<MemberSources> = {}): Member[] {
  return buildMemberList({
    self: id('self'),
    addresses: [],
    now: { wall: NOW, mono: MONO },
    dots: 100,
    entries: [entry(id('self'), { name: 'me', release: '1.0.0' }, REACHABLE), ...entries],
    notes: new Map([[X, { dots: 90 }]]),
    linked: new Map(),
    failures: [],
    book: new Map(),
    allows: () => true,
    ...changes,
  })
}

const stateOfX = (
  entries: MemberEntry[],
  changes: Partial<MemberSources> = {},
): string | undefined => look(entries, changes).find(({ peer }) => peer === X)?.state

describe('a cluster member', () => {
  it('is listed with all known details, and sorts first if it is missing', () => {
    const [gone, there, far, strange] = [id('gone'), id('there'), id('far'), id('strange')]
    const linkTo = (peer: string, name: string, lacks?: number): [string, LinkedMember] => {
      const link = { ...linkedPeer, peer, name, release: '0.3.0' }
      return [peer, lacks === undefined ? link : { ...link, lag: { behind: lacks } }]
    }
    const entries = [
      x(REACHABLE),
      entry(gone, { name: 'gone', release: '0.1.5' }, { lastSeen: 6 }),
      entry(far, { name: 'far', release: '0.2.5' }, REACHABLE),
    ]
    const found = look(entries, {
      notes: new Map([[X, { configuredAt: [ADDRESS] }]]),
      linked: new Map([linkTo(X, 'new name of x', 3), linkTo(there, 'there')]),
      book: new Map([inBook(X), inBook(strange)]),
    })
    assert.deepEqual(found, [
      { peer: gone, name: 'gone', release: '0.1.5', addresses: [], state: 'away', lastSeen: 6 },
      { peer: strange, addresses: [ADDRESS], state: 'known', lastSeen: 7 },
      { peer: far, name: 'far', release: '0.2.5', addresses: [], state: 'known', lastSeen: NOW },
      { peer: id('self'), name: 'me', release: '1.0.0', addresses: [], state: 'self', behind: 0 },
      {
        peer: X,
        name: 'new name of x',
        release: '0.3.0',
        addresses: [ADDRESS],
        configuredAt: [ADDRESS],
        state: 'linked',
        behind: 3,
      },
      {
        peer: there,
        name: 'there',
        release: '0.3.0',
        addresses: [linkedPeer.address],
        state: 'linked',
      },
    ])
  })

  it('is not reported missing while it is reachable through other members, even if it cannot be dialled', () => {
    assert.equal(stateOfX([x(REACHABLE)], { failures: [failure(99)] }), 'known')
    assert.equal(
      stateOfX([x(REACHABLE)], { failures: [failure(99, { kind: 'refused' })] }),
      'known',
    )
  })

  it('is "away" once it has been unreachable for a grace period', () => {
    assert.equal(
      stateOfX([x({ unreachableAt: MONO - 500 })], { failures: [failure(MONO)] }),
      'known',
    )
    assert.equal(stateOfX([x()]), 'away')
    const [away] = look([x()], { failures: [failure(51)] })
    assert.deepEqual(
      [away?.name, away?.behind, away?.lastSeen, away?.cause, away?.reason],
      ['x', 10, LAST_SEEN, 'unreachable', 'nothing listens there'],
    )
    assert.equal(look([x()], { failures: [failure(49)] })[0]?.reason, undefined)
  })

  it('is "refused", with the reason, after a rejected connection', () => {
    const before = failure(50)
    const refused = failure(51, { kind: 'refused', reason: 'another map' })
    for (const failures of [
      [before, refused],
      [refused, before],
    ]) {
      const [one] = look([x()], { failures })
      assert.deepEqual([one?.state, one?.cause, one?.reason], ['refused', 'refused', 'another map'])
    }
  })

  it('is not listed after being banned, being removed by an operator, or leaving the cluster', () => {
    assert.equal(stateOfX([x()], { allows: () => false }), undefined)
    assert.equal(stateOfX([x({}, { isGone: true })], { book: new Map([inBook(X)]) }), undefined)
    assert.equal(stateOfX([x({ isForgotten: true })]), undefined)
    assert.equal(stateOfX([x(REACHABLE, { isGone: true })]), 'known')
  })

  const successor = (peer: string, rest: Partial<MemberEntry> = {}): MemberEntry =>
    entry(peer, { name: 'x' }, { ...REACHABLE, firstSeen: LAST_SEEN + 1, ...rest })

  it('is "replaced" by a new daemon of the same name, unless their uptimes overlap', () => {
    const later = look([x(), successor(Y)])
    assert.deepEqual(
      later.find(({ peer }) => peer === X),
      {
        peer: X,
        name: 'x',
        addresses: [],
        lastSeen: LAST_SEEN,
        behind: 10,
        state: 'replaced',
        replacedBy: Y,
      },
    )
    assert.deepEqual(summariseMembers(later), { known: 2, missing: 0, named: [] })
    assert.equal(stateOfX([x(), successor(Y, { firstSeen: LAST_SEEN - 1 })]), 'away')
    assert.equal(stateOfX([x(), successor(Y, { isReachable: false })]), 'away')
    assert.equal(stateOfX([x(REACHABLE), successor(Y)]), 'known')
    assert.equal(stateOfX([x({}, { isGone: true, replacedBy: Y })]), 'replaced')
  })

  it('with a non-unique name is "replaced" only by a daemon at the same address', () => {
    const entries = [x(), successor(Y), successor(Z, { firstSeen: 0 })]
    const at = (address: string) => ({ book: new Map([inBook(X), inBook(Y, address)]) })
    assert.equal(stateOfX(entries, at('/ip4/10.0.0.3/tcp/4001')), 'away')
    assert.equal(stateOfX(entries, at(ADDRESS)), 'replaced')
  })

  it('is not shown as "replaced" by a new daemon of the same name if that name was not unique before', () => {
    const third = (lastSeen: number) => entry(Z, { name: 'x', isGone: true }, { lastSeen })
    assert.equal(stateOfX([x({ firstSeen: 10 }), successor(Y), third(11)]), 'away')
    assert.equal(stateOfX([x({ firstSeen: 10 }), successor(Y), third(9)]), 'replaced')
  })

  it('is flagged as too old if its last release is before the previous one', () => {
    const all = look([x({}, { release: '0.8.0' }), entry(Y, { name: 'y', release: '0.10.0' })])
    assert.deepEqual(
      summariseMembers(all).tooOld?.map(({ name }) => name),
      ['x'],
    )
    assert.equal(summariseMembers(all.filter(({ name }) => name !== 'x')).tooOld, undefined)
  })

  it('is "unreached" if its configured address never answered, unless a known member has that address', () => {
    const address = '/dns4/first.example/tcp/4001'
    const { peer: _, ...unknown } = failure(1, { address })
    const none = { failures: [unknown] }
    const why = { reason: unknown.reason, cause: 'unreachable' }
    const [nobody] = look([], none)
    assert.deepEqual(nobody, { addresses: [address], state: 'unreached', ...why })
    assert.deepEqual(summariseMembers(look([], none)), {
      known: 2,
      missing: 1,
      named: [nobody],
    })
    assert.deepEqual(look([], { failures: [{ ...unknown, kind: 'pruned' }] })[0], nobody)
    const [other] = look([], { failures: [{ ...unknown, kind: 'network-key' }] })
    assert.deepEqual([other?.state, other?.cause], ['refused', 'network-key'])
    const metThere = { ...none, notes: new Map([[X, { configuredAt: [address] }]]) }
    const states = (one: MemberEntry): string[] => look([one], metThere).map(({ state }) => state)
    assert.deepEqual(states(x()), ['away', 'self'])
    assert.deepEqual(states(x({}, { isGone: true })), ['self'])
    // It connected to this daemon, which cannot connect to it.
    const inbound = { ...linkedPeer, peer: X, address: '/dns4/first.example/tcp/50123' }
    const linked = new Map([[X, inbound]])
    assert.ok(look([], { ...none, linked }).every(({ state }) => state !== 'unreached'))
  })
})
