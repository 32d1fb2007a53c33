/**
 * Which peers stay connected, in fleets far too large for real sockets. It tests the functions that decide, with a model of
 * what peers know of each other. A round is one minute: every peer tells its neighbours about its other neighbours,
 * connects, and closes connections that it does not need.
 */
import assert from 'node:assert/strict'
import { emptyMemberFields, makeRecord, shortId } from '../../../src/core/members/record.ts'
import { isCutSet } from '../../../src/core/members/spanning-tree.ts'
import { quickHash } from '../../harness/quick-hash.ts'
import { createHash } from 'node:crypto'
import {
  ringNeighbours,
  shuffled,
  selectLinksToPrune,
  selectPeersToDial,
} from '../../../src/net/policy/neighbourhood.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { Seeded } from '../../harness/seeded.ts'

const { linksWanted: WANTED, linksMax: MAX, linkGraceMs: SPARED_MS } = TUNING_DEFAULTS
/** No more than this is few. */
const FEW = 16
const ROUND_MS = 60_000
const LINKS_MIN = 6
/** Connections that were closed in a round because there were too many. */
const CHECKS_PER_ROUND = ROUND_MS / TUNING_DEFAULTS.surplusIntervalMs

function seeded(seed: number): () => number {
  const random = new Seeded(seed)
  return () => random.float()
}

class Model {
  readonly random: () => number
  readonly names: string[]
  readonly alive: Set<string>
  readonly links = new Map<string, Map<string, number>>()
  readonly known = new Map<string, Set<string>>()
  /** Pairs that cannot reach each other. */
  partition = (_a: string, _b: string): boolean => false
  now = 0
  dials = 0

  constructor(count: number, seed: number) {
    this.random = seeded(seed)
    this.names = Array.from({ length: count }, (_, i) => `peer-${i}`)
    this.alive = new Set(this.names)
    for (const name of this.names) {
      this.links.set(name, new Map())
      // Every peer knows only one address at the start.
      this.known.set(name, new Set(name === 'peer-0' ? [] : ['peer-0']))
    }
  }

  linksOf(name: string): string[] {
    return [...this.links.get(name)!.keys()]
  }

  link(a: string, b: string): void {
    this.links.get(a)!.set(b, this.now)
    this.links.get(b)!.set(a, this.now)
    this.known.get(a)!.add(b)
    this.known.get(b)!.add(a)
  }

  unlink(a: string, b: string): void {
    this.links.get(a)!.delete(b)
    this.links.get(b)!.delete(a)
  }

  kill(name: string): void {
    this.alive.delete(name)
    for (const other of this.linksOf(name)) this.unlink(name, other)
  }

  round(): void {
    this.now += ROUND_MS
    const order = shuffled([...this.alive], this.random)
    for (const name of order) {
      for (const to of this.linksOf(name)) {
        for (const other of this.linksOf(name)) if (other !== to) this.known.get(to)!.add(other)
      }
    }
    for (const name of order) this.dial(name)
    for (let look = 0; look < CHECKS_PER_ROUND; look++) for (const name of order) this.giveUp(name)
  }

  dial(name: string): void {
    const reachable = (peer: string): boolean => this.alive.has(peer) && !this.partition(name, peer)
    const unlinked = [...this.known.get(name)!].filter((peer) => !this.links.get(name)!.has(peer))
    const linked = new Set(this.linksOf(name))
    const { hashRingPeers: ring, randomPeers: others } = selectPeersToDial(
      {
        self: name,
        linked,
        likely: unlinked.filter(reachable),
        unlikely: unlinked.filter((peer) => !reachable(peer)),
      },
      this.random,
    )
    const exploring = this.links.get(name)!.size >= WANTED && this.random() < 0.2
    const explored = exploring ? shuffled(unlinked, this.random).slice(0, 1) : []
    for (const peer of [...ring, ...explored]) if (reachable(peer)) this.dialled(name, peer)
    for (const peer of others) {
      if (this.links.get(name)!.size >= WANTED) return
      if (reachable(peer)) this.dialled(name, peer)
    }
  }

