import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import * as fc from 'fast-check'
import { toBinaryString, toHex } from '../../../../src/core/dots/bytes.ts'
import type { ActorId } from '../../../../src/core/dots/bytes.ts'
import { bucketOf, BUCKETS, CausalContext } from '../../../../src/core/dots/context.ts'
import type { CausalContextView } from '../../../../src/core/dots/context.ts'
import * as intervals from '../../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../../src/core/dots/intervals.ts'
import { flipCounter } from '../../../harness/flip-counter.ts'
import { SCALE } from '../../../harness/scale.ts'

/** Any good hash will do. A daemon's hash has a key. */
const hash = (bytes: Uint8Array): Uint8Array => createHash('md5').update(bytes).digest()

/** Actors in pairs that differ only in their last byte, in all buckets. */
function actorOf(n: number): ActorId {
  const bytes = createHash('md5')
    .update(`actor ${n >> 1}`)
    .digest()
  bytes[15] = n & 1
  return toBinaryString(bytes)
}

const POOL = 6000
const pool = Array.from({ length: POOL }, (_, n) => actorOf(n))

/** The simplest possible context: the dots of each actor as a set of numbers. */
type Oracle = Map<ActorId, Set<number>>

function addTo(oracle: Oracle, actor: ActorId, from: number, to: number): void {
  let dots = oracle.get(actor)
  if (dots === undefined) oracle.set(actor, (dots = new Set()))
  for (let n = from; n <= to; n++) dots.add(n)
}

function intervalsOf(dots: ReadonlySet<number>): Intervals {
  const flat: number[] = []
  for (const n of [...dots].sort((a, b) => a - b)) {
    if (flat.at(-1) === n - 1) flat[flat.length - 1] = n
    else flat.push(n, n)
  }
  return flat
}

function copyOf(oracle: Oracle): Oracle {
  return new Map(Array.from(oracle, ([actor, dots]) => [actor, new Set(dots)]))
}

/** One line for each actor, so that comparisons are fast and failures readable. */
function linesOf(actors: Iterable<readonly [ActorId, Intervals]>): string[] {
  return Array.from(actors, ([actor, set]) => `${toHex(actor)} ${set.join()}`).sort()
}

/** Compares every answer of a context, or of a snapshot, with the simple one. */
function check(view: CausalContextView, oracle: Oracle): void {
  const expected: [ActorId, Intervals][] = []
  const got: [ActorId, Intervals][] = []
  const wrong: string[] = []
  let dots = 0
  let gaps = 0
  for (const [actor, members] of oracle) {
    const head = Math.max(...members)
    dots += members.size
    gaps += head - members.size
    expected.push([actor, intervalsOf(members)])
    got.push([actor, view.get(actor)])
    for (const n of [0, 1, head >> 1, head - 1, head, head + 1]) {
      if (view.covers(actor, n) !== members.has(n)) wrong.push(`${toHex(actor)} ${n}`)
    }
  }
  const lines = linesOf(expected)
  assert.deepEqual(wrong, [])
  assert.deepEqual(linesOf(got), lines)
  assert.deepEqual(linesOf(view), lines)
  assert.equal(view.actors, oracle.size)
  assert.equal(view.dots, dots)
  assert.equal(view.gapCount, gaps)
  for (let bucket = 0; bucket < BUCKETS; bucket++) {
    const own = expected.filter(([actor]) => actor.charCodeAt(0) === bucket)
    assert.deepEqual(linesOf(view.bucket(bucket)), linesOf(own))
    assert.equal(view.actorsIn(bucket), own.length)
  }
  const first = toBinaryString(new Uint8Array(16))
  const last = toBinaryString(new Uint8Array(16).fill(255))
  for (const unknown of [actorOf(POOL), first, last]) {
    assert.equal(view.get(unknown), intervals.EMPTY)
    assert.ok(!view.covers(unknown, 1))
  }
}

/** The hashes as the header of the module defines them, computed from nothing. */
function hashesOf(oracle: Oracle): { total: Uint8Array; buckets: Uint8Array } {
  const sums = Array.from({ length: BUCKETS }, () => [0, 0, 0, 0])
  for (const [actor, dots] of oracle) {
    const encoded = intervals.encodeIntervals(intervalsOf(dots))
    const own = Buffer.from(hash(Buffer.concat([Buffer.from(actor, 'latin1'), encoded])))
    const sum = sums[bucketOf(actor)]!
    for (let i = 0; i < 4; i++) sum[i] = (sum[i]! + own.readUInt32BE(i * 4)) % 2 ** 32
  }
  const total = Buffer.alloc(16)
  const buckets = Buffer.alloc(BUCKETS * 8)
  sums.forEach((sum, bucket) => {
    for (let i = 0; i < 4; i++) {
      total.writeUInt32BE((total.readUInt32BE(i * 4) + sum[i]!) % 2 ** 32, i * 4)
      if (i < 2) buckets.writeUInt32BE(sum[i]!, bucket * 8 + i * 4)
    }
  })
  return { total: new Uint8Array(total), buckets: new Uint8Array(buckets) }
}

