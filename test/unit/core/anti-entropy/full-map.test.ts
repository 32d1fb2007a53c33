/** Anti-entropy with a replica whose memory limit is too low for all values of its peer (R19). */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { decodeLinkMessage, encodeLinkMessage } from '../../../../src/core/wire/link.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { HOUR_MS, ExpiryFixture } from '../expiry/world.ts'

const MINUTE_MS = 60_000
const VALUE_BYTES = 10_000
const VALUE = 'v'.repeat(VALUE_BYTES)

function fill(world: ExpiryFixture, node: SimNode, prefix: string, count: number): void {
  for (let n = 0; n < count; n++) world.do(node, `SET ${prefix}${n} ${VALUE}`)
}

/** The bytes and the types of the messages on all links during `run`. */
function traffic({ fleet }: ExpiryFixture, run: () => void): { bytes: number; types: string[] } {
  let bytes = 0
  const types = new Set<string>()
  fleet.observers.push({
    after: (_node, event) => {
      if (event.type !== 'message') return
      bytes += event.bytes.length
      const message = decodeLinkMessage(event.bytes)
      if (typeof message === 'object') types.add(message.type)
    },
  })
  run()
  fleet.observers.pop()
  return { bytes, types: [...types].sort() }
}

/** The second node has room for ten of the first one's forty values, `k0` to `k9`. */
function overfill(world: ExpiryFixture): ExpiryFixture {
  const [large, small] = world.nodes
  world.limit(small, 9.5 * VALUE_BYTES)
  world.fleet.split([small])
  fill(world, large, 'k', 40)
  world.fleet.network.heal()
  world.fleet.pass(5 * MINUTE_MS)
  assert.deepEqual(world.held(), [40, 10])
  return world
}

/** The first node runs commands whose gossip does not reach the second. */
function doApart(world: ExpiryFixture, ...lines: string[]): void {
  world.fleet.split([world.nodes[1]])
  world.do(world.nodes[0], ...lines)
  world.fleet.pass(MINUTE_MS)
  world.fleet.network.heal()
  world.fleet.pass(3 * MINUTE_MS)
}

function assertIdle(world: ExpiryFixture, idle: ExpiryFixture): void {
  const [full, equal] = [world, idle].map((one) => traffic(one, () => one.fleet.pass(HOUR_MS)))
  assert.deepEqual(full!.types, ['digestAnswer', 'digestAsk'])
  assert.ok(full!.bytes < 2 * equal!.bytes, `${full!.bytes} bytes, and ${equal!.bytes} when equal`)
}

const SHAPES = {
  member: (): ExpiryFixture => new ExpiryFixture(2),
  writer: (): ExpiryFixture => new ExpiryFixture(2, { writers: 1 }),
  reader: (): ExpiryFixture => new ExpiryFixture(1, { readers: 1 }),
}

for (const [role, newWorld] of Object.entries(SHAPES)) {
  describe(`a ${role === 'member' ? role : `leaf node (${role === 'reader' ? 'read-only' : 'read-write'})`} at its memory limit`, () => {
    it('causes no idle traffic except digests, and its peer stays fully synced', () => {
      const world = overfill(newWorld())
      world.fleet.pass(10 * MINUTE_MS)
      assertIdle(world, newWorld())
      const states = world.nodes.map((node) => node.live.completeness(world.fleet.now(node)).state)
      assert.deepEqual(states, ['complete', 'complete-as-of'])
    })

    it('still accepts a delete or an overwrite, and fetches only enough values to fill the freed memory', () => {
      const world = overfill(newWorld())
      const [, small] = world.nodes
      const { bytes } = traffic(world, () => doApart(world, 'DEL k0', 'SET k1 short'))
      assert.deepEqual([world.shows(small, 'k0'), world.shows(small, 'k1')], ['', 'short'])
      assert.deepEqual(world.held(), [39, 11])
      assert.ok(bytes < 6 * VALUE_BYTES, `${bytes} bytes`)
    })

    it('converges once its peer deletes the values that did not fit', () => {
      const world = overfill(newWorld())
      doApart(world, ...Array.from({ length: 30 }, (_, n) => `DEL k${10 + n}`))
      world.fleet.agree()
      assert.equal(world.nodes[1].live.replica.memory.isSkippingItems, false)
    })

    it('fetches the skipped values once the limit is raised', () => {
      const world = overfill(newWorld())
      world.fleet.pass(HOUR_MS)
      for (const [room, held] of [
        [0, 11],
        [40 * VALUE_BYTES, 40],
      ] as const) {
        world.limit(world.nodes[1], room + 1_000)
        world.fleet.pass(10 * MINUTE_MS)
        assert.deepEqual(world.held(), [40, held])
      }
    })
  })
}

