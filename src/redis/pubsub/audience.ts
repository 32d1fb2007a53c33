/**
 * Tells the other daemons of the subscriptions here, and keeps copies of theirs.
 *
 * A short list is sent whole: soon after a change, and periodically, because a payload can be lost and a daemon can crash. Of a
 * long list only the changes are sent, and periodically its digest. A daemon whose copy differs answers with the hashes of
 * its buckets, and those that differ are sent again.
 */
import { randomInt } from 'node:crypto'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { Post } from '../../core/wire/messages.ts'
import type { Audience, AudienceUpdate } from '../../core/wire/messages.ts'
import { sum } from '../../util/sum.ts'
import { bucketOf, BUCKETS, keyOf, SubscriberTable } from './subscriber-table.ts'
import type { Subscribed } from './subscriber-table.ts'
import { SUBSCRIPTION_KINDS } from './subscriptions.ts'
import type { ChannelKind, SubscriptionKind } from './subscriptions.ts'

export const CHANNEL_BYTES_MAX = 60 * 1024
/** What fits in one payload of gossip, with room for its envelope. */
export const PAYLOAD_BYTES_MAX = 61 * 1024
const SHORT_LIST_BYTES = 1024
/** Also the pause between two payloads, so a long list takes at most 3 MB a second. */
const ANNOUNCE_DELAY_MS = 20
const ANNOUNCE_INTERVAL_MS = 5_000
/** Gossip begins a moment after a connection. */
const GOSSIP_SETTLE_MS = 1_000
const FORGOTTEN_MS = 3.5 * ANNOUNCE_INTERVAL_MS
/** Daemons whose subscribers are remembered. */
const DAEMONS_MAX = 10_000
/** An answer has at most this many entries, and one bucket more, so that a slow link drops little of it. */
const ANSWER_ENTRIES_MAX = 20_000

export interface AudienceHost {
  /** Sends to all other daemons. Absent where there is no gossip. */
  send: ((bytes: Uint8Array) => void) | undefined
  /** Whether a member runs the previous release, which reads only whole lists. */
  hasOlderMember?: (() => boolean) | undefined
}

export class AudienceGossip {
  readonly #host: AudienceHost
  readonly #stream = randomInt(2 ** 32)
  readonly #own = new SubscriberTable()
  readonly #unsent = new Map<string, Subscribed>()
  readonly #requestedBuckets = new Set<number>()
  /** The least recently heard first. Times are monotonic. */
  readonly #daemons = new Map<string, { table: SubscriberTable; at: number }>()
  #timer: NodeJS.Timeout | undefined
  #announceAt = Infinity
  #digestAt = Infinity
  /** Whether others may remember subscribers. At the start they may know those of the run before. */
  #isRemembered = true

  constructor(host: AudienceHost) {
    this.#host = host
  }

