import assert from 'node:assert/strict'
import fc from 'fast-check'
import { decodeItem, makeRegister } from '../../../../src/core/map/item.ts'
import type { Item } from '../../../../src/core/map/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { SlabAllocator } from '../../../../src/core/map/slabs.ts'
import type { SlabLocation, Slab } from '../../../../src/core/map/slabs.ts'
import { hash } from '../../../harness/fleet.ts'

const SLAB_BYTES_MAX = 64 * 1024

/** What is stored in slabs, and the contents that each of them should have. */
class Tenants {
  readonly slabs = new SlabAllocator((place) => this.#move(place))
  readonly all = new Set<{ envelope: Uint8Array; place: SlabLocation }>()

  add(envelope: Uint8Array): void {
    this.all.add({ envelope, place: this.slabs.add(envelope)! })
  }

  /** Releases the one that is `pick` places after the first, and starts again at the beginning after the last. */
  release(pick: number): void {
    const one = [...this.all][pick % this.all.size]
    if (one === undefined) return
    this.all.delete(one)
    this.slabs.release(one.place)
  }

  check(): void {
    this.slabs.compact()
    this.slabs.compact()
    const used = new Set<Slab>()
    let bytes = 0
    for (const { envelope, place } of this.all) {
      assert.deepEqual(place.slab.encodedItemAt(place.at), envelope)
      used.add(place.slab)
      bytes += envelope.length + 2
    }
    const room = [...used].reduce((sum, slab) => sum + slab.bytes.length, 0)
    assert.ok(room <= 2 * bytes + SLAB_BYTES_MAX, `${room} bytes for ${bytes}`)
  }

  #move({ slab, at }: SlabLocation): void {
    for (const one of this.all) {
      if (one.place.slab !== slab || one.place.at !== at) continue
      one.place = this.slabs.add(one.envelope)!
    }
  }
}

const step = fc.record({
  adds: fc.array(fc.nat(2048), { maxLength: 30 }),
  releases: fc.array(fc.nat(), { maxLength: 30 }),
})

function filled(length: number, seed: number): Uint8Array {
  return Uint8Array.from({ length }, (_, i) => seed + 31 * i)
}

function register(counter: number, bytes: number): Item {
  const at = { actor: 'a'.repeat(16), counter, ms: counter, tick: 0, expiry: 0 }
  return makeRegister({ ...at, key: `key ${counter}`, value: filled(bytes, counter) }, hash)
}

describe('the slab allocator', () => {
  it('preserves live items, and uses at most about twice their size in memory', () => {
    fc.assert(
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

  it('rejects an item over 2,048 bytes', () => {
    const { slabs } = new Tenants()
    assert.notEqual(slabs.add(new Uint8Array(2048)), undefined)
    assert.equal(slabs.add(new Uint8Array(2049)), undefined)
  })
})

describe('the encoded items of a replica', () => {
  it('stay readable after slab compaction, even through references taken earlier', () => {
    const replica = new Replica(hash)
    const items = Array.from({ length: 2_000 }, (_, i) => register(i + 1, 2 * i))
    const were = items.map((item) => item.envelope.slice())
    for (const item of items) replica.insert(item)
    const views = items.map((item) => item.envelope)
    const removed = items.filter(({ counter }) => counter % 7 !== 0)
    for (const item of removed) replica.remove(item)
    // Slabs are compacted one commit later.
    for (let commits = 0; commits < 2; commits++) replica.settle()
    for (const [i, item] of items.entries()) {
      assert.equal(item.envelopeBytes, were[i]!.length)
      assert.deepEqual(item.envelope, were[i])
      assert.deepEqual(item.value(), filled(2 * i, item.counter))
      assert.deepEqual(views[i], were[i])
    }
    const held = [...replica.fromDot('', 0)].map(({ envelope }) => envelope)
    const room = new Set(held.map(({ buffer }) => buffer))
    const bytes = held.reduce((sum, { length }) => sum + length + 2, 0)
    const taken = [...room].reduce((sum, { byteLength }) => sum + byteLength, 0)
    assert.ok(taken <= 2 * bytes + SLAB_BYTES_MAX, `${taken} bytes for ${bytes}`)
  })

  it('get their own buffer when cached after removal, so that their slab can be garbage-collected', () => {
    const replica = new Replica(hash)
    const item = register(1, 100)
    replica.insert(item)
    replica.remove(item)
    replica.dropped.add(item)
    assert.equal(item.envelope.buffer.byteLength, item.envelopeBytes)
    assert.deepEqual(item.envelope, register(1, 100).envelope)
  })

  it('do not alias the message buffer once they are inserted, loaded or dropped', () => {
    const message = new Uint8Array(10_000)
    const received = (counter: number): Item => {
      const { envelope } = register(counter, counter)
      message.set(envelope)
      return decodeItem(message.subarray(0, envelope.length), hash)!
    }
    const replica = new Replica(hash)
    const loaded = new Replica(hash)
    const ways: ((item: Item) => void)[] = [
      (item) => replica.insert(item),
      (item) => loaded.load([item]),
      (item) => replica.dropped.add(item),
    ]
    for (const keep of ways) {
      for (const counter of [10, 3_000]) {
        const item = received(counter)
        keep(item)
        message.fill(0)
        assert.deepEqual(item.envelope, register(counter, counter).envelope)
      }
    }
  })
})
