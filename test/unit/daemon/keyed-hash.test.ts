import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { deriveClusterIdentity } from '../../../src/daemon/engine/cluster.ts'

describe('the keyed hash function of a cluster', () => {
  const key = new Uint8Array(32).map((_, i) => 7 * i)
  const { hash } = deriveClusterIdentity({ clusterId: new Uint8Array(16), fingerprintKey: key })

  /** The data on disks and in messages depends on it: it may never change. */
  const expected = (bytes: Uint8Array): Buffer =>
    createHash('sha256').update(key).update(bytes).digest().subarray(0, 16)

  it('is SHA-256 of the secret key followed by the input, truncated to 128 bits, for inputs of any size', () => {
    for (const size of [0, 1, 15, 300, 16 * 1024 - 1, 16 * 1024, 16 * 1024 + 1, 1024 * 1024]) {
      const bytes = new Uint8Array(size).map((_, i) => i * i)
      assert.deepEqual(Buffer.from(hash(bytes)), expected(bytes), `${size} bytes`)
    }
  })

  it('returns a buffer that later calls do not overwrite', () => {
    const first = hash(new Uint8Array(100))
    const copy = first.slice()
    hash(new Uint8Array(50).fill(1))
    assert.deepEqual(first, copy)
  })
})
