/** What only the simulated network has: faults on request, and runs that can be repeated exactly. */
import assert from 'node:assert/strict'
import { simulatedWorld } from './simulated-world.ts'
import type { SimulatedWorld } from './simulated-world.ts'
import { isUp, pattern } from './transport.ts'
import type { TestPeer } from './transport.ts'

const MIB = 1024 * 1024

async function pair(world: SimulatedWorld): Promise<[TestPeer, TestPeer]> {
  const [a, b] = [await world.peer('a'), await world.peer('b')]
  await world.settled(a.transport.connect(b.address))
  await world.until('a link', () => isUp(a, 'b') && isUp(b, 'a'))
  return [a, b]
}

/** What happens in one run with every fault, as text. */
async function run(seed: number): Promise<string> {
  const own = await simulatedWorld(seed)
  Object.assign(own.network.faults, {
    gossipLoss: 0.1,
    gossipDuplicate: 0.1,
    gossipDelay: [1, 50],
    linkReset: 0.01,
  })
  const log: string[] = []
  const peers = [await own.peer('a'), await own.peer('b'), await own.peer('c')]
  for (const peer of peers) {
    peer.onMessage = (from, bytes) =>
      log.push(`${own.clock.now} ${peer.self} message ${from} ${bytes.byteLength}`)
    peer.verdict = (bytes) => {
      log.push(`${own.clock.now} ${peer.self} gossip ${bytes.byteLength}`)
      return 'forward'
    }
  }
  const [a, b, c] = peers
  assert.ok(a !== undefined && b !== undefined && c !== undefined)
  await own.settled(a.transport.connect(b.address))
  await own.settled(b.transport.connect(c.address))
  for (let i = 0; i < 100; i++) {
    a.transport.publish(new Uint8Array(i))
    b.transport.send('c', 'bulk', new Uint8Array(i * 1_000))
    c.transport.send('b', 'control', new Uint8Array(i))
    await own.advance(20)
  }
  await own.end()
  return [...log, ...peers.flatMap(({ events }) => events)].join('\n')
}

describe('simulated network', () => {
  let world: SimulatedWorld

  beforeEach(async () => {
    world = await simulatedWorld()
  })

  afterEach(async () => {
    await world.end()
  })

  it('keeps a partitioned link down, and reconnects after healing', async () => {
    const [a, b] = await pair(world)
    const { links, nodes } = world.network
    links.partition(nodes[0]!, nodes[1]!)
    assert.equal(a.transport.send('b', 'bulk', pattern(10)), false)
    await world.until('both down', () => !isUp(a, 'b') && !isUp(b, 'a'))
    await world.advance(60_000)
    assert.ok(!isUp(a, 'b') && !isUp(b, 'a'))
    links.heal()
    await world.until('both up', () => isUp(a, 'b') && isUp(b, 'a'))
    assert.equal(b.messages.length, 0)
  })

  it('times out a link that drops traffic in one direction', async () => {
    const [a, b] = await pair(world)
    const { links, nodes } = world.network
    links.deafen(nodes[0]!, nodes[1]!)
    assert.ok(a.transport.send('b', 'control', pattern(10)), 'it seems fine')
    assert.ok(b.transport.send('a', 'control', pattern(10)))
    await world.until('the other direction', () => a.messages.length === 1)
    assert.ok(isUp(a, 'b') && isUp(b, 'a'))
    await world.until('both were down', () => a.events.length > 1 && b.events.length > 1)
    await world.until('both up', () => isUp(a, 'b') && isUp(b, 'a'))
    assert.equal(b.messages.length, 0)
  })

  it('can lose a link in the middle of a message', async () => {
    const [a, b] = await pair(world)
    a.transport.send('b', 'bulk', pattern(16 * MIB))
    await world.advance(10)
    const [one, other] = world.network.nodes
    world.network.links.drop(one!, other!)
    assert.equal(a.transport.send('b', 'bulk', pattern(10)), false)
    await world.until('both were down', () => a.events.length > 1 && b.events.length > 1)
    await world.until('both up again', () => isUp(a, 'b') && isUp(b, 'a'))
    await world.advance(10_000)
    assert.equal(b.messages.length, 0)
    a.transport.send('b', 'bulk', pattern(20))
    await world.until('a message', () => b.messages.length === 1)
    assert.deepEqual(b.messages[0]?.bytes, pattern(20))
  })

  it('drops, duplicates and reorders gossip, but not link messages', async () => {
    const [a, b] = await pair(world)
    Object.assign(world.network.faults, {
      gossipLoss: 0.3,
      gossipDuplicate: 0.3,
      gossipDelay: [1, 100],
    })
    const count = 300
    for (let i = 0; i < count; i++) {
      a.transport.publish(new TextEncoder().encode(String(i)))
      a.transport.send('b', 'control', Uint8Array.of(i % 256))
      await world.advance(1)
    }
    await world.advance(1_000)
    const heard = b.gossip.map(({ bytes }) => Number(new TextDecoder().decode(bytes)))
    const distinct = new Set(heard).size
    assert.ok(distinct > count / 2 && distinct < count, 'no loss, or too much')
    assert.ok(heard.length > distinct, 'no repetition')
    assert.ok(
      heard.some((value, i) => value < (heard[i - 1] ?? 0)),
      'no reordering',
    )
    assert.deepEqual(
      b.messages.map(({ bytes }) => bytes[0]),
      Array.from({ length: count }, (_, i) => i % 256),
    )
  })

  it('breaks links at random, and every message that arrives is complete', async () => {
    const [a, b] = await pair(world)
    world.network.faults.linkReset = 0.02
    for (let i = 0; i < 100; i++) {
      a.transport.send('b', i % 2 === 0 ? 'bulk' : 'control', pattern(300_000, i + 1))
      await world.advance(200)
    }
    assert.ok(a.events.length > 1, 'no link broke')
    assert.ok(b.messages.length > 10 && b.messages.length < 100)
    const expected = new Set(
      Array.from({ length: 100 }, (_, i) =>
        Buffer.from(pattern(300_000, i + 1)).toString('base64'),
      ),
    )
    for (const { bytes } of b.messages) {
      assert.ok(expected.has(Buffer.from(bytes).toString('base64')))
    }
  })

  it('repeats a run exactly with the same seed, but not with another', async () => {
    const first = await run(7)
    assert.ok(first.length > 1_000)
    assert.equal(await run(7), first)
    assert.notEqual(await run(8), first)
  })

  it('keeps messages of the same priority in order, however the delay varies', async () => {
    const [a, b] = await pair(world)
    world.network.faults.linkDelay = [0, 500]
    for (let i = 0; i < 200; i++) {
      a.transport.send('b', 'bulk', Uint8Array.of(i))
      await world.advance(3)
    }
    await world.until('all', () => b.messages.length === 200)
    assert.deepEqual(
      b.messages.map(({ bytes }) => bytes[0]),
      Array.from({ length: 200 }, (_, i) => i),
    )
  })
})
