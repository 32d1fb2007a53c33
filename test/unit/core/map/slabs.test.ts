import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { LENGTH_BYTES, offsetOf, SlabAllocator } from '../../../../src/core/map/slabs.ts'
import type { Address } from '../../../../src/core/map/slabs.ts'

const SLAB_BYTES_MAX = 64 * 1024
const CONTENTS_BYTES_MAX = 2048

/** What is stored in slabs, and the contents that each record should have. */
class Tenants {
  readonly slabs = new SlabAllocator((from, to) => {
    this.all.set(to, this.all.get(from)!)
    this.all.delete(from)
  })
  readonly all = new Map<Address, Uint8Array>()

  add(contents: Uint8Array): void {
    const address = this.slabs.allocate(LENGTH_BYTES + contents.length)
    this.slabs.slabOf(address).bytes.set(contents, offsetOf(address) + LENGTH_BYTES)
    this.all.set(address, contents)
  }

  /** Releases the one that is `pick` places after the first, and starts again at the beginning after the last. */
  release(pick: number): void {
    const address = [...this.all.keys()][pick % this.all.size]
    if (address === undefined) return
    this.all.delete(address)
    this.slabs.release(address)
  }

  check(): void {
    // Moving records can fill the newest slab, and leave it sparse in its turn.
    for (let commits = 0; commits < 3; commits++) this.slabs.compact()
    for (const [address, contents] of this.all) {
      const from = offsetOf(address) + LENGTH_BYTES
      const { bytes } = this.slabs.slabOf(address)
      assert.deepEqual(bytes.subarray(from, from + contents.length), contents)
    }
    const used = new Set([...this.all.keys()].map((address) => this.slabs.slabOf(address)))
    const room = [...used].reduce((sum, slab) => sum + slab.bytes.length, 0)
    const bytes = [...this.all.values()].reduce((sum, { length }) => sum + length, 0)
    const { liveBytes } = this.slabs
    assert.ok(liveBytes >= bytes && liveBytes <= bytes + 5 * this.all.size)
    // A full slab ends with a tail that the next record did not fit into. Only the newest can be sparse.
    const tails = used.size * (LENGTH_BYTES + CONTENTS_BYTES_MAX)
    assert.ok(room <= 2 * liveBytes + tails + SLAB_BYTES_MAX, `${room} bytes for ${bytes}`)
  }
}

const step = fc.record({
  adds: fc.array(fc.nat(CONTENTS_BYTES_MAX), { maxLength: 30 }),
  releases: fc.array(fc.nat(), { maxLength: 30 }),
})

function filled(length: number, seed: number): Uint8Array {
  return Uint8Array.from({ length }, (_, i) => seed + 31 * i)
}

describe('the slab allocator', () => {
  it('preserves live records, and uses at most about twice their size in memory', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
        const tenants = new Tenants()
        let seed = 0
        for (const { adds, releases } of steps) {
          for (const length of adds) tenants.add(filled(length, seed++))
          for (const pick of releases) tenants.release(pick)
          tenants.check()
        }
      }),
      { numRuns: 50 },
    )
  })

  it('frees the memory of scattered releases only if memory is tight', () => {
    const slabBytesAfterReleases = (isTight: boolean): number => {
      const tenants = new Tenants()
      for (let i = 0; i < 1_000; i++) tenants.add(filled(1_000, i))
      tenants.slabs.compact(isTight)
      for (let i = 0; i < 200; i++) tenants.release(4 * i)
      tenants.check()
      const used = new Set([...tenants.all.keys()].map((address) => tenants.slabs.slabOf(address)))
      return [...used].reduce((sum, slab) => sum + slab.bytes.length, 0)
    }
    assert.ok(slabBytesAfterReleases(false) > 1_000_000)
    assert.ok(slabBytesAfterReleases(true) < 900_000)
  })

  it('starts with a small slab, and keeps to the size limit of slabs', () => {
    const slabs = new SlabAllocator(
      () => undefined,
      () => 20_000,
    )
    const sizes = Array.from({ length: 100 }, () => slabs.slabOf(slabs.allocate(1000)).bytes.length)
    assert.ok(sizes[0]! < 10_000)
    assert.equal(Math.max(...sizes), 20_000)
  })
})
