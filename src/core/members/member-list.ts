/**
 * The member list: one record per member (`record.ts`), and which members are reachable from here
 * (`reachability.ts`). The list survives an engine restart. The daemon persists it, `member-gossip.ts` replicates it,
 * and `census.ts` does its upkeep.
 *
 * A silent member stays, unless it leaves on every stop, or `forgetAfterMs` is set. After its
 * timeout it is dropped from the list, unless the `keeps` callback retains it. A dropped member may
 * still be running, so this daemon notes it in a separate, local list.
 *
 * In a map other than `default`, the list has exactly the daemons that the roster (the signed
 * access list) allows to write the map (N3 holder-list). Such a list is not persisted, because it
 * is rebuilt from the roster at startup.
 */
import { evictOldest } from '../base/evict-oldest.ts'
import type { Hash } from '../items/item.ts'
import type { Now } from '../base/now.ts'
import { hasDeparted, silentMsOf } from './member-entry.ts'
import type {
  MapWriter,
  MemberAges,
  MemberEntry,
  NameAndRelease,
  StoredMember,
} from './member-entry.ts'
import { findPaths } from './reachability.ts'
import {
  emptyMemberFields,
  decodeRecord,
  isNewer,
  makeRecord,
  MEMBERS_MAX,
  shortId,
} from './record.ts'
import type { MemberFields, MemberRecord } from './record.ts'
import { spanningTreeOf } from './spanning-tree.ts'
import type { TreePosition } from './spanning-tree.ts'

/**
 * How long the news of a member's failure is assumed to take to reach the whole fleet. For this
 * long, a failed member may still look reachable.
 */
const NOTICED_WITHIN_MS = 60_000
/** The timeout of a member that leaves on every stop: its silence counts as a lost disk. */
const DISPOSABLE_MS = 60 * 60_000
/** How long the record of a departure is kept at least, so that it reaches every member. */
const DEPARTED_MS = 14 * 24 * 60 * 60_000
/** As a fraction of the timeout. Members notice an absence at different times. */
const RESENT_AFTER = 0.5
/**
 * How many members are remembered after being dropped as unreachable; the oldest is evicted first.
 * They are remembered because they may still be running, and have writes that are missing here.
 */
export const DROPPED_MEMBERS_MAX = 100

export interface Neighbours {
  /** The linked daemons whose member lists have been merged into the local one. */
  synced: readonly string[]
  /** Those of them that get time to advertise their new link themselves. */
  waiting?: ReadonlySet<string>
  /** The linked daemons that keep no member list, as an embedded engine need not. */
  listless: ReadonlyMap<string, NameAndRelease>
}

export interface MemberListOptions {
  self: { peer: string; name: string; release: string } & Partial<
    Pick<MemberFields, 'leavesOnStop' | 'hasSetName'>
  >
  hash: Hash
  /** How long a member may be unreachable before this daemon stops waiting for it. If absent, for ever. */
  forgetAfterMs?: number | undefined
  /** Returns true to keep a member in the list that has departed, although its timeout has passed. */
  keeps?: (peer: string) => boolean
}

export type DroppedMember = Pick<MemberEntry, 'record' | 'firstSeen' | 'lastSeen'>

interface Entry extends MemberEntry {
  /**
   * Present if the direct link to the member has closed. `at` is the time of the close, and
   * `heardAt` the time of the member's last message. Both times are monotonic.
   */
  lost?: { at: number; heardAt: number }
  /** Monotonic time when an operator told this daemon to forget the member. */
  forgottenAt?: number
  /** Whether the member has left the fleet, according to the member list of the map `default`. */
  isGoneElsewhere?: boolean
  /** Whether a peer was told of a long absence. That stays true when the wall clock is set back. */
  wasReportedAbsent?: boolean
}

