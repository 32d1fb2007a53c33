/** The subscriptions of one daemon, in buckets whose hashes show where two copies differ. */
import { crc32 } from 'node:zlib'
import { compileGlob } from '../resp/glob.ts'
import type { SubscriptionKind } from './subscriptions.ts'

/** The buckets and the hashes are part of the format. */
export const BUCKETS = 256

export interface Subscribed {
  kind: SubscriptionKind
  name: string
  count: number
}

export const keyOf = (kind: SubscriptionKind, name: string): string => kind[0] + name
export const bucketOf = (key: string): number => crc32(key) % BUCKETS

/** CRC-32 is linear, so the sums of similar names would collide without this mixing. */
function hashOf(key: string, count: number): number {
  const mixed = Math.imul(crc32(key) ^ Math.imul(count, 0x9e3779b9), 0x85ebca6b)
  return Math.imul(mixed ^ (mixed >>> 15), 0xc2b2ae35)
}

export class SubscriberTable {
  /** The sum of the hashes in each bucket. */
  readonly hashes = new Uint32Array(BUCKETS)
  readonly patterns = new Map<string, Subscribed & { matches: (channel: string) => boolean }>()
  size = 0
  readonly #buckets: (Map<string, Subscribed> | undefined)[] = []

  get digest(): number {
    return this.hashes.reduce((sum, hash) => (sum + hash) >>> 0, 0)
  }

  countOf(key: string, bucket = bucketOf(key)): number {
    return this.#buckets[bucket]?.get(key)?.count ?? 0
  }

  /** A count of 0 removes the entry. */
  set(entry: Subscribed): void {
    const { kind, name, count } = entry
    const key = keyOf(kind, name)
    const at = bucketOf(key)
    const bucket = (this.#buckets[at] ??= new Map())
    const before = this.countOf(key, at)
    this.hashes[at]! += (count && hashOf(key, count)) - (before && hashOf(key, before))
    this.size += Math.sign(count) - Math.sign(before)
    if (count > 0) bucket.set(key, entry)
    else bucket.delete(key)
    if (kind !== 'patterns') return
    if (count > 0) this.patterns.set(name, { ...entry, matches: compileGlob(name) })
    else this.patterns.delete(name)
  }

  inBucket(at: number): Subscribed[] {
    return [...(this.#buckets[at]?.values() ?? [])]
  }

  *[Symbol.iterator](): Generator<Subscribed> {
    for (const bucket of this.#buckets) if (bucket !== undefined) yield* bucket.values()
  }
}
