/** Garbage collection in simulated fleets: what is freed, when, and what it waits for (docs/concepts/expiry.md). */
import assert from 'node:assert/strict'
import type { KeyIncarnation } from '../../../../src/core/data-types/incarnations/key-incarnation-entry.ts'
import { isExpiryRecordSubkey } from '../../../../src/core/data-types/keys/subkeys.ts'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import type { Payload } from '../../../harness/sim-gossip.ts'
import { HOUR_MS, ROUNDS_MS, ExpiryFixture } from './world.ts'

describe('garbage collection', () => {
  for (const [nodes, isStar] of [
    [1, false],
    [2, false],
    [5, false],
    [5, true],
  ] as const) {
    it(`frees expired keys of every type and their TTL metadata, in a fleet of ${nodes}${isStar ? ' behind a hub' : ''}`, () => {
      const world = new ExpiryFixture(nodes, { isStar })
      const last = world.fleet.nodes.at(-1)!
      world.do(last, 'SET s v EX 5', 'INCR n', 'HSET h f 1 g 2', 'SADD m a b', 'SET kept v')
      world.do(last, 'EXPIRE n 5', 'EXPIRE h 5', 'EXPIRE m 5')
      world.fleet.pass(ROUNDS_MS)
      assert.deepEqual(world.held(), Array(nodes).fill(1))
      assert.deepEqual([...last.live.replica.incarnations.all()], [])
    })
  }

  it('deletes a large expired set, and notifies watchers only of its expiry', () => {
    const world = new ExpiryFixture(2)
    const [a] = world.nodes
    world.do(a, `SADD s ${Array.from({ length: 2_500 }, (_, i) => i).join(' ')}`, 'EXPIRE s 5')
    world.fleet.pass(1_000)
    world.effects.length = 0
    world.fleet.pass(ROUNDS_MS)
    assert.deepEqual(world.held(), [0, 0])
    const told = world.effects.flatMap((one) => (one.type === 'changed' ? [...one.keys] : []))
    assert.deepEqual(told, ['s', 's'])
  })

  it('notifies watchers if a key expires because the longer of two concurrent TTLs is removed', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'SET k v')
    world.fleet.split([a])
    world.do(a, 'EXPIRE k 1000')
    world.do(b, 'EXPIRE k 1')
    world.fleet.heal()
    world.fleet.pass(ROUNDS_MS)
    const [{ name }] = [...a.live.replica.incarnations.all()] as [KeyIncarnation]
    world.effects.length = 0
    world.fleet.command(a, (txn) => txn.replaceItems(name, txn.siblings(name).slice(1)))
    world.fleet.pass(200)
    assert.equal(world.shows(b, 'k'), '')
    assert.equal(world.effects.filter(({ type }) => type === 'changed').length, 2)
  })

  // A member that still shows the key could extend its TTL, and the extension would be lost. The
  // collector's own pull makes the members pull too, but that races with the delete: hence the seeds.
  it('deletes a key only after every member has its shortened TTL, even if gossip has dropped it', () => {
    for (let seed = 1; seed <= 6; seed++) {
      const world = new ExpiryFixture(5, { seed })
      const { fleet, nodes } = world
      world.do(nodes[0], 'SET k v')
      fleet.agree()
      fleet.faults.gossipLoss = 1
      world.do(nodes[0], 'PEXPIRE k 1000')
      const shown = (): string[] => nodes.map((node) => world.shows(node, 'k'))
      assert.deepEqual(shown(), Array(5).fill('v'))
      const [held] = world.held()
      assert.ok(fleet.until(() => nodes[0].live.replica.size < held!, ROUNDS_MS))
      assert.deepEqual(shown(), Array(5).fill(''), `seed ${seed}`)
    }
  })

  it('starts no round while nothing has expired', () => {
    const world = new ExpiryFixture(3)
    world.do(world.nodes[0], 'SET k v EX 9000')
    world.fleet.pass(ROUNDS_MS)
    const rounds = (): number[] =>
      world.fleet.nodes.map(({ live }) => live.counters()['collectionRounds'] ?? 0)
    const before = rounds()
    world.fleet.pass(HOUR_MS)
    assert.deepEqual(rounds(), before)
  })

  it('keeps only those expired keys whose TTL an offline member may have extended', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'SET old v EX 100')
    world.fleet.split([b])
    world.do(b, 'PERSIST old')
    world.fleet.pass(ROUNDS_MS)
    world.do(a, 'SET new v EX 5')
    world.fleet.pass(3 * HOUR_MS)
    assert.equal(a.live.replica.size, 1)
    assert.deepEqual(world.waitsFor(a), [b.id])
    world.fleet.heal()
    world.fleet.agree()
    assert.equal(world.shows(a, 'old'), 'v')
  })

  it('frees an expired key once an operator removes the offline member from the fleet', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'SET old v EX 100')
    world.fleet.crash(b)
    world.fleet.pass(HOUR_MS)
    assert.equal(a.live.replica.size, 1)
    world.fleet.roster.lists.of(a).retire(b.id, world.fleet.now(a))
    world.fleet.pass(ROUNDS_MS)
    assert.equal(a.live.replica.size, 0)
  })

  it('goes on after the record of the last other member, which was removed, has timed out', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'SET old v EX 10000')
    world.fleet.agree()
    world.fleet.crash(b)
    world.fleet.roster.remove(b)
    world.fleet.pass(ROUNDS_MS)
    const [list, now] = [world.fleet.roster.lists.of(a), world.fleet.now(a)]
    list.expire({ ...now, mono: now.mono + 400 * HOUR_MS })
    list.dropOverdue(now)
    assert.equal(list.get(b.id), undefined)
    world.fleet.pass(4 * HOUR_MS)
    assert.equal(a.live.replica.size, 0)
  })

  it('does not run on a daemon that has lost contact with all other members, even after a restart', () => {
    const world = new ExpiryFixture(3, { forgetAfterMs: 300 * HOUR_MS })
    const [a, , laptop] = world.nodes
    world.do(a, 'SET session v EX 100')
    world.fleet.split([laptop])
    world.do(a, 'PERSIST session')
    world.fleet.pass(ROUNDS_MS)
    const [list, now] = [world.fleet.roster.lists.of(laptop), world.fleet.now(laptop)]
    assert.equal(list.expire({ ...now, mono: now.mono + 400 * HOUR_MS }).length, 2)
    list.dropOverdue(now)
    world.fleet.crash(laptop)
    world.fleet.restart(laptop)
    world.fleet.pass(2 * HOUR_MS)
    world.fleet.heal()
    world.fleet.agree()
    assert.equal(world.shows(laptop, 'session'), 'v')
  })

  it('keeps expired keys on an isolated daemon, because a timed-out member may have extended their TTLs', () => {
    const world = new ExpiryFixture(3, { forgetAfterMs: 300 * HOUR_MS })
    const [a, b, laptop] = world.nodes
    world.do(a, 'SET session v EX 100')
    world.fleet.split([laptop])
    world.do(a, 'PERSIST session')
    world.fleet.pass(ROUNDS_MS)
    const [list, now] = [world.fleet.roster.lists.of(laptop), world.fleet.now(laptop)]
    list.expire({ ...now, mono: now.mono + 400 * HOUR_MS })
    list.dropOverdue(now)
    list.retire(b.id, now)
    world.fleet.pass(2 * HOUR_MS)
    world.fleet.heal()
    world.fleet.agree()
    assert.equal(world.shows(laptop, 'session'), 'v')
  })

  it('counts each of more than a thousand lost TTL extensions once', () => {
    const world = new ExpiryFixture(3)
    const [a, , away] = world.nodes
    const keys = Array.from({ length: 1_100 }, (_, at) => `k${at}`)
    world.do(a, ...keys.map((key) => `SET ${key} v EX 100`))
    world.fleet.split([away])
    world.do(away, ...keys.map((key) => `EXPIRE ${key} 100000`))
    world.forget(away)
    world.fleet.pass(100_000 + ROUNDS_MS)
    world.fleet.heal()
    world.fleet.pass(ROUNDS_MS)
    assert.equal(away.live.counters()['extensionsLost'], keys.length)
  })

  it('goes on without a member that an operator has forgotten, and logs any TTL extension that is lost', () => {
    const world = new ExpiryFixture(3)
    const [a, , away] = world.nodes
    world.do(a, 'SET lost v EX 100', 'SET other v EX 100', 'SET deleted v')
    world.fleet.split([away])
    world.do(away, 'EXPIRE lost 100000')
    world.do(a, 'DEL deleted')
    world.fleet.pass(HOUR_MS - ROUNDS_MS)
    assert.equal(a.live.replica.size, 2)
    world.forget(away)
    world.fleet.pass(2 * ROUNDS_MS)
    assert.equal(a.live.replica.size, 0)
    world.fleet.heal()
    world.fleet.pass(ROUNDS_MS)
    assert.equal(world.shows(away, 'lost'), '')
    assert.deepEqual(
      world.fleet.nodes.map(({ live }) => live.counters()['extensionsLost']),
      [undefined, undefined, 1],
    )
    const logged = world.effects.flatMap((one) =>
      one.type === 'log' && one.level === 'error' ? [one.fields] : [],
    )
    assert.deepEqual(logged, [{ code: 'EXTENSION_LOST', count: 1, keys: ['lost'] }])
  })

  it('logs a lost extension if the delete arrives by gossip, before the mark of forced collection (E17)', () => {
    const world = new ExpiryFixture(3)
    const { fleet } = world
    const [a, , away] = world.nodes
    world.do(a, 'SET k v EX 100')
    fleet.split([away])
    world.do(away, 'EXPIRE k 100000')
    world.forget(away)
    const published: Payload<SimNode>[] = []
    fleet.observers.push({
      after: (author, _event, effects) => {
        for (const one of effects)
          if (one.type === 'publish')
            published.push({ id: -1, author, bytes: one.bytes, isPubsub: false })
      },
    })
    assert.ok(fleet.until(() => a.live.replica.size === 0, HOUR_MS))
    fleet.pass(1_000)
    for (const payload of published) fleet.take(away, payload, payload.author)
    fleet.pass(1_000)
    assert.equal(world.shows(away, 'k'), '')
    assert.deepEqual(
      world.logged('EXTENSION_LOST').map(({ keys }) => keys),
      [['k']],
    )
  })

  it('keeps the TTL of a hash whose expiry record a peer removes before the fields (E9)', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'HSET h f 1', 'EXPIRE h 100')
    const record = [...a.live.replica.fromKey('')].find(({ key }) => isExpiryRecordSubkey(key))!
    world.fleet.command(a, (txn) => txn.replaceItems(record.key, [record]))
    world.fleet.pass(1_000)
    assert.equal(b.live.replica.held(record.actor, record.counter), undefined)
    assert.equal(world.shows(b, 'h'), 'f1')
    world.fleet.pass(100_000)
    assert.deepEqual([world.shows(a, 'h'), world.shows(b, 'h')], ['', ''])
  })

  for (const hasValue of [true, false]) {
    it(`logs an extension that is lost in its own commit, of a value that ${hasValue ? 'was stored' : 'arrives in it'}`, () => {
      const world = new ExpiryFixture(3)
      const { fleet } = world
      const [a, , paused] = world.nodes
      if (hasValue) world.do(a, 'SET k v')
      fleet.stop(paused)
      // This write begins a commit when the node goes on, so all that follows shares the next.
      world.do(paused, 'SET other v')
      if (!hasValue) world.do(a, 'SET k v')
      world.do(paused, 'EXPIRE k 100000')
      world.do(a, 'EXPIRE k 1')
      fleet.pass(2 * ROUNDS_MS)
      world.forget(paused)
      assert.ok(fleet.until(() => a.live.replica.siblings('k').length === 0, 2 * HOUR_MS))
      fleet.pass(1_000)
      fleet.resume(paused)
      fleet.pass(ROUNDS_MS)
      assert.equal(world.shows(paused, 'k'), '')
      assert.deepEqual(
        world.logged('EXTENSION_LOST').map(({ keys }) => keys),
        [['k']],
      )
    })
  }

  it('reports a lost TTL extension if the counter was freed after the extending member was forgotten', () => {
    const world = new ExpiryFixture(3)
    const [a, , away] = world.nodes
    world.do(a, 'INCRBY n 10', 'EXPIRE n 100')
    world.fleet.split([away])
    world.do(away, 'INCR n', 'EXPIRE n 100000')
    world.forget(away)
    world.fleet.pass(2 * HOUR_MS)
    world.fleet.heal()
    world.fleet.pass(ROUNDS_MS)
    assert.deepEqual([world.shows(away, 'n'), away.live.counters()['extensionsLost']], ['1', 1])
  })

  it('frees an expired key that was created after the only other member went down', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.fleet.crash(b)
    world.fleet.pass(ROUNDS_MS)
    world.do(a, 'SET k v EX 1')
    world.fleet.pass(ROUNDS_MS)
    assert.equal(a.live.replica.size, 0)
  })

  for (const line of ['GETDEL k', 'EXPIRE k 0']) {
    it(`treats "${line}" on an expired key as a delete, so a concurrent TTL extension cannot revive the key`, () => {
      const world = new ExpiryFixture(2)
      const [a, b] = world.nodes
      world.do(a, 'SET k old EX 15')
      world.fleet.split([b])
      world.do(b, 'EXPIRE k 6000')
      world.fleet.pass(ROUNDS_MS)
      world.do(a, line)
      world.fleet.heal()
      world.fleet.agree()
      assert.equal(world.shows(b, 'k'), '')
    })
  }

  for (const nodes of [1, 3]) {
    it(`frees memory before a write would be rejected, in a fleet of ${nodes}`, () => {
      const world = new ExpiryFixture(nodes)
      const [a] = world.nodes
      for (const node of world.fleet.nodes) world.limit(node, 200_000)
      const value = 'v'.repeat(10_000)
      for (let i = 0; i < 100; i++)
        world.do(a, ...[1, 2, 3].map((n) => `SET k${i}.${n} ${value} PX 50`))
      world.fleet.pass(ROUNDS_MS)
      assert.deepEqual(world.refusals(), [])
      assert.deepEqual(world.held(), Array(nodes).fill(0))
    })
  }

  it('proceeds although a member is at its memory limit', () => {
    const world = new ExpiryFixture(2)
    const [a, small] = world.nodes
    world.limit(small, 30_000)
    const value = 'v'.repeat(10_000)
    for (let i = 0; i < 10; i++) world.do(a, `SET k${i} ${value} EX 20`)
    assert.ok(small.live.replica.memory.isSkippingItems)
    world.fleet.pass(2 * ROUNDS_MS)
    assert.deepEqual(world.held(), [0, 0])
  })

  it('blocked by an offline member makes a full daemon reject writes but still accept deletes', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(b, `SET old ${'v'.repeat(10_000)} EX 10`)
    world.fleet.crash(b)
    world.fleet.pass(ROUNDS_MS)
    world.limit(a, 0)
    world.do(a, 'SET new v')
    world.fleet.pass(5_000)
    assert.deepEqual(world.refusals(), ['MEMORY_FULL'])
    assert.match(
      JSON.stringify(world.effects.filter(({ type }) => type === 'commanded')),
      /cannot be freed without node1.*hearsay remove node1/,
    )
    world.do(a, 'DEL old')
    assert.equal(a.live.replica.size, 0)
  })

  it('is no reason to remove an offline member, if it would free next to nothing', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(b, `SET large ${'v'.repeat(100_000)}`, 'SET old v EX 10')
    world.fleet.crash(b)
    world.fleet.pass(ROUNDS_MS)
    world.limit(a, 0)
    world.do(a, 'SET new v')
    world.fleet.pass(5_000)
    assert.deepEqual([world.refusals(), world.waitsFor(a)], [['MEMORY_FULL'], ['node1']])
    assert.doesNotMatch(JSON.stringify(world.effects), /hearsay remove/)
  })

  it('does not wait for a member that has returned since the last round', () => {
    const world = new ExpiryFixture(3)
    const [a, b, c] = world.nodes
    world.do(a, 'SET old v EX 10')
    for (const node of [b, c]) world.fleet.crash(node)
    world.fleet.pass(ROUNDS_MS)
    assert.deepEqual(world.waitsFor(a).sort(), ['node1', 'node2'])
    world.fleet.restart(b)
    assert.ok(
      world.fleet.until(() => world.fleet.roster.lists.reachableFrom(a).length === 2, ROUNDS_MS),
    )
    assert.deepEqual(world.waitsFor(a), ['node2'])
  })

  it('frees enough memory for the retry if a write needed more memory than estimated', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.fleet.crash(b)
    world.fleet.pass(ROUNDS_MS)
    for (let i = 0; i < 40; i++)
      world.do(a, `SET k${i} ${'v'.repeat(10_000)} PX ${8_000 - 200 * i}`)
    world.fleet.pass(100)
    world.limit(a, 2_000)
    const line = `SADD s ${Array.from({ length: 20 }, (_, i) => i).join(' ')}`
    for (const _attempt of [1, 2]) world.do(a, line)
    assert.deepEqual(
      [world.refusals(), world.fleet.view(a, 's').subkeys.size],
      [['MEMORY_FULL'], 20],
    )
  })

  it('does not send its backlog to a member whose store has failed, round after round', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    b.disk.full = true
    world.do(b, 'SET fails v')
    let chunks = 0
    world.fleet.observers.push({
      before: (_, event) => {
        const message = event.type === 'message' && decodeLinkMessage(event.bytes)
        if (typeof message === 'object' && message.type === 'chunk') chunks++
      },
    })
    world.do(a, 'SET k v EX 1')
    world.fleet.pass(ROUNDS_MS)
    assert.equal(chunks, 0)
  })

  describe('beyond the memory limit', () => {
    const UNLIMITED = { writes: Infinity, peers: Infinity }
    const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`)

    /** Leaves no memory for values, and a margin for some expiry records. */
    function fill({ live: { replica } }: SimNode): void {
      const peers = replica.bytes - replica.memory.overcountBytes
      replica.memory.set(UNLIMITED, { writes: peers - 4_000, peers })
    }

    it('takes new TTLs only within a margin, and always a changed one', () => {
      const world = new ExpiryFixture(1)
      const [a] = world.nodes
      world.do(a, ...KEYS.map((key) => `SET ${key} v`))
      fill(a)
      for (const key of KEYS) world.do(a, `EXPIRE ${key} 100`)
      const refused = world.refusals().length
      assert.ok(refused >= 30 && refused < KEYS.length, `${refused} refused`)
      world.do(a, 'EXPIRE key0 200')
      assert.deepEqual(world.refusals(), Array(refused).fill('MEMORY_FULL'))
    })

    it("skips a peer's TTLs beyond the margin, and neither frees those keys nor asks again until it has room", () => {
      const world = new ExpiryFixture(2)
      const [a, b] = world.nodes
      const { replica } = b.live
      world.do(b, ...KEYS.map((key) => `SET ${key} v EX 20`))
      fill(b)
      for (const key of KEYS) world.do(a, `PERSIST ${key}`)
      const records = replica.size - KEYS.length
      assert.ok(records > 0 && records < 30, `${records} expiry records`)
      world.fleet.pass(ROUNDS_MS)
      const { itemsLeftOut } = replica.memory
      world.fleet.pass(ROUNDS_MS)
      assert.equal(replica.memory.itemsLeftOut, itemsLeftOut)
      assert.deepEqual(world.held(), [2 * KEYS.length, KEYS.length + records])
      replica.memory.set(UNLIMITED)
      world.fleet.pass(ROUNDS_MS)
      assert.deepEqual(
        KEYS.filter((key) => world.shows(b, key) === ''),
        [],
      )
    })

    it('does not pull for each round while it skips TTLs, and takes them with room', () => {
      const world = new ExpiryFixture(3)
      const [a, b, dead] = world.nodes
      world.do(
        a,
        ...KEYS.map((key) => `SET ${key} v`),
        ...KEYS.map((key, at) => `SET brief-${key} v EX ${20 + 8 * at}`),
      )
      world.fleet.crash(dead)
      fill(b)
      for (const key of KEYS) world.do(a, `EXPIRE ${key} 86400`)
      world.fleet.pass(3 * ROUNDS_MS)
      const received: string[] = []
      world.fleet.observers.push({
        before: (node, event) => {
          const message = node === b && event.type === 'message' && decodeLinkMessage(event.bytes)
          if (typeof message === 'object') received.push(message.type)
        },
      })
      world.fleet.pass(ROUNDS_MS)
      assert.ok(received.includes('roundAsk') && !received.includes('pullOpen'), received.join())
      b.live.replica.memory.set(UNLIMITED)
      world.fleet.pass(ROUNDS_MS)
      assert.equal(b.live.replica.size, 3 * KEYS.length)
    })
  })

  it('does not scan the expiry records that must stay again for each commit', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    const keys = Array.from({ length: 50 }, (_, i) => `key${i}`)
    world.do(a, ...keys.flatMap((key) => [`SET ${key} v`, `EXPIRE ${key} 9999`]), 'SET other v')
    world.fleet.pass(ROUNDS_MS)
    world.limit(b, 0)
    world.do(a, `SET skipped ${'v'.repeat(50_000)}`, `DEL ${keys.join(' ')}`)
    const { incarnations } = b.live.replica
    const iterateGarbage = incarnations.iterateGarbage.bind(incarnations)
    let scans = 0
    incarnations.iterateGarbage = (wall) => (scans++, iterateGarbage(wall))
    for (let i = 0; i < 40; i++) world.do(a, 'SET other w')
    assert.equal(incarnations.garbageSize(0).items, keys.length)
    assert.ok(scans < 20, `${scans} scans`)
  })

  it('counts the bytes of a replicated counter tombstone, even on a daemon at its memory limit', () => {
    const world = new ExpiryFixture(2)
    const [a, b] = world.nodes
    world.do(a, 'INCR n')
    b.live.replica.memory.set({ writes: 0, peers: 0 })
    world.do(a, 'DEL n')
    assert.deepEqual([world.refusals(), world.shows(b, 'n')], [[], ''])
    assert.deepEqual(b.live.replica.tombstones, { items: 1, bytes: b.live.replica.bytes })
  })

  it('reports that it is waiting only for the offline members that have not confirmed yet', () => {
    const world = new ExpiryFixture(3, { isStar: true })
    const [hub, first, second] = world.nodes
    world.do(hub, 'SET k v EX 5')
    for (const device of [first, second]) world.fleet.crash(device)
    world.fleet.pass(ROUNDS_MS)
    world.fleet.restart(first)
    world.fleet.pass(5_000)
    world.fleet.crash(first)
    world.fleet.pass(5_000)
    assert.deepEqual(world.waitsFor(hub), [second.id])
  })

  it('rate-limits its requests to a member on a metered connection while another member keeps reconnecting', () => {
    const options = ({ index }: SimNode): { metered: boolean } => ({ metered: index === 1 })
    const world = new ExpiryFixture(4, { isStar: true, options })
    const [hub, metered, visitor, dead] = world.nodes
    let asked = 0
    world.fleet.observers.push({
      after: (node, event) => {
        const message =
          node === metered && event.type === 'message' && decodeLinkMessage(event.bytes)
        if (typeof message === 'object' && message.type === 'roundAsk') asked++
      },
    })
    world.do(hub, 'SET k v EX 1')
    world.fleet.crash(dead)
    for (let visit = 0; visit < 30; visit++) {
      world.fleet.split([visitor])
      world.fleet.pass(7_000)
      world.fleet.network.heal()
      world.fleet.pass(3_000)
    }
    // It compares every 30 s.
    assert.ok(asked > 0 && asked <= 12, `${asked} rounds`)
  })

  for (const [event, alarms] of [
    ['is down', 0],
    ['has left', 0],
    ['was restored from a backup', 1],
  ] as const) {
    it(`${alarms === 0 ? 'raises no' : 'raises a precautionary'} data-loss alarm for a deleted key with a TTL if a member ${event}`, () => {
      let restoredAt: number | undefined
      const world = new ExpiryFixture(3, { options: () => ({ restoredAt }) })
      const [a, away, third] = world.nodes
      world.do(a, 'SET k v EX 100', 'EXPIRE k 1000')
      if (event === 'has left') {
        world.fleet.roster.lists.of(third).describe({ isGone: true })
        world.fleet.pass(ROUNDS_MS)
      }
      world.fleet.crash(third)
      world.fleet.pass(ROUNDS_MS)
      if (event === 'was restored from a backup') {
        restoredAt = world.fleet.now(third).wall
        world.fleet.restart(third)
        world.fleet.pass(ROUNDS_MS)
      }
      world.fleet.split([away])
      world.do(a, 'DEL k')
      world.fleet.network.heal()
      world.fleet.agree()
      assert.equal(world.logged('EXTENSION_LOST').length, alarms)
    })
  }

  it('keeps a counter small although the counter expires or is reset hundreds of times', () => {
    const world = new ExpiryFixture(1)
    const [a] = world.nodes
    let most = 0
    for (let i = 0; i < 300; i++) {
      world.do(a, 'INCR n', 'PEXPIRE n 10')
      world.do(a, 'INCR n', i % 2 === 0 ? 'DEL n' : 'SET n 0 PX 10')
      const items = a.live.replica.siblings('n')
      most = Math.max(
        most,
        items.reduce((bytes, item) => bytes + item.envelopeBytes, 0),
      )
    }
    assert.ok(most < 4_000, `${most} bytes`)
  })
})

describe('a daemon that has lost the metadata of its store', () => {
  function itemsLeft(nodes: number): number {
    const world = new ExpiryFixture(nodes)
    const { fleet } = world
    const [node] = world.nodes
    world.do(node, 'SET k v EX 5')
    for (const one of fleet.nodes) fleet.crash(one)
    node.disk.damage(fleet.random, 'lose', 'm'.charCodeAt(0))
    fleet.restart(node)
    fleet.pass(HOUR_MS / 2)
    return node.live.replica.size
  }

  it('frees expired keys if it is alone, and otherwise waits for the others', () => {
    assert.deepEqual([itemsLeft(1), itemsLeft(2)], [0, 1])
  })
})
