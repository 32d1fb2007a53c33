/** A store that is older than its acknowledged writes is noticed, because peers have newer writes of this peer (R6). */
import assert from 'node:assert/strict'
import { RollbackDetector } from '../../../../src/core/self/rollback.ts'

const OWN = new Uint8Array(8).fill(7)
const ours = (run: string): string => run.repeat(8) + '\x07'.repeat(8)
const theirs = 'a'.repeat(8) + '\x08'.repeat(8)
const NOW = 1_000

describe('the rollback detector', () => {
  it('reports a rollback exactly once if the store lacks writes that this daemon made before a restart', () => {
    const watch = new RollbackDetector(OWN)
    const lacked = new Map([
      [ours('a'), [3, 5]],
      [ours('b'), [1, 1]],
      [theirs, [1, 9]],
    ])
    assert.equal(watch.detect(lacked, ours('c'), NOW), true)
    assert.deepEqual(watch.detectedRollback, { at: NOW, dots: 4 })
    assert.equal(watch.detect(lacked, ours('c'), NOW + 1), false)
    assert.deepEqual(watch.detectedRollback, { at: NOW, dots: 4 })
  })

  it("considers only this daemon's own writes from before its latest start", () => {
    const watch = new RollbackDetector(OWN)
    assert.equal(watch.detect(new Map([[theirs, [1, 9]]]), undefined, NOW), false)
    assert.equal(watch.detect(new Map([[ours('c'), [1, 2]]]), ours('c'), NOW), false)
    assert.equal(watch.detectedRollback, undefined)
  })
})
