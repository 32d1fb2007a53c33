/**
 * Keeps the member lists of linked daemons equal.
 *
 * On a new link both send a digest of their list, and answer with their records of the buckets that differ. After that only
 * changed records travel: each is passed on to every peer that has not sent it. Links lose nothing, so nothing is repeated.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Hash } from '../map/item.ts'
import type { Peer } from '../peers/peer.ts'
import type { Now } from '../now.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import type { About, MemberEntry, MemberList } from './member-list.ts'
import { decodeRecord, isNewer } from './record.ts'

/** Links change in bursts. One message reports a whole burst. */
const SEND_AFTER_MS = 200
const BUCKETS = 64
const BUCKET_HASH_BYTES = 4
/** A message ends with the record that exceeds this. */
const MESSAGE_BYTES = 32 * 1024
/** The record of a leaf has a name and one link. */
const LEAF_RECORD_BYTES_MAX = 1024
const EXPIRE_EVERY_MS = 60_000

export interface MemberGossipHost {
  peers: ReadonlyMap<string, Peer>
  hash: Hash
  now(): Now
  /** Whether this daemon has never had the whole map. */
  isNew(): boolean
  send<T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]): void
}

interface Exchange {
  /** Whether its answer to the digest has arrived. Until then its links here may be those of an earlier run. */
  isSynced: boolean
  /** Members whose records it must be sent. */
  unsent: Set<string>
}

export class MemberGossip {
  readonly #list: MemberList
  readonly #host: MemberGossipHost
  readonly #exchanges = new Map<Peer, Exchange>()
  #delayMs = SEND_AFTER_MS
  /** When changed records are sent next; monotonic. */
  #dueAt = Infinity
  #expiredAt = -Infinity

  constructor(list: MemberList, host: MemberGossipHost) {
    this.#list = list
    this.#host = host
    // The links of an earlier engine have ended.
    list.isUnsettled = true
  }

  /** A peer has just said hello. */
  linked(peer: Peer): void {
    this.#list.linked(peer.id)
    if (!peer.hasMemberList) return
    this.#exchanges.set(peer, { isSynced: false, unsent: new Set() })
    this.#host.send(peer, 'memberDigest', { buckets: this.#digest() })
  }

