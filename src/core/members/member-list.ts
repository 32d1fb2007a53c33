/**
 * The member list: a record of each member (`record.ts`), and which members can be reached from here.
 *
 * There are no heartbeats. Each record names neighbours of its member, as in link-state routing, and a member is reachable
 * if such links lead to it. So a daemon behind a failed hub, or in the other half of a partition, is unreachable without any
 * message about it.
 *
 * A daemon names a neighbour only if the named links do not lead there yet, and takes it out when the link ends. So
 * every real link has a path of named links, and every named link is real. Most links of a large fleet come and go
 * without any change of a record.
 *
 * A member that is unreachable for `forgetAfterMs` is no longer expected. If the shell keeps it, it stays in the list as
 * *overdue*. Otherwise it leaves the list, and is only noted as *silent*: silence is no proof that it is gone.
 *
 * The list of a named map has exactly its *holders*, whom the roster names (N3). So it needs no file: a holder is expected before its
 * record has arrived. No path leads through a leaf.
 *
 * The list outlives an engine, and its shell stores it. `member-gossip.ts` exchanges it with peers.
 */
import type { Hash } from '../map/item.ts'
import type { Now } from '../now.ts'
import { blankFields, decodeRecord, isNewer, makeRecord, MEMBERS_MAX, shortId } from './record.ts'
import type { MemberFields, MemberRecord } from './record.ts'

/** Other members detect the failure of a daemon within this time of the first one. */
const NOTICED_WITHIN_MS = 60_000
/** Silent members that are noted, the latest ones. One is enough to show that there is a fleet. */
export const SILENT_MAX = 100

/** A member of the fleet, or a leaf that may write the map. */
export interface Holder {
  peer: string
  name: string
  isLeaf: boolean
  /** By the list of the map `default`. */
  isGone: boolean
}

export interface MemberEntry {
  record: MemberRecord
  shortId: string
  /** It is a writing leaf of a named map. */
  isLeaf?: boolean
  isReachable: boolean
  /** An operator has forgotten it on this daemon. */
  isForgotten: boolean
  /** It has been unreachable for longer than `forgetAfterMs`, and is listed only because of `keeps`. */
  isOverdue: boolean
  /** Wall clock. `lastSeen` is not kept up while it is reachable. */
  firstSeen: number
  lastSeen: number
  /** Monotonic: `lastSeen` without the time in which this daemon was off; and since when it is unreachable. */
  seenAt: number
  unreachableAt: number
}

/** `record` is absent in lists of releases that had none. */
export interface StoredMember extends About {
  peer: string
  record?: Uint8Array | undefined
  isForgotten?: boolean | undefined
  isOverdue?: boolean | undefined
  /** The member is one of `silent()`, and not in the list. */
  isSilent?: boolean | undefined
  firstSeen: number
  lastSeen: number
}

export interface About {
  name?: string | undefined
  release?: string | undefined
}

/** How long the sender of a record has known the member, and has not seen it. No two clocks need to agree on that. */
export interface Ages {
  knownMs: number
  silentMs: number
}

export interface Neighbours {
  /** Linked daemons whose lists have arrived. */
  synced: readonly string[]
  /** Linked daemons of releases without a member list. */
  legacy: ReadonlyMap<string, About>
}

export interface MemberListOptions {
  self: { peer: string; name: string; release: string }
  hash: Hash
  /** An unreachable member is no longer expected after this time. */
  forgetAfterMs: number
  /** Whether a member stays in the list after `forgetAfterMs`. `isDismissed`: it is gone, or an operator has forgotten it. */
  keeps?: (peer: string, isDismissed: boolean) => boolean
}

export type SilentMember = Pick<MemberEntry, 'record' | 'firstSeen' | 'lastSeen'>

interface Entry extends MemberEntry {
  /** When its link with this daemon was last heard, if that has ended; monotonic. */
  lost?: { at: number; heardAt: number }
  /** Monotonic. */
  forgottenAt?: number
  /** See `Holder.isGone`. */
  isGoneElsewhere?: boolean
}

