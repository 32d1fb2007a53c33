/**
 * Replicates the member list between linked daemons.
 *
 * On a new link both sides send a digest of their list, and respond with their records in the
 * buckets that differ. After that only changed records are sent, to every peer that has not sent
 * them. Links are reliable, so nothing is retransmitted.
 *
 * A daemon with many links forwards the records of others only on advertised links, which connect
 * all members, and not to a neighbour of their author. Otherwise they stay queued, in case the
 * links change.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { DispatchOutcome } from '../context/life-cycle.ts'
import { hasManyLinks } from '../members/advertised-links.ts'
import type { NameAndRelease, MemberEntry } from '../members/member-entry.ts'
import type { MemberList } from '../members/member-list.ts'
import { decodeRecord, isNewer, MEMBERS_MAX } from '../members/record.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies, LinkMessage } from '../wire/link.ts'

/** Debounces updates, because links change in bursts. */
const SEND_AFTER_MS = 200
/** How long a new neighbour has to become reachable through the links that it advertises. */
const NEW_LINK_MS = 3_000
const BUCKETS = 64
const BUCKET_HASH_BYTES = 4
/** A soft limit on a message's size: the last record may go over it. */
const MESSAGE_BYTES = 32 * 1024
/** The size limit for a leaf's record, which holds only a name and one link. */
const LEAF_RECORD_BYTES_MAX = 1024

interface MemberListExchange {
  /**
   * Whether the peer has answered the local digest with all its differing records. Until then, the
   * local copy of the peer's record may list links that the peer no longer has.
   */
  isSynced: boolean
  /** The members whose records must be sent to the peer. */
  unsent: Set<string>
  /** Monotonic time. */
  beganAt: number
  /** The hash of the peer's own record, as it has sent it to all its neighbours. */
  announcedHash?: string
}

export class MemberGossip {
  readonly #list: MemberList
  readonly #engine: EngineContext
  readonly #exchanges = new Map<Peer, MemberListExchange>()
  /** The members whose records this daemon has written since it last sent any. */
  readonly #written = new Set<string>()
  #delayMs = SEND_AFTER_MS
  /** Monotonic time when the changed records are sent next. */
  #sendAt = Infinity

  constructor(engine: EngineContext, list: MemberList) {
    this.#list = list
    this.#engine = engine
    list.unlinkAll()
  }

  /** Starts the exchange with a peer whose hello has just arrived. */
  onPeerHello(peer: Peer): void {
    this.#list.linked(peer.id)
    if (!peer.hasMemberList) return
    const beganAt = this.#engine.now().mono
    this.#exchanges.set(peer, { isSynced: false, unsent: new Set(), beganAt })
    this.#engine.send(peer, 'memberDigest', { buckets: this.#computeDigest() })
  }

  /** Called when a peer's link has closed. `silentMs`: how long the peer had been silent. */
  onLinkDown(peer: Peer, silentMs: number): void {
    if (peer.hello === undefined) return
    const now = this.#engine.now()
    this.#exchanges.delete(peer)
    const heardAt = Math.min(now.mono - silentMs, peer.unansweredSince ?? Infinity)
    this.#list.linkLost(peer.id, heardAt, now)
  }

  onMessage(peer: Peer, { type, body }: LinkMessage): DispatchOutcome {
    if (type === 'memberDigest') return this.#onDigest(peer, body) ? 'done' : 'malformed'
    if (type !== 'memberUpdates') return 'unknown'
    this.#onUpdates(peer, body)
    return 'done'
  }

  /** Responds with the records in the buckets that differ. Returns false for a malformed digest. */
  #onDigest(peer: Peer, { buckets }: LinkBodies['memberDigest']): boolean {
    if (buckets.length !== BUCKETS * BUCKET_HASH_BYTES) return false
    const differing = new Set<number>()
    for (const [at, byte] of this.#computeDigest().entries()) {
      if (byte !== buckets[at]) differing.add(Math.floor(at / BUCKET_HASH_BYTES))
    }
    const entries = [...this.#list.entries()].filter((entry) => differing.has(bucketOf(entry)))
    this.#sendRecords(peer, entries, true)
    return true
  }

  /** Merges the records from a peer. Malformed records are skipped (R16 fault-containment). */
  #onUpdates(peer: Peer, { updates, endsSync }: LinkBodies['memberUpdates']): void {
    const exchange = this.#exchanges.get(peer)
    if (exchange === undefined) return
    this.#queueLocalChanges()
    const known: string[] = []
    for (const { record: bytes, knownMs, silentMs } of updates) {
      if (peer.isLeaf && bytes.length > LEAF_RECORD_BYTES_MAX) continue
      const record = decodeRecord(bytes, this.#engine.options.hash)
      if (record === undefined || ![knownMs, silentMs].every(isValidAge)) continue
      // From a leaf daemon, accept only its own record: it may not report on other daemons
      // (N3 holder-list).
      if (peer.isLeaf && record.peer !== peer.id) continue
      if (record.peer === peer.id) exchange.announcedHash = record.hash
      this.#list.merge(
        record,
        { knownMs, silentMs: peer.isLeaf ? 0 : silentMs },
        this.#engine.now(),
      )
      const kept = this.#list.get(record.peer)?.record
      if (kept === undefined) continue
      if (!isNewer(kept, record)) known.push(record.peer)
      else if (this.#list.hasHolders && record.version === 0) {
        // Version 0 is a placeholder: the peer has learned that the member may write this map.
        // Before that, the peer ignored all records of the member, so send the record again.
        exchange.unsent.add(record.peer)
        this.#list.isUnsettled = true
      }
    }
    // A merge changes this daemon's own record to refute another's.
    const { peer: self } = this.#list.self.record
    if (this.#queueChanges().includes(self)) this.#written.add(self)
    for (const member of known) exchange.unsent.delete(member)
    if (!endsSync) return
    exchange.isSynced = true
    this.#list.isUnsettled = true
  }

