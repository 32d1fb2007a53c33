/**
 * Keeps the records of all leaves up to date on a member: it writes those of its own leaves, and
 * merges those of other members. It also finds two processes of one leaf at different members.
 *
 * Rules: docs/internals/maps.md#monitoring-leaves
 */
import type { NamedPeer } from '../../api/roster.ts'
import type { Log } from '../../log.ts'
import type { LeafLink, LeafObserver, ReportSession } from '../../net/leaf-observer.ts'
import type { PeerId } from '../../net/transport.ts'
import type { HostedMaps } from '../maps/hosted-maps.ts'
import type { LeafStatusRecords } from './leaf-records.ts'
import { MemberLinks } from './member-links.ts'
import { truncateText, decode, LeafReport, PROBLEMS_MAX } from './messages.ts'
import type { LeafRecord, MemberMessage } from './messages.ts'
import { LeafConvergenceCheck } from './leaf-convergence-check.ts'
import { replicationStatusByLeaf } from './replication.ts'
import type { Replication } from './replication.ts'

/** The engines are sampled at this period for each connected leaf, which bounds CPU and traffic. */
const SAMPLE_MS_PER_LEAF = 30
const SAMPLE_MS_MAX = 30_000
/** A smaller change of a clock offset is network jitter, and not worth a new record. */
const JITTER_MS = 2_000
/** A copy that its supervisor restarts is logged and recorded at most this often. */
const CLONE_REPEAT_MS = 10 * 60_000
/** A record may arrive before the roster lists its leaf, so it is not deleted at once. */
const UNLISTED_KEPT_MS = 60 * 60_000

export interface LeafNodeTrackerHost {
  self: PeerId
  records: LeafStatusRecords
  /** The leaves of the roster. */
  listed(): readonly NamedPeer[]
  isLeaf(peer: PeerId): boolean
  /** The label of the admin key that a connected leaf obeys. */
  adminOf?(leaf: PeerId): string | undefined
  isReachable(member: PeerId): boolean
  log: Log
}

interface ConnectedLeaf {
  link: LeafLink
  report?: LeafReport & { receivedAt: number }
  replication?: Replication | undefined
  isChallenging?: boolean
}

export class LeafNodeTracker implements LeafObserver {
  readonly convergence: LeafConvergenceCheck
  readonly records: LeafStatusRecords
  readonly #host: LeafNodeTrackerHost
  readonly #links = new MemberLinks((from, message) => this.#onMemberMessage(from, message))
  readonly #local = new Map<PeerId, ConnectedLeaf>()
  #maps: HostedMaps | undefined
  #undeliveredMapsOf: (leaf: PeerId) => string[] = () => []
  #sampleDueAt = 0