function checkHashes(context: CausalContext, oracle: Oracle): void {
  const { total, buckets } = hashesOf(oracle)
  assert.deepEqual(context.hash(), total)
  assert.deepEqual(context.bucketHashes(), buckets)
}

/** Adds from..to to `count` actors of the pool, `stride` apart. Then it may read the context in some way. */
interface Step {
  readonly start: number
  readonly stride: number
  readonly count: number
  readonly from: number
  readonly length: number
  readonly look: 'hash' | 'buckets' | 'snapshot' | 'nothing'
}

const anyStep: fc.Arbitrary<Step> = fc.record({
  start: fc.nat(POOL - 1),
  stride: fc.constantFrom(1, 2, 7, 1009),
  // They are packed if there are 1024 actors or more that can be packed.
  count: fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 900, max: 3000 })),
  from: fc.oneof(fc.constant(1), fc.integer({ min: 1, max: 12 })),
  length: fc.integer({ min: 1, max: 6 }),
  look: fc.constantFrom('hash', 'buckets', 'snapshot', 'nothing'),
})

function actorsOf(step: Step): ActorId[] {
  return Array.from({ length: step.count }, (_, i) => pool[(step.start + i * step.stride) % POOL]!)
}

describe('the causal context', () => {
  it('behaves like sets of dots, and its snapshots do not change', async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 8 }), (steps) => {
        const context = new CausalContext(hash)
        const oracle: Oracle = new Map()
        const snapshots: [CausalContextView, Oracle][] = []
        for (const step of steps) {
          for (const actor of actorsOf(step)) {
            context.add(actor, [step.from, step.from + step.length - 1])
            addTo(oracle, actor, step.from, step.from + step.length - 1)
          }
          if (step.look === 'hash') assert.deepEqual(context.hash(), hashesOf(oracle).total)
          if (step.look === 'buckets') {
            assert.deepEqual(context.bucketHashes(), hashesOf(oracle).buckets)
          }
          if (step.look === 'snapshot') snapshots.push([context.snapshot(), copyOf(oracle)])
        }
        check(context, oracle)
        checkHashes(context, oracle)
        for (const [snapshot, then] of snapshots) check(snapshot, then)
      }),
      { numRuns: 4 * SCALE },
    )
  })

  it('has the same hashes for the same dots, in any insertion order', async () => {
    // If there are few actors, some have many gaps.
    const anyDots = fc.nat(40).chain((actors) =>
      fc.array(fc.tuple(fc.nat(actors), fc.integer({ min: 1, max: 120 })), {
        maxLength: 120,
      }),
    )
    await fc.assert(
      fc.property(anyDots, fc.integer(), fc.nat(7), (dots, seed, every) => {
        const oracle: Oracle = new Map()
        const inOrder = new CausalContext(hash)
        for (const [n, counter] of dots) {
          inOrder.add(pool[n]!, [counter, counter])
          addTo(oracle, pool[n]!, counter, counter)
        }
        const shuffled = new CausalContext(hash)
        const order = (n: number, counter: number): number =>
          Math.imul(seed ^ (n * 64 + counter), 2_654_435_761)
        const other = dots.toSorted((a, b) => order(...a) - order(...b))
        other.forEach(([n, counter], i) => {
          shuffled.add(pool[n]!, [counter, counter])
          if (i % (every + 1) === 0) shuffled.hash()
        })
        const ranges = new CausalContext(hash)
        for (const [actor, members] of oracle) {
          const set = intervalsOf(members)
          for (let i = set.length - 2; i >= 0; i -= 2) ranges.add(actor, [set[i]!, set[i + 1]!])
        }
        const whole = new CausalContext(hash)
        for (const [actor, members] of oracle) {
          const set = intervalsOf(members)
          const part = set.slice(0, 2 * ((seed >>> 0) % (set.length / 2 + 1)))
          if (part.length > 0) whole.add(actor, part)
          if (every % 2 === 0) whole.hash()
          whole.grow(actor, set)
        }
        for (const context of [inOrder, shuffled, ranges, whole]) checkHashes(context, oracle)
        check(whole, oracle)
      }),
    )
  })

  it('computes the same hashes whether its entries are in compact or expanded storage', () => {
    const packed = new CausalContext(hash)
    const oracle: Oracle = new Map()
    for (const actor of pool) {
      packed.add(actor, [1, 3])
      addTo(oracle, actor, 1, 3)
    }
    check(packed, oracle)
    checkHashes(packed, oracle)
    // The first of the pool was packed long ago. Now it gets a gap, loses it, and is packed again with the others.
    for (const [from, to] of [
      [5, 5],
      [4, 4],
      [6, 9],
    ] as const) {
      packed.add(pool[0]!, [from, to])
      addTo(oracle, pool[0]!, from, to)
      check(packed, oracle)
      checkHashes(packed, oracle)
    }
    for (const actor of pool.slice(1)) {
      packed.add(actor, [4, 4])
      addTo(oracle, actor, 4, 4)
    }
    check(packed, oracle)
    checkHashes(packed, oracle)
  })

  it('changes its hash, and exactly one bucket hash, when one dot differs', () => {
    const [a, b] = [new CausalContext(hash), new CausalContext(hash)]
    for (const actor of pool.slice(0, 3000))
      for (const context of [a, b]) context.add(actor, [1, 3])
    assert.deepEqual(a.hash(), b.hash())
    const actor = pool[1234]!
    a.add(actor, [5, 5])
    assert.notDeepEqual(a.hash(), b.hash())
    const [x, y] = [Buffer.from(a.bucketHashes()), Buffer.from(b.bucketHashes())]
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      const same = x.readBigUInt64BE(bucket * 8) === y.readBigUInt64BE(bucket * 8)
      assert.equal(same, bucket !== bucketOf(actor))
    }
    b.add(actor, [5, 5])
    assert.deepEqual(a.hash(), b.hash())
  })

  it('is empty at first', () => {
    check(new CausalContext(hash), new Map())
    assert.deepEqual(new CausalContext(hash).hash(), new Uint8Array(16))
    assert.deepEqual(new CausalContext(hash).bucketHashes(), new Uint8Array(BUCKETS * 8))
  })

  it('handles the largest counters without enumerating dots', () => {
    const context = new CausalContext(hash)
    const max = Number.MAX_SAFE_INTEGER
    context.add(pool[0]!, [max, max])
    assert.equal(context.dots, 1)
    assert.equal(context.gapCount, max - 1)
    context.add(pool[0]!, [1, max])
    assert.deepEqual(context.get(pool[0]!), [1, max])
    assert.equal(context.dots, max)
    assert.equal(context.gapCount, 0)
    // Heads are kept only if they are packed.
    for (const actor of pool.slice(1, 2000)) context.add(actor, [1, 1])
    assert.deepEqual(context.get(pool[0]!), [1, max])
  })

  it('rejects an invalid range of dots', () => {
    const context = new CausalContext(hash)
    const bad: [string, number, number][] = [
      ['short', 1, 1],
      ['', 1, 1],
      [pool[0]!, 0, 1],
      [pool[0]!, 2, 1],
      [pool[0]!, 1, 1.5],
      [pool[0]!, 1, 2 ** 53],
      [pool[0]!, Number.NaN, 1],
    ]
    for (const [actor, from, to] of bad) {
      assert.throws(() => context.add(actor, [from, to]), TypeError)
    }
    check(context, new Map())
  })

  it('compacts its storage once per 1,025 new writers, and never for repeated writes of one writer', () => {
    const context = new CausalContext(hash)
    let packings = 0
    let packed = context['packed']
    const add = (actor: ActorId, counter: number): void => {
      context.add(actor, [counter, counter])
      if (context['packed'] !== packed) packings++
      packed = context['packed']
    }
    for (let counter = 1; counter <= 5000; counter++) add(pool[0]!, counter)
    assert.equal(packings, 0)
    for (const actor of pool.slice(1)) add(actor, 1)
    assert.equal(packings, Math.floor(POOL / 1025))
    assert.equal(packed.actorCount, packings * 1025)
    const before = packings
    for (let counter = 5001; counter <= 10_000; counter++) add(pool[0]!, counter)
    assert.equal(packings, before)
  })

  describe('with three actors', () => {
    const [a, b, c] = [pool[0]!, pool[2]!, pool[4]!]

    function filled(): CausalContext {
      const context = new CausalContext(hash)
      for (const actor of [a, b, c]) context.add(actor, [1, 2])
      return context
    }

    it('has the dots and hashes of the others when one is removed', () => {
      const context = filled()
      context.remove(new Set([a]))
      const oracle: Oracle = new Map()
      for (const actor of [b, c]) addTo(oracle, actor, 1, 2)
      check(context, oracle)
      assert.deepEqual([...context.hash()], [...hashesOf(oracle).total])
      assert.ok([a, b, c].every((actor) => context.isBucketIntact(bucketOf(actor))))
    })

    it('has the hashes of an empty context when it is cleared, also after a flipped bit', () => {
      const context = filled()
      flipCounter(context, a, 2 ** 40)
      context.clear()
      check(context, new Map())
      assert.deepEqual(context.hash(), new Uint8Array(16))
      assert.ok(context.isBucketIntact(bucketOf(a)))
    })

    it('notices a flipped bit in the packed version vector (R15)', () => {
      const context = filled()
      for (let i = 0; i < 2_000; i++) context.add(String(i).padStart(16, '0'), [1, 1])
      assert.notEqual(context.get(a), context.get(a), 'the actor is not packed')
      assert.ok(context.isBucketIntact(bucketOf(a)))
      flipCounter(context, a, 2 ** 40)
      assert.ok(!context.isBucketIntact(bucketOf(a)))
    })

    for (const [which, removed] of [
      ['that actor', a],
      ['another actor', b],
    ] as const) {
      it(`still notices a flipped bit after the dots of ${which} were replaced (R15)`, () => {
        const context = filled()
        flipCounter(context, a, 2 ** 40)
        const fewer = intervals.subtract(context.get(removed), [1, 1])
        context.remove(new Set([removed]))
        context.grow(removed, fewer)
        assert.ok(!context.isBucketIntact(bucketOf(a)))
      })
    }
  })
})
