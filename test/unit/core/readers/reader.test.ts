/** A reader's own side: L6 to L9. */
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { holdTheSame } from '../../../harness/redis-fleet.ts'
import { loseItems } from '../../../harness/fleet.ts'
import { MINUTE_MS, Shops } from './shops.ts'

const RESYNC = { type: 'resync', withinMs: MINUTE_MS } as const

describe('a read-only replica (reader)', () => {
  it('uses data format 2, and is marked incomplete until it has connected to a member', () => {
    const fleet = new Shops()
    const { shop } = fleet
    fleet.move(shop, undefined)
    fleet.crash(shop)
    fleet.replaceDisk(shop, undefined)
    fleet.restart(shop)
    fleet.dispatch(shop, { type: 'last', isLast: true })
    fleet.dispatch(shop, { type: 'searched' })
    fleet.pass(15 * MINUTE_MS)
    assert.equal(fleet.completeness(shop), 'syncing')
    fleet.move(shop, fleet.hub)
    fleet.pass(1_000)
    assert.equal(fleet.completeness(shop), 'complete')
  })

  it('reports the age of its data while offline, also after a restart', () => {
    const fleet = new Shops()
    const { wall } = fleet.now(fleet.shop)
    fleet.move(fleet.shop, undefined)
    fleet.crash(fleet.shop, fleet.shop.disk.batches)
    fleet.pass(5 * MINUTE_MS)
    fleet.restart(fleet.shop)
    const state = fleet.shop.live.completeness(fleet.now(fleet.shop))
    assert.ok(
      state.state === 'complete-as-of' && state.asOf <= wall && state.asOf > wall - MINUTE_MS,
    )
  })

  it('rejects writes, and has nothing to hand off at shutdown', () => {
    const fleet = new Shops()
    fleet.run(fleet.shop, 'SET k v')
    const [{ outcome } = assert.fail()] = fleet.effectsOf(fleet.shop, 'commanded')
    assert.equal(!outcome.ok && outcome.refusal.code, 'READ_ONLY')
    fleet.move(fleet.shop, undefined)
    const before = fleet.time
    const { result } = fleet.answer(fleet.shop, { type: 'drain', withinMs: 5_000, leaves: false })
    assert.deepEqual([result.outcome, fleet.time], ['stored', before])
  })

  it('never originates a write, even when out of memory or told to reject a mass deletion (L6)', () => {
    const fleet = new Shops()
    const { hub, shop } = fleet
    fleet.run(hub, 'INCRBY n 1', 'DEL n', 'SET fixed v PX 1000')
    fleet.move(shop, undefined)
    fleet.pass(2_000)
    shop.live.replica.memory.set({ writes: 10, peers: 10 })
    fleet.move(shop, fleet.hub)
    fleet.run(hub, 'SET more v')
    fleet.dispatch(shop, { type: 'removals', decision: 'refuse' })
    fleet.pass(MINUTE_MS)
    assert.equal(shop.live.actor, undefined)
  })

  it('lets a client wait for an upstream write, even if gossip loses that write', () => {
    const fleet = new Shops()
    fleet.faults.gossipLoss = 1
    fleet.run(fleet.hub, 'SET k v')
    const target = { dots: [fleet.hub.live.replica.watermarks.lastDot!], gone: [] }
    assert.equal(fleet.answer(fleet.shop, { type: 'await', target, withinMs: 2_000 }).missing, 0)
    assert.equal(fleet.read(fleet.shop, 'k'), 'v')
  })

  it('keeps its newer data when it fails over to a lagging member, and counts as synced once that member catches up', () => {
    const fleet = new Shops()
    const { hub, shop } = fleet
    const other = fleet.nodes[1]!
    fleet.run(hub, 'SET gone v')
    fleet.partition(hub, other)
    fleet.run(hub, 'SET new v', 'DEL gone')
    fleet.move(shop, other)
    fleet.pass(5 * MINUTE_MS)
    assert.deepEqual([fleet.read(shop, 'new'), fleet.read(shop, 'gone')], ['v', 'nil'])
    assert.equal(fleet.read(other, 'new'), 'nil')
    assert.equal(fleet.completeness(shop), 'complete-as-of')
    fleet.connect(hub, other)
    fleet.pass(10 * MINUTE_MS)
    assert.equal(fleet.completeness(shop), 'complete')
    assert.deepEqual(
      fleet.effectsOf(shop, 'log').filter(({ level }) => level === 'error'),
      [],
    )
  })

  describe('handles a deleted TTL record (L7):', () => {
    /** The record is older than most fields, so it is among the first items to go. */
    function expiredWhileOffline(): Shops {
      const fleet = new Shops({ sizes: { ...SIZES, atomic: { items: 1, bytes: 50_000 } } })
      const other = fleet.nodes[1]!
      fleet.run(fleet.hub, 'HSET h a 1')
      fleet.partition(fleet.hub, other)
      fleet.run(fleet.hub, 'PEXPIRE h 20000')
      fleet.pass(1_000)
      fleet.run(other, 'HSET h b 2 c 3 d 4')
      fleet.connect(fleet.hub, other)
      fleet.agree()
      fleet.move(fleet.shop, undefined)
      assert.ok(fleet.until(() => fleet.hub.live.replica.size === 0, 5 * MINUTE_MS))
      return fleet
    }

    it('the expired key never reappears, and the replicas converge', () => {
      for (const logs of ['kept', 'lost']) {
        const fleet = expiredWhileOffline()
        const { hub, shop } = fleet
        if (logs === 'lost') fleet.restartWithoutLogs(hub)
        fleet.observers.push({ after: () => assert.equal(fleet.read(shop, 'h'), 'nil') })
        fleet.move(shop, hub)
        fleet.agree()
        assert.equal(shop.live.actor, undefined)
      }
    })

    it('if the key still exists upstream, the key becomes persistent', () => {
      const fleet = new Shops({ nodes: 1 })
      const { hub, shop } = fleet
      fleet.run(hub, 'HSET h a 1', 'PEXPIRE h 9000000')
      // It is lost in a way that no order explains.
      const { replica } = hub.live
      const record = [...replica.fromDot('', 0)].at(-1)!
      fleet.mutations.lostInMemory([record])
      replica.remove(record)
      replica.settle()
      fleet.agree()
      assert.equal(fleet.view(shop, 'h').deadline, Infinity)
    })
  })

  describe('handles divergence (L8):', () => {
    /** Members have lost a new key, a delete and an overwrite. */
    function restored(): Shops {
      const fleet = new Shops()
      fleet.fill(20)
      const restore = fleet.backUp()
      fleet.run(fleet.hub, 'SET new v', 'DEL k1', 'SET k2 w')
      restore()
      return fleet
    }

    function divergenceOf(fleet: Shops): object | undefined {
      const { divergence } = fleet.shop.live.status(fleet.now(fleet.shop))
      return divergence && { ahead: divergence.changesAhead, missing: divergence.itemsMissing }
    }

    it('both the reader and its upstream report the problem after ten minutes', () => {
      const fleet = restored()
      const ask = { type: 'readersConverged', withinMs: 5_000 } as const
      fleet.pass(5 * MINUTE_MS)
      assert.equal(divergenceOf(fleet), undefined)
      assert.equal(fleet.answer(fleet.hub, ask).result.readers[0]!.standing, 'unsettled')
      fleet.pass(7 * MINUTE_MS)
      assert.deepEqual(divergenceOf(fleet), { ahead: 3, missing: 2 })
      assert.equal(fleet.completeness(fleet.shop), 'complete-as-of')
      assert.equal(fleet.hub.live.readers()[0]!.isDiverged, true)
      assert.equal(fleet.answer(fleet.hub, ask).result.readers[0]!.standing, 'diverged')
      const codes = fleet.effectsOf(fleet.shop, 'log').map(({ fields }) => fields['code'])
      assert.deepEqual(codes.filter(Boolean), ['DIVERGED'])
    })

    it('a resync repairs the reader, and saves the divergent items before dropping them', () => {
      const fleet = restored()
      const { hub, shop } = fleet
      fleet.pass(12 * MINUTE_MS)
      fleet.observers.push({
        before: (_, { type }) => type === 'saved' && assert.equal(fleet.read(shop, 'new'), 'v'),
      })
      const counts = { itemsDropped: 2, itemsReceived: 2, isComplete: true, file: 'dropped' }
      assert.deepEqual(fleet.answer(shop, RESYNC).result, { outcome: 'resynced', ...counts })
      const saved = fleet.effectsOf(shop, 'dropping').flatMap(({ items }) => items)
      assert.deepEqual(
        saved.map(({ key }) => key),
        ['new', 'k2'],
      )
      assert.equal(divergenceOf(fleet), undefined)
      assert.equal(shop.live.replica.watermarks.verdict, 'kept')
      assert.equal(fleet.answer(shop, RESYNC).result.outcome, 'not-needed')
      fleet.crash(shop, shop.disk.batches)
      fleet.restart(shop)
      assert.ok(holdTheSame(shop, hub) && shop.live.lossAt === 0)
    })

    it('a reader that restarts in the middle of a resync has still had its first sync', () => {
      const fleet = restored()
      const { hub, shop } = fleet
      fleet.pass(12 * MINUTE_MS)
      fleet.observers.push({
        before: (_, { type }) => type === 'saved' && fleet.crash(hub, hub.disk.batches),
      })
      fleet.answer(shop, RESYNC)
      fleet.crash(shop, shop.disk.batches)
      fleet.restart(shop)
      assert.equal(fleet.read(shop, 'new'), 'nil')
      assert.equal(fleet.completeness(shop), 'syncing')
      assert.ok(shop.live.hasBeenSynced)
    })

    it('the reader detects lost items, and a resync recovers them', () => {
      const fleet = new Shops()
      fleet.fill(300)
      loseItems(fleet.shop)
      fleet.pass(12 * MINUTE_MS)
      assert.deepEqual(divergenceOf(fleet), { ahead: 0, missing: 300 })
      assert.equal(fleet.hub.live.replica.size, 300)
      assert.equal(fleet.answer(fleet.shop, RESYNC).result.itemsReceived, 300)
    })

    it('a resync drops nothing if it has too little memory for that', () => {
      const fleet = new Shops()
      const { hub, shop } = fleet
      fleet.fill(300)
      for (const node of fleet.peers) fleet.crash(node)
      fleet.replaceDisk(hub, undefined)
      fleet.restart(hub)
      fleet.pass(12 * MINUTE_MS)
      const leave = (heap: number): void =>
        shop.live.replica.memory.requests.setFreeMemoryProbe(() => ({ heap, all: heap }))
      leave(100_000)
      assert.equal(fleet.answer(shop, RESYNC).result.outcome, 'no-memory')
      assert.equal(shop.live.replica.size, 300)
      leave(1_000_000)
      assert.equal(fleet.answer(shop, RESYNC).result.itemsDropped, 300)
    })

    it('a resync fails without a fully synced upstream, or if the divergent data cannot be saved', () => {
      const fleet = restored()
      const { hub, shop } = fleet
      fleet.pass(MINUTE_MS)
      fleet.observers.push({
        after: (node, _, effects) => {
          if (effects.some(({ type }) => type === 'dropping'))
            fleet.schedule(0, () => fleet.dispatch(node, { type: 'saved', file: undefined }))
        },
      })
      assert.equal(fleet.answer(shop, RESYNC).result.outcome, 'not-saved')
      for (const node of fleet.peers) fleet.crash(node)
      fleet.replaceDisk(hub, undefined)
      assert.equal(fleet.answer(shop, RESYNC).result.outcome, 'no-member')
      fleet.options.first = false
      fleet.restart(hub)
      fleet.pass(15 * MINUTE_MS)
      assert.equal(fleet.answer(shop, RESYNC).result.outcome, 'member-incomplete')
      assert.equal(divergenceOf(fleet), undefined)
      assert.equal(shop.live.replica.size, 20)
    })

    it('after a writer is demoted to a reader, a resync drops its unsent writes (L9)', () => {
      const fleet = new Shops({ nodes: 2, writers: 1, readers: 0 })
      const pump = fleet.nodes[1]!
      fleet.run(pump, 'SET sent v', 'INCRBY n 1')
      fleet.move(pump, undefined)
      fleet.run(pump, 'SET unsent v', 'INCRBY n 2', 'DEL sent')
      fleet.crash(pump)
      pump.role = 'reader'
      fleet.roster.recheck(fleet.hub)
      fleet.restart(pump)
      fleet.move(pump, fleet.hub)
      fleet.pass(2_000)
      assert.equal(fleet.answer(pump, RESYNC).result.itemsDropped, 2)
      assert.deepEqual(
        ['sent', 'unsent', 'n'].map((key) => fleet.read(pump, key)),
        ['v', 'nil', '1'],
      )
      assert.ok(holdTheSame(pump, fleet.hub))
    })
  })
})