  /** The link with a peer has ended, after `silentMs` in which nothing had arrived. */
  linkLost(peer: Peer, silentMs: number): void {
    if (peer.hello === undefined) return
    const now = this.#host.now()
    this.#exchanges.delete(peer)
    this.#list.linkLost(
      peer.id,
      Math.min(now.mono - silentMs, peer.unansweredSince ?? Infinity),
      now,
    )
  }

  /** Answers with the records of the buckets that differ. False if the digest is malformed. */
  onDigest(peer: Peer, { buckets }: LinkBodies['memberDigest']): boolean {
    if (buckets.length !== BUCKETS * BUCKET_HASH_BYTES) return false
    const differing = new Set<number>()
    for (const [at, byte] of this.#digest().entries()) {
      if (byte !== buckets[at]) differing.add(Math.floor(at / BUCKET_HASH_BYTES))
    }
    const entries = [...this.#list.entries()].filter((entry) => differing.has(bucketOf(entry)))
    this.#send(peer, entries, true)
    return true
  }

  /** Merges the records of a peer. One that cannot be read is skipped (R16). */
  onUpdates(peer: Peer, { updates, endsSync }: LinkBodies['memberUpdates']): void {
    const exchange = this.#exchanges.get(peer)
    if (exchange === undefined) return
    this.#collectChanges()
    const known: string[] = []
    for (const { record: bytes, knownMs, silentMs } of updates) {
      if (peer.isLeaf && bytes.length > LEAF_RECORD_BYTES_MAX) continue
      const record = decodeRecord(bytes, this.#host.hash)
      if (record === undefined || ![knownMs, silentMs].every(isAge)) continue
      // A leaf speaks only for itself (N3).
      if (peer.isLeaf && record.peer !== peer.id) continue
      this.#list.merge(record, { knownMs, silentMs: peer.isLeaf ? 0 : silentMs }, this.#host.now())
      const kept = this.#list.get(record.peer)?.record
      if (kept === undefined) continue
      if (!isNewer(kept, record)) known.push(record.peer)
      else if (this.#list.hasHolders && record.version === 0) {
        // The peer has only just learned of this holder, and has skipped its record before.
        exchange.unsent.add(record.peer)
        this.#list.isUnsettled = true
      }
    }
    this.#collectChanges()
    for (const member of known) exchange.unsent.delete(member)
    if (!endsSync) return
    exchange.isSynced = true
    this.#list.isUnsettled = true
  }

  /** Whether the lists of all linked peers have arrived, and show in this one. */
  get isSettled(): boolean {
    return (
      !this.#list.isUnsettled && [...this.#exchanges.values()].every(({ isSynced }) => isSynced)
    )
  }

  /** Sends changes without delay from now on, because this daemon is about to stop. */
  sendWithoutDelay(): void {
    this.#delayMs = 0
    this.#dueAt = -Infinity
    this.advance()
  }

  deadline(): number {
    return this.#dueAt
  }

  /** Sends the changed records if they are due. The engine calls it after every event. */
  advance(): void {
    const now = this.#host.now()
    const isNew = this.#host.isNew()
    if (this.#list.self.record.isNew !== isNew) this.#list.describe({ isNew })
    // No shell polls the list of a named map.
    if (this.#list.hasHolders && now.mono >= this.#expiredAt + EXPIRE_EVERY_MS) {
      this.#expiredAt = now.mono
      this.#list.expire(now)
    }
    if (this.#list.isUnsettled) this.#dueAt = Math.min(this.#dueAt, now.mono + this.#delayMs)
    if (now.mono < this.#dueAt) return
    this.#dueAt = Infinity
    this.#settle(now)
    this.#collectChanges()
    for (const [peer, { unsent }] of this.#exchanges) {
      const entries = [...unsent].flatMap((member) => this.#list.get(member) ?? [])
      unsent.clear()
      if (entries.length > 0) this.#send(peer, entries, false)
    }
  }

  #settle(now: Now): void {
    const synced = [...this.#exchanges].flatMap(([{ id }, { isSynced }]) => (isSynced ? [id] : []))
    const legacy = new Map<string, About>()
    for (const { id, hello, hasMemberList } of this.#host.peers.values()) {
      if (hello !== undefined && !hasMemberList) legacy.set(id, hello)
    }
    this.#list.settle({ synced, legacy }, now)
  }

  #collectChanges(): void {
    for (const member of this.#list.takeChanged()) {
      for (const { unsent } of this.#exchanges.values()) unsent.add(member)
    }
  }

  #send(peer: Peer, entries: readonly MemberEntry[], isSync: boolean): void {
    let updates: LinkBodies['memberUpdates']['updates'] = []
    let bytes = 0
    const { self } = this.#list
    // Its member would take no other record.
    for (const entry of self.isLeaf === true ? entries.filter((one) => one === self) : entries) {
      if (bytes >= MESSAGE_BYTES) {
        this.#host.send(peer, 'memberUpdates', { updates, endsSync: false })
        updates = []
        bytes = 0
      }
      const record = entry.record.bytes as Uint8Array<ArrayBuffer>
      updates.push({ record, ...this.#list.agesOf(entry, this.#host.now()) })
      bytes += record.length
    }
    this.#host.send(peer, 'memberUpdates', { updates, endsSync: isSync })
  }

  #digest(): Uint8Array<ArrayBuffer> {
    const digest = new Uint8Array(BUCKETS * BUCKET_HASH_BYTES)
    for (const entry of this.#list.entries()) {
      const at = bucketOf(entry) * BUCKET_HASH_BYTES
      for (let i = 0; i < BUCKET_HASH_BYTES; i++) digest[at + i]! ^= entry.record.hash.charCodeAt(i)
    }
    return digest
  }
}

function bucketOf({ shortId }: MemberEntry): number {
  return shortId.charCodeAt(0) % BUCKETS
}

function isAge(ms: number): boolean {
  return Number.isSafeInteger(ms) && ms >= 0
}