describe('a map at its memory limit', () => {
  it('causes no idle traffic except digests, even if the peer is full too', () => {
    const world = SHAPES.writer()
    world.fleet.split([world.nodes[1]])
    for (const node of world.nodes) {
      world.limit(node, 20 * VALUE_BYTES)
      fill(world, node, node.id, 15)
    }
    world.fleet.network.heal()
    world.fleet.pass(15 * MINUTE_MS)
    assertIdle(world, SHAPES.writer())
  })

  it('does not refetch the values that did not fit whenever another key is written', () => {
    const world = overfill(new ExpiryFixture(2))
    const [large, small] = world.nodes
    world.do(large, `SET k0 ${VALUE}${VALUE}`)
    world.fleet.pass(MINUTE_MS)
    const before = small.live.replica.memory.itemsLeftOut
    for (let n = 0; n < 20; n++) {
      world.do(large, `SET clock ${n}`)
      world.fleet.pass(MINUTE_MS)
    }
    assert.equal(world.shows(small, 'clock'), '19')
    assert.equal(small.live.replica.memory.itemsLeftOut, before)
  })

  it('applies an overwrite that fits after skipping one that was too large', () => {
    const world = overfill(new ExpiryFixture(2))
    const [large, small] = world.nodes
    world.do(large, `SET k0 ${VALUE}${'v'.repeat(4_000)}`)
    world.do(large, `SET k0 ${'w'.repeat(VALUE_BYTES)}`)
    world.fleet.pass(MINUTE_MS)
    assert.equal(world.shows(small, 'k0')[0], 'w')
  })

  it('applies a missed delete even after the peer has lost its log of recent deletes', () => {
    const world = overfill(new ExpiryFixture(2))
    const [large, small] = world.nodes
    world.fleet.split([small])
    world.do(large, 'DEL k0')
    world.fleet.restartWithoutLogs(large)
    doApart(world)
    assert.deepEqual([world.shows(small, 'k0'), world.held()], ['', [39, 10]])
  })

  it('exchanges only digests while idle, even with a peer of release 0.4.0, which resends skipped values', () => {
    const world = new ExpiryFixture(2)
    world.fleet.observers.push({
      before: (_node, event) => {
        if (event.type !== 'message') return
        const message = decodeLinkMessage(event.bytes)
        if (typeof message !== 'object') return
        const { type, body } = message
        if (type === 'hello')
          event.bytes = encodeLinkMessage(type, { ...body, omitsSkipped: false })
        if (type === 'pullRequest') event.bytes = encodeLinkMessage(type, { ...body, skipped: [] })
      },
    })
    overfill(world).fleet.pass(10 * MINUTE_MS)
    assertIdle(world, new ExpiryFixture(2))
    doApart(world, 'DEL k0')
    assert.equal(world.shows(world.nodes[1], 'k0'), '')
  })
})

describe('a full replica whose last peer is removed', () => {
  it('is not complete while it is full, and waits for no skipped value once it has room', () => {
    const world = overfill(new ExpiryFixture(2))
    const { fleet } = world
    const [large, small] = world.nodes
    const state = (): string => small.live.completeness(fleet.now(small)).state
    fleet.crash(large)
    fleet.pass(MINUTE_MS)
    fleet.roster.remove(large)
    fleet.pass(MINUTE_MS)
    assert.equal(state(), 'complete-as-of')
    world.do(small, 'DEL k0 k1 k2')
    assert.equal(state(), 'complete')
  })
})

