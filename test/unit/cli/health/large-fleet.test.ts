/** What an operator reads about a fleet of 1,000 members, half of which are missing. */
import assert from 'node:assert/strict'
import type { Member, PeerStatus, Status } from '../../../../src/api/daemon.ts'
import { diagnose } from '../../../../src/cli/health/doctor.ts'
import { formatStatus } from '../../../../src/cli/health/status-text.ts'
import { formatMemberTable } from '../../../../src/cli/output/member-lines.ts'
import type { Style } from '../../../../src/terminal/output.ts'
import { summariseMembers } from '../../../../src/daemon/members/member-states.ts'
import { Metrics } from '../../../../src/daemon/metrics/metrics.ts'
import { differingPeer, HOUR_MS, NOW, peer, status } from '../../../harness/status-fixture.ts'

const plain: Style = (_format, text) => text

function membersOf(size: number): Member[] {
  return Array.from({ length: size }, (_, index): Member => {
    const member = { peer: `id${index}`, name: `m${index}`, addresses: [], release: '1.2.3' }
    if (index >= size / 2) return { ...member, state: 'known' }
    const state = index % 2 === 0 ? 'away' : 'refused'
    return { ...member, state, lastSeen: NOW - HOUR_MS, reason: 'connection refused' }
  })
}

function statusOf(size: number, peerAt: (index: number) => PeerStatus): Status {
  const peers = Array.from({ length: 100 }, (_, index) => ({
    ...peerAt(index),
    peer: `peer${index}`,
    name: `p${index}`,
  }))
  return { ...status, peers, members: summariseMembers(membersOf(size)) }
}

describe('a fleet of 1,000 members', () => {
  const troubled = statusOf(1_000, (index) => ({
    ...differingPeer,
    gossip: false,
    unansweredMs: HOUR_MS,
    differsMs: HOUR_MS,
    clockOffsetMs: HOUR_MS,
    ...(index % 2 === 0 ? { stuckMs: HOUR_MS, behindMs: HOUR_MS, dotsBehind: 7 } : {}),
  }))

  it('has a short status that lists the exceptions first', () => {
    const oneSilent = statusOf(1_000, (index) =>
      index === 77 ? { ...peer, unansweredMs: HOUR_MS } : index < 50 ? differingPeer : peer,
    )
    const lines = formatStatus(oneSilent, NOW, plain).trimEnd().split('\n')
    assert.ok(lines.length <= 40, `${lines.length} lines`)
    assert.match(lines.at(-11)!, /^ {2}p77 +no answer/)
    assert.equal(lines.at(-1), '  and 90 more, of which 49 agree: "hearsay peers"')
  })

  it('gets short findings from the doctor, with the number of missing members', () => {
    const findings = diagnose(troubled, { reach: [], keysNearSiblingLimit: [] }, NOW)
    for (const { text } of findings) assert.ok(text.length <= 800, text)
    assert.match(findings.find(({ check }) => check === 'members')!.text, /500 members are missing/)
  })

  it('has a member list that ends with a summary of the missing ones', () => {
    const lines = formatMemberTable(membersOf(1_000), NOW, plain)
    const summary = lines.slice(lines.indexOf('') + 1)
    assert.deepEqual(summary.slice(0, 2), [
      '1,000 daemons, 500 missing',
      'missing: m0, m1, m2, m3, m4 and 495 more',
    ])
    assert.deepEqual(summary.slice(12), ['  and 490 more reasons: "hearsay members --json"'])
  })

  it('has no more metric series than a fleet of 200', async () => {
    const seriesOf = async (size: number): Promise<number> => {
      const text = await new Metrics().render(statusOf(size, () => peer))
      return text.split('\n').filter((line) => line.startsWith('hearsay_')).length
    }
    assert.equal(await seriesOf(1_000), await seriesOf(200))
  })
})
