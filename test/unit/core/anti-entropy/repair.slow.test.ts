/** Repair sessions: interrupted at every message, on maps that change, and in situations that have their own code path. */
import assert from 'node:assert/strict'
import { covers } from '../../../../src/core/dots/intervals.ts'
import { Item, KEY_BYTES_MAX } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { NewItem } from '../../../../src/core/items/item.ts'
import type { Delta } from '../../../../src/core/map/delta.ts'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { binary, SimCluster, hash, SETTINGS } from '../../../harness/fleet.ts'
import { stateOf, summaryOf } from '../../../harness/fleet-text.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { FleetChecks } from '../../../harness/fleet-checks.ts'
import { CHUNK } from '../../../harness/faulty-peer.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { decodeItemHeader } from '../../../../src/core/items/item-header.ts'

function agreed(fleet: SimCluster): boolean {
  const [first, ...others] = fleet.nodes
  return others.every((node) => summaryOf(node) === summaryOf(first!))
}

function agree(fleet: SimCluster, intervals = 4): void {
  fleet.pass(50)
  const done = fleet.until(() => agreed(fleet), intervals * fleet.settings.repair.interval)
  assert.ok(done, `${fleet.nodes.map(stateOf).join('\n--\n')}\n${fleet.history.join('\n')}`)
}

function randomMutation(random: Seeded, keys = 8): LocalMutation {
  const key = binary(`key${random.int(1, keys)}`)
  if (random.chance(0.3)) return { op: 'delete', key }
  return { op: 'put', key, value: random.bytes(random.chance(0.1) ? 30_000 : 3) }
}

/** Two nodes whose maps became different while they were disconnected. */
function apart(seed: number): { fleet: SimCluster; checks: FleetChecks } {
  const fleet = new SimCluster({ seed, nodes: 2 })
  const checks = new FleetChecks(fleet)
  const [a, b] = fleet.nodes
  fleet.startAll()
  const write = (): void => {
    fleet.write(fleet.random.pick(fleet.nodes), [randomMutation(fleet.random)])
    fleet.pass(10)
  }
  for (let i = 0; i < 10; i++) write()
  fleet.partition(a!, b!)
  fleet.pass(5_000)
  for (let i = 0; i < 20; i++) write()
  return { fleet, checks }
}

/** Calls back after every delivered message, with its number. */
function onMessage(fleet: SimCluster, act: (count: number) => void): void {
  let count = 0
  fleet.observers.push({
    after: (_node, event) => {
      if (event.type === 'message') fleet.schedule(0, () => act(++count))
    },
  })
}

function reconnect(fleet: SimCluster): void {
  const [first, ...others] = fleet.nodes
  for (const node of others) fleet.connect(first!, node)
}

function item(fields: Partial<NewItem> & { counter: number }): Delta {
  const defaults = { actor: 'x'.repeat(16), key: 'k', value: new Uint8Array(1) }
  const made = makeRegister({ ...defaults, ms: 1, tick: 0, expiry: 0, ...fields }, hash)
  return { dot: made, item: made, supersedes: [], announcedBytes: 0 }
}

/** As if it had come by gossip from somewhere. It is not checked like data from the network. */
function feed(fleet: SimCluster, node: SimNode, deltas: Delta[]): void {
  fleet.dispatch(node, { type: 'gossip', author: 'nobody', deltas, bytes: 100 })
  fleet.pass(20)
}