export class MemberList {
  readonly #options: MemberListOptions
  /** Neighbours are heard, so none times out while it waits for the exchange of lists. */
  readonly #linked = new Set<string>()
  readonly #entries = new Map<string, Entry>()
  readonly #byShortId = new Map<string, Entry>()
  readonly #self: Entry
  /** Members that were dropped from the list as unreachable, oldest first. Not sent to peers. */
  readonly #droppedMembers = new Map<string, DroppedMember>()
  /** Members whose record has changed since the last `takeChanged`. */
  readonly #changed = new Set<string>()
  /** Computed when it is needed, and kept until the next `settle`. */
  #spanningTree: ReadonlyMap<string, TreePosition> | undefined
  /**
   * Whether `setMapWriters` decides who is on this list, so that gossip cannot add members. True
   * for every map but `default`.
   */
  hasHolders = false
  /** Whether any listed daemon is a leaf, which has access to only some maps. */
  hasLeaves = false
  /** Whether links or records have changed since reachability was last computed. */
  isUnsettled = true
  /** Incremented by each change that must be persisted. */
  revision = 0

  constructor(options: MemberListOptions, stored: readonly StoredMember[], now: Now) {
    this.#options = options
    const { self, hash } = options
    for (const member of stored) {
      const { firstSeen, lastSeen, isSilent = false } = member
      if (isSilent)
        this.#rememberDroppedMember({ record: this.#restoreRecord(member), firstSeen, lastSeen })
    }
    const others = stored.filter(({ peer, isSilent }) => peer !== self.peer && isSilent !== true)
    // This daemon's own downtime must not count as absence of the other members. Otherwise, after a
    // month offline, it would expire them all. So treat the newest stored `lastSeen` as now.
    const latest = others.reduce((max, { lastSeen }) => Math.max(max, lastSeen), 0)
    for (const member of others.slice(-MEMBERS_MAX + 1)) {
      const entry = this.#add(this.#restoreRecord(member), now)
      const { firstSeen, lastSeen, isForgotten = false, isOverdue = false } = member
      Object.assign(entry, {
        firstSeen,
        lastSeen,
        isForgotten,
        isOverdue: isOverdue && (isForgotten || this.#timeoutOf(entry.record) < Infinity),
        seenAt: now.mono - (latest - lastSeen),
      })
    }
    const before = stored.find(({ peer }) => peer === self.peer)
    // The new record must have a higher version than the records of earlier runs. Some of those
    // were not persisted, so use the wall clock. If a peer still sends a higher version, `merge`
    // reissues this daemon's record with a version above that.
    const version = Math.max(
      Math.floor(now.wall),
      before ? this.#restoreRecord(before).version + 1 : 1,
    )
    const fields = { ...emptyMemberFields(self.peer), ...self, version, isProxy: false }
    this.#self = this.#add(makeRecord(fields, hash), now)
    this.#self.isReachable = true
    // If this daemon has no stored `firstSeen`, use the earliest `firstSeen` of the other members.
    this.#self.firstSeen =
      before?.firstSeen ?? Math.min(now.wall, ...others.map((member) => member.firstSeen))
    this.#changed.clear()
  }

  #restoreRecord({ peer, record, name = '', release }: StoredMember): MemberRecord {
    const decoded = record && decodeRecord(record, this.#options.hash)
    if (decoded?.peer === peer) return decoded
    return makeRecord({ ...emptyMemberFields(peer), name, release }, this.#options.hash)
  }

  get self(): Readonly<MemberEntry> {
    return this.#self
  }

  /**
   * Whether the fleet has a member besides this daemon. Members that have left do not count, nor do
   * those that have been unreachable for over their timeout.
   */
  get hasOthers(): boolean {
    return this.#entriesNotTimedOut().some((entry) => entry !== this.#self && !entry.record.isGone)
  }

  /**
   * The number of members, including this daemon and those that have left, but not those that have
   * been unreachable for over their timeout.
   */
  get size(): number {
    return this.#entriesNotTimedOut().length
  }

  /** The other members that are running, or may return soon. */
  expected(): Readonly<MemberEntry>[] {
    return this.#entriesNotTimedOut().filter((entry) => entry !== this.#self && !hasDeparted(entry))
  }

  #entriesNotTimedOut(): Entry[] {
    return [...this.#entries.values()].filter(({ isOverdue }) => !isOverdue)
  }

  /** The members that were dropped from the list after being unreachable for too long. */
  silent(): DroppedMember[] {
    return [...this.#droppedMembers.values()]
  }

  get(peer: string): Readonly<MemberEntry> | undefined {
    return this.#entries.get(peer)
  }

  byShortId(id: string): Readonly<MemberEntry> | undefined {
    return this.#byShortId.get(id)
  }

  /** Every member, including this daemon. */
  entries(): Iterable<Readonly<MemberEntry>> {
    return this.#entries.values()
  }

  get spanningTree(): ReadonlyMap<string, TreePosition> {
    return (this.#spanningTree ??= spanningTreeOf(this.#entries.values()))
  }

  /** Whether the record of either end names the link to a neighbour. */
  isLinkAdvertised(peer: string): boolean {
    const [self, other] = [this.#self, this.#entries.get(peer)]
    if (other === undefined) return false
    return self.record.links.includes(other.shortId) || other.record.links.includes(self.shortId)
  }

  takeChanged(): string[] {
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }

  /** The ages to send with a member's record. */
  reportAges(entry: Entry, now: Now): MemberAges {
    entry.wasReportedAbsent ||= this.#isLongAbsent(entry, now)
    const knownMs = Math.max(0, now.wall - entry.firstSeen)
    return { knownMs: Math.ceil(knownMs), silentMs: Math.ceil(silentMsOf(entry, now)) }
  }

  #isLongAbsent(entry: Entry, now: Now): boolean {
    return silentMsOf(entry, now) > RESENT_AFTER * this.#timeoutOf(entry.record)
  }

  #timeoutOf({ leavesOnStop, isGone }: MemberRecord): number {
    const ms = leavesOnStop ? DISPOSABLE_MS : isGone ? DEPARTED_MS : Infinity
    return Math.min(ms, this.#options.forgetAfterMs ?? Infinity)
  }

  // Local changes.

  /**
   * Updates this daemon's own member record. Setting `isGone` announces that this daemon is leaving
   * the fleet.
   */
  describe(fields: Partial<Pick<MemberFields, 'secrets' | 'isNew' | 'isGone'>>): void {
    this.#updateRecord(this.#self, fields)
  }

  /** Sets the daemons that may write the map. The list then contains only `writers` and this daemon. */
  setMapWriters(writers: readonly MapWriter[], now: Now): void {
    this.hasHolders = true
    this.hasLeaves = writers.some(({ isLeaf }) => isLeaf)
    const unlisted = new Set(this.#entries.values())
    unlisted.delete(this.#self)
    for (const { peer, name, isLeaf, isGone } of writers) {
      const fields = { ...emptyMemberFields(peer), name }
      const entry =
        this.#entries.get(peer) ?? this.#add(makeRecord(fields, this.#options.hash), now)
      unlisted.delete(entry)
      if (entry.isLeaf !== isLeaf) this.revision++
      entry.isLeaf = isLeaf
      entry.isGoneElsewhere = isGone
    }
    for (const entry of unlisted) this.#remove(entry)
    this.isUnsettled ||= unlisted.size > 0
    this.#retireDepartedWriters(now)
  }

  /**
   * Marks the daemons that have left the fleet as gone in this map's member list too. Skips a
   * daemon that is still reachable, because that daemon would refute the mark. The mark takes its
   * version from the wall clock, so that it wins over any record that peers have.
   */
  #retireDepartedWriters({ wall }: Now): void {
    for (const entry of this.#entries.values()) {
      const { isGoneElsewhere = false, isReachable, record } = entry
      if (!isGoneElsewhere || isReachable || record.isGone) continue
      const fields = { isGone: true, links: [], leaves: [] }
      this.#updateRecord(entry, fields, Math.max(record.version, Math.floor(wall)))
    }
  }

  /**
   * Announces to the whole fleet that a member is gone for good. If the member is still running, it
   * refutes that with a newer record.
   */
  retire(peer: string, now: Now, replacedBy?: string): void {
    const entry = this.#entries.get(peer) ?? this.#addOrRestoreMember(peer, now)
    if (entry === undefined || entry === this.#self) return
    this.#updateRecord(entry, { isGone: true, replacedBy, links: [], leaves: [] })
  }

  /**
   * Hides an unreachable member on this daemon until it returns. Deleting the entry would not work:
   * the next exchange with a peer would restore it.
   */
  forget(peer: string, now: Now): void {
    let entry = this.#entries.get(peer)
    if (
      entry === undefined &&
      (this.#droppedMembers.has(peer) || this.hasHolders || this.#options.keeps?.(peer) === true)
    ) {
      entry = this.#addOrRestoreMember(peer, now)
      // Backdate the entry, so that peers do not treat the member as recently seen.
      if (entry !== undefined)
        this.#setLastSeen(entry, (this.#options.forgetAfterMs ?? DEPARTED_MS) + 1, now)
    }
    if (entry === undefined) return
    entry.isForgotten = true
    entry.forgottenAt = now.mono
    entry.isOverdue ||= !entry.isReachable && now.mono - entry.seenAt > DEPARTED_MS
    this.revision++
  }

  // Updates from links and peers.

  /** Merges a member record from a peer. The higher version wins. */
  merge(record: MemberRecord, { knownMs, silentMs }: MemberAges, now: Now): void {
    const entry = this.#entries.get(record.peer)
    if (entry === undefined) {
      const isOverdue = silentMs > this.#timeoutOf(record)
      if (
        (isOverdue && !this.#shouldKeep(record, record.isGone || record.leavesOnStop, now.mono)) ||
        !this.#makeRoom()
      )
        return
      const added = this.#add(record, now)
      added.firstSeen = now.wall - knownMs
      this.#setLastSeen(added, silentMs, now)
    } else if (!isNewer(record, entry.record) && !this.#defersToUpstream(entry, record)) return
    else if (entry === this.#self) this.#updateRecord(entry, {}, record.version)
    else {
      const isFirst = this.hasHolders && entry.record.version === 0 && entry.lost === undefined
      this.#setRecord(entry, record)
      // If the sender saw the member more recently than this daemon did, adopt the sender's time.
      // Otherwise a member that is never online together with this daemon would be dropped as
      // unreachable.
      const isLater = !entry.isReachable && !record.isGone && now.mono - silentMs > entry.seenAt
      if (isLater || (isFirst && !entry.isReachable)) this.#setLastSeen(entry, silentMs, now)
    }
  }

  /**
   * Nobody takes another's record from a leaf, so a member that has restarted with an earlier clock
   * cannot refute the version that the leaf has. Version 0 is only a placeholder.
   */
  #defersToUpstream(entry: Entry, { version, hash }: MemberRecord): boolean {
    const isOther = entry !== this.#self && hash !== entry.record.hash
    return this.#self.isLeaf === true && isOther && version > 0
  }

  #setLastSeen(entry: Entry, silentMs: number, { wall, mono }: Now): void {
    entry.lastSeen = wall - silentMs
    entry.seenAt = mono - silentMs
    entry.isOverdue =
      silentMs > this.#timeoutOf(entry.record) && !this.#linked.has(entry.record.peer)
    this.revision++
  }

  /**
   * Records that a neighbour's link has closed. `heardAt`: when it was last heard (monotonic).
   * A neighbour can have exchanged data before its record has arrived, so it is listed anyway.
   */
  linkLost(peer: string, heardAt: number, now: Now): void {
    const entry = this.#entries.get(peer) ?? this.#addOrRestoreMember(peer, now)
    this.#linked.delete(peer)
    this.revision++
    this.isUnsettled = true
    if (entry === undefined) return
    entry.lost = { at: now.mono, heardAt }
    // A slow link can end before the lists were exchanged. The member has been heard all the same.
    if (!entry.isReachable && !entry.record.isGone && heardAt > entry.seenAt)
      this.#setLastSeen(entry, Math.round(now.mono - heardAt), now)
  }

  /** The list outlives a restart of the engine within the process, but the links do not. */
  unlinkAll(): void {
    this.#linked.clear()
    this.revision++
    this.isUnsettled = true
  }

  /** Records that a link to a member has opened. */
  linked(peer: string): void {
    this.#linked.add(peer)
    this.revision++
    const entry = this.#entries.get(peer)
    if (entry !== undefined) {
      delete entry.lost
      entry.isForgotten = false
    }
    this.isUnsettled = true
  }

  #isSilent({ isReachable, record }: MemberEntry): boolean {
    return !isReachable && !this.#linked.has(record.peer)
  }

  /** Monotonic time when `expire` finds the next member overdue. */
  nextTimeoutAt(): number {
    let at = Infinity
    for (const entry of this.#entries.values()) {
      if (this.#isSilent(entry) && !entry.isOverdue)
        at = Math.min(at, entry.seenAt + this.#timeoutOf(entry.record))
    }
    return at + 1
  }

  /**
   * Marks the members that have been unreachable for over their timeout as overdue, and returns
   * their ids.
   */
  expire({ mono }: Now): string[] {
    for (const entry of this.#entries.values()) this.#unforgetIfRunning(entry, mono)
    const old = this.#entriesNotTimedOut().filter(
      (entry) => this.#isSilent(entry) && mono - entry.seenAt > this.#timeoutOf(entry.record),
    )
    for (const entry of old) entry.isOverdue = true
    this.revision += old.length
    return old.map(({ record }) => record.peer)
  }

  /**
   * Drops the overdue members, unless the `keeps` callback retains them or this is a fixed list of
   * a map's writers.
   */
  dropOverdue({ mono }: Now): void {
    for (const entry of this.#entries.values()) {
      if (entry.isOverdue && !this.#shouldKeep(entry.record, hasDeparted(entry), mono))
        this.#remove(entry)
    }
  }

  /**
   * Undoes `forget` for a member that is running, so that its next outage is reported. A path
   * within `NOTICED_WITHIN_MS` of `forget` does not prove that: the record that advertises it may
   * predate the member's failure.
   */
  #unforgetIfRunning(entry: Entry, mono: number): void {
    const { isForgotten, isReachable, forgottenAt = -Infinity } = entry
    if (!isForgotten || !isReachable || mono - forgottenAt <= NOTICED_WITHIN_MS) return
    entry.isForgotten = false
    this.revision++
  }

  /** A member that has been away since before a departure still has the old record, and would spread it again. */
  #shouldKeep(record: MemberRecord, isDeparted: boolean, mono: number): boolean {
    if (this.hasHolders || (isDeparted && this.#options.keeps?.(record.peer) === true)) return true
    if (record.leavesOnStop || this.#options.forgetAfterMs !== undefined) return false
    // A member that was forgotten only here would come back with the list of any peer.
    if (!record.isGone) return true
    for (const entry of this.#entries.values()) {
      if (this.#isSilent(entry) && !hasDeparted(entry) && mono - entry.seenAt >= DEPARTED_MS)
        return true
    }
    return false
  }

  /**
   * Brings the list up to date with this daemon's current neighbours. Writes records on behalf of
   * members without a list, chooses the links that this daemon advertises in its own record, and
   * recomputes which members are reachable.
   */
  settle({ synced, waiting, listless }: Neighbours, now: Now): void {
    this.#writeProxyRecords(listless, now)
    const entriesOf = (peers: readonly string[]): Entry[] =>
      peers.flatMap((peer) => this.#entries.get(peer) ?? [])
    const { links, leaves, isPresent } = findPaths({
      self: this.#self,
      byShortId: this.#byShortId,
      synced: entriesOf(synced),
      waiting,
      listless: entriesOf([...listless.keys()]),
      hash: this.#options.hash,
    })
    this.#updateRecord(this.#self, { links, leaves })
    for (const entry of this.#entries.values())
      this.#setReachable(entry, isPresent(entry.shortId), now)
    this.#retireDepartedWriters(now)
    this.#spanningTree = undefined
    this.isUnsettled = false
  }

  /** Writes the records of neighbours that keep none, with the name and release from their hello. */
  #writeProxyRecords(listless: Neighbours['listless'], now: Now): void {
    for (const [peer, { name = '', release }] of listless) {
      const entry =
        this.#entries.get(peer) ?? this.#addPlaceholderEntry(peer, { name, release }, now)
      if (entry !== undefined)
        this.#updateRecord(entry, { ...emptyMemberFields(peer), name, release })
    }
  }

  #setReachable(entry: Entry, isReachable: boolean, now: Now): void {
    if (entry.isReachable === isReachable) return
    // Peers may have dropped a member that was away for so long. Its record may be unchanged, and
    // then nothing else would send it to them again.
    if (entry.wasReportedAbsent === true || this.#isLongAbsent(entry, now))
      this.#changed.add(entry.record.peer)
    entry.wasReportedAbsent = false
    entry.isReachable = isReachable
    this.revision++
    if (isReachable) {
      this.#unforgetIfRunning(entry, now.mono)
      entry.isOverdue = false
      return
    }
    const { lost } = entry
    const isOwnLoss = lost !== undefined && now.mono - lost.at < NOTICED_WITHIN_MS
    entry.seenAt = isOwnLoss ? lost.heardAt : now.mono
    entry.lastSeen = Math.round(now.wall - (now.mono - entry.seenAt))
    entry.unreachableAt = now.mono
  }

  /**
   * Writes a new version of a member's record if a field changes. If `versionToExceed` is given,
   * always writes one, with a version above that.
   */
  #updateRecord(entry: Entry, fields: Partial<MemberFields>, versionToExceed?: number): void {
    const { record } = entry
    const next = { ...record, ...fields, version: record.version }
    const { hash } = this.#options
    const isSame = makeRecord(next, hash).hash === makeRecord(record, hash).hash
    if (isSame && versionToExceed === undefined) return
    const version = (versionToExceed ?? record.version) + 1
    this.#setRecord(entry, makeRecord({ ...next, version }, hash))
  }

  #setRecord(entry: Entry, record: MemberRecord): void {
    const stored = [
      'name',
      'release',
      'isGone',
      'replacedBy',
      'isNew',
      'leavesOnStop',
      'hasSetName',
    ] as const
    if (stored.some((field) => entry.record[field] !== record[field])) this.revision++
    entry.record = record
    entry.isOverdue &&= this.#timeoutOf(record) < Infinity
    this.#changed.add(record.peer)
    this.isUnsettled = true
  }

  #addPlaceholderEntry(
    peer: string,
    { name = '', release }: NameAndRelease,
    now: Now,
  ): Entry | undefined {
    if (!this.#makeRoom()) return undefined
    const fields = { ...emptyMemberFields(peer), name, release }
    return this.#add(makeRecord(fields, this.#options.hash), now)
  }

  /**
   * Adds a member that is not in the list. A member that was dropped as unreachable gets its last
   * record back, so that the next update has a higher version than the peers' copies.
   */
  #addOrRestoreMember(peer: string, now: Now): Entry | undefined {
    const record = this.#droppedMembers.get(peer)?.record
    if (record === undefined) return this.#addPlaceholderEntry(peer, {}, now)
    return this.#makeRoom() ? this.#add(record, now) : undefined
  }

  #add(record: MemberRecord, { wall, mono }: Now): Entry {
    const entry: Entry = {
      record,
      shortId: shortId(record.peer, this.#options.hash),
      isReachable: false,
      isForgotten: false,
      isOverdue: false,
      firstSeen: wall,
      lastSeen: wall,
      seenAt: mono,
      unreachableAt: mono,
    }
    this.#entries.set(record.peer, entry)
    this.#byShortId.set(entry.shortId, entry)
    this.#droppedMembers.delete(record.peer)
    this.#setRecord(entry, record)
    this.revision++
    return entry
  }

  /**
   * If the list is full, evicts an unreachable member: one that has left, or else the one that was
   * seen longest ago. Returns whether there is room.
   */
  #makeRoom(): boolean {
    if (this.hasHolders) return false
    if (this.#entries.size < MEMBERS_MAX) return true
    const [oldest] = [...this.#entries.values()]
      .filter(({ isReachable }) => !isReachable)
      .sort((a, b) => +b.record.isGone - +a.record.isGone || a.seenAt - b.seenAt)
    if (oldest !== undefined) this.#remove(oldest)
    return oldest !== undefined
  }

  #remove(entry: Entry): void {
    const { record, firstSeen, lastSeen } = entry
    this.#entries.delete(record.peer)
    this.#byShortId.delete(entry.shortId)
    this.#changed.delete(record.peer)
    if (!hasDeparted(entry) && !this.hasHolders)
      this.#rememberDroppedMember({ record, firstSeen, lastSeen })
    this.revision++
  }

  #rememberDroppedMember(member: DroppedMember): void {
    this.#droppedMembers.set(member.record.peer, member)
    evictOldest(this.#droppedMembers, DROPPED_MEMBERS_MAX)
  }
}
