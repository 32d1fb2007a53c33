/**
 * The member list of a running daemon (`core/members/`): stores it, keeps the address book in step with it, and adds what
 * only this daemon knows. `member-states.ts` decides how each member is shown.
 */
import { MemberCensus } from '../../core/members/census.ts'
import { MemberList } from '../../core/members/member-list.ts'
import { hasDeparted } from '../../core/members/member-entry.ts'
import type { MemberEntry } from '../../core/members/member-entry.ts'
import type { MemberListOptions } from '../../core/members/member-list.ts'
import { isCutSet } from '../../core/members/spanning-tree.ts'
import type { Member, MemberSummary } from '../../api/membership.ts'
import type { NamedPeer } from '../../api/roster.ts'
import type { FleetTransport } from '../../net/fleet-transport.ts'
import type { MemberView } from '../../net/member-view.ts'
import type { Log } from '../../log.ts'
import type { PeerId } from '../../net/transport.ts'
import type { CacheFile } from '../../store/state-file.ts'
import { createMemberFile } from './member-file.ts'
import type { MemberLists, LocalNotes, SavedMember } from './member-file.ts'
import { nameAndReleaseOf, buildMemberList, summariseMembers } from './member-states.ts'
import type { LinkedMember } from './member-states.ts'
import { readSystemClocks } from '../base/now.ts'

/** How often the last-seen times are written, so that they are in the file if the process crashes. */
const SAVE_EVERY_MS = 3600 * 1000

export interface MembersHost {
  transport: FleetTransport
  /** Configured addresses. */
  bootstrap: readonly string[]
  allows(peer: PeerId): boolean
  /** Whether the peer was removed from the roster. */
  isRemoved?(peer: PeerId): boolean
  /** Linked daemons that have said hello. */
  linked(): LinkedMember[]
  /** Changes seen here. */
  dots(): number
  /** Lets the core act on the list at once. */
  tick(): void
}

/** Who is a member by the roster. Without one, nobody is. */
export interface RosterListing {
  listedMembers(): NamedPeer[]
  isListedMember(peer: PeerId): boolean
}

export interface MembersOptions extends Omit<MemberListOptions, 'keeps'> {
  roster?: RosterListing
  /** Whether the store is from the backup of a fleet (`restored-fleet.ts`). */
  awaitsFleet?: boolean
  /** Called once, when the members of that fleet are known, or an operator has said that there are none. */
  onFleetKnown?: () => void
}

interface Absences {
  /** Those that have left, or were replaced. */
  gone: PeerId[]
  /** Of the other members that no path reaches. */
  missingNames: ReadonlySet<string>
  /** Whether a reachable member has such a name, and so may have replaced one. */
  hasNamesakes: boolean
}

export class Members implements MemberView {
  readonly list: MemberList
  readonly census: MemberCensus
  readonly #file: CacheFile<MemberLists>
  readonly #notes = new Map<PeerId, LocalNotes>()
  #host: MembersHost | undefined
  /** A fleet that leaves together needs its addresses to meet again. */
  #isStopping = false
  #hasNewNotes = false
  #awaitsFleet: boolean
  readonly #onFleetKnown: (() => void) | undefined
  #derived: (Absences & { revision: number }) | undefined
  #saved: { revision: number; at: number }

  private constructor(
    file: CacheFile<MemberLists>,
    options: MembersOptions,
    stored: readonly SavedMember[],
  ) {
    const { roster } = options
    this.#file = file
    this.#awaitsFleet = options.awaitsFleet === true
    this.#onFleetKnown = options.onFleetKnown
    // The roster does not say who has left, so the list must.
    const keeps = (peer: PeerId): boolean => roster?.isListedMember(peer) === true
    this.list = new MemberList({ ...options, keeps }, stored, readSystemClocks())
    this.census = new MemberCensus(this.list, {
      mayConnect: (peer) => this.#host?.allows(peer) ?? true,
      isRemoved: (peer) => this.#host?.isRemoved?.(peer) === true,
      rosterMembers: () => roster?.listedMembers() ?? [],
      awaitsRestoredFleet: () => this.#awaitsFleet,
      bootstrapLeadsOnlyHere: () => {
        const endpoints = this.#host?.transport.bootstrapEndpoints() ?? []
        return endpoints.length > 0 && endpoints.every(({ isOwn }) => isOwn)
      },
    })
    for (const { peer, dots, configuredAt } of stored) this.#notes.set(peer, { dots, configuredAt })
    this.#saved = { revision: -1, at: performance.now() }
  }