describe('repair', () => {
  it('resumes after a disconnect at any message', () => {
    for (let seed = 1; seed <= 2; seed++) {
      for (let last = 1; ; last++) {
        const { fleet, checks } = apart(seed)
        let isPartitioned = false
        onMessage(fleet, (count) => {
          if (count !== last) return
          isPartitioned = true
          fleet.drop(fleet.nodes[0]!, fleet.nodes[1]!)
        })
        reconnect(fleet)
        agree(fleet)
        checks.agreement.settle()
        if (!isPartitioned) break
      }
    }
  })

  it('sends one chunk per event, even when the flow-control window allows many', () => {
    const { fleet, checks } = apart(1)
    const value = new Uint8Array(30_000)
    for (let i = 0; i < 50; i++)
      fleet.write(fleet.nodes[0]!, [{ op: 'put', key: binary(`large ${i}`), value }])
    fleet.pass(50)
    let chunks = 0
    fleet.observers.push({
      after: (_node, event, effects) => {
        const sent = effects.filter((effect) => effect.type === 'send' && effect.bytes[0] === CHUNK)
        assert.ok(sent.length <= 1, `${sent.length} chunks on ${event.type}`)
        chunks += sent.length
      },
    })
    reconnect(fleet)
    agree(fleet)
    checks.agreement.settle()
    assert.ok(chunks > 20, `${chunks} chunks`)
  })

  it('converges despite writes between any two messages', () => {
    for (let seed = 1; seed <= 15; seed++) {
      const { fleet, checks } = apart(seed)
      fleet.faults = { ...fleet.faults, gossipLoss: 0.5, gossipDelay: [0, 300] }
      onMessage(fleet, (count) => {
        if (count > 40) return
        fleet.write(fleet.random.pick(fleet.nodes), [randomMutation(fleet.random)])
      })
      reconnect(fleet)
      fleet.pass(10_000)
      agree(fleet, 8)
      checks.agreement.settle()
    }
  })

  it('never makes a key appear deleted when the key is overwritten during a pull', () => {
    const repair = { ...SETTINGS.repair, windowBytes: 1, pullDelay: 0 }
    const fleet = new SimCluster({ seed: 1, nodes: 2, settings: { ...SETTINGS, repair } })
    const [a, b] = fleet.nodes
    fleet.startAll()
    fleet.partition(a!, b!)
    fleet.pass(4_000)
    const value = new Uint8Array(50_000)
    for (let i = 0; i < 8; i++) fleet.write(a!, [{ op: 'put', key: binary(`key${i}`), value }])
    fleet.pass(100)
    const last = a!.live.replica.siblings(binary('key7'))[0]!
    fleet.faults = { ...fleet.faults, gossipLoss: 1 }
    let replaced = false
    fleet.observers.push({
      after: (node, event) => {
        if (node !== b || event.type !== 'message' || event.bytes[0] !== CHUNK) return
        if (!replaced)
          fleet.schedule(0, () => fleet.write(a!, [{ op: 'put', key: binary('key7') }]))
        replaced = true
      },
      committed: (node) => {
        if (node !== b) return
        const { context } = b.live.replica
        const shown = b.live.replica.siblings(last.key).length
        const isDead = context.covers(last.actor, last.counter)
        assert.ok(shown > 0 || !isDead, 'it knows that the value is gone and shows nothing instead')
      },
    })
    reconnect(fleet)
    agree(fleet)
    assert.ok(replaced)
  })

  it('finds removals that are not in the removal log by range reconciliation', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const checks = new FleetChecks(fleet)
    const [a, b] = fleet.nodes
    fleet.startAll()
    for (let i = 0; i < 200; i++) fleet.write(a!, [{ op: 'put', key: binary(`key${i}`) }])
    agree(fleet)
    fleet.partition(a!, b!)
    fleet.pass(4_000)
    for (let i = 0; i < 10; i++) fleet.write(a!, [{ op: 'delete', key: binary(`key${7 * i}`) }])
    fleet.pass(100)
    fleet.restartWithoutLogs(a!)
    reconnect(fleet)
    agree(fleet)
    checks.agreement.settle()
    assert.equal(b!.live.counters()['repairKeysByRangeStep'], 10)
    assert.equal(b!.live.replica.size, 190)
  })

  it('finds 3,000 scattered removals in one session without the removal log', () => {
    const removalsMax = 10_000
    const repair = { ...SETTINGS.repair, removalsMax }
    const fleet = new SimCluster({ seed: 1, nodes: 2, settings: { ...SETTINGS, repair } })
    const [a, b] = fleet.nodes
    fleet.startAll()
    const count = 48_000
    const keys = Array.from({ length: count }, (_, i) => binary(`key${i}`))
    fleet.write(
      a!,
      keys.map((key): LocalMutation => ({ op: 'put', key })),
    )
    fleet.pass(100)
    agree(fleet)
    fleet.partition(a!, b!)
    fleet.pass(4_000)
    fleet.write(
      a!,
      keys.filter((_, i) => i % 16 === 0).map((key): LocalMutation => ({ op: 'delete', key })),
    )
    fleet.pass(100)
    fleet.crash(a!, a!.disk.batches)
    fleet.restart(a!)
    const before = b!.live.counters()['sessions.repaired'] ?? 0
    reconnect(fleet)
    agree(fleet)
    assert.equal(b!.live.replica.size, (count / 16) * 15)
    // A pull, and a session that finds the keys.
    assert.equal(b!.live.counters()['sessions.repaired']! - before, 1)
  })

  it('needs no range reconciliation for deletes that are still in the removal log of the responder', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    const [a, b] = fleet.nodes
    fleet.startAll()
    for (let i = 0; i < 20; i++) fleet.write(a!, [{ op: 'put', key: binary(`key${i}`) }])
    agree(fleet)
    fleet.partition(a!, b!)
    fleet.pass(4_000)
    for (let i = 0; i < 10; i++) fleet.write(a!, [{ op: 'delete', key: binary(`key${i}`) }])
    fleet.pass(100)
    reconnect(fleet)
    agree(fleet)
    assert.equal(b!.live.counters()['repairKeysByRangeStep'], 0)
    assert.equal(b!.live.replica.size, 10)
  })

  it('does not query a lagging peer about keys that the peer has never seen', () => {
    const repair = { ...SETTINGS.repair, bytesPerSecond: 64 * 1024 }
    const fleet = new SimCluster({ seed: 1, nodes: 2, settings: { ...SETTINGS, repair } })
    const [a, b] = fleet.nodes
    for (const node of fleet.nodes) fleet.start(node)
    for (let i = 0; i < 2_000; i++) {
      fleet.write(a!, [{ op: 'put', key: binary(`key${i}`), value: new Uint8Array(1_000) }])
    }
    fleet.pass(60_000)
    reconnect(fleet)
    agree(fleet, 20)
    assert.ok(fleet.time > 80_000, 'it took long')
    assert.equal(fleet.history.filter((line) => line.includes('node1 resolve from')).length, 0)
    assert.equal(b!.live.replica.size, 2_000)
  })

  describe('of a large item', () => {
    const large: LocalMutation[] = [
      { op: 'put', key: binary('large'), value: new Uint8Array(100_000) },
    ]

    it('starts as soon as gossip announces the item', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2 })
      const [a, b] = fleet.nodes
      fleet.startAll()
      fleet.pass(20_000)
      fleet.write(a!, large)
      fleet.pass(200)
      assert.equal(b!.live.replica.size, 1)
    })

    it('starts promptly when the item is announced during a session', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2, faults: { linkDelay: [150, 150] } })
      const [a, b] = fleet.nodes
      fleet.startAll()
      fleet.pass(1_000)
      const asked = (): boolean => fleet.history.at(-1)!.includes('digestAsk from node1')
      assert.ok(fleet.until(asked, 20_000))
      fleet.write(a!, large)
      const arrived = (): boolean => b!.live.replica.size === 1
      assert.ok(fleet.until(arrived, 1_500), fleet.history.slice(-20).join('\n'))
    })

    it('propagates along a chain of peers without delay', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 4 })
      for (const node of fleet.nodes) fleet.start(node)
      for (let i = 1; i < 4; i++) fleet.connect(fleet.nodes[i - 1]!, fleet.nodes[i]!)
      fleet.pass(20_000)
      fleet.write(fleet.nodes[0]!, large)
      const arrived = (): boolean => fleet.nodes.every((node) => node.live.replica.size === 1)
      assert.ok(fleet.until(arrived, 500), fleet.history.slice(-40).join('\n'))
    })

    it('removes the old value only once the new one has arrived (R5)', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2, faults: { linkDelay: [300, 300] } })
      const [a, b] = fleet.nodes
      fleet.startAll()
      fleet.write(a!, [{ op: 'put', key: binary('large') }])
      agree(fleet)
      let least = 1
      fleet.observers.push({
        after: (node) => {
          if (node === b) least = Math.min(least, node.live.replica.size)
        },
      })
      fleet.write(a!, large)
      agree(fleet)
      assert.equal(least, 1)
      assert.equal(b!.live.replica.siblings(binary('large')).length, 1)
    })
  })

  describe('with many actors (writer ids)', () => {
    const actorOf = (n: number): string =>
      binary('').concat(String.fromCharCode(...hash(Uint8Array.of(n, n >> 8, n >> 16))))
    const ofActors = (from: number, to: number): Delta[] =>
      Array.from({ length: to - from }, (_, i) =>
        item({ actor: actorOf(from + i), counter: 1, key: binary(`key${from + i}`) }),
      )

    for (const [mine, theirs] of [
      [0, 300],
      [300, 300],
      [0, 6_000],
      [200, 6_000],
      [6_000, 6_000],
    ] as const) {
      it(`converges with ${mine} shared actors and ${theirs} more on the peer`, () => {
        const fleet = new SimCluster({ seed: 1, nodes: 2 })
        const [a, b] = fleet.nodes
        for (const node of fleet.nodes) fleet.start(node)
        feed(fleet, a!, ofActors(0, mine))
        feed(fleet, b!, ofActors(0, mine))
        feed(fleet, b!, ofActors(mine, mine + theirs))
        reconnect(fleet)
        agree(fleet, 2)
        assert.equal(a!.live.replica.size, mine + theirs)
      })
    }

    it('transfers all valid items even if some actors have invalid items', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2 })
      const [a, b] = fleet.nodes
      for (const node of fleet.nodes) fleet.start(node)
      feed(fleet, b!, ofActors(0, 9_000))
      // Each of the first buckets has one that cannot be accepted.
      const poisoned = Array.from({ length: 128 }, (_, bucket) =>
        item({ actor: String.fromCharCode(bucket).repeat(16), counter: 1, tick: 70_000 }),
      )
      feed(fleet, b!, poisoned)
      feed(fleet, a!, ofActors(0, 300))
      reconnect(fleet)
      assert.ok(fleet.until(() => a!.live.replica.size === 9_000, 2 * 5_000))
      fleet.pass(10_000)
      const pulls = fleet.history.filter((line) => line.includes('node1 pullRequest'))
      assert.ok(pulls.length < 100, `${pulls.length} requests`)
    })
  })

  describe('with corrupt items (R16)', () => {
    it('transfers all other items, and keeps the corrupt dots out of the causal context', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 2 })
      const [a, b] = fleet.nodes
      for (const node of fleet.nodes) fleet.start(node)
      const poison = [
        item({ counter: 3, tick: 70_000 }),
        item({ counter: 5, key: 'l'.repeat(KEY_BYTES_MAX + 1) }),
      ]
      feed(fleet, a!, [
        item({ counter: 1 }),
        item({ counter: 2, key: 'other' }),
        poison[0]!,
        item({ counter: 4, key: 'behind' }),
        poison[1]!,
        item({ counter: 6, key: 'last' }),
      ])
      feed(fleet, b!, [item({ counter: 1 })])
      reconnect(fleet)
      fleet.pass(20_000)
      const { replica } = b!.live
      const counters = Array.from(replica.fromDot('', 0), ({ counter }) => counter)
      assert.deepEqual(counters, [1, 2, 4, 6])
      assert.deepEqual(replica.context.get('x'.repeat(16)), [1, 2, 4, 4, 6, 6])
      assert.ok(b!.live.counters()['itemsRefused']! > 0)
      for (const node of fleet.nodes) {
        assert.equal(node.live.counters()['protocolViolations'], undefined)
      }
    })

    it('rejects a value with a flipped bit, and fetches the intact one from another peer', () => {
      const fleet = new SimCluster({ seed: 1, nodes: 3 })
      const [a, b, c] = fleet.nodes as [SimNode, SimNode, SimNode]
      fleet.startAll()
      fleet.partition(a, b)
      fleet.partition(b, c)
      fleet.write(a, [{ op: 'put', key: binary('key'), value: Uint8Array.of(1) }])
      fleet.until(() => c.live.replica.size === 1, 20_000)
      const [whole] = c.live.replica.siblings(binary('key'))
      c.live.replica.remove(whole!)
      c.live.replica.insert(withFlippedBit(whole!))
      fleet.connect(b, c)
      fleet.pass(20_000)
      assert.equal(b.live.replica.size, 0)
      assert.ok(b.live.counters()['itemsRefused']! > 0)
      fleet.connect(a, b)
      fleet.pass(20_000)
      assert.deepEqual(b.live.replica.siblings(binary('key'))[0]?.value(), Uint8Array.of(1))
    })
  })
})