export class MemberList {
  readonly #options: MemberListOptions
  readonly #entries = new Map<string, Entry>()
  readonly #self: Entry
  /** The oldest first. They are not sent to peers. */
  readonly #silent = new Map<string, SilentMember>()
  /** Members with a record that peers have not been sent yet. */
  readonly #changed = new Set<string>()
  /** Members with which neighbours without a member list say that they are linked. */
  #legacyReported: ReadonlyMap<string, About> = new Map()
  /** Whether `setHolders` decides who is listed, and whether there are leaves among them. */
  hasHolders = false
  hasLeaves = false
  #expectsMembers = { revision: -1, answer: false }
  /** Whether `settle` has something to do. */
  isUnsettled = true
  /** Counts the changes that are worth storing. */
  revision = 0

  constructor(options: MemberListOptions, stored: readonly StoredMember[], now: Now) {
    this.#options = options
    const { self, hash } = options
    for (const one of stored) {
      const { firstSeen, lastSeen, isSilent = false } = one
      if (isSilent) this.#noteSilent({ record: this.#recordOf(one), firstSeen, lastSeen })
    }
    const others = stored.filter(({ peer, isSilent }) => peer !== self.peer && isSilent !== true)
    // Times count from the latest entry, so a machine that was off for a month still knows its fleet.
    const latest = others.reduce((max, { lastSeen }) => Math.max(max, lastSeen), 0)
    for (const one of others.slice(-MEMBERS_MAX + 1)) {
      const entry = this.#add(this.#recordOf(one), now)
      const { firstSeen, lastSeen, isForgotten = false, isOverdue = false } = one
      Object.assign(entry, {
        firstSeen,
        lastSeen,
        isForgotten,
        isOverdue,
        seenAt: now.mono - (latest - lastSeen),
      })
    }
    const before = stored.find(({ peer }) => peer === self.peer)
    // Above the versions of earlier runs, also of those that were not stored. If the clock is wrong, it refutes them.
    const version = Math.max(Math.floor(now.wall), before ? this.#recordOf(before).version + 1 : 1)
    const offers = { isOrdered: true, holdsMaps: true }
    const fields = { ...blankFields(self.peer), ...self, ...offers, version, isProxy: false }
    this.#self = this.#add(makeRecord(fields, hash), now)
    this.#self.isReachable = true
    // A daemon that was in a fleet before it kept its own record is not younger than those that it remembers.
    this.#self.firstSeen =
      before?.firstSeen ?? Math.min(now.wall, ...others.map((one) => one.firstSeen))
    this.#changed.clear()
  }

  #recordOf({ peer, record, name = '', release }: StoredMember): MemberRecord {
    const decoded = record && decodeRecord(record, this.#options.hash)
    if (decoded?.peer === peer) return decoded
    return makeRecord({ ...blankFields(peer), name, release }, this.#options.hash)
  }

  get self(): Readonly<MemberEntry> {
    return this.#self
  }

  /** Whether some other member is neither gone nor overdue. */
  get hasOthers(): boolean {
    return this.#notOverdue().some((entry) => entry !== this.#self && !entry.record.isGone)
  }

  /** Whether this daemon is a leaf, or some other member is not known to be gone. */
  get expectsMembers(): boolean {
    if (this.#expectsMembers.revision !== this.revision) {
      const answer = [...this.#entries.values()].some((entry) =>
        entry === this.#self ? entry.isLeaf === true : entry.isLeaf !== true && !isDismissed(entry),
      )
      this.#expectsMembers = { revision: this.revision, answer }
    }
    return this.#expectsMembers.answer
  }

  /** The number of members, with this daemon and with those that are gone. Overdue members do not count. */
  get size(): number {
    return this.#notOverdue().length
  }

  /** The other members that are running, or may return soon. */
  expected(): Readonly<MemberEntry>[] {
    return this.#notOverdue().filter((entry) => entry !== this.#self && !isDismissed(entry))
  }

  #notOverdue(): Entry[] {
    return [...this.#entries.values()].filter(({ isOverdue }) => !isOverdue)
  }

  /** Members that have left the list only because of their silence. */
  silent(): SilentMember[] {
    return [...this.#silent.values()]
  }

  get(peer: string): Readonly<MemberEntry> | undefined {
    return this.#entries.get(peer)
  }

  /** Every member, with this daemon. */
  entries(): Iterable<Readonly<MemberEntry>> {
    return this.#entries.values()
  }

  takeChanged(): string[] {
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }

  agesOf({ isReachable, firstSeen, lastSeen, seenAt }: MemberEntry, now: Now): Ages {
    // With the time in which this daemon was off: it must not bring back members that the fleet has removed since.
    const silentMs = isReachable ? 0 : Math.max(now.mono - seenAt, now.wall - lastSeen)
    return { knownMs: Math.ceil(Math.max(0, now.wall - firstSeen)), silentMs: Math.ceil(silentMs) }
  }

  // Changes that this daemon makes.

  /** Changes the record of this daemon. `isGone` says that it leaves the fleet. */
  describe(fields: Partial<Pick<MemberFields, 'secrets' | 'isNew' | 'isGone' | 'format'>>): void {
    this.#rewrite(this.#self, fields)
  }

  /** Lists exactly these and this daemon from now on. */
  setHolders(holders: readonly Holder[], now: Now): void {
    this.hasHolders = true
    this.hasLeaves = holders.some(({ isLeaf }) => isLeaf)
    const unlisted = new Set(this.#entries.values())
    unlisted.delete(this.#self)
    for (const { peer, name, isLeaf, isGone } of holders) {
      const fields = { ...blankFields(peer), name, isOrdered: true, format: 2 }
      const entry =
        this.#entries.get(peer) ?? this.#add(makeRecord(fields, this.#options.hash), now)
      unlisted.delete(entry)
      if (entry.isLeaf !== isLeaf) this.revision++
      entry.isLeaf = isLeaf
      entry.isGoneElsewhere = isGone
    }
    for (const entry of unlisted) this.#remove(entry)
    this.isUnsettled ||= unlisted.size > 0
    this.#retireGoneHolders(now)
  }

  /** A holder that is reachable would refute it. The version is above those that peers may have of it. */
  #retireGoneHolders({ wall }: Now): void {
    for (const entry of this.#entries.values()) {
      const { isGoneElsewhere = false, isReachable, record } = entry
      if (!isGoneElsewhere || isReachable || record.isGone) continue
      const fields = { isGone: true, links: [], leaves: [] }
      this.#rewrite(entry, fields, Math.max(record.version, Math.floor(wall)))
    }
  }

  /** Says for the whole fleet that a member is gone. If it is running, it refutes that. */
  retire(peer: string, now: Now, replacedBy?: string): void {
    const entry = this.#entries.get(peer) ?? this.#addUnlisted(peer, now)
    if (entry === undefined || entry === this.#self) return
    this.#rewrite(entry, { isGone: true, replacedBy, links: [], leaves: [] })
  }

  /** Hides an unreachable member on this daemon until it returns. Removed, it would come back with the next list of a peer. */
  forget(peer: string, now: Now): void {
    let entry = this.#entries.get(peer)
    if (entry === undefined && (this.#silent.has(peer) || this.#keeps(peer, true))) {
      entry = this.#addUnlisted(peer, now)
      // Peers must not take it for a member that was just seen.
      if (entry !== undefined) this.#setLastSeen(entry, this.#options.forgetAfterMs + 1, now)
    }
    if (entry === undefined) return
    entry.isForgotten = true
    entry.forgottenAt = now.mono
    this.revision++
  }

  // What this daemon learns from its links and its peers.

  merge(record: MemberRecord, { knownMs, silentMs }: Ages, now: Now): void {
    const entry = this.#entries.get(record.peer)
    if (entry === undefined) {
      const isOverdue = silentMs > this.#options.forgetAfterMs
      if ((isOverdue && !this.#keeps(record.peer, record.isGone)) || !this.#makeRoom()) return
      const added = this.#add(record, now)
      added.firstSeen = now.wall - knownMs
      this.#setLastSeen(added, silentMs, now)
    } else if (!isNewer(record, entry.record)) return
    else if (entry === this.#self) this.#rewrite(entry, {}, record.version)
    else {
      const isFirst = this.hasHolders && entry.record.version === 0
      this.#setRecord(entry, record)
      // Members that are online in turn never reach each other, and still are not silent.
      const isLater = !entry.isReachable && !record.isGone && now.mono - silentMs > entry.seenAt
      if (isLater || (isFirst && !entry.isReachable)) this.#setLastSeen(entry, silentMs, now)
    }
  }

  #setLastSeen(entry: Entry, silentMs: number, { wall, mono }: Now): void {
    entry.lastSeen = wall - silentMs
    entry.seenAt = mono - silentMs
    entry.isOverdue = silentMs > this.#options.forgetAfterMs
    this.revision++
  }

  /** Nothing has come from a neighbour since the monotonic time `heardAt`, and its link has ended. */
  linkLost(peer: string, heardAt: number, now: Now): void {
    const entry = this.#entries.get(peer)
    if (entry !== undefined) entry.lost = { at: now.mono, heardAt }
    this.isUnsettled = true
  }

  linked(peer: string): void {
    const entry = this.#entries.get(peer)
    if (entry !== undefined) {
      delete entry.lost
      entry.isForgotten = false
    }
    this.isUnsettled = true
  }

  /** Takes the members that are running according to neighbours without a member list. */
  reportLegacy(members: ReadonlyMap<string, About>): void {
    const before = this.#legacyReported
    this.#legacyReported = members
    const isSame =
      before.size === members.size && [...members.keys()].every((peer) => before.has(peer))
    const isNamed = ([peer, { name }]: [string, About]): boolean => name === before.get(peer)?.name
    this.isUnsettled ||= !isSame || ![...members].every(isNamed)
  }

  /** Stops expecting the members that have been unreachable for too long, and returns them. */
  expire({ mono }: Now): string[] {
    for (const entry of this.#entries.values()) {
      // The member was running when it was forgotten, so its next absence must show.
      const hasStayed = entry.isReachable && mono - (entry.forgottenAt ?? 0) > NOTICED_WITHIN_MS
      if (hasStayed) entry.isForgotten = false
    }
    const old = this.#notOverdue().filter(
      ({ isReachable, seenAt }) => !isReachable && mono - seenAt > this.#options.forgetAfterMs,
    )
    for (const entry of old) entry.isOverdue = true
    this.revision += old.length
    for (const entry of this.#entries.values()) {
      if (entry.isOverdue && !this.#keeps(entry.record.peer, isDismissed(entry)))
        this.#remove(entry)
    }
    return old.map(({ record }) => record.peer)
  }

  #keeps(peer: string, dismissed: boolean): boolean {
    return this.hasHolders || this.#options.keeps?.(peer, dismissed) === true
  }

  /** Brings the links of its own record up to date, and finds out who is reachable. */
  settle({ synced, legacy }: Neighbours, now: Now): void {
    this.#writeProxies(legacy, now)
    const byShortId = new Map([...this.#entries.values()].map((entry) => [entry.shortId, entry]))
    const idsOf = (peers: Iterable<string>): Set<string> =>
      new Set([...peers].flatMap((peer) => this.#entries.get(peer)?.shortId ?? []))
    const reached = new Set([this.#self.shortId])
    const seen = new Set<string>()
    const walk = (from: string): void => {
      for (const todo = [from]; todo.length > 0;) {
        const id = todo.pop()!
        const entry = reached.has(id) ? undefined : byShortId.get(id)
        if (entry === undefined) continue
        reached.add(id)
        if (entry.isLeaf === true) continue
        todo.push(...entry.record.links)
        for (const leaf of entry.record.leaves) seen.add(leaf)
      }
    }
    const own = this.#self.record
    const links = neighboursToName(own.links, idsOf(synced), walk, (id) => reached.has(id))
    const isPresent = (id: string): boolean => reached.has(id) || seen.has(id)
    const heard = idsOf([...legacy.keys(), ...this.#legacyReported.keys()])
    const leaves = neighboursToName(own.leaves, heard, (id) => seen.add(id), isPresent)
    this.#rewrite(this.#self, { links, leaves })
    for (const entry of this.#entries.values())
      this.#setReachable(entry, isPresent(entry.shortId), now)
    this.#retireGoneHolders(now)
    this.isUnsettled = false
  }

  /** Writes the records of members that keep no list. A neighbour knows name and release first-hand. A report only fills in what is missing. */
  #writeProxies(legacy: Neighbours['legacy'], now: Now): void {
    for (const [peer, { name = '', release }] of legacy) {
      const entry = this.#entries.get(peer) ?? this.#addProxy(peer, { name, release }, now)
      if (entry !== undefined) this.#rewrite(entry, { ...blankFields(peer), name, release })
    }
    for (const [peer, { name, release }] of this.#legacyReported) {
      const entry = this.#entries.get(peer) ?? this.#addProxy(peer, { name, release }, now)
      if (entry?.record.isProxy !== true || entry.record.name !== '' || name === undefined) continue
      this.#rewrite(entry, { name, release })
    }
  }

  #setReachable(entry: Entry, isReachable: boolean, now: Now): void {
    if (entry.isReachable === isReachable) return
    entry.isReachable = isReachable
    this.revision++
    if (isReachable) {
      entry.isForgotten = false
      entry.isOverdue = false
      return
    }
    const { lost } = entry
    const isOwnLoss = lost !== undefined && now.mono - lost.at < NOTICED_WITHIN_MS
    entry.seenAt = isOwnLoss ? lost.heardAt : now.mono
    entry.lastSeen = Math.round(now.wall - (now.mono - entry.seenAt))
    entry.unreachableAt = now.mono
  }

  /** Writes a new version of a record. Nothing happens if no field changes, unless a higher version must be refuted. */
  #rewrite(entry: Entry, fields: Partial<MemberFields>, refuted?: number): void {
    const { record } = entry
    const next = { ...record, ...fields, version: record.version }
    const { hash } = this.#options
    const isSame = makeRecord(next, hash).hash === makeRecord(record, hash).hash
    if (isSame && refuted === undefined) return
    this.#setRecord(entry, makeRecord({ ...next, version: (refuted ?? record.version) + 1 }, hash))
  }

  #setRecord(entry: Entry, record: MemberRecord): void {
    const stored = [
      'name',
      'release',
      'isGone',
      'replacedBy',
      'isNew',
      'isOrdered',
      'holdsMaps',
      'format',
    ] as const
    if (stored.some((field) => entry.record[field] !== record[field])) this.revision++
    entry.record = record
    this.#changed.add(record.peer)
    this.isUnsettled = true
  }

  #addProxy(peer: string, { name = '', release }: About, now: Now): Entry | undefined {
    if (!this.#makeRoom()) return undefined
    return this.#add(makeRecord({ ...blankFields(peer), name, release }, this.#options.hash), now)
  }

  /** Adds a member that is not in the list. It gets its last record if that is known, so that a change of it has a higher version than those of peers. */
  #addUnlisted(peer: string, now: Now): Entry | undefined {
    const record = this.#silent.get(peer)?.record
    if (record === undefined) return this.#addProxy(peer, {}, now)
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
    this.#silent.delete(record.peer)
    this.#setRecord(entry, record)
    this.revision++
    return entry
  }

  /** Evicts an unreachable member from a full list: one that is gone, or else the one that has been silent for longest. */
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
    this.#changed.delete(record.peer)
    if (!isDismissed(entry) && !this.hasHolders) this.#noteSilent({ record, firstSeen, lastSeen })
    this.revision++
  }

  #noteSilent(member: SilentMember): void {
    this.#silent.set(member.record.peer, member)
    const [oldest = ''] = this.#silent.keys()
    if (this.#silent.size > SILENT_MAX) this.#silent.delete(oldest)
  }
}

/** Whether the member has left, was replaced, or was forgotten by an operator, and has not returned. */
export function isDismissed({ record, isReachable, isForgotten }: MemberEntry): boolean {
  return !isReachable && (record.isGone || isForgotten)
}

/** The neighbours that a record must name: those that it named and still has, and each other one to which no named link leads. */
function neighboursToName(
  before: readonly string[],
  real: ReadonlySet<string>,
  follow: (id: string) => void,
  isCovered: (id: string) => boolean,
): string[] {
  const ids = before.filter((id) => real.has(id))
  for (const id of ids) follow(id)
  for (const id of real) {
    if (isCovered(id)) continue
    ids.push(id)
    follow(id)
  }
  return ids
}
