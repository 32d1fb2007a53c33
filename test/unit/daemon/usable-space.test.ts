import assert from 'node:assert/strict'
import { UsableSpace } from '../../../src/daemon/disk/usable-space.ts'

/** The estimates for one measurement a second, if a dip is at most 10. */
function estimatesOf(measurements: readonly number[]): number[] {
  const space = new UsableSpace()
  return measurements.map((bytes, second) => space.update(bytes, 10, 1_000 * second))
}

describe('the usable space of a disk', () => {
  it('does not rise for a measurement that has counted tables twice', () => {
    assert.deepEqual(estimatesOf([46, 53, 46, 50, 46]), [46, 46, 46, 46, 46])
  })

  it('rises when two measurements agree', () => {
    assert.deepEqual(estimatesOf([46, 90, 90]), [46, 46, 90])
  })

  it('rises at once by a store that has been opened', () => {
    const space = new UsableSpace()
    space.update(20, 10, 0)
    space.expectRise()
    assert.equal(space.update(46, 10, 1), 46)
  })

  it('does not fall for a brief dip, whenever it comes', () => {
    assert.deepEqual(estimatesOf([46, 46, 46, 46, 40, 40, 46, 46]), Array(8).fill(46))
  })

  it('falls at once by what exceeds a tolerated dip, and by the rest within seconds', () => {
    assert.deepEqual(estimatesOf([46, 20, 20, 20, 20]), [46, 30, 30, 30, 20])
  })
})
