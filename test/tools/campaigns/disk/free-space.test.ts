import assert from 'node:assert/strict'
import { HearsayError } from '../../../../src/errors.ts'
import { exceptOfFullValueFile } from './free-space.ts'

const MiB = 1024 * 1024

describe('the campaign `disk`', () => {
  const noRoom = new HearsayError(
    'MEMORY_FULL',
    'The disk has no room for the values that have left memory',
  )
  const other = new HearsayError('MEMORY_FULL', 'this map is full')
  const unexcused = (freeMiB: number): HearsayError[] =>
    exceptOfFullValueFile([noRoom, other], { freeBytes: freeMiB * MiB, totalBytes: 512 * MiB })

  it('excuses a refusal for lack of disk only if the volume was nearly full', () => {
    assert.deepEqual(unexcused(30), [other])
    assert.deepEqual(unexcused(200), [noRoom, other])
  })
})
