/**
 * The member list in simulated fleets. The links of the simulator determine which members must be
 * reachable.
 */
import assert from 'node:assert/strict'
import { MemberList } from '../../../../src/core/members/member-list.ts'
import {
  emptyMemberFields,
  decodeRecord,
  makeRecord,
  MEMBERS_MAX,
} from '../../../../src/core/members/record.ts'
import { decodeLinkMessage, encodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { SimCluster, hash } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'
import { listOptions, MemberLists } from '../../../harness/member-lists.ts'
import { Seeded } from '../../../harness/seeded.ts'

const HOUR_MS = 3_600_000
const chain = (a: SimNode, b: SimNode): boolean => Math.abs(a.index - b.index) === 1
const star = (a: SimNode, b: SimNode): boolean => a.index === 0 || b.index === 0

function begin(options: Partial<FleetOptions> & { nodes: number }, legacy: number[] = []) {
  const lists = new MemberLists(HOUR_MS)
  const fleet: SimCluster = new SimCluster({
    seed: 1,
    trace: false,
    isLegacy: true,
    ...options,
    engine: (node) =>
      legacy.includes(node.index) ? {} : { members: lists.open(node, fleet.now(node)) },
  })
  const sent = { records: 0 }
  fleet.observers.push({
    before: (_node, event) => {
      const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : 'unknown'
      if (typeof message === 'string' || message.type !== 'memberUpdates') return
      sent.records += message.body.updates.length
    },
  })
  fleet.startAll()
  fleet.pass(10_000)
  /** What a shell does: it changes the list, and wakes the engine. */
  const change = (node: SimNode, how: (list: MemberList) => void): void => {
    how(lists.of(node))
    fleet.dispatch(node, { type: 'tick' })
    fleet.pass(10_000)
  }
  const isExact = (): void => assert.equal(lists.difference(fleet), undefined)
  return {
    fleet,
    lists,
    sent,
    change,
    isExact,
    nodes: fleet.nodes as [SimNode, SimNode, SimNode, SimNode],
  }
}

describe('the member list', () => {
  it('lists every member of a chain with its release, and marks those behind a broken link unreachable', () => {
    const { fleet, lists, nodes, isExact } = begin({ nodes: 4, topology: chain })
    const [a, b, c, d] = nodes
    isExact()
    assert.equal(lists.of(a).get(d.id)?.record.release, '1.0.0')
    fleet.partition(b, c)
    fleet.pass(5_000)
    assert.deepEqual(lists.reachableFrom(a), [a.id, b.id])
    isExact()
    fleet.heal()
    fleet.pass(5_000)
    assert.equal(lists.reachableFrom(a).length, 4)
  })

  it('hides a member after `forget` if it has stopped, but not if it is still running', () => {
    const { fleet, lists, nodes } = begin({ nodes: 4, topology: star })
    const [, a, stopped, running] = nodes
    const list = lists.of(a)
    fleet.crash(stopped)
    for (const { id } of [stopped, running]) list.forget(id, fleet.now(a))
    fleet.pass(120_000)
    list.expire(fleet.now(a))
    assert.deepEqual(
      [stopped, running].map(({ id }) => list.get(id)?.isForgotten),
      [true, false],
    )
  })

  it('keeps a member forgotten when a stale link to it is advertised after `forget`', () => {
    const { fleet, lists, nodes } = begin({ nodes: 4, topology: star })
    const [hub, a, flapping] = nodes
    const list = lists.of(a)
    const advertisesLink = (): boolean =>
      lists.of(hub).self.record.links.includes(list.get(flapping.id)!.shortId)
    fleet.crash(flapping)
    fleet.pass(10_000)
    fleet.restart(flapping)
    while (!advertisesLink()) fleet.pass(1)
    fleet.crash(flapping)
    assert.equal(list.get(flapping.id)?.isReachable, false, 'the advertisement is in flight')
    list.forget(flapping.id, fleet.now(a))
    fleet.pass(120_000)
    list.expire(fleet.now(a))
    assert.equal(list.get(flapping.id)?.isForgotten, true)
  })

  it('reports the next outage of a forgotten member that has returned behind a hub', () => {
    const { fleet, lists, nodes } = begin({ nodes: 4, topology: star })
    const [, a, returning] = nodes
    const list = lists.of(a)
    fleet.crash(returning)
    fleet.pass(10_000)
    list.forget(returning.id, fleet.now(a))
    fleet.pass(120_000)
    fleet.restart(returning)
    fleet.pass(10_000)
    fleet.crash(returning)
    fleet.pass(120_000)
    const { isReachable, isForgotten } = list.get(returning.id)!
    assert.deepEqual({ isReachable, isForgotten }, { isReachable: false, isForgotten: false })
  })

  it('converges on all 41 daemons of a star topology, and then causes no more traffic', () => {
    const { fleet, sent, isExact } = begin({ nodes: 41, topology: star })
    isExact()
    sent.records = 0
    fleet.pass(120_000)
    assert.equal(sent.records, 0)
  })

  it('sends nothing when a redundant link goes up and down', () => {
    const ends = (a: SimNode, b: SimNode): boolean => Math.abs(a.index - b.index) === 3
    let isLinkable = false
    const { fleet, sent, nodes } = begin({
      nodes: 4,
      topology: (a, b) => chain(a, b) || (isLinkable && ends(a, b)),
    })
    isLinkable = true
    sent.records = 0
    fleet.connect(nodes[0], nodes[3])
    fleet.pass(5_000)
    fleet.partition(nodes[0], nodes[3])
    fleet.pass(5_000)
    assert.equal(sent.records, 0)
  })

  for (let seed = 1; seed <= 20; seed++) {
    it(`tracks reachability under random crashes, partitions and clock skew (seed ${seed})`, () => {
      const { fleet, isExact } = begin({
        seed,
        nodes: 8,
        topology: seed % 2 === 0 ? chain : () => true,
      })
      const random = new Seeded(seed, 'members')
      for (let round = 0; round < 6; round++) {
        for (let step = 0; step < 12; step++) {
          const [a, b] = random.some(fleet.nodes, 2) as [SimNode, SimNode]
          const kind = random.int(0, 9)
          if (kind < 5) fleet.partition(a, b)
          else if (kind < 7) fleet.connect(a, b)
          else if (a.isOn) fleet.crash(a)
          else {
            a.wallAhead = random.int(-HOUR_MS, HOUR_MS)
            fleet.restart(a)
          }
          fleet.pass(random.int(0, 400))
        }
        fleet.pass(10_000)
        isExact()
      }
    })
  }

  it('propagates the removal of a member, also to daemons that were offline, and undoes it if the member returns', () => {
    const { fleet, lists, nodes, change } = begin({ nodes: 4, topology: chain })
    const [a, b, , d] = nodes
    const isGone = (at: SimNode): unknown => lists.of(at).get(d.id)?.record.isGone
    fleet.crash(a)
    fleet.crash(d)
    fleet.pass(5_000)
    change(b, (list) => list.retire(d.id, fleet.now(b)))
    fleet.restart(a)
    fleet.pass(5_000)
    assert.deepEqual(nodes.slice(0, 3).map(isGone), [true, true, true])
    // Its new version is then lower than that of the record that says it is gone.
    d.wallAhead = -HOUR_MS
    fleet.restart(d)
    fleet.pass(5_000)
    assert.deepEqual(nodes.map(isGone), [false, false, false, false])
    change(a, (list) => list.retire(d.id, fleet.now(a)))
    assert.deepEqual(nodes.map(isGone), [false, false, false, false])
  })

  it('passes the last-seen time of a member to a daemon that joins later', () => {
    const { fleet, lists, nodes } = begin({ nodes: 4 })
    const [a, b, c] = nodes
    fleet.crash(c)
    fleet.pass(5_000)
    fleet.crash(b)
    const { wall } = fleet.now(a)
    fleet.pass(600_000)
    const fresh = new MemberList(listOptions('new'), [], fleet.now(c))
    const entry = lists.of(a).get(b.id)!
    fresh.merge(entry.record, lists.of(a).reportAges(entry, fleet.now(a)), fleet.now(c))
    assert.ok(Math.abs(fresh.get(b.id)!.lastSeen - wall) < 5_000)
  })

  it('lists a member again that it has dropped, although a restarted neighbour has not', () => {
    const { fleet, lists, nodes, isExact } = begin({ nodes: 4, topology: chain })
    const [a, b, c, d] = nodes
    fleet.partition(b, c)
    fleet.partition(c, d)
    fleet.pass(5_000)
    // The downtime of `c` does not count towards the absence of the others.
    fleet.crash(c)
    fleet.pass(2 * HOUR_MS)
    fleet.heal()
    fleet.partition(b, c)
    fleet.restart(c)
    fleet.pass(10_000)
    assert.deepEqual([lists.of(d).get(a.id), lists.of(c).get(a.id)?.isOverdue], [undefined, false])
    fleet.heal()
    fleet.pass(10_000)
    isExact()
  })

  it('lists a member that a neighbour had reported as long dead before its clock was set back', () => {
    const { fleet, lists, nodes, isExact } = begin({ nodes: 4, topology: chain })
    const [a, b, c, d] = nodes
    fleet.partition(b, c)
    fleet.partition(c, d)
    fleet.pass(5_000)
    fleet.crash(c)
    fleet.pass(2 * HOUR_MS)
    fleet.heal()
    fleet.partition(b, c)
    fleet.restart(c)
    fleet.pass(10_000)
    assert.equal(lists.of(d).get(a.id), undefined)
    c.wallAhead = -2 * HOUR_MS
    fleet.network.heal()
    fleet.connect(b, c)
    fleet.pass(10_000)
    isExact()
  })

  it('lists a member that times out while the lists are being compared', () => {
    const { fleet, lists, nodes, isExact } = begin({ nodes: 4, topology: chain })
    const [, b, c, d] = nodes
    fleet.partition(c, d)
    fleet.pass(10_000)
    // `d` sends its digest before `b` times out there, and gets the answer after that.
    fleet.faults.linkDelay = [2_000, 2_000]
    fleet.pass(lists.of(d).get(b.id)!.seenAt + HOUR_MS - 4_000 - fleet.now(d).mono)
    fleet.network.heal()
    fleet.connect(c, d)
    fleet.pass(60_000)
    isExact()
  })

  it('does not re-add an expired member from the stale list of a restarted daemon', () => {
    const { fleet, lists, nodes } = begin({ nodes: 3 })
    const [a, b, c] = nodes
    fleet.crash(c)
    fleet.pass(5_000)
    fleet.crash(b)
    fleet.pass(HOUR_MS - 2_000)
    assert.equal(lists.of(a).get(c.id), undefined)
    fleet.restart(b)
    fleet.pass(5_000)
    assert.deepEqual([lists.of(a).get(c.id), lists.reachableFrom(a)], [undefined, [a.id, b.id]])
  })

  describe('without members.forgetAfter', () => {
    const at = (hours: number) => ({ wall: hours * HOUR_MS, mono: hours * HOUR_MS })
    const listed = (list: MemberList, hours: number): string[] => {
      list.expire(at(hours))
      list.dropOverdue(at(hours))
      return Array.from(list.entries(), ({ record }) => record.peer).slice(1)
    }
    const listOf = (others: Record<string, object>): MemberList => {
      const list = new MemberList(listOptions('a'), [], at(0))
      for (const [peer, fields] of Object.entries(others))
        list.merge(
          makeRecord({ ...emptyMemberFields(peer), ...fields }, hash),
          { knownMs: 0, silentMs: 0 },
          at(0),
        )
      return list
    }

    it('forgets only a member that leaves on every stop, after an hour', () => {
      const list = listOf({ device: {}, pod: { leavesOnStop: true } })
      assert.deepEqual(listed(list, 1), ['device', 'pod'])
      assert.deepEqual([listed(list, 1.1), list.silent()], [['device'], []])
      assert.deepEqual([listed(list, 100_000), list.expected().length], [['device'], 1])
    })

    it('keeps a departure for as long as a member is away that has not heard of it', () => {
      assert.deepEqual(listed(listOf({ left: { isGone: true } }), 400), [])
      assert.deepEqual(listed(listOf({ device: {}, left: { isGone: true } }), 400), [
        'device',
        'left',
      ])
    })
  })

  it('propagates that a member has timed out, and treats the member as active again once a peer has seen it', () => {
    const at = (hours: number) => ({ wall: hours * HOUR_MS, mono: hours * HOUR_MS })
    const open = (peer: string, hours: number) =>
      new MemberList({ ...listOptions(peer, HOUR_MS), keeps: () => true }, [], at(hours))
    const expected = (list: MemberList) => list.expected().map(({ record }) => record.peer)
    const [a, fresh] = [open('a', 0), open('fresh', 2)]
    a.merge(open('b', 0).self.record, { knownMs: 0, silentMs: 0 }, at(0))
    assert.deepEqual([a.expire(at(2)), a.expire(at(2)), expected(a)], [['b'], [], []])
    fresh.merge(a.get('b')!.record, a.reportAges(a.get('b')!, at(2)), at(2))
    assert.deepEqual(expected(fresh), [])
    a.merge(open('b', 3).self.record, { knownMs: 0, silentMs: HOUR_MS / 2 }, at(4))
    assert.deepEqual([a.expire(at(4)), expected(a)], [[], ['b']])
  })

  it('includes a neighbour that keeps no member list', () => {
    const { fleet, lists, nodes } = begin({ nodes: 3, topology: chain }, [2])
    const [a, b, c] = nodes
    assert.equal(lists.reachableFrom(a).length, 3)
    const about = ({ id }: SimNode): unknown[] => {
      const { name, isProxy } = lists.of(a).get(id)!.record
      return [name, isProxy]
    }
    assert.deepEqual(about(c), [c.id, true])
    assert.equal(c.live.counters()['messagesUnknown'], undefined)
    fleet.crash(c)
    fleet.pass(60_000)
    assert.deepEqual(lists.reachableFrom(a), [a.id, b.id])
  })

  it('skips an undecodable record, and forwards unknown fields', () => {
    const { fleet, lists, nodes } = begin({ nodes: 3, topology: chain })
    const [a, b, c] = nodes
    const later = Uint8Array.from([
      ...makeRecord(emptyMemberFields('later'), hash).bytes,
      0xa2,
      6,
      1,
      7,
    ])
    const updates = [Uint8Array.of(0x0a, 0x7f), later].map((record) => ({
      record,
      knownMs: 0,
      silentMs: 0,
    }))
    const bytes = encodeLinkMessage('memberUpdates', { updates, endsSync: false })
    fleet.dispatch(b, { type: 'message', peer: a.id, bytes })
    fleet.pass(1_000)
    assert.deepEqual(lists.of(c).get('later')?.record.bytes, later)
  })

  it('never throws for a damaged record', () => {
    const random = new Seeded(1, 'records')
    const fields = {
      ...emptyMemberFields('peer'),
      name: 'name',
      secrets: ['s'],
      links: ['12345678'],
    }
    const { bytes } = makeRecord(fields, hash)
    const read = Array.from({ length: 2_000 }, () => {
      const damaged = bytes.slice(0, random.int(1, bytes.length))
      damaged[random.int(0, damaged.length - 1)] = random.int(0, 255)
      return decodeRecord(damaged, hash)
    })
    assert.ok(read.includes(undefined))
    assert.ok(read.every((one) => one?.links.every(({ length }) => length === 8) ?? true))
  })

  it('counts the silence of a member from a link that ended before the lists were exchanged', () => {
    const at = (hours: number) => ({ wall: hours * HOUR_MS, mono: hours * HOUR_MS })
    const list = new MemberList(listOptions('a', HOUR_MS), [], at(0))
    list.merge(makeRecord(emptyMemberFields('b'), hash), { knownMs: 0, silentMs: 0 }, at(0))
    list.linked('b')
    list.linkLost('b', at(0.75).mono, at(0.8))
    assert.deepEqual([list.expire(at(1.5)), list.expire(at(2))], [[], ['b']])
  })

  const at = (hours: number) => ({ wall: (1 + hours) * HOUR_MS, mono: hours * HOUR_MS })

  it('does not give up a member whose link is open, although the lists are not exchanged yet', () => {
    const list = new MemberList(listOptions('a', HOUR_MS), [], at(0))
    list.merge(makeRecord(emptyMemberFields('b'), hash), { knownMs: 0, silentMs: 0 }, at(0))
    list.linked('b')
    assert.deepEqual([list.nextTimeoutAt(), list.expire(at(1.1))], [Infinity, []])
    list.linkLost('b', at(1.1).mono, at(1.2))
    assert.deepEqual([list.expire(at(2)), list.expire(at(2.2))], [[], ['b']])
  })

  it("does not give up a linked member for another's report of its silence", () => {
    const list = new MemberList(listOptions('a', HOUR_MS), [], at(0))
    const record = (version: number) => makeRecord({ ...emptyMemberFields('b'), version }, hash)
    list.merge(record(1), { knownMs: 0, silentMs: 0 }, at(0))
    list.linked('b')
    list.merge(record(2), { knownMs: 0, silentMs: 1.5 * HOUR_MS }, at(2))
    assert.equal(list.expected().length, 1)
  })

  it("prefers its own contact with a map's writer to another's report of a longer silence", () => {
    const list = new MemberList(listOptions('a', HOUR_MS), [], at(0))
    list.setMapWriters([{ peer: 'b', name: 'b', isLeaf: false, isGone: false }], at(0))
    list.linked('b')
    list.linkLost('b', at(2).mono, at(2))
    const record = makeRecord({ ...emptyMemberFields('b'), version: 1 }, hash)
    list.merge(record, { knownMs: 0, silentMs: 1.5 * HOUR_MS }, at(2))
    assert.equal(list.expected().length, 1)
  })

  it('remembers only the latest of many members that it has dropped', () => {
    const list = new MemberList(listOptions('me', HOUR_MS), [], at(0))
    const pods = Array.from({ length: 300 }, (_, index) => `pod${index}`)
    for (const [index, pod] of pods.entries()) {
      list.merge(
        makeRecord(emptyMemberFields(pod), hash),
        { knownMs: 0, silentMs: 0 },
        at(2 * index),
      )
      list.expire(at(2 * index + 2))
      list.dropOverdue(at(2 * index + 2))
    }
    const remembered = list.silent().map(({ record }) => record.peer)
    assert.ok(remembered.length > 0 && remembered.length < pods.length)
    assert.deepEqual(remembered, pods.slice(-remembered.length))
  })

  it('admits a new member when thousands of departed ones fill the list', () => {
    const { fleet, lists, nodes, sent, change } = begin({ nodes: 3 })
    const [a, b, c] = nodes
    fleet.crash(c)
    fleet.pass(10_000)
    change(a, (list) => {
      const gone = { knownMs: 0, silentMs: 0 }
      list.retire(c.id, fleet.now(a))
      for (let pod = 0; pod < MEMBERS_MAX + 100; pod++)
        list.merge(
          makeRecord({ ...emptyMemberFields(`pod${pod}`), isGone: true }, hash),
          gone,
          fleet.now(a),
        )
    })
    assert.equal(lists.of(a).get(c.id), undefined)
    fleet.restart(c)
    fleet.pass(60_000)
    for (const node of [a, b, c]) assert.deepEqual(lists.reachableFrom(node), [a.id, b.id, c.id])
    const before = sent.records
    fleet.pass(60_000)
    assert.equal(sent.records, before, 'the full lists exchange no more records')
  })

  it('evicts a removed member when the list is full', () => {
    const now = { wall: HOUR_MS, mono: 0 }
    const list = new MemberList(listOptions('me'), [], now)
    for (let i = 1; i <= MEMBERS_MAX; i++) {
      const record = makeRecord({ ...emptyMemberFields(`p${i}`), isGone: i === 7 }, hash)
      list.merge(record, { knownMs: 0, silentMs: 0 }, now)
    }
    assert.deepEqual([[...list.entries()].length, list.get('p7')], [MEMBERS_MAX, undefined])
  })
})
