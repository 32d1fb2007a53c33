/**
 * Garbage collection: when a round runs (`round.ts`), who must take part, and what follows from it (`verdict.ts`).
 *
 * Expired values are hidden at once, so none of this changes what clients read. Any member can collect. The one that did so last
 * goes first, and the others wait longer.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { fromBinary, sameBytes, toBinary } from '../../dots/bytes.ts'
import type { Dot } from '../../dots/dot.ts'
import type { CoreEffect } from '../../events.ts'
import type { Command } from '../../data-types/write/transaction.ts'
import { creatorOf } from '../generation.ts'
import type { Garbage } from '../generation-index.ts'
import type { Change } from '../../map/change.ts'
import type { RoundHistory } from '../../map/records/record-layout.ts'
import type { Replica } from '../../map/replica.ts'
import type { Peer } from '../../peers/peer.ts'
import type { ClockMonitor } from '../../self/clock.ts'
import type { EngineOptions } from '../../settings.ts'
import type { LinkBodies, LinkMessage } from '../../wire/link.ts'
import type { Participant } from '../../wire/messages.ts'
import { deleting } from './deleting.ts'
import { Fence } from './fence.ts'
import { LostExtensions } from './lost-extensions.ts'
import { ROUND_ID_BYTES, Rounds } from './round.ts'
import type { RoundsHost } from './round.ts'
import { fenceOf, GARBAGE_SHARE, verdictOn, withFairClocks } from './verdict.ts'
import type { Attendance, Candidate } from './verdict.ts'

/** The shortest pause between two rounds, with peers and without. */
const PAUSE_MS = 1_000
const PAUSE_ALONE_MS = 50
/** How long writes wait for a round before they are refused for lack of memory (E11). */
const WRITES_WAIT_MS = 5_000
/** A map this near to its limit counts as full. */
const FULL_SHARE = 0.95
/** A key with this many items under its own name, or expired members, slows its commands down. */
const HOT_KEY_ITEMS = 8
const HOT_KEY_CELLS = 1_000
/** For how long a returning member looks for lost extensions, at most. */
const CATCH_UP_MS = 10 * 60_000
/** Of the fence around a daemon without links, which needs no round. */
const NO_ROUND = '\0'.repeat(ROUND_ID_BYTES)

export interface CollectorHost extends Pick<
  RoundsHost,
  'peers' | 'proofs' | 'now' | 'submit' | 'send'
> {
  options: EngineOptions
  replica: Replica
  clock: ClockMonitor
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
  /** The latest dot of this run's actor. */
  lastDot(): Dot | undefined
  isComplete(): boolean
  /** `done` gets undefined if the command was refused. */
  write(command: Command<number>, done: (count: number | undefined) => void): void
  /** Writes that waited for memory may resume. */
  release(): void
  /** Asks for a commit, which stores the history. */
  store(): void
}

export interface GarbageState extends Garbage {
  /** Members that cannot be reached, or did not take part in the latest round here. Empty while there is no garbage. */
  waitsFor: { peer: string; name: string }[]
}

export class Collector {
  readonly history: RoundHistory
  readonly #host: CollectorHost
  readonly #rounds: Rounds
  readonly #fence: Fence
  readonly #lost: LostExtensions
  #isRunning = false
  /** Another daemon has begun a round during this one. */
  #isCrossed = false
  /** Monotonic times: of the next check, if anything expires; and before which no round may be hurried. */
  #turnAt: number | undefined
  #hurryAt = -Infinity
  #isHurried = false
  #writesWaitUntil: number | undefined
  /** What the latest round left, and the member list that it saw. */
  #leftBytes = 0
  #revision = -1
  #absent: ReadonlySet<string> = new Set()
  #forcedIn = ''
  /** The latest own dot when the clock last jumped. */
  #steady: { jumps: number; last: Dot | undefined } = { jumps: 0, last: undefined }