  dialled(from: string, to: string): void {
    this.dials++
    this.link(from, to)
  }

  giveUp(name: string): void {
    const views = [...this.links.get(name)!].map(([peer, upAt]) => ({
      peer,
      upAt,
      links: this.links.get(peer)!.size,
    }))
    const bounds = { wanted: WANTED, max: MAX, graceMs: SPARED_MS }
    for (const peer of selectLinksToPrune(name, views, bounds, this.now, this.random))
      this.unlink(name, peer)
  }

  rounds(count: number): void {
    for (let i = 0; i < count; i++) this.round()
  }

  /** The sizes of the islands. */
  islands(): number[] {
    const left = new Set(this.alive)
    const sizes: number[] = []
    for (const start of this.alive) {
      if (!left.delete(start)) continue
      const island = [start]
      for (let at = 0; at < island.length; at++) {
        for (const next of this.linksOf(island[at]!)) if (left.delete(next)) island.push(next)
      }
      sizes.push(island.length)
    }
    return sizes
  }

  degrees(): { min: number; max: number } {
    const degrees = [...this.alive].map((name) => this.links.get(name)!.size)
    return { min: Math.min(...degrees), max: Math.max(...degrees) }
  }
}

describe('the overlay network', () => {
  it('is a full mesh in a small fleet', () => {
    const model = new Model(10, 1)
    model.rounds(3)
    assert.deepEqual(model.degrees(), { min: 9, max: 9 })
  })

  for (const count of [20, 100, 250]) {
    it(`of ${count} peers with one bootstrap address becomes connected, with a bounded degree`, () => {
      const model = new Model(count, count)
      model.rounds(12)
      const { min, max } = model.degrees()
      assert.deepEqual(model.islands(), [count])
      assert.ok(min >= LINKS_MIN, `one has ${min} links`)
      assert.ok(max <= MAX, `one has ${max} links`)
      const before = model.dials
      model.rounds(10)
      const perPeerAndRound = (model.dials - before) / count / 10
      // The cost of exploring and its consequences. A mesh that does not settle connects far more often.
      assert.ok(perPeerAndRound < 0.5, `${perPeerAndRound} dials per peer and round`)
    })

    it(`of ${count} peers stays connected after a third of them, including the bootstrap peer, fail at once`, () => {
      const model = new Model(count, count + 1)
      model.rounds(12)
      for (const name of model.names.slice(0, Math.ceil(count / 3))) model.kill(name)
      model.rounds(5)
      assert.equal(model.islands().length, 1)
      assert.ok(model.degrees().min >= LINKS_MIN)
    })

    it(`of ${count} peers reconnects after a partition heals`, () => {
      const model = new Model(count, count + 2)
      model.rounds(12)
      const half = (name: string): boolean => Number(name.split('-')[1]) < count / 2
      model.partition = (a, b) => half(a) !== half(b)
      for (const name of model.names) {
        for (const other of model.linksOf(name))
          if (model.partition(name, other)) model.unlink(name, other)
      }
      model.rounds(20)
      assert.equal(model.islands().length, 2)
      model.partition = () => false
      model.rounds(10)
      assert.equal(model.islands().length, 1)
    })
  }

  it('stays connected if each peer keeps only the links to its neighbours on the hash ring', () => {
    const model = new Model(60, 3)
    model.rounds(12)
    for (const name of model.names) {
      const ring = ringNeighbours(name, model.names)
      for (const peer of ring) assert.ok(model.links.get(name)!.has(peer), `${name} lacks ${peer}`)
    }
    for (const name of model.names) {
      const ring = ringNeighbours(name, model.names)
      for (const other of model.linksOf(name)) {
        if (!ring.has(other) && !ringNeighbours(other, model.names).has(name)) {
          model.unlink(name, other)
        }
      }
    }
    assert.deepEqual(model.islands(), [60])
  })

  it('picks as ring neighbours the two nearest peers on each side, in hash order', () => {
    const hash = (peer: string): Buffer =>
      createHash('sha256').update(`hearsay ring\0${peer}`).digest()
    const names = Array.from({ length: 12 }, (_, i) => `on the ring ${i}`)
    const circle = names.toSorted((a, b) => hash(a).compare(hash(b)))
    for (const [at, name] of circle.entries()) {
      const next = [-2, -1, 1, 2].map((step) => circle.at((at + step) % circle.length))
      assert.deepEqual(ringNeighbours(name, names), new Set(next))
    }
  })

  it('picks random peers with a list shuffle that can produce every permutation', () => {
    const random = seeded(1)
    const orders = Array.from({ length: 100 }, () => shuffled([1, 2, 3], random).join())
    assert.deepEqual(
      new Set(orders),
      new Set(['1,2,3', '1,3,2', '2,1,3', '2,3,1', '3,1,2', '3,2,1']),
    )
  })

  describe('(pruning of surplus links)', () => {
    const now = 1_000_000
    const bounds = { wanted: WANTED, max: MAX, graceMs: SPARED_MS }
    const view = (i: number, changes = {}) => ({
      peer: `p${i}`,
      upAt: 0,
      links: MAX as number | undefined,
      ...changes,
    })
    const views = (count: number, changes = {}) =>
      Array.from({ length: count }, (_, i) => view(i, changes))
    const idOf = (peer: string): string => shortId(peer, quickHash)
    const given = (links: ReturnType<typeof views>) =>
      selectLinksToPrune('self', links, bounds, now, seeded(1))

    it('closes links only above the maximum, two at a time, and never those to ring neighbours', () => {
      assert.deepEqual(given(views(MAX)), [])
      assert.equal(given(views(MAX + 1)).length, 2)
      const ring = ringNeighbours(
        'self',
        views(MAX + 5).map(({ peer }) => peer),
      )
      for (let seed = 0; seed < 50; seed++) {
        const dropped = selectLinksToPrune('self', views(MAX + 5), bounds, now, seeded(seed))
        assert.equal(dropped.length, 2)
        assert.ok(dropped.every((peer) => !ring.has(peer)))
      }
    })

    it('keeps the only link to a site, and one of its last two', () => {
      const all = views(MAX + 5)
      const ring = ringNeighbours(
        'self',
        all.map(({ peer }) => peer),
      )
      const [only, first, second] = all.map(({ peer }) => peer).filter((peer) => !ring.has(peer))
      const links = all.map((one) => ({
        ...one,
        upAt: [only, first, second].includes(one.peer) ? 0 : now,
      }))
      const member = (peer: string, advertised: string[]) => ({
        record: makeRecord({ ...emptyMemberFields(peer), links: advertised.map(idOf) }, quickHash),
        shortId: idOf(peer),
        isReachable: true,
      })
      const members = [
        member('self', [only!, first!]),
        member(only!, ['behind']),
        member('behind', []),
        member(first!, [second!]),
        member(second!, ['self']),
      ]
      const cutsOff = (peers: readonly string[]): boolean => isCutSet(members, 'self', peers)
      for (let seed = 0; seed < 20; seed++) {
        const dropped = selectLinksToPrune('self', links, bounds, now, seeded(seed), cutsOff)
        assert.ok([first, second].includes(dropped.join()), dropped.join())
      }
    })

    it('closes the links that the member list names last', () => {
      const links = views(MAX + 5).map((one, at) => ({ ...one, isAdvertised: at >= 10 }))
      for (let seed = 0; seed < 20; seed++) {
        const dropped = selectLinksToPrune('self', links, bounds, now, seeded(seed))
        assert.ok(
          dropped.every((peer) => Number(peer.slice(1)) < 10),
          dropped.join(),
        )
      }
      assert.equal(given(views(MAX + 1, { isAdvertised: true })).length, 2)
    })

    it('spares new links, and links to peers of low or unknown degree', () => {
      assert.deepEqual(given(views(MAX + 10, { upAt: now - 1000 })), [])
      assert.deepEqual(given(views(MAX + 10, { links: FEW })), [])
      assert.notDeepEqual(given(views(MAX + 10, { links: FEW + 1 })), [])
      assert.deepEqual(given(views(MAX + 10, { links: undefined })), [])
    })
  })
})
