import assert from 'node:assert/strict'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { ActorTable, encodeContext, encodeRanges } from '../../../../src/core/dots/codec.ts'
import type { Delta } from '../../../../src/core/map/delta.ts'
import { KIND_EXPIRY_RECORD, KIND_REGISTER, makeItem } from '../../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../../src/core/items/item.ts'
import { encodeKeyState } from '../../../../src/core/anti-entropy/key-state.ts'
import type { LoggedRemoval } from '../../../../src/core/anti-entropy/key-state.ts'
import { packSingleValueKeys } from '../../../../src/core/anti-entropy/pull/single-value-keys.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import type { LinkBodies, LinkType } from '../../../../src/core/wire/link.ts'
import type { DotRange } from '../../../../src/core/dots/codec.ts'
import { hash } from '../../../harness/fleet.ts'
import { summaryOf } from '../../../harness/fleet-text.ts'
import { WritingLeafFixture, MAP_BYTES } from '../../../harness/writing-leaf.ts'
import { ExpiryFixture } from '../expiry/world.ts'

const MINUTE_MS = 60_000

const actorOf = (n: number): string => toBinaryString(hash(fromBinaryString(String(n))))

function itemOf(dot: Dot, key: string, value: Uint8Array, kind = KIND_REGISTER): Item {
  return makeItem(kind, { ...dot, key, value, ms: 1, tick: 0, expiry: 0 }, hash)
}

function deltaOf(dot: Dot, item?: Item, supersedes: Dot[] = []): Delta {
  const write = { first: dot.counter, last: dot.counter }
  return { dot, item, supersedes, announcedBytes: 0, write }
}

function sent<T extends LinkType>(
  { effects }: WritingLeafFixture,
  to: string,
  type: T,
): LinkBodies[T][] {
  return effects.flatMap((effect) => {
    const message = effect.type === 'send' && effect.peer === to && decodeLinkMessage(effect.bytes)
    const isWanted = typeof message === 'object' && message.type === type
    return isWanted ? [message.body as LinkBodies[T]] : []
  })
}

/** Makes the member pull these ranges from the leaf. Returns what sends a chunk. */
function offer(
  world: WritingLeafFixture,
  ranges: readonly DotRange[],
): (ranges: readonly DotRange[], items?: Item[], logged?: LoggedRemoval[]) => void {
  const { fleet, member, leaf } = world
  fleet.stop(leaf)
  fleet.repair(member, leaf)
  const digest = sent(world, leaf.id, 'digestAsk').at(-1)!
  const { session } = digest
  world.say('digestAnswer', { ...digest, dots: digest.dots + 1 })
  const context = new Map(ranges.map(({ actor, from, to }) => [actor, [from, to]]))
  world.say('pullOpen', { session, keyContexts: [], context: encodeContext(context) })
  return (some, items = [], logged = []) => {
    const table = new ActorTable()
    const keys = items.map((item) =>
      encodeKeyState({ key: item.key, held: [item], items: [item] }, table),
    )
    if (logged.length > 0)
      keys.push(encodeKeyState({ key: 'k', held: [], items: [], logged }, table))
    const parts = { ranges: encodeRanges(some, table), keys, ...packSingleValueKeys([], table) }
    world.say('chunk', { session, keyContexts: [], ...parts, actors: table.actors })
  }
}

describe('a reconnecting leaf node', () => {
  it('can upload a completely full map without being disconnected, and can then delete keys (N4)', () => {
    const world = new WritingLeafFixture()
    const { fleet, member, leaf } = world
    fleet.move(leaf, undefined)
    for (let from = 0; leaf.live.replica.memory.writesRefused === 0; from += 100) {
      const keys = Array.from({ length: 100 }, (_, n) => `k${from + n}`)
      fleet.write(
        leaf,
        keys.map((key) => ({ op: 'put', key, value: new Uint8Array(1) })),
      )
      fleet.pass(10)
    }
    const { size } = leaf.live.replica
    fleet.move(leaf, member)
    assert.ok(fleet.until(() => member.live.replica.size === size, 10_000))
    fleet.write(leaf, [{ op: 'delete', key: 'k0' }])
    fleet.pass(200)
    assert.equal(member.live.replica.size, size - 1)
    assert.deepEqual(world.disconnected(), [])
  })
})