  constructor(host: CollectorHost, history: RoundHistory) {
    const { options, replica } = host
    this.#host = host
    this.history = history
    replica.memory.waitsFor = () =>
      this.state(host.now().wall).waitsFor.map(({ peer, name }) => name || peer)
    this.#fence = new Fence(options.peerId, NO_ROUND)
    this.#lost = new LostExtensions({ ...host, peer: toBinary(options.peerHash) })
    this.#rounds = new Rounds({
      ...host,
      self: () => this.#self(),
      leavesOut: () => replica.memory.leavesOut,
      asked: () => this.#yield(),
      fenced: (round, members, since) => {
        if (members.includes(options.peerId)) this.#fence.set(round, members, since, host.lastDot())
      },
    })
  }

  state(wall: number): GarbageState {
    const garbage = this.#host.replica.generations.garbage(wall)
    const expected = garbage.items === 0 ? [] : (this.#host.options.members?.expected() ?? [])
    const absent = expected.filter(
      ({ isReachable, record }) => !isReachable || this.#absent.has(record.peer),
    )
    return { ...garbage, waitsFor: absent.map(({ record: { peer, name } }) => ({ peer, name })) }
  }

  // Links.

  linkUp(id: string): void {
    this.#fence.linked(id)
  }

  /** A peer has said hello. */
  linked(peer: Peer): void {
    if (!this.history.hadFleet) this.#remember({ hadFleet: true })
    if (peer.formatMax > 1 && this.history.quorumNumber > 0) this.#sendHistory(peer)
  }

  linkLost(peer: Peer): void {
    this.#fence.linkLost(peer.id, this.#host.now().mono)
    const { peers, options } = this.#host
    if (peers.size === 0)
      this.#fence.set(NO_ROUND, [options.peerId], Infinity, this.#host.lastDot())
    this.#rounds.linkLost(peer)
  }

  /** `unknown`: not one of these messages. */
  message(peer: Peer, { type, body }: LinkMessage): 'done' | 'malformed' | 'unknown' {
    if (type === 'roundAsk') return this.#rounds.onAsk(peer, body) ? 'done' : 'malformed'
    if (type === 'roundReport') this.#rounds.onReport(peer, body)
    else if (type === 'roundFence') this.#rounds.fence(toBinary(body.round), body.members, peer)
    else if (type === 'roundHistory') return this.#onHistory(peer, body) ? 'done' : 'malformed'
    else return 'unknown'
    return 'done'
  }

  #onHistory(from: Peer, wire: LinkBodies['roundHistory']): boolean {
    const { quorumNumber, quorumSize, forcedAt } = wire
    if (![quorumNumber + 1, forcedAt].every(Number.isSafeInteger)) return false
    const own = this.history
    const isLater = (quorumNumber - own.quorumNumber || quorumSize - own.quorumSize) > 0
    if (isLater) this.#remember({ quorumNumber, quorumSize })
    const isForced = forcedAt > own.forcedAt
    if (isForced) {
      own.forcedAt = forcedAt
      this.#forcedIn = toBinary(wire.forcedIn.subarray(0, ROUND_ID_BYTES))
      const by = this.#host.now().mono + CATCH_UP_MS
      if (!this.#rounds.knows(this.#forcedIn)) this.#host.proofs.want(from, by, this.#lost.watch())
    }
    if (isLater || isForced) this.#spreadHistory(from)
    return true
  }

  #spreadHistory(except?: Peer): void {
    for (const peer of this.#host.peers.values()) {
      if (peer !== except && peer.hello !== undefined) this.#sendHistory(peer)
    }
  }

  #sendHistory(peer: Peer): void {
    this.#host.send(peer, 'roundHistory', { ...this.history, forcedIn: fromBinary(this.#forcedIn) })
  }

  #remember(fields: Partial<RoundHistory>): void {
    Object.assign(this.history, fields)
    if (this.#host.replica.format > 1) this.#host.store()
  }

  // When a round runs.

  /** Before a change is applied. */
  committing(change: Change): void {
    this.#lost.check(change)
  }

  /** After it. Garbage that grows fast, or slows a key down, does not wait for the interval. */
  committed(change: Change): void {
    const { replica } = this.#host
    const { generations, memory } = replica
    if (!generations.expires || this.#isHurried || this.#isRunning) return
    const { bytes } = generations.garbage(change.wall)
    if (bytes === 0) return
    this.#isHurried = bytes - this.#leftBytes > GARBAGE_SHARE * memory.capacity
    const actor = this.#host.lastDot()?.actor
    for (const item of change.added) {
      if (this.#isHurried || item.actor !== actor) continue
      this.#isHurried = this.#hasHotKey(generations.of(item)?.key, change.wall)
    }
  }

  #hasHotKey(key: string | undefined, wall: number): boolean {
    if (key === undefined) return false
    const { replica } = this.#host
    const strings = replica.isAlone({ key }) ? [] : replica.siblings(key)
    const expired = strings.filter(
      (item) => (replica.generations.of(item)?.deadline ?? Infinity) <= wall,
    )
    const collections = replica.generations
      .withCells(key)
      .filter(({ deadline }) => deadline <= wall)
    return (
      expired.length + collections.length >= HOT_KEY_ITEMS ||
      collections.some(({ values }) => values >= HOT_KEY_CELLS)
    )
  }

  /** Whether a write of this size should wait, because it would be refused and a round may make room (E11). */
  holdsWrite(bytes: number): boolean {
    const { replica } = this.#host
    const { mono, wall } = this.#host.now()
    if (replica.bytes + bytes <= replica.memory.capacity) return false
    if (this.#hurryAt > mono + PAUSE_MS || replica.generations.garbage(wall).items === 0)
      return false
    this.#writesWaitUntil ??= mono + WRITES_WAIT_MS
    this.#isHurried = true
    return true
  }

  deadline(): number {
    const next = Math.min(this.#turnAt ?? Infinity, this.#isHurried ? this.#hurryAt : Infinity)
    return Math.min(
      this.#isRunning ? Infinity : next,
      this.#writesWaitUntil ?? Infinity,
      this.#rounds.deadline(),
    )
  }

  /** After every event. */
  advance(): void {
    const { replica, clock, options } = this.#host
    const { mono, wall } = this.#host.now()
    this.#rounds.tick()
    if (clock.jumps !== this.#steady.jumps)
      this.#steady = { jumps: clock.jumps, last: this.#host.lastDot() }
    if (mono >= (this.#writesWaitUntil ?? Infinity)) this.#release()
    if (this.#isRunning) return
    const interval = options.settings.expiry.purgeInterval
    if (!replica.generations.expires) {
      this.#turnAt = undefined
      this.#isHurried = false
      return this.#release()
    }
    if (this.#turnAt === undefined) {
      // The first keys with a TTL need a fence soon, if members are absent.
      const isAbsent = options.members?.expected().some(({ isReachable }) => !isReachable) === true
      this.#turnAt =
        mono +
        (isAbsent ? Math.min(interval, PAUSE_MS) : interval) * (0.5 + options.random.float() / 2)
    }
    const isHurried = this.#isHurried && mono >= this.#hurryAt
    if (!isHurried && mono < this.#turnAt) return
    this.#isHurried = false
    this.#turnAt = mono + interval
    // A change of the members needs a new fence or quorum before there is garbage.
    const isDue =
      replica.generations.garbage(wall).items > 0 || this.#revision !== options.members?.revision
    if (isDue && options.members !== undefined && this.#host.isComplete()) this.#begin()
    else this.#release()
  }

  #release(): void {
    if (this.#writesWaitUntil === undefined) return
    this.#writesWaitUntil = undefined
    this.#host.release()
  }

  /** Another daemon collects. This one takes over if that stops. */
  #yield(): void {
    const { options, replica } = this.#host
    const { mono, wall } = this.#host.now()
    const interval = Math.max(options.settings.expiry.purgeInterval, this.#idleMs())
    this.#turnAt = mono + interval * (2 + options.random.float())
    this.#isCrossed ||= this.#isRunning
    this.#hurryAt = mono + PAUSE_MS
    this.#leftBytes = replica.generations.garbage(wall).bytes
    this.#revision = options.members?.revision ?? -1
    this.#absent = new Set()
  }

  /** Daemons on metered links are not asked more often than they compare. */
  #idleMs(): number {
    const { metered, settings } = this.#host.options
    const ofPeers = Array.from(this.#host.peers.values(), ({ idleMs }) => idleMs)
    return Math.max(metered === true ? settings.repair.interval : 0, ...ofPeers)
  }

  // A round.

  #self(): Participant {
    const { options, replica } = this.#host
    const { capacity, leavesOut } = replica.memory
    const isFull =
      leavesOut || this.#writesWaitUntil !== undefined || replica.bytes >= FULL_SHARE * capacity
    const expected = options.members?.expected().map(({ record }) => record.peer) ?? []
    return {
      peer: options.peerId,
      clock: Math.max(0, Math.floor(this.#host.now().wall)),
      members: this.#hashOf([options.peerId, ...expected, ...this.#host.peers.keys()]),
      ...this.#fence.report(this.#host.lastDot()?.actor),
      capacity: Math.floor(Math.min(Math.max(0, capacity), Number.MAX_SAFE_INTEGER)),
      isFull,
      idleMs: this.#idleMs(),
    }
  }

  #hashOf(peers: readonly string[]): Uint8Array<ArrayBuffer> {
    const text = [...new Set(peers)].sort().join('\n')
    return Uint8Array.from(this.#host.options.hash(new TextEncoder().encode(text)).subarray(0, 8))
  }

  #begin(): void {
    const { replica, options, clock } = this.#host
    const id = toBinary(options.random.bytes(ROUND_ID_BYTES))
    const { version } = replica.generations
    const { jumps } = clock
    this.#isRunning = true
    this.#revision = options.members?.revision ?? -1
    this.#rounds.begin(id, (participants) => {
      const present = withFairClocks(participants, options.settings.expiry.skew)
      const idleMs = Math.max(0, ...participants.map((one) => one.idleMs))
      if (present[0]?.peer !== options.peerId || clock.jumps !== jumps) return this.#end(0, idleMs)
      const attendance = this.#attendance(id, present)
      const { safe, forced } = verdictOn(
        this.#candidates(version, attendance),
        attendance,
        options.settings.expiry,
      )
      if (forced.some(({ values }) => values > 0)) this.#noteForced(id)
      if (safe.length + forced.length === 0) return this.#end(0, idleMs)
      this.#host.write(deleting([...safe, ...forced], version), (count) =>
        this.#end(count ?? 0, idleMs),
      )
    })
  }

  /** Also brings the quorum and the fence up to date. */
  #attendance(round: string, present: readonly Participant[]): Attendance {
    const list = this.#host.options.members!
    const expected = list.expected().map(({ record }) => record.peer)
    const peers = present.map(({ peer }) => peer)
    const isHere = new Set(peers)
    this.#absent = new Set(expected.filter((peer) => !isHere.has(peer)))
    const all = this.#hashOf(peers)
    const isListed = present.every(({ members }) => sameBytes(members, all))
    const isAlone = isListed && present.length === 1
    // Members that have left, or were forgotten by an operator, stay in the list. Those that only fell silent do not.
    if (isAlone && this.history.hadFleet && list.size > 1) this.#remember({ hadFleet: false })
    // A restored backup, or a daemon that has forgotten its members, must not take itself for the whole fleet.
    const hasLostFleet =
      isAlone && list.size === 1 && (this.history.hadFleet || this.#host.options.hasPeers)
    const isEveryone = isListed && !hasLostFleet
    const { quorumNumber, quorumSize } = this.history
    const isMajority =
      present.length > 1 && 2 * present.length > (quorumSize || expected.length + 1)
    if ((isEveryone || isMajority) && present.length !== quorumSize) {
      this.#remember({ quorumNumber: quorumNumber + 1, quorumSize: present.length })
      this.#spreadHistory()
    }
    if (!isEveryone && fenceOf(present) === undefined) this.#rounds.fence(round, peers)
    return { present, isEveryone, isQuorum: isMajority || (hasLostFleet && present[0]!.isFull) }
  }

  /** Garbage that has not changed since the round began. */
  #candidates(version: number, { present, isEveryone }: Attendance): Candidate[] {
    const { replica, clock } = this.#host
    const now = this.#host.now()
    const candidates: Candidate[] = []
    // Nobody can compare the clock. But TTLs that were set since it last jumped have really elapsed.
    const doubts =
      present.length === 1 && clock.state(now).doubt && !(isEveryone && present[0]!.isFull)
    for (const generation of replica.generations.endingAfter(-Infinity)) {
      if (generation.deadline > now.wall) break
      if (doubts && !this.#isSinceJump(creatorOf(generation.id))) continue
      if (generation.changedAt <= version)
        candidates.push({ generation, since: generation.deadline })
    }
    for (const generation of replica.generations.empty()) {
      const [latest] = replica.findSiblings(generation.name)
      if (generation.changedAt <= version) candidates.push({ generation, since: latest!.ms })
    }
    return candidates
  }

  #isSinceJump({ actor, counter }: Dot): boolean {
    const { last } = this.#steady
    return (
      actor === this.#host.lastDot()?.actor && (actor !== last?.actor || counter > last.counter)
    )
  }

  #noteForced(round: string): void {
    this.history.forcedAt = Math.max(this.history.forcedAt + 1, Math.floor(this.#host.now().wall))
    this.#forcedIn = round
    this.#spreadHistory()
  }

  #end(deleted: number, idleMs: number): void {
    const { options, replica, peers } = this.#host
    const { mono, wall } = this.#host.now()
    const { purgeInterval } = options.settings.expiry
    this.#host.count('collectionRounds', 1)
    this.#host.count('itemsCollected', deleted)
    this.#isRunning = false
    this.#leftBytes = replica.generations.garbage(wall).bytes
    // Collectors that stay in step replace each other's fence in every round.
    const delay = this.#isCrossed ? options.random.float() : 0
    this.#isCrossed = false
    this.#turnAt = mono + Math.max(purgeInterval, idleMs) * (1 + delay)
    // What one round could not free, the next cannot either.
    const pauseMs = peers.size === 0 ? PAUSE_ALONE_MS : PAUSE_MS
    this.#hurryAt =
      mono +
      (deleted === 0 && this.#leftBytes > 0 ? Math.max(purgeInterval, 2 * PAUSE_MS) : pauseMs)
    this.#release()
  }
}