  /** No message can be published to a longer name than `CHANNEL_BYTES_MAX`. */
  onChanged(entry: Subscribed): void {
    if (this.#host.send === undefined || entry.name.length > CHANNEL_BYTES_MAX) return
    this.#own.set(entry)
    this.#unsent.set(keyOf(entry.kind, entry.name), entry)
    this.#announceIn(ANNOUNCE_DELAY_MS)
  }

  /** A new peer may not know the subscriptions here yet. */
  reannounceSoon(): void {
    this.#digestAt = Math.min(this.#digestAt, performance.now() + GOSSIP_SETTLE_MS)
    this.#announceIn(GOSSIP_SETTLE_MS)
  }

  #announceIn(waitMs: number): void {
    const at = performance.now() + waitMs
    if (this.#host.send === undefined || at >= this.#announceAt) return
    clearTimeout(this.#timer)
    this.#announceAt = at
    this.#timer = setTimeout(() => this.#announce(), waitMs)
  }

  #announce(): void {
    const now = performance.now()
    this.#announceAt = Infinity
    const short = takeUpTo(SHORT_LIST_BYTES, this.#own)
    if (short.length < this.#own.size) return this.#announceChanges(now)
    this.#unsent.clear()
    this.#requestedBuckets.clear()
    if (short.length > 0 || this.#isRemembered) this.#send({ audience: toAudience(short) })
    this.#isRemembered = short.length > 0
    if (this.#isRemembered) this.#announceIn(ANNOUNCE_INTERVAL_MS)
  }

  #announceChanges(now: number): void {
    this.#isRemembered = true
    const cleared: number[] = []
    const due = takeUpTo(PAYLOAD_BYTES_MAX, this.#unsent.values())
    let room = due.length < this.#unsent.size ? -1 : PAYLOAD_BYTES_MAX - bytesOf(due)
    // A bucket travels whole if it can, so that its subscribers are never counted as gone in between.
    for (const bucket of this.#requestedBuckets) {
      const entries = this.#own.inBucket(bucket)
      if (bytesOf(entries) > room && this.#unsent.size > 0) break
      room -= bytesOf(entries)
      cleared.push(bucket)
      this.#requestedBuckets.delete(bucket)
      for (const entry of entries) this.#unsent.set(keyOf(entry.kind, entry.name), entry)
    }
    const changes = takeUpTo(PAYLOAD_BYTES_MAX, this.#unsent.values())
    for (const { kind, name } of changes) this.#unsent.delete(keyOf(kind, name))
    const isDone = this.#unsent.size + this.#requestedBuckets.size === 0
    const hasDigest = isDone && now + ANNOUNCE_DELAY_MS >= this.#digestAt
    if (hasDigest) this.#digestAt = Infinity
    this.#digestAt = Math.min(this.#digestAt, now + ANNOUNCE_INTERVAL_MS)
    const digest = hasDigest && { digest: this.#own.digest, stream: this.#stream }
    const update = { ...NO_UPDATE, cleared: Uint8Array.from(cleared), changes: toAudience(changes) }
    this.#send({ update: { ...update, ...digest } })
    if (isDone && this.#host.hasOlderMember?.() === true) {
      const rest = takeUpTo(PAYLOAD_BYTES_MAX, this.#own).filter(({ kind }) => kind !== 'patterns')
      const all = takeUpTo(PAYLOAD_BYTES_MAX, [...this.#own.patterns.values(), ...rest])
      this.#send({ audience: toAudience(all), update: NO_UPDATE })
    }
    this.#announceIn(isDone ? this.#digestAt - now : ANNOUNCE_DELAY_MS)
  }

  #send(post: Partial<Post>): void {
    this.#host.send?.(Post.encode(post))
  }

  /** Takes what a payload of another daemon says of subscriptions. False if that is malformed. */
  receive(author: string, { audience, update }: Post): boolean {
    if (update?.hashes !== undefined) return this.#onRequest(update.stream, update.hashes)
    if (update === undefined && audience === undefined) return true
    const known = update && this.#activeDaemons().get(author)
    const table = known?.table ?? new SubscriberTable()
    for (const bucket of update?.cleared ?? [])
      for (const entry of table.inBucket(bucket)) table.set({ ...entry, count: 0 })
    const changes = update ? update.changes : audience
    for (const kind of SUBSCRIPTION_KINDS)
      for (const { name, count } of changes?.[kind] ?? [])
        table.set({ kind, name: toBinaryString(name), count })
    this.#daemons.delete(author)
    if (table.size > 0) this.#daemons.set(author, { table, at: performance.now() })
    if (update?.digest !== undefined && update.digest !== table.digest) {
      const hashes = Buffer.alloc(4 * BUCKETS)
      table.hashes.forEach((hash, at) => hashes.writeUInt32BE(hash, 4 * at))
      this.#send({ update: { ...NO_UPDATE, stream: update.stream, hashes } })
    }
    return true
  }

  #onRequest(stream: number, hashes: Uint8Array): boolean {
    if (hashes.length !== 4 * BUCKETS) return false
    if (stream !== this.#stream) return true
    const theirs = Buffer.from(hashes)
    const first = randomInt(BUCKETS)
    for (let step = 0, entries = 0; step < BUCKETS && entries < ANSWER_ENTRIES_MAX; step++) {
      const at = (first + step) % BUCKETS
      if (theirs.readUInt32BE(4 * at) === this.#own.hashes[at]) continue
      this.#requestedBuckets.add(at)
      entries += this.#own.inBucket(at).length
    }
    if (this.#requestedBuckets.size === 0) return true
    this.#announceIn(ANNOUNCE_DELAY_MS)
    this.reannounceSoon()
    return true
  }

  #activeDaemons(): ReadonlyMap<string, { table: SubscriberTable }> {
    const since = performance.now() - FORGOTTEN_MS
    for (const [author, { at }] of this.#daemons) {
      if (at >= since && this.#daemons.size <= DAEMONS_MAX) break
      this.#daemons.delete(author)
    }
    return this.#daemons
  }

  /** How many clients of other daemons have subscribed to exactly this name, as far as known. */
  subscriberCount(name: string, kind: SubscriptionKind): number {
    const daemons = this.#activeDaemons()
    if (daemons.size === 0) return 0
    const key = keyOf(kind, name)
    const bucket = bucketOf(key)
    let count = 0
    for (const { table } of daemons.values()) count += table.countOf(key, bucket)
    return count
  }

  /** How many clients of other daemons get a message, as far as known. */
  receiverCount(channel: string, kind: ChannelKind = 'channels'): number {
    let count = this.subscriberCount(channel, kind)
    if (kind === 'shards') return count
    for (const { table } of this.#daemons.values())
      for (const one of table.patterns.values()) if (one.matches(channel)) count += one.count
    return count
  }

  /** Clients of other daemons by the channel, or the pattern, that they have subscribed to. */
  subscriberCounts(wanted: SubscriptionKind): Map<string, number> {
    const all = new Map<string, number>()
    for (const { table } of this.#activeDaemons().values())
      for (const { kind, name, count } of table)
        if (kind === wanted) all.set(name, (all.get(name) ?? 0) + count)
    return all
  }

  /** Announces that there are no subscribers here any more. */
  stop(): void {
    clearTimeout(this.#timer)
    this.#announceAt = -Infinity
    if (this.#isRemembered) this.#send({ audience: toAudience([]) })
  }
}

const NO_UPDATE: AudienceUpdate = { cleared: new Uint8Array(0), stream: 0 }

const sizeOf = ({ name }: Subscribed): number => name.length + 16
const bytesOf = (entries: Subscribed[]): number => sum(entries.map(sizeOf))

function takeUpTo(bytes: number, entries: Iterable<Subscribed>): Subscribed[] {
  const taken: Subscribed[] = []
  for (const entry of entries) {
    if ((bytes -= sizeOf(entry)) < 0) break
    taken.push(entry)
  }
  return taken
}

function toAudience(entries: readonly Subscribed[]): Audience {
  const audience: Audience = { channels: [], patterns: [], shards: [] }
  for (const { kind, name, count } of entries)
    audience[kind].push({ name: fromBinaryString(name), count })
  return audience
}
