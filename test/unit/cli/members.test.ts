/** How the members of a fleet are shown, and named on the command line. */
import assert from 'node:assert/strict'
import { formatMemberTable } from '../../../src/cli/output/member-lines.ts'
import { findPeer } from '../../../src/cli/options/peer-argument.ts'
import type { Member } from '../../../src/api/membership.ts'
import { NOW, tagged } from '../../harness/status-fixture.ts'

const id = (name: string): string => `12D3KooW${'A'.repeat(36)}${name.padStart(8, 'B')}`
const X = id('x')
const Y = id('y')

describe('the CLI', () => {
  const members: Member[] = [
    {
      peer: X,
      name: 'c',
      state: 'away',
      addresses: ['/ip4/10.0.0.3/tcp/1'],
      lastSeen: NOW - 60_000,
      behind: 1204,
      reason: 'no answer',
    },
    {
      peer: id('one'),
      name: 'a',
      state: 'self',
      addresses: [`/ip4/10.0.0.1/tcp/1/p2p/${id('one')}`],
      release: '0.2.0',
      behind: 0,
    },
    { peer: Y, name: 'twin', state: 'linked', addresses: [] },
    { peer: id('two'), name: 'twin', state: 'known', addresses: [] },
  ]

  it('lists members by name, with an id suffix for duplicate names', () => {
    assert.deepEqual(
      formatMemberTable(members, NOW, (_format, text) => text),
      [
        'NAME            STATE                     BEHIND  VERSION  ADDRESS',
        'c               away for 1m               1,204   ?        /ip4/10.0.0.3/tcp/1',
        'a               this daemon               0       0.2.0    /ip4/10.0.0.1/tcp/1',
        'twin …BBBBBBBy  connected                 ?       ?        ?',
        'twin …BBBBBtwo  known, but not connected  ?       ?        ?',
        '',
        '4 daemons, 1 missing',
        '  c: no answer',
      ],
    )
  })

  it('prints missing members in yellow, and does not count replaced members', () => {
    const all: Member[] = [
      { peer: id('a'), name: 'a', state: 'refused', cause: 'network-key', addresses: [] },
      { peer: id('b'), name: 'b', state: 'refused', cause: 'refused', addresses: [] },
      { state: 'unreached', addresses: ['/dns/c'] },
      { peer: X, name: 'old', state: 'replaced', replacedBy: Y, addresses: [] },
      { peer: Y, name: 'new', state: 'linked', release: '0.2.0', addresses: [] },
    ]
    assert.deepEqual(formatMemberTable(all, NOW, tagged), [
      '<dim NAME    STATE              BEHIND  VERSION  ADDRESS>',
      '<yellow a       other network key  ?       ?        ?>',
      '<yellow b       refused            ?       ?        ?>',
      '<yellow /dns/c  never reached      ?       ?        /dns/c>',
      'old     replaced by new    ?       ?        ?',
      'new     connected          ?       0.2.0    ?',
      '',
      '4 daemons, 3 missing',
    ])
    assert.equal(formatMemberTable(all.slice(3), NOW, tagged).at(-1), '1 daemon, none is missing')
  })

  it("lists each member's replication lag, and measures the local daemon against the member furthest ahead", () => {
    const linked = { state: 'linked' as const, addresses: [] }
    const all: Member[] = [
      { name: 'a', state: 'self', addresses: [], behind: 0 },
      { ...linked, name: 'b', behind: 310, behindMs: 42_000, ahead: 2, aheadMs: 100 },
      { ...linked, name: 'c', behind: 1, behindMs: 300, ahead: 70, aheadMs: 9_000 },
    ]
    const lines = formatMemberTable(all, NOW, (_format, text) => text).slice(1, 4)
    assert.deepEqual(
      lines.map((line) => line.split(/ {2,}/)[2]),
      ['70 (9s)', '310 (42s)', '1'],
    )
  })

  it('selects a member by an unambiguous name or id suffix', () => {
    assert.equal(findPeer(members, 'c'), X)
    assert.equal(findPeer(members, 'twin …BBBBBBBy'), Y)
    assert.equal(findPeer(members, 'BBBBBBy'), Y)
    assert.throws(() => findPeer(members, 'twin'), {
      code: 'BAD_ARGUMENT',
      message: /^2 daemons .*linked.*known/,
    })
    assert.throws(() => findPeer(members, 'nobody'), { code: 'UNKNOWN_PEER' })
  })
})