  constructor(host: LeafNodeTrackerHost) {
    this.#host = host
    this.records = host.records
    const mapOf = (name: string) => this.#maps?.find(name)
    this.convergence = new LeafConvergenceCheck({ ...host, links: this.#links, mapOf })
  }

  /** @param undeliveredMapsOf the maps that a leaf writes, and in which this member does not keep that */
  start(maps: HostedMaps, undeliveredMapsOf: (leaf: PeerId) => string[]): void {
    this.#maps = maps
    this.#undeliveredMapsOf = undeliveredMapsOf
  }

  /** Call it every second. */
  refreshAndShareStatus(): void {
    if (performance.now() >= this.#sampleDueAt) this.#refreshStatusRecords()
    this.#links.broadcastChangedRecords(this.records)
    this.records.saveIfDue(this.#local.size > 0)
  }

  async stop(): Promise<void> {
    for (const leaf of this.#local.keys()) this.#markDisconnected(leaf, Date.now())
    this.#local.clear()
    this.#links.broadcastChangedRecords(this.records)
    await this.records.close()
  }

  isConnectedHere(leaf: PeerId): boolean {
    return this.#local.has(leaf)
  }

  onLeafConnected(link: LeafLink): ReportSession {
    const { peer } = link.neighbour
    const leaf: ConnectedLeaf = { link }
    this.#local.set(peer, leaf)
    const previous = this.records.get(peer)
    this.#updateStatusRecord(leaf, true)
    return {
      receive: (bytes) => {
        const report = decode(LeafReport, bytes)
        if (report === undefined || this.#local.get(peer) !== leaf) return
        const isFirst = leaf.report === undefined
        leaf.report = { ...report, receivedAt: Date.now() }
        this.#updateStatusRecord(leaf)
        // The run is known by now: a leaf sends it before its first report.
        if (isFirst && previous !== undefined) void this.#detectDuplicateIdentity(previous)
      },
      close: () => {
        if (this.#local.get(peer) !== leaf) return
        this.#local.delete(peer)
        this.#markDisconnected(peer, Date.now())
      },
    }
  }

  onDuplicateLeaf(peer: PeerId, address: string): void {
    const held = this.records.get(peer)
    const at = Date.now()
    if (held === undefined) return
    // A copy of an older release dials again and again, each time from another port.
    const isSameHost = hostOf(held.clone?.address ?? '') === hostOf(address)
    if (isSameHost && Math.abs(at - (held.clone?.at ?? 0)) < CLONE_REPEAT_MS) return
    const { name } = this.#host.listed().find((one) => one.peer === peer) ?? {}
    this.#host.log.warn(
      { code: 'DUPLICATE_IDENTITY', leaf: name, peer, address },
      'two processes run from copies of the data directory of a leaf: the younger one, at this address, is told to stop',
    )
    const clone = { address: truncateText(address), at }
    this.records.merge({ ...held, ...this.#nextVersion(held), clone })
  }

  onMemberConnected(member: PeerId, send: (bytes: Uint8Array) => boolean): ReportSession {
    return this.#links.onConnected(member, send)
  }

  #onMemberMessage(from: PeerId, message: MemberMessage): void {
    switch (message.type) {
      case 'records':
        for (const record of message.records) {
          this.records.merge(record)
          void this.#detectDuplicateIdentity(record)
        }
        return
      case 'duplicate':
        return void this.#evictDuplicate(message.peer, message.run)
      case 'convergeAsk':
        return void this.convergence.onMemberRequest(from, message)
      case 'convergeAnswer':
        this.convergence.onMemberResponse(from, message.id, message.leaves)
    }
  }

  /**
   * Another member holds a younger process of a leaf that is connected here. If the older one still
   * answers, and the younger one does after that, their lives overlap: that needs no clock
   * (L11 younger-leaf-stops).
   */
  async #detectDuplicateIdentity({ peer, member, isConnected, run }: LeafRecord): Promise<void> {
    const leaf = this.#local.get(peer)
    const own = leaf?.link.run
    if (!leaf || !own || !run || !member || !isConnected || leaf.isChallenging === true) return
    if (member === this.#host.self || run.id === own.id || run.startedAt <= own.startedAt) return
    leaf.isChallenging = true
    if (await leaf.link.ping()) this.#links.send(member, { type: 'duplicate', peer, run: run.id })
    leaf.isChallenging = false
  }

  async #evictDuplicate(peer: PeerId, run: string): Promise<void> {
    const link = this.#local.get(peer)?.link
    if (link?.run?.id !== run || !(await link.ping())) return
    this.onDuplicateLeaf(peer, link.neighbour.address)
    await link.evictAsDuplicate()
  }

  #refreshStatusRecords(): void {
    const { self } = this.#host
    const periodMs = Math.min(SAMPLE_MS_PER_LEAF * this.#local.size, SAMPLE_MS_MAX)
    this.#sampleDueAt = performance.now() + periodMs
    const replication = replicationStatusByLeaf(
      (this.#local.size > 0 && this.#maps?.servedMaps()) || [],
    )
    for (const [peer, leaf] of this.#local) {
      leaf.replication = replication.get(peer)
      this.#updateStatusRecord(leaf)
      void this.#detectDuplicateIdentity(this.records.get(peer)!)
    }
    const now = Date.now()
    for (const { peer, member, isConnected, seenAt } of this.records.all()) {
      if (this.#local.has(peer)) continue
      // An earlier run of this member has crashed.
      if (member === self && isConnected)
        this.#markDisconnected(peer, Math.max(seenAt, this.records.loadedAsOf))
      if (now - seenAt > UNLISTED_KEPT_MS && !this.#host.isLeaf(peer)) this.records.delete(peer)
    }
    for (const { peer } of this.#host.listed()) {
      if (this.records.get(peer) !== undefined) continue
      const unseen = { epoch: 0, sequence: 0, isConnected: false, seenAt: now, problems: [] }
      this.records.merge({ peer, ...unseen })
    }
  }

  /** Writes the record of a connected leaf, if it has changed. */
  #updateStatusRecord(leaf: ConnectedLeaf, isNewLink = false): void {
    const { self } = this.#host
    const { peer, address } = leaf.link.neighbour
    const stored = this.records.get(peer)
    // The link here is half-open, or there are two processes. Taking turns would settle neither.
    const isClaimed =
      stored?.isConnected === true &&
      stored.member !== self &&
      this.#host.isReachable(stored.member!)
    if (isClaimed && !isNewLink) return
    const facts = {
      isConnected: true,
      address: truncateText(address),
      admin: this.#host.adminOf?.(peer) ?? stored?.admin,
      ...buildLeafStatusFields(leaf, stored, this.#undeliveredMapsOf(peer)),
    }
    if (
      stored?.member === self &&
      JSON.stringify({ ...stored, ...facts }) === JSON.stringify(stored)
    )
      return
    this.records.merge({
      ...stored,
      peer,
      ...facts,
      ...this.#nextVersion(stored),
      seenAt: Date.now(),
    })
  }

  #markDisconnected(peer: PeerId, seenAt: number): void {
    const held = this.records.get(peer)
    if (held?.member !== this.#host.self) return
    this.records.merge({ ...held, ...this.#nextVersion(held), isConnected: false, seenAt })
  }

  #nextVersion(held: LeafRecord | undefined): Pick<LeafRecord, 'member' | 'epoch' | 'sequence'> {
    const member = this.#host.self
    if (held?.member === member && held.isConnected)
      return { member, epoch: held.epoch, sequence: held.sequence + 1 }
    return { member, epoch: Math.max(Date.now(), (held?.epoch ?? 0) + 1), sequence: 0 }
  }
}

/** What is not known of this link yet stays as the previous one left it, except the backlog: that has grown meanwhile. */
function buildLeafStatusFields(
  { link, report, replication }: ConnectedLeaf,
  previous: LeafRecord | undefined,
  undeliveredMaps: readonly string[],
) {
  const reported = report && { offsetMs: report.clock - report.receivedAt, at: report.receivedAt }
  const measured = replication?.clock
  const clock = (measured?.at ?? 0) > (reported?.at ?? 0) ? measured : reported
  const isStill =
    Math.abs((clock?.offsetMs ?? 0) - (previous?.clockOffsetMs ?? Infinity)) < JITTER_MS
  const release = report?.release ?? replication?.release ?? previous?.release
  const ofLeaf = report?.problems ?? previous?.problems ?? []
  const undelivered =
    undeliveredMaps.length > 0
      ? [{ kind: 'undelivered', detail: truncateText(`map ${undeliveredMaps.join(', ')}`) }]
      : []
  const problems = [...undelivered, ...ofLeaf.filter(({ kind }) => kind !== 'undelivered')]
  return {
    run: link.run,
    release: release && truncateText(release),
    clockOffsetMs: clock === undefined || isStill ? previous?.clockOffsetMs : clock.offsetMs,
    backlog: replication?.isCompared === true ? replication.backlog : undefined,
    arrivedExpired: replication
      ? replication.arrivedExpired || undefined
      : previous?.arrivedExpired,
    problems: problems.slice(0, PROBLEMS_MAX),
  }
}

/** A multiaddr without its port. */
function hostOf(address: string): string {
  return address.replace(/\/tcp\/.*/, '')
}