  /**
   * Whether the member lists of all linked peers have been merged, and reachability is up to date.
   */
  get isMemberListSynced(): boolean {
    return (
      !this.#list.isUnsettled && [...this.#exchanges.values()].every(({ isSynced }) => isSynced)
    )
  }

  /** Whether a peer's answer to the digest may still make a member reachable. */
  get isComparing(): boolean {
    return this.#exchanges.size > 0 && !this.isMemberListSynced
  }

  /** Sends changes without delay from now on, because this daemon is about to stop. */
  disableSendDelay(): void {
    this.#delayMs = 0
    this.#sendAt = -Infinity
    this.afterEvents()
  }

  /** A neighbour has lost a link, on which its record may not have arrived. */
  onNeighbourLostLink(): void {
    this.#sendAt = Math.min(this.#sendAt, this.#engine.now().mono + this.#delayMs)
  }

  nextWakeupAt(): number {
    return this.#sendAt
  }

  /**
   * `SEND_AFTER_MS` after the member list changes, recomputes which members are reachable and sends
   * the changed records to peers.
   */
  afterEvents(): void {
    const now = this.#engine.now()
    const isNew = !this.#engine.completeness.hasFinishedInitialSync
    if (this.#list.self.record.isNew !== isNew) this.#list.describe({ isNew })
    if (this.#list.isUnsettled) this.#sendAt = Math.min(this.#sendAt, now.mono + this.#delayMs)
    if (now.mono < this.#sendAt) return
    this.#sendAt = Infinity
    const hasMany = hasManyLinks(this.#exchanges.keys())
    this.#updateReachability(now, hasMany ? NEW_LINK_MS : 0)
    this.#queueLocalChanges()
    for (const [peer, { unsent }] of this.#exchanges) {
      const due = hasMany && unsent.size <= MEMBERS_MAX ? this.#dueFor(peer, unsent) : unsent
      const entries = [...due].flatMap((member) => this.#list.get(member) ?? [])
      for (const member of due) unsent.delete(member)
      if (entries.length > 0) this.#sendRecords(peer, entries, false)
    }
    this.#written.clear()
  }

  #dueFor(peer: Peer, unsent: ReadonlySet<string>): string[] {
    if (!this.#list.isLinkAdvertised(peer.id))
      return [...this.#written].filter((member) => unsent.has(member))
    return [...unsent].filter((member) => !this.#hasRecordFromAuthor(peer, member))
  }

  #hasRecordFromAuthor({ hello }: Peer, member: string): boolean {
    const author = this.#engine.peers.get(member)
    if (author?.neighbourNonces.has(hello!.nonce) !== true) return false
    const hash = this.#exchanges.get(author)?.announcedHash
    return hash !== undefined && hash === this.#list.get(member)?.record.hash
  }

  #updateReachability(now: Now, newLinkMs: number): void {
    const synced: string[] = []
    const waiting = new Set<string>()
    for (const [{ id }, { isSynced, beganAt }] of this.#exchanges) {
      if (isSynced) synced.push(id)
      if (now.mono >= beganAt + newLinkMs) continue
      waiting.add(id)
      this.#sendAt = Math.min(this.#sendAt, beganAt + newLinkMs)
    }
    const listless = new Map<string, NameAndRelease>()
    for (const { id, hello, hasMemberList } of this.#engine.peers.values()) {
      if (hello !== undefined && !hasMemberList) listless.set(id, hello)
    }
    this.#list.settle({ synced, waiting, listless }, now)
  }

  #queueLocalChanges(): void {
    for (const member of this.#queueChanges()) this.#written.add(member)
  }

  /** Returns the members whose records have changed. */
  #queueChanges(): string[] {
    const changed = this.#list.takeChanged()
    for (const { unsent } of this.#exchanges.values())
      for (const member of changed) unsent.add(member)
    return changed
  }

  #sendRecords(peer: Peer, entries: readonly MemberEntry[], isSync: boolean): void {
    let updates: LinkBodies['memberUpdates']['updates'] = []
    let bytes = 0
    const { self } = this.#list
    // A leaf daemon sends only its own record, because the receiver would ignore any other.
    for (const entry of self.isLeaf === true ? entries.filter((one) => one === self) : entries) {
      if (bytes >= MESSAGE_BYTES) {
        this.#engine.send(peer, 'memberUpdates', { updates, endsSync: false })
        updates = []
        bytes = 0
      }
      const record = entry.record.bytes as Uint8Array<ArrayBuffer>
      updates.push({ record, ...this.#list.reportAges(entry, this.#engine.now()) })
      bytes += record.length
    }
    this.#engine.send(peer, 'memberUpdates', { updates, endsSync: isSync })
  }

  #computeDigest(): Uint8Array<ArrayBuffer> {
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

function isValidAge(ms: number): boolean {
  return Number.isSafeInteger(ms) && ms >= 0
}