  static async open(path: string, options: MembersOptions, log: Log): Promise<Members> {
    const file = createMemberFile(path, log)
    const { members = [], silent = [] } = (await file.load()) ?? {}
    const stored = [...members, ...silent.map((one) => ({ ...one, isSilent: true }))]
    return new Members(file, options, stored)
  }

  start(host: MembersHost): void {
    this.#host = host
    this.census.begin()
    for (const notes of this.#notes.values()) {
      // The setting may have changed since.
      notes.configuredAt = notes.configuredAt?.filter((one) => host.bootstrap.includes(one))
    }
  }

  /** Called when the shutdown begins. With `isLeavingFleet`, announces a permanent departure. */
  onStopping(isLeavingFleet: boolean): void {
    this.#isStopping = true
    if (isLeavingFleet) this.list.describe({ isGone: true })
  }

  /** Saves the list a last time. The transport must still be running. */
  async stop(): Promise<void> {
    if (this.#host === undefined) return
    this.refresh()
    this.#host = undefined
    this.#save()
    await this.#file.flush()
  }

  isReachable(peer: PeerId): boolean {
    return this.list.get(peer)?.isReachable === true
  }

  isLinkAdvertised(peer: PeerId): boolean {
    return this.list.isLinkAdvertised(peer)
  }

  isCutSet(peers: readonly PeerId[]): boolean {
    return isCutSet(this.list.entries(), this.list.self.record.peer, peers)
  }

  isPermanentlyGone(peer: PeerId): boolean {
    const { record, isOverdue = false } = this.list.get(peer) ?? {}
    return record !== undefined && (record.isGone || (isOverdue && record.leavesOnStop))
  }

  isExpected(peer: PeerId): boolean {
    const entry = this.list.get(peer)
    return entry !== undefined && !entry.isOverdue && !hasDeparted(entry)
  }

  /** Whether other members are expected, and no path leads to any of them. */
  isPartitioned(): boolean {
    const others = [...this.list.entries()].filter((entry) => entry !== this.list.self)
    return this.census.expectsMembers() && !others.some(({ isReachable }) => isReachable)
  }

  /** Whether other daemons may have data, or take this one's. If so, having no peer means being cut off. */
  expectsPeers(): boolean {
    this.refresh()
    // A peer of which only the address book knows is listed, too.
    const isListed = this.all().some(
      ({ peer, state }) => peer !== undefined && state !== 'self' && state !== 'replaced',
    )
    const hasBootstrap = (this.#host?.bootstrap.length ?? 0) > 0
    const isLast = this.census.isLastMember((this.#host?.transport.neighbours().length ?? 0) > 0)
    return isListed || this.census.expectsMembers() || (hasBootstrap && !isLast)
  }

  /** Members that are not listed, although nobody has said that they are gone. */
  longAbsentMembers(): Member[] {
    return this.census.longAbsent().map((one) => ({ ...one, addresses: [], state: 'away' }))
  }

  /** The state of every member. */
  all(): Member[] {
    const host = this.#host
    if (host === undefined) return []
    const { transport } = host
    return buildMemberList({
      self: transport.self,
      addresses: transport.addresses(),
      now: readSystemClocks(),
      dots: host.dots(),
      entries: [...this.list.entries()],
      notes: this.#notes,
      linked: new Map(host.linked().map((member) => [member.peer, member])),
      failures: transport.dialFailures(),
      book: new Map(transport.addressBookEntries().map((entry) => [entry.peer, entry])),
      allows: (peer) => host.allows(peer),
    })
  }

  /**
   * Gives the core what only this daemon knows, then updates the address book and the file. The
   * transport reports no changes, so call it every second, and after an operator's change.
   */
  refresh(): void {
    const host = this.#host
    if (host === undefined) return
    const linked = new Map(host.linked().map((member) => [member.peer, member]))
    this.#recordPeerDetails(host, linked)
    if ([...linked.keys()].some((peer) => this.list.get(peer))) this.forgetUnknown()
    this.#retireReplaced(linked)
    this.census.invalidate()
    host.tick()
    this.#purgeAddresses(host.transport, linked)
    const isChanged = this.#hasNewNotes || this.list.revision !== this.#saved.revision
    if (isChanged || performance.now() - this.#saved.at > SAVE_EVERY_MS) this.#save()
  }

  /** Announced to the fleet, so that a member stays replaced when its successor is gone, too. */
  #retireReplaced(linked: ReadonlyMap<PeerId, LinkedMember>): void {
    const { missingNames, hasNamesakes } = this.#absences()
    const isNamesake = ({ name = '' }: LinkedMember): boolean => missingNames.has(name)
    if (!hasNamesakes && ![...linked.values()].some(isNamesake)) return
    for (const { peer = '', replacedBy } of this.all()) {
      if (replacedBy === undefined || this.isPermanentlyGone(peer)) continue
      this.list.retire(peer, readSystemClocks(), replacedBy)
    }
  }

  /** Derived when the list changes, because a large fleet must not pay for it at each `refresh`. */
  #absences(): Absences {
    const { revision } = this.list
    if (this.#derived?.revision !== revision)
      this.#derived = { revision, ...absencesOf([...this.list.entries()]) }
    return this.#derived
  }

  summarise(): MemberSummary {
    const members = this.all()
    const listed = new Set(members.map(({ peer }) => peer))
    const silent = this.longAbsentMembers().filter(({ peer }) => !listed.has(peer))
    const summary = summariseMembers(members, silent)
    return this.#awaitsFleet ? { ...summary, unknown: true } : summary
  }

  /** Stops expecting members that only the restored backup suggests. Returns whether any were expected. */
  forgetUnknown(): boolean {
    if (!this.#awaitsFleet) return false
    this.#awaitsFleet = false
    // After a crash, either the file or the marker tells of the fleet.
    this.#save()
    void this.#file.flush().then(this.#onFleetKnown)
    return true
  }

  /** Forgets a member here, or in the whole fleet. Its configured addresses count as missing again only in the first case. */
  forget(peer: PeerId, inFleet: boolean): void {
    if (inFleet) this.list.retire(peer, readSystemClocks())
    else {
      this.list.forget(peer, readSystemClocks())
      this.#notes.delete(peer)
    }
    this.refresh()
  }

  #recordPeerDetails(
    { transport, bootstrap }: MembersHost,
    linked: ReadonlyMap<PeerId, LinkedMember>,
  ): void {
    for (const [peer, { dots }] of linked) {
      if (dots !== undefined) this.#notes.set(peer, { ...this.#notes.get(peer), dots })
    }
    for (const { configured, peer } of transport.bootstrapEndpoints()) {
      if (peer === undefined || !linked.has(peer) || !bootstrap.includes(configured)) continue
      const { configuredAt = [], ...notes } = this.#notes.get(peer) ?? {}
      if (configuredAt.includes(configured)) continue
      this.#notes.set(peer, { ...notes, configuredAt: [...configuredAt, configured] })
      this.#hasNewNotes = true
    }
  }

  /** Drops the addresses of members that are gone or have been silent for too long, so that nobody dials them. */
  #purgeAddresses(transport: FleetTransport, linked: ReadonlyMap<PeerId, LinkedMember>): void {
    const old = this.census.takeTimedOut()
    for (const peer of this.#notes.keys()) {
      if (this.list.get(peer) === undefined && !linked.has(peer)) this.#notes.delete(peer)
    }
    if (this.#isStopping) return
    const { gone } = this.#absences()
    const connected = new Set(transport.neighbours().map(({ peer }) => peer))
    for (const peer of [...old, ...gone]) {
      if (!connected.has(peer) && !this.isReachable(peer)) transport.forget(peer)
    }
  }

  #save(): void {
    this.#hasNewNotes = false
    this.#saved = { revision: this.list.revision, at: performance.now() }
    const members = Array.from(this.list.entries(), (entry) => this.#toSavedMember(entry))
    const silent = this.list
      .silent()
      .map(({ record, ...times }) => ({ peer: record.peer, record: record.bytes, ...times }))
    this.#file.save({ members, silent })
  }

  #toSavedMember(entry: MemberEntry): SavedMember {
    const { record, isReachable, isForgotten, isOverdue, firstSeen, lastSeen } = entry
    return {
      peer: record.peer,
      ...nameAndReleaseOf(entry),
      record: record.bytes,
      ...(isForgotten ? { isForgotten } : {}),
      ...(isOverdue ? { isOverdue } : {}),
      firstSeen,
      lastSeen: isReachable ? Date.now() : lastSeen,
      ...this.#notes.get(record.peer),
    }
  }
}

function absencesOf(entries: readonly MemberEntry[]): Absences {
  const missing = entries.filter(
    ({ record, isReachable }) => !isReachable && !record.isGone && record.hasSetName,
  )
  const missingNames = new Set(missing.map(({ record }) => record.name))
  missingNames.delete('')
  return {
    gone: entries.flatMap(({ record }) => (record.isGone ? [record.peer] : [])),
    missingNames,
    hasNamesakes: entries.some(
      ({ record, isReachable }) => isReachable && missingNames.has(record.name),
    ),
  }
}
