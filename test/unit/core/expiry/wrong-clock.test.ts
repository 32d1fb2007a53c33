/** Eviction and purging based on a clock that no peer has confirmed (E19). */
import assert from 'node:assert/strict'
import type { SimNode } from '../../../harness/fleet.ts'
import { HOUR_MS, ExpiryFixture } from './world.ts'

const DAY_S = 86_400
const YEAR_MS = 365 * DAY_S * 1_000
const SETTLE_MS = 15 * 60_000
const VALUE = 'v'.repeat(1_000)
const prefix = 'f'
const ALARMS = ['STORE_ROLLED_BACK', 'ORDER_BROKEN', 'EXTENSION_LOST']

/** Keys that begin with `f` get a fixed TTL. */
function worldOf(nodes: number, hasLeaf: boolean): ExpiryFixture {
  return new ExpiryFixture(nodes, {
    expiry: { fixedPrefixes: ['f'] },
    ...(hasLeaf && { writers: 1 }),
  })
}

function write(world: ExpiryFixture, node: SimNode, start: string, count: number): string[] {
  const keys = Array.from({ length: count }, (_, n) => `${start}${n}`)
  for (const key of keys) world.do(node, `SET ${key} ${VALUE} EX ${7 * DAY_S}`)
  return keys
}

function boot({ fleet }: ExpiryFixture, node: SimNode, aheadMs: number): void {
  fleet.crash(node)
  node.wallAhead = aheadMs
  fleet.restart(node)
}

/** The node boots offline a year ahead, and makes room for new keys by evicting old ones. */
function fillAhead(world: ExpiryFixture, node: SimNode): string[] {
  world.fleet.split([node])
  boot(world, node, YEAR_MS)
  world.limit(node, 0)
  const keys = write(world, node, `${prefix}new`, 10)
  world.fleet.pass(10_000)
  assert.deepEqual(world.refusals(), [])
  assert.notDeepEqual(world.logged('EXPIRED_EVICTED'), [])
  return keys
}

function lacks(world: ExpiryFixture, node: SimNode, keys: string[]): string[] {
  return keys.filter((key) => world.shows(node, key) === '')
}

/** All nodes agree and show the keys, and none has raised an alarm or still tracks a removal. */
function assertHealed(world: ExpiryFixture, keys: string[]): void {
  const { fleet } = world
  fleet.network.heal()
  fleet.pass(SETTLE_MS)
  fleet.agree()
  for (const node of fleet.nodes) {
    const { context, watermarks, tentative } = node.live.replica
    assert.deepEqual(lacks(world, node, keys), [], node.id)
    assert.deepEqual([context.gapCount, watermarks.verdict, tentative.entries.size], [0, 'kept', 0])
  }
  assert.deepEqual(
    ALARMS.flatMap((code) => world.logged(code)),
    [],
  )
}

