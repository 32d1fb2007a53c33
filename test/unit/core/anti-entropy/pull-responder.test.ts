/** The chunks that the responder of a pull sends. */
import assert from 'node:assert/strict'
import { covers, EMPTY, fromRanges } from '../../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../../src/core/dots/intervals.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { dotToLookupKey, VALUE_BYTES_MAX } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Dot, Item } from '../../../../src/core/items/item.ts'
import { decodeKeyState } from '../../../../src/core/anti-entropy/key-state.ts'
import { unpackSingleValueKeys } from '../../../../src/core/anti-entropy/pull/single-value-keys.ts'
import { PullResponder } from '../../../../src/core/anti-entropy/pull/pull-responder.ts'
import { RepairRemovalTracker } from '../../../../src/core/anti-entropy/pull/repair-removal-tracker.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { decodeActors, decodeContext, decodeRanges } from '../../../../src/core/dots/codec.ts'
import type { Chunk } from '../../../../src/core/wire/messages.ts'
import { hash } from '../../../harness/fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { drawSizes } from '../../../harness/small-sizes.ts'
import { SCALE } from '../../../harness/scale.ts'

const [WRITER, OTHER] = ['w'.repeat(16), 'o'.repeat(16)]
/** Two of them are more than one chunk. */
const BYTES = 40_000
const CHUNKS_MAX = 10
const SEEDS = 50 * SCALE

function item(actor: string, counter: number, key: string, bytes = BYTES): Item {
  const value = new Uint8Array(bytes)
  return makeRegister({ actor, counter, key, value, ms: 1, tick: 0, expiry: 0 }, hash)
}

const ACTORS = ['a', 'b', 'c'].map((name) => name.repeat(16))
const COUNTERS = 12
const KEYS = ['1', '2', '3', '4']
const VALUE_BYTES = [0, 100, 20_000, 40_000, 70_000]

/** All dots are seen. Some still have an item. Some, with an item or without, are deletes. */
function randomReplica(random: Seeded): Replica {
  const replica = new Replica(hash)
  const items: Item[] = []
  for (const actor of ACTORS) {
    replica.context.add(actor, [1, COUNTERS])
    for (let counter = 1; counter <= COUNTERS; counter++) {
      if (random.chance(0.4))
        items.push(item(actor, counter, random.pick(KEYS), random.pick(VALUE_BYTES)))
    }
  }
  replica.load([...items])
  for (let i = random.int(0, 12); i > 0; i--) {
    const [mutation, removed] = [randomDot(random), randomDot(random)]
    if (replica.held(removed.actor, removed.counter) !== undefined) continue
    replica.removals.add({ ...mutation, removed, key: random.pick(KEYS) })
  }
  return replica
}

function randomDot(random: Seeded): Dot {
  return { actor: random.pick(ACTORS), counter: random.int(1, COUNTERS) }
}

/** What an initiator has: some intervals of some actors. */
function randomContext(random: Seeded): Map<string, Intervals> {
  const context = new Map<string, Intervals>()
  for (const actor of random.some(ACTORS, random.int(0, ACTORS.length))) {
    const seen = Array.from({ length: COUNTERS }, (_, i) => i + 1).filter(() => random.chance(0.4))
    context.set(actor, fromRanges(seen.map((n) => ({ from: n, to: n }))))
  }
  return context
}

/** @param sentAlone the single values so far, which the state of a logged removal may repeat */
function dotsOf(chunk: Chunk, sentAlone: Set<string>): { told: string[]; carried: Set<string> } {
  const actors = decodeActors(chunk.actors)!
  const told: string[] = []
  for (const { actor, from, to } of decodeRanges(chunk.ranges, actors)!) {
    for (let counter = from; counter <= to; counter++) told.push(dotToLookupKey({ actor, counter }))
  }
  const lone = unpackSingleValueKeys(chunk, actors, hash)!
  const states = [...lone, ...chunk.keys.map((state) => decodeKeyState(state, actors, hash)!)]
  const carried = new Set(states.flatMap(({ items }) => items.map(dotToLookupKey)))
  // An item proves its own dot, so a sibling that is sent ahead is in no range.
  const ahead = [...carried].filter((text) => !told.includes(text) && !sentAlone.has(text))
  for (const { items } of lone) sentAlone.add(dotToLookupKey(items[0]!))
  return { told: [...told, ...ahead], carried }
}

