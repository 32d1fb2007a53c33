/** Which peers the dial loop connects to, and how often. Only the answers of the network are simulated. */
import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { AddressBook } from '../../../src/net/address/address-book.ts'
import { ringNeighbours } from '../../../src/net/policy/neighbourhood.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { startMemberDialler } from './member-dialler.ts'
import type { MemberDialler } from './member-dialler.ts'
import { until } from '../../harness/waits.ts'

const MIN_MS = 8
const MAX_MS = 64
const SELF = 'self'
const lines: LogLine[] = []
const log = notingLog(lines)

describe('dial loop', () => {
  let book: AddressBook
  let diallers: MemberDialler[]
  let linked: Set<string>
  /** The monotonic times of the attempts to connect to each peer. */
  let dials: Map<string, number[]>
  /** The peers that answer. */
  let alive: (peer: string) => boolean
  let excluded: Set<string>

  beforeEach(async () => {
    book = await AddressBook.open(undefined, log)
    diallers = []
    linked = new Set()
    dials = new Map()
    excluded = new Set()
    alive = () => true
  })

  afterEach(() => {
    for (const dialler of diallers) dialler.stop()
  })

  function start(bootstrap: string[] = [], tuning: object = {}): MemberDialler {
    const dialler = startMemberDialler(bootstrap, {
      self: SELF,
      dial: async (addresses) => {
        const peer = addresses[0]!.split('/').at(-1)!
        dials.set(peer, [...(dials.get(peer) ?? []), performance.now()])
        if (!alive(peer)) throw new Error('nobody there')
        // Others are dialled in the meantime.
        await setImmediate()
        linked.add(peer)
        return peer
      },
      linked: () => linked,
      isOwn: () => false,
      allows: (peer) => !excluded.has(peer),
      book,
      tuning: {
        ...TUNING_DEFAULTS,
        dialBackoffMinMs: MIN_MS,
        dialBackoffMaxMs: MAX_MS,
        ...tuning,
      },
      log,
    })
    diallers.push(dialler)
    return dialler
  }

  const know = (peer: string): boolean =>
    book.addReportedAddresses(peer, [`/ip4/10.0.0.1/tcp/${dials.size + 1}`])
  const peers = (count: number, from = 0): string[] =>
    Array.from({ length: count }, (_, i) => `peer${i + from}`)
  const times = (peer: string): number[] => dials.get(peer) ?? []

  /** The pauses between the attempts to connect to a peer. */
  function areGrowing(peer: string): void {
    const gaps = times(peer)
      .slice(1)
      .map((at, i) => at - times(peer)[i]!)
    for (const [i, gap] of gaps.entries()) {
      // Half of the delay is random. Timers may fire up to a millisecond early.
      const least = Math.min(MAX_MS, MIN_MS * 2 ** i) / 2 - 1.5
      assert.ok(gap >= least, `pause ${i} was ${gap} ms, at least ${least}`)
    }
  }

  it('backs off from an unresponsive discovered peer, however often it is announced', async () => {
    alive = () => false
    const dialler = start()
    const announcing = setInterval(
      () => dialler.onPeerDiscovered('stranger', ['/ip4/10.0.0.9/tcp/1']),
      1,
    )
    try {
      await until('seven dials', () => times('stranger').length >= 7)
    } finally {
      clearInterval(announcing)
    }
    areGrowing('stranger')
  })

  it('backs off from a peer whose links are short-lived', async () => {
    know('fickle')
    const dialler = start()
    for (let count = 0; count < 7; count++) {
      await until('a link', () => linked.delete('fickle'))
      dialler.linkDown('fickle', false)
    }
    areGrowing('fickle')
  })

  it('rate-limits its warnings about an unresponsive bootstrap address', async () => {
    alive = () => false
    lines.length = 0
    start(['/ip4/10.0.0.1/tcp/9'])
    await until('ten failures', () => times('9').length >= 11)
    const warnings = lines.filter(({ level }) => level === 'warn')
    assert.equal(warnings.length, 2, 'the first failure, and the ninth')
    assert.match(
      JSON.stringify(warnings[0]?.fields),
      /"address":"\/ip4\/10.0.0.1\/tcp\/9","reason"/,
    )
  })

  it('does not dial a discovered peer that is no longer announced', async () => {
    alive = () => false
    const dialler = start()
    dialler.onPeerDiscovered('gone', ['/ip4/10.0.0.9/tcp/1'])
    await until('a dial', () => times('gone').length > 0)
    const now = performance.now.bind(performance)
    try {
      performance.now = () => now() + 3_600_000
      dialler.onPeerDiscovered('here', ['/ip4/10.0.0.8/tcp/1'])
      const before = times('gone').length
      await until('dials of another', () => times('here').length >= 5)
      assert.ok(times('gone').length <= before + 1, 'it is dialled after an hour')
    } finally {
      performance.now = now
    }
  })

  it('tracks a bounded number of discovered peers that never connect, and still dials known members', async () => {
    alive = (peer) => peer === 'member'
    const dialler = start()
    for (const peer of peers(1000)) dialler.onPeerDiscovered(peer, ['/ip4/10.0.0.9/tcp/1'])
    know('member')
    dialler.onAddressesLearned(['member'])
    await until('the member', () => linked.has('member'))
    await until('some strangers', () => dials.size > 10)
    assert.ok(dials.size <= 65, `${dials.size} peers were dialled`)
    assert.equal(book.size, 1)
  })

  it('maintains the target number of links, ring neighbours first', async () => {
    const all = peers(100)
    for (const peer of all) know(peer)
    const dialler = start([], { linksWanted: 10 })
    await until('ten links', () => linked.size >= 10)
    const ring = ringNeighbours(SELF, all)
    await until('the ring', () => [...ring].every((peer) => linked.has(peer)))
    assert.ok(linked.size <= 10 + ring.size, `${linked.size} links, wanted are 10 and the ring`)
    // It has enough connections, and then a peer joins that is next to it on the circle.
    const before = linked.size
    const next = peers(5000, 100).find((peer) => ringNeighbours(SELF, [...all, peer]).has(peer))!
    know(next)
    dialler.onAddressesLearned([next])
    await until('the one next to it', () => linked.has(next))
    assert.equal(linked.size, before + 1)
    // A lost connection is replaced.
    for (const peer of [...linked].slice(0, 5)) {
      linked.delete(peer)
      alive = (other) => other !== peer
      dialler.linkDown(peer, true)
      await until('another in its place', () => linked.size >= 10)
    }
  })

  it('that already has enough links dials a bootstrap address only at the periodic exploration interval', async () => {
    for (const peer of peers(TUNING_DEFAULTS.linksWanted)) linked.add(peer)
    const id = peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString()
    start([`/ip4/10.0.0.1/tcp/1/p2p/${id}`], { exploreIntervalMs: 40 })
    await until('an exploration', () => linked.has(id))
    assert.deepEqual([...dials.keys()], [id])
    dials.clear()
    linked.delete(id)
    start([`/ip4/10.0.0.1/tcp/1/p2p/${id}`], { exploreIntervalMs: 1e9 })
    diallers[0]!.stop()
    await setImmediate()
    assert.deepEqual([...dials.keys()], [])
  })

  it('tries a new address at once, even if the old ones have failed for long', async () => {
    alive = () => false
    know('moved')
    const dialler = start([], { dialBackoffMaxMs: 1e9, dialBackoffMinMs: 1 })
    await until('ten failures', () => times('moved').length >= 10)
    const before = times('moved').length
    // The next attempt would be in half a second at the earliest.
    alive = () => true
    assert.ok(book.addReportedAddresses('moved', ['/ip4/10.0.0.77/tcp/7']))
    dialler.onAddressesLearned(['moved'])
    await until('the link', () => linked.has('moved'))
    assert.equal(times('moved').length, before + 1)
  })

  it('continues when the clock is set back by an hour', async () => {
    alive = () => false
    know('away')
    start()
    await until('a failure', () => times('away').length > 0)
    const clock = Date.now
    const before = times('away').length
    try {
      Date.now = () => clock() - 3_600_000
      await until('five more dials', () => times('away').length >= before + 5)
    } finally {
      Date.now = clock
    }
  })

  it('does not dial a disallowed peer, but dials it as soon as it is allowed', async () => {
    for (const peer of ['in', 'out']) know(peer)
    excluded.add('out')
    const dialler = start([], { dialBackoffMinMs: 4, dialBackoffMaxMs: 1e9 })
    await until('the one that is allowed', () => linked.has('in'))
    assert.deepEqual(times('out'), [])
    excluded.clear()
    dialler.resetBackoff()
    await until('the other', () => linked.has('out'))
  })

  it('pauses dialling a peer for at least the requested time', async () => {
    know('paused')
    const dialler = start()
    const from = performance.now()
    dialler.pause('paused', 4 * MAX_MS)
    await until('the link', () => linked.has('paused'))
    const [first = 0] = times('paused')
    assert.ok(first - from >= 4 * MAX_MS - 1.5, `dialled after ${first - from} ms`)
  })

  it('does not dial a forgotten peer', async () => {
    alive = () => false
    know('gone')
    const dialler = start()
    await until('a dial', () => times('gone').length > 0)
    book.forget('gone')
    const before = times('gone').length
    know('other')
    dialler.onAddressesLearned(['other'])
    await until('dials of another', () => times('other').length >= 5)
    assert.ok(times('gone').length <= before + 1)
  })
})