/** Like an error in memory: another value with the hash of the true one. */
function withFlippedBit(item: Item): Item {
  const bytes = item.envelope.slice()
  bytes[bytes.length - 1]! ^= 2
  return new Item(decodeItemHeader(item.envelope), item, bytes)
}

describe('omitting recent writes from a pull', () => {
  it('never makes a recently overwritten key appear deleted (R5; seeds 345013 and 350593)', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 2, faults: { gossipLoss: 1 } })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    fleet.pass(10_000)
    const keys = Array.from({ length: 60 }, (_, i) => binary(`key${i}`))
    fleet.observers.push({
      after: (node, event) => {
        if (node !== b || event.type !== 'committed') return
        const { context, size } = b.live.replica
        // Every key is put twice. Its second put has seen the first.
        const [actor] = context
        const seen =
          actor === undefined
            ? 0
            : keys.filter((_, i) => covers(actor[1], firstCounterOf(i))).length
        assert.equal(size, seen, 'a put is dead here before what replaced it has come')
      },
    })
    const { pullDelay } = SETTINGS.repair
    const put = (key: string): void => {
      fleet.write(a, [{ op: 'put', key, value: new Uint8Array(1) }])
    }
    // Number i is put, and half a delay later number i - 3 is put again.
    const order: string[] = []
    const firstCounterOf = (i: number): number => order.indexOf(keys[i]!) + 1
    for (let i = 0; i < keys.length + 3; i++) {
      for (const key of [keys[i], keys[i - 3]]) {
        if (key !== undefined) {
          order.push(key)
          put(key)
        }
        fleet.pass(pullDelay / 4)
      }
    }
    fleet.pass(20_000)
    assert.equal(b.live.replica.size, keys.length)
  })
})