describe('core: pull responses', () => {
  function pullOf(replica: Replica, tracker = new RepairRemovalTracker(1)): PullResponder {
    const scope = { theirs: new Map(), buckets: undefined }
    return new PullResponder(replica, tracker, scope, new Map(), SIZES)
  }

  function replicaOf(...items: Item[]): Replica {
    const replica = new Replica(hash)
    const change = new Change(replica)
    for (const one of items) change.add(one)
    change.apply()
    return replica
  }

  it('carry the siblings of a key together, up to the size of the largest value (R5)', () => {
    const itemsOfFirstState = (bytes: number): number =>
      pullOf(replicaOf(item(OTHER, 1, 'key', bytes), item(WRITER, 1, 'key', bytes))).nextChunk()
        .keys[0]!.items.length
    assert.deepEqual(
      [VALUE_BYTES_MAX / 2 - 100, VALUE_BYTES_MAX / 2].map(itemsOfFirstState),
      [2, 1],
    )
  })

  it('send an item that is later than the snapshot with the dots seen since (R3)', () => {
    const [replica, tracker] = [replicaOf(item(OTHER, 1, 'key')), new RepairRemovalTracker(1)]
    const pull = pullOf(replica, tracker)
    const change = new Change(replica)
    change.markSeen(WRITER, 1, 2)
    change.add(item(WRITER, 3, 'key'))
    change.apply()
    tracker.recordCommit([], change.watermarks.changedActors())
    const contexts = pull
      .nextChunk()
      .keyContexts.map(({ seen, witnesses }) => [decodeContext(seen), decodeContext(witnesses)])
    assert.deepEqual(contexts, [[new Map([[WRITER, [1, 3]]]), new Map([[WRITER, [3, 3]]])]])
  })

  it('list each dot that the initiator lacks exactly once, with its item if it has one', () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Seeded(seed, 'pull answers')
      const replica = randomReplica(random)
      const theirs = randomContext(random)
      const pull = new PullResponder(
        replica,
        new RepairRemovalTracker(1),
        { theirs, buckets: undefined },
        new Map(),
        drawSizes(random),
      )
      const [told, sentAlone] = [new Set<string>(), new Set<string>()]
      while (!pull.isDone) {
        const chunk = dotsOf(pull.nextChunk(), sentAlone)
        assert.ok(
          chunk.told.length > 0 || pull.isDone,
          `seed ${seed}: a chunk that tells of nothing`,
        )
        for (const text of chunk.told) {
          assert.ok(!told.has(text), `seed ${seed}: ${text} is told twice`)
          told.add(text)
          const isHeld = [...replica.fromDot('', 0)].some((one) => dotToLookupKey(one) === text)
          assert.equal(isHeld, chunk.carried.has(text), `seed ${seed}: the item of ${text}`)
        }
      }
      for (const actor of ACTORS) {
        for (let counter = 1; counter <= COUNTERS; counter++) {
          const isLacked = !covers(theirs.get(actor) ?? EMPTY, counter)
          assert.equal(told.has(dotToLookupKey({ actor, counter })), isLacked, `seed ${seed}`)
        }
      }
    }
  })

  it('skip a dot whose item was removed during the pull, and list all others once', () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Seeded(seed, 'removed meanwhile')
      const replica = randomReplica(random)
      const theirs = randomContext(random)
      const removed = new RepairRemovalTracker(1)
      const scope = { theirs, buckets: undefined }
      const pull = new PullResponder(replica, removed, scope, new Map(), drawSizes(random))
      const gone = new Set<string>()
      const [told, sentAlone] = [new Set<string>(), new Set<string>()]
      while (!pull.isDone) {
        const held = [...replica.fromDot('', 0)]
        for (const one of random.some(held, random.int(0, Math.min(3, held.length)))) {
          replica.remove(one)
          removed.recordCommit([one])
          gone.add(dotToLookupKey(one))
        }
        for (const text of dotsOf(pull.nextChunk(), sentAlone).told) {
          assert.ok(!told.has(text), `seed ${seed}: ${text} is told twice`)
          assert.ok(!gone.has(text), `seed ${seed}: ${text} is told, and was removed meanwhile`)
          told.add(text)
        }
      }
      for (const actor of ACTORS) {
        for (let counter = 1; counter <= COUNTERS; counter++) {
          const text = dotToLookupKey({ actor, counter })
          const isLacked = !covers(theirs.get(actor) ?? EMPTY, counter)
          assert.ok(!told.has(text) || isLacked, `seed ${seed}: ${text} is told, and was there`)
          assert.ok(told.has(text) || gone.has(text) || !isLacked, `seed ${seed}: not ${text}`)
        }
      }
    }
  })

  it('do not loop forever when a put and a delete of different keys share one dot (R14, seed 4014725)', () => {
    const replica = new Replica(hash)
    replica.context.add(OTHER, [1, 2])
    replica.context.add(WRITER, [1, 1])
    replica.load([item(OTHER, 2, 'deleted elsewhere'), item(WRITER, 1, 'put')])
    const removed = { actor: OTHER, counter: 1 }
    replica.removals.add({ actor: WRITER, counter: 1, removed, key: 'deleted elsewhere' })
    const scope = { theirs: new Map([[OTHER, [1, 1]]]), buckets: undefined }
    const pull = new PullResponder(replica, new RepairRemovalTracker(1), scope, new Map(), SIZES)
    let chunks = 0
    while (!pull.isDone && chunks < CHUNKS_MAX) {
      pull.nextChunk()
      chunks++
    }
    assert.ok(pull.isDone, `${chunks} chunks, and no end`)
  })
})