describe('a misbehaving leaf node with write access (N4)', () => {
  it('cannot make the daemon of a member exit', () => {
    const world = new WritingLeafFixture()
    world.say('refused', { code: 'DUPLICATE_IDENTITY', message: 'x'.repeat(100_000), retryMs: 0 })
    assert.deepEqual(world.disconnected(), [world.leaf.id])
    assert.ok(JSON.stringify(world.effects.at(-1)).length < 2_000)
  })

  it('cannot grow the causal context without bound by gossip, nor flood the log', () => {
    const world = new WritingLeafFixture()
    for (let payload = 0; payload < 40; payload++) {
      const gone = Array.from({ length: 250 }, (_, n) => ({
        actor: actorOf(250 * payload + n),
        counter: 2,
      }))
      const dot = { actor: actorOf(-1), counter: payload + 1 }
      world.gossip([{ dot, supersedes: gone, announcedBytes: 0 }])
      world.fleet.pass(10)
    }
    const { actors, bytes } = world.member.live.replica.context
    assert.ok(actors > 5_000 && actors < 8_000 && bytes <= MAP_BYTES, `${actors} actors`)
    const warnings = world.effects.filter((one) => one.type === 'log' && one.level === 'warn')
    assert.ok(warnings.length > 0 && warnings.length <= 10, `${warnings.length} warnings`)
  })

  it('cannot pile up dead dots with many gaps in a pull that never ends', () => {
    const world = new WritingLeafFixture()
    const actor = actorOf(1)
    const chunk = offer(world, [{ actor, from: 1, to: 1_000_000 }])
    for (let at = 1; at < 200_000; at += 8_000) {
      chunk(Array.from({ length: 4_000 }, (_, n) => ({ actor, from: at + 2 * n, to: at + 2 * n })))
      world.fleet.pass(10)
    }
    const { replica, links } = world.member.live
    assert.deepEqual(replica.context.get(actor), [])
    assert.equal(
      links.peers.get(world.leaf.id)?.lastReceipt?.reason,
      'it brings more than the map can hold',
    )
  })

  it('cannot grow the causal context without bound by logged deletes with many gaps', () => {
    const world = new WritingLeafFixture()
    const actor = actorOf(1)
    const chunk = offer(world, [{ actor, from: 1, to: 1_000_000 }])
    for (let at = 1; at < 400_000; at += 8_000) {
      const logged = Array.from({ length: 2_000 }, (_, n) => ({
        removed: { actor, counter: at + 4 * n },
        mutation: { actor, counter: at + 4 * n + 2 },
      }))
      chunk([], [], logged)
      world.fleet.pass(10)
    }
    const { bytes } = world.member.live.replica.context
    assert.ok(bytes > 0.1 * MAP_BYTES && bytes <= MAP_BYTES, `${bytes} bytes`)
  })

  for (const [what, kind] of [
    ['TTL metadata', KIND_EXPIRY_RECORD],
    ['writes that list the same superseded dot many times', KIND_REGISTER],
  ] as const) {
    it(`cannot overfill its map with ${what}`, () => {
      const world = new WritingLeafFixture()
      const actor = actorOf(1)
      for (let counter = 1; counter < 200; counter += 2) {
        const [small, large] = [
          { actor, counter },
          { actor, counter: counter + 1 },
        ]
        const gone = Array.from({ length: 250 }, () => small)
        world.gossip([
          deltaOf(small, itemOf(small, `s${counter}`, new Uint8Array(1), KIND_EXPIRY_RECORD)),
          deltaOf(large, itemOf(large, `l${counter}`, new Uint8Array(50_000), kind), gone),
        ])
        world.fleet.pass(10)
      }
      const { bytes } = world.member.live.replica
      assert.ok(bytes > MAP_BYTES && bytes < 2.1 * MAP_BYTES, `${bytes} bytes`)
    })
  }

  it('cannot overfill its map or flood the conflict log by sending different values under the same dot', () => {
    const world = new WritingLeafFixture()
    const dots = Array.from({ length: 200 }, (_, n) => ({ actor: actorOf(1), counter: n + 1 }))
    world.gossip(dots.map((dot) => deltaOf(dot, itemOf(dot, `k${dot.counter}`, new Uint8Array(1)))))
    world.fleet.pass(100)
    for (let from = 0; from < dots.length; from += 40) {
      const chunk = offer(world, [])
      for (const dot of dots.slice(from, from + 40)) {
        chunk([], [itemOf(dot, `k${dot.counter}`, new Uint8Array(100_000))])
        world.fleet.pass(10)
      }
    }
    const { bytes } = world.member.live.replica
    assert.ok(bytes > MAP_BYTES && bytes < 2.1 * MAP_BYTES, `${bytes} bytes`)
    const twins = world.effects.filter((one) => one.type === 'twin' && one.peer === world.leaf.id)
    assert.ok(twins.length > 0 && twins.length <= 11, `${twins.length} conflicts`)
  })

  it('is disconnected if it sends faster than the disk can commit', () => {
    const world = new WritingLeafFixture()
    for (let forcedAt = 1; forcedAt < 20_000; forcedAt++) world.say('roundHistory', { forcedAt })
    assert.deepEqual(world.disconnected(), [world.leaf.id])
  })

  it("has its gossip dropped once it exceeds its share of the receiver's queues", () => {
    const world = new WritingLeafFixture()
    const announced = (n: number): Delta => ({
      ...deltaOf({ actor: actorOf(n), counter: 1 }),
      announcedBytes: 9,
    })
    const dropped = (): number => world.member.live.counters()['gossipDropped'] ?? 0
    world.gossip(Array.from({ length: 1_000 }, (_, n) => announced(n)))
    assert.ok(dropped() > 500, `${dropped()} dropped from the hold-back queue`)
    world.fleet.pass(1)
    const [before, actor] = [dropped(), actorOf(-1)]
    for (let counter = 1; counter <= 100; counter++)
      world.gossip([
        deltaOf({ actor, counter }, itemOf({ actor, counter }, 'k', new Uint8Array(50_000))),
      ])
    assert.ok(dropped() - before > 70, `${dropped() - before} dropped from the inbox`)
  })

  it('cannot break anti-entropy between members by claiming more than 2^53 writes', () => {
    const world = new WritingLeafFixture()
    const { fleet, member, other } = world
    const to = Number.MAX_SAFE_INTEGER - 1
    const ranges = [1, 2, 3].map((n) => ({ actor: actorOf(n), from: 1, to }))
    world.gossip(ranges.map(({ actor }) => deltaOf({ actor, counter: to })))
    fleet.pass(10)
    offer(world, ranges)(ranges)
    const { session } = sent(world, world.leaf.id, 'pullRequest').at(-1)!
    world.say('pullEnd', { session, complete: false })
    fleet.pass(10)
    assert.ok(member.live.replica.context.dots > Number.MAX_SAFE_INTEGER)
    assert.ok(fleet.until(() => summaryOf(member) === summaryOf(other), 20 * MINUTE_MS))
    assert.ok(!world.disconnected().some((peer) => peer !== world.leaf.id))
  })

  it('cannot start concurrent garbage collection rounds, or forge the write acknowledgements of other daemons', () => {
    const world = new WritingLeafFixture()
    const { fleet, member, other, leaf } = world
    for (let n = 0; n < 100; n++)
      world.say('roundAsk', { round: new Uint8Array(8).fill(n), withinMs: 30_000 })
    fleet.pass(1_000)
    assert.equal(sent(world, other.id, 'roundAsk').length, 1)
    const target = { dots: [{ actor: actorOf(1), counter: 1 }], gone: [] }
    const id = fleet.ask(member, (n) => ({
      type: 'confirm',
      id: n,
      target,
      peers: 2,
      withinMs: 100,
    }))
    for (const peer of [leaf.id, other.id]) world.say('coverAnswer', { id, peer })
    fleet.pass(200)
    const answer = world.effects.find((one) => one.type === 'confirmed')
    assert.deepEqual(answer?.peers, [leaf.id])
  })

  it('cannot use a wrong clock to make the only member distrust the correct time', () => {
    const { fleet, nodes } = new ExpiryFixture(2, { writers: 1 })
    const [member, leaf] = nodes
    leaf.wallAhead = -24 * 60 * MINUTE_MS
    fleet.pass(15 * MINUTE_MS)
    assert.equal(member.live.clock(fleet.now(member)).doubt, false)
    assert.equal(leaf.live.clock(fleet.now(leaf)).doubt, true)
  })

  it('does not delay the graceful shutdown of the member that it is connected to', () => {
    const world = new WritingLeafFixture()
    const { fleet, member, leaf } = world
    fleet.stop(leaf)
    fleet.write(member, [{ op: 'put', key: 'k', value: new Uint8Array(1) }])
    fleet.pass(100)
    fleet.ask(member, (id) => ({ type: 'drain', id, withinMs: 10_000, leaves: false }))
    assert.ok(fleet.until(() => world.effects.some(({ type }) => type === 'drained'), 2_000))
  })
})
