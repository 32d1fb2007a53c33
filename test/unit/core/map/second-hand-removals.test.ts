/** The bounded set of removals that a replica knows only second-hand, from a peer (R13). */
import assert from 'node:assert/strict'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { SecondHandRemovals } from '../../../../src/core/map/second-hand-removals.ts'
import { Seeded } from '../../../harness/seeded.ts'

const A = 'a'.repeat(16)

describe('the set of second-hand removals', () => {
  it('stays bounded, with no false negatives and few false positives (R13)', () => {
    const hearsay = new SecondHandRemovals()
    const random = new Seeded(1)
    const actors = Array.from({ length: 5_000 }, () => toBinaryString(random.bytes(16)))
    const dots = actors.map((actor, i) => ({ actor, counter: random.int(1, 10 + i) }))
    for (let n = 0; n < 5_000; n++) {
      dots.push({ actor: actors.at(-1 - (n % 3))!, counter: random.int(1, 10 ** 6) })
    }
    for (const { actor, counter } of dots) hearsay.add(actor, [counter, counter])
    for (const { actor, counter } of dots) assert.ok(hearsay.has(actor, counter))
    assert.equal([...hearsay].length, 4_096)
    for (const [, set] of hearsay) assert.ok(set.length <= 128)
    const outsiders = Array.from({ length: 1_000 }, () => toBinaryString(random.bytes(16)))
    const wrong = outsiders.filter((actor) => hearsay.has(actor, 1)).length
    assert.ok(wrong < 10, `${wrong} of a thousand actors that were never named`)
  })

  it('merges its two closest dot ranges when it reaches its size limit (R13)', () => {
    const hearsay = new SecondHandRemovals()
    for (let i = 1; i <= 64; i++) hearsay.add(A, [100 * i, 100 * i])
    assert.equal(hearsay.has(A, 101), false)
    hearsay.add(A, [202, 202])
    assert.deepEqual(
      [201, 101, 301].map((counter) => hearsay.has(A, counter)),
      [true, false, false],
    )
  })
})