describe('a full replica whose peer overwrites keys that it has skipped (R3)', () => {
  /** Each round overwrites a key that the full replica stores, and one that it has skipped. */
  function overwriteInTurn(world: ExpiryFixture, rounds: number): void {
    const [large] = world.nodes
    for (let round = 0; round < rounds; round++) {
      world.do(large, `SET k0 ${VALUE}`, `SET k39 ${VALUE}`)
      world.fleet.pass(2_000)
    }
    world.fleet.pass(MINUTE_MS)
  }

  it('leaves their dots unseen, and closes those gaps when it has room', () => {
    const world = overfill(new ExpiryFixture(2))
    const { replica } = world.nodes[1].live
    const before = replica.context.dots
    overwriteInTurn(world, 20)
    assert.equal(replica.context.dots, before + 20)
    world.limit(world.nodes[1], 100 * VALUE_BYTES)
    assert.ok(world.fleet.until(() => replica.watermarks.isOrderGuaranteed, MINUTE_MS))
    assert.deepEqual([world.held(), replica.context.gapCount], [[40, 40], 0])
  })

  describe('until it has no room for more gaps', () => {
    const SPARE_GAPS = 8
    let world: ExpiryFixture

    beforeEach(() => {
      world = overfill(new ExpiryFixture(2, { sizes: { ...SIZES, spareGaps: SPARE_GAPS } }))
      overwriteInTurn(world, 60)
    })

    function assertGapsAreBounded(itemsMax: number): void {
      const { gapRanges } = world.nodes[1].live.replica.context
      assert.ok(gapRanges >= SPARE_GAPS && gapRanges <= itemsMax + SPARE_GAPS, `${gapRanges} gaps`)
    }

    it('takes no dot whose replacement it lacks', () => {
      const [large, small] = world.nodes
      const { replica } = small.live
      assertGapsAreBounded(replica.size)
      assert.deepEqual(world.fleet.mutations.missingFrom(small, replica), [])
      assert.equal(large.live.replica.size, 40)
    })

    for (const [way, gossipLoss] of [
      ['gossip', 0],
      ['anti-entropy', 1],
    ] as const) {
      it(`still gets deletes by ${way}`, () => {
        const [large, small] = world.nodes
        const { size } = small.live.replica
        world.fleet.faults.gossipLoss = gossipLoss
        for (let round = 0; round < 30; round++)
          world.do(large, `SET k39 ${VALUE}`, `SET brief${round} x`, `DEL brief${round}`)
        world.do(large, `SET k39 ${VALUE}`, 'DEL k1')
        assert.ok(world.fleet.until(() => world.shows(small, 'k1') === '', 10 * MINUTE_MS))
        assertGapsAreBounded(size)
      })
    }

    it('is not sent the values again that it has skipped for their gaps', () => {
      const [large, small] = world.nodes
      world.do(large, `SET k39 ${VALUE}`, `SET k1 ${VALUE}`, `SET k39 ${VALUE}`)
      world.fleet.pass(10 * MINUTE_MS)
      assert.ok(small.live.replica.memory.skipped.has(large.live.replica.siblings('k1')[0]!))
      assertIdle(world, new ExpiryFixture(2))
    })

    it('catches up when the values that did not fit are deleted', () => {
      const [large, small] = world.nodes
      const skipped = Array.from({ length: 32 }, (_, index) => `k${8 + index}`)
      world.do(large, `DEL ${skipped.join(' ')}`)
      const { replica } = small.live
      assert.ok(world.fleet.until(() => replica.watermarks.isOrderGuaranteed, 20 * MINUTE_MS))
      assert.deepEqual([world.held(), replica.context.gapCount], [[8, 8], 0])
    })
  })
})