for (const [role, isLeaf] of [
  ['leaf', true],
  ['member', false],
] as const) {
  describe(`premature key eviction (${role} with a fast clock, fixed TTLs)`, () => {
    it('is undone once the clock is corrected, but deleted keys stay deleted', () => {
      const world = worldOf(2, isLeaf)
      const [hub, device] = world.nodes
      const [first, ...old] = write(world, device, prefix, 30)
      const deleted = [first!, old.pop()!, ...old.splice(14, 1)]
      const fresh = fillAhead(world, device)
      world.do(hub, `DEL ${deleted[0]}`, `DEL ${deleted[1]}`)
      world.do(device, `DEL ${deleted[2]}`)
      boot(world, device, 0)
      assertHealed(world, [...old, ...fresh])
      assert.deepEqual(lacks(world, device, deleted), deleted)
      assert.equal(world.logged('EXPIRY_REVOKED').length, 1)
    })

    it('does not happen to keys whose TTL can be extended', () => {
      const world = worldOf(2, isLeaf)
      const [, device] = world.nodes
      const keys = write(world, device, 'r', 30)
      world.fleet.split([device])
      boot(world, device, YEAR_MS)
      world.limit(device, 0)
      write(world, device, 'new', 1)
      world.fleet.pass(SETTLE_MS)
      assert.deepEqual(world.refusals(), ['MEMORY_FULL'])
      boot(world, device, 0)
      assertHealed(world, keys)
    })

    it('does not spread to a peer, even while the clock is still wrong', () => {
      const world = worldOf(2, isLeaf)
      const [hub, device] = world.nodes
      const keys = [...write(world, device, prefix, 30), ...fillAhead(world, device)]
      world.fleet.network.heal()
      world.fleet.pass(100_000)
      assert.deepEqual(lacks(world, hub, keys), [])
      boot(world, device, 0)
      assertHealed(world, keys)
    })

    it('causes no data loss or write-order violation on a peer', () => {
      const world = worldOf(2, isLeaf)
      const [hub, device] = world.nodes
      const keys = write(world, device, prefix, 30)
      world.fleet.split([device])
      world.fleet.pass(60_000)
      device.wallAhead = YEAR_MS
      world.limit(device, 0)
      keys.push(...write(world, device, `${prefix}new`, 10))
      world.fleet.pass(10_000)
      world.fleet.network.heal()
      world.fleet.pass(100_000)
      assert.ok(device.live.replica.memory.isSkippingItems)
      assert.deepEqual([lacks(world, hub, keys), hub.live.replica.watermarks.verdict], [[], 'kept'])
    })

    it('is undone even if the first peer to reconnect never had the keys', () => {
      const world = worldOf(3, isLeaf)
      const [hub, other, device] = world.nodes
      world.fleet.split([other])
      const keys = [...write(world, device, prefix, 30), ...fillAhead(world, device)]
      boot(world, device, 0)
      world.fleet.network.heal()
      world.fleet.split([hub])
      if (isLeaf) world.fleet.move(device, other)
      world.fleet.pass(60_000)
      assert.equal(world.logged('EXPIRY_REVOKED').length, 1)
      assertHealed(world, keys)
    })

    it('leaves no causal gap, even if no peer can resend the keys', () => {
      const world = worldOf(2, isLeaf)
      const [, device] = world.nodes
      world.fleet.split([device])
      write(world, device, prefix, 30)
      const fresh = fillAhead(world, device)
      boot(world, device, 0)
      assertHealed(world, fresh)
      assert.equal(world.logged('EXPIRY_REVOKED').length, 1)
    })

    it('becomes final if a peer reports the same time', () => {
      const world = worldOf(2, isLeaf)
      const [hub, device] = world.nodes
      write(world, device, prefix, 30)
      const fresh = fillAhead(world, device)
      boot(world, hub, YEAR_MS)
      assertHealed(world, fresh)
      assert.deepEqual([world.held(), world.logged('EXPIRY_REVOKED')], [[10, 10], []])
    })
  })
}

describe('a sole member with a clock one year ahead', () => {
  it('refetches prematurely purged keys from its leaf, and does not purge them again', () => {
    const world = worldOf(2, true)
    const [hub, leaf] = world.nodes
    const keys = write(world, leaf, 'f', 10)
    world.fleet.split([leaf])
    boot(world, hub, YEAR_MS)
    world.fleet.pass(HOUR_MS / 2)
    assert.deepEqual(world.held(), [0, 10])
    world.fleet.network.heal()
    world.fleet.pass(HOUR_MS / 2)
    world.fleet.split([leaf])
    world.fleet.pass(HOUR_MS / 2)
    assert.deepEqual([world.held(), world.logged('EXPIRY_REVOKED').length], [[10, 10], 1])
    hub.clockRight()
    assertHealed(world, keys)
  })

  it('does not evict seemingly expired keys while its leaf reports a different time', () => {
    const world = worldOf(2, true)
    const [hub, leaf] = world.nodes
    const keys = write(world, hub, 'r', 10)
    boot(world, hub, YEAR_MS)
    world.fleet.pass(SETTLE_MS)
    keys.push(...write(world, leaf, 'f', 2))
    world.limit(hub, 0)
    world.do(hub, `SET new ${VALUE}`)
    world.fleet.pass(60_000)
    assert.deepEqual(lacks(world, leaf, keys), [])
  })
})

describe('a member that has revoked an eviction, and has no room for the keys', () => {
  it('is complete as of no time at which they existed', () => {
    const world = worldOf(2, false)
    const { fleet } = world
    const [hub, device] = world.nodes
    const writtenAt = fleet.now(hub).wall
    const old = write(world, device, 'f', 30)
    fleet.pass(2 * 60_000)
    fillAhead(world, device)
    boot(world, device, 0)
    device.live.replica.memory.set({ writes: 1, peers: 1 })
    fleet.network.heal()
    assert.ok(fleet.until(() => world.logged('EXPIRY_REVOKED').length > 0, SETTLE_MS))
    fleet.pass(60_000)
    assert.notDeepEqual(lacks(world, device, old), [])
    const verdict = device.live.completeness(fleet.now(device))
    assert.ok(
      verdict.state === 'complete-as-of' && verdict.asOf < writtenAt,
      JSON.stringify(verdict),
    )
  })
})
