/** What clients wait for on other daemons: write acknowledgements, their own writes, fresh data, convergence. */
import type { FleetConvergenceResult, AwaitedWrite } from '../../core/contract/query-results.ts'
import { toBinaryString } from '../../core/dots/bytes.ts'
import { AWAITED_DOTS_MAX } from '../../core/convergence/write-confirmations.ts'
import type {
  Converged,
  ConvergedFleet,
  ConvergedLeaves,
  DotView,
  Freshness,
  LeavesWaitOptions,
  MapRole,
  NamedPeer,
  WaitOptions,
  Written,
} from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { Member } from '../../api/membership.ts'
import type { PeerId } from '../../net/transport.ts'
import { describeJoinStep, describeRemoval, formatPeerArgument } from '../../text/roster.ts'
import {
  toFleetConvergenceReport,
  toLeafConvergenceReport,
  toPeerConvergenceReport,
} from './convergence.ts'
import type { LeafSyncState, RemoteWriter } from './convergence.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import { convergenceCheckAgeMs, ConvergenceCheckCache } from './convergence-check-cache.ts'
import { readSystemClocks } from '../base/now.ts'
import { awaitSession, findMissingPositions, issueSessionToken } from './sessions.ts'
import { WriteDependencyWaiter } from './write-dependency-waiter.ts'
import { DOTS_MAX, parseToken } from './token.ts'
import { isMissing } from '../../api/missing-member.ts'

export interface ReplicationWaiterHost {
  driver(): CoreDriver
  /** A reader sees only its member, so it can say nothing of the fleet. */
  role?: MapRole
  /** The leaves that hold the map, by the roster. */
  leaves?(): NamedPeer[]
  /** What the leaves of other members have of the map. */
  askLeavesElsewhere?(withinMs: number): Promise<LeafSyncState[]>
  members(): Member[]
  /** The members that cannot hold the map, because they have not joined the roster. */
  unjoined?(): NamedPeer[]
  /** Whether peers are configured or remembered, also if `members` lists none. */
  expectsPeers(): boolean
  /** Members that are no longer listed, although nobody has said that they are gone. */
  silent(): Member[]
}

export class ReplicationWaiter {
  readonly tokens = new WriteDependencyWaiter(() => this.#host.driver())
  readonly #host: ReplicationWaiterHost
  /** The dots that a write added and removed, if its token does not name all of them. */
  readonly #changes = new WeakMap<Written, AwaitedWrite>()
  readonly #fleetChecks: ConvergenceCheckCache

  constructor(host: ReplicationWaiterHost) {
    this.#host = host
    this.#fleetChecks = new ConvergenceCheckCache(
      async (withinMs) =>
        (await host.driver().submitQuery({ type: 'fleetConverged', withinMs })).result,
    )
  }

  /** Remembers the dots of a commit, so that `confirm` can wait for all of them. */
  rememberDotsToConfirm(written: Written, dotsToAwait: AwaitedWrite): void {
    // Nearly all have no more than their tokens name, and each entry costs the garbage collector as much as a write.
    if (dotsToAwait.dots.length > 1 || dotsToAwait.gone.length > DOTS_MAX)
      this.#changes.set(written, dotsToAwait)
  }

  /** Waits until every connected peer has all earlier writes, or until the timeout. */
  async converged({ timeoutMs }: WaitOptions): Promise<Converged> {
    const asked = { type: 'converged', withinMs: timeoutMs } as const
    const { result } = await this.#host.driver().submitQuery(asked)
    return toPeerConvergenceReport(result, this.#knownRemoteWriters(), this.#host.expectsPeers())
  }

  /** Like `converged`, but for all daemons that can be reached, also through others. */
  async convergedFleet({ timeoutMs }: WaitOptions): Promise<ConvergedFleet> {
    if (this.#host.role === 'reader')
      throw new HearsayError('NOT_A_MEMBER', `${READER_SEES}: ask a member about the fleet`)
    const asked = { type: 'fleetConverged', withinMs: timeoutMs } as const
    const { result } = await this.#host.driver().submitQuery(asked)
    return toFleetConvergenceReport(result, this.#knownRemoteWriters(), this.#host.expectsPeers())
  }

  /** Like `converged`, and then also waits for each leaf that holds the map. */
  async convergedLeaves(options: LeavesWaitOptions): Promise<ConvergedLeaves> {
    if ((this.#host.role ?? 'member') !== 'member')
      throw new HearsayError('NOT_A_MEMBER', 'a leaf sees no other leaves: ask a member')
    const ofPeers = await this.converged(options)
    const withinMs = options.timeoutMs
    const driver = this.#host.driver()
    const listed = this.#host.leaves?.() ?? []
    const here = new Set([...ofPeers.peers, ...driver.view.readers()].map(({ peer }) => peer))
    const areAllHere = listed.every(({ peer }) => here.has(peer))
    const [{ result }, elsewhere = []] = await Promise.all([
      driver.submitQuery({ type: 'readersConverged', withinMs }),
      areAllHere ? [] : this.#host.askLeavesElsewhere?.(withinMs),
    ])
    return toLeafConvergenceReport(
      ofPeers,
      [...elsewhere, ...result.readers],
      listed,
      options.connected === true,
    )
  }

  /** The peers that have the write on disk. Resolves when there are enough of them, or when the time is over. */
  async confirm(
    key: Uint8Array,
    written: Written,
    { peers, timeoutMs }: WaitOptions & { peers: number },
  ): Promise<PeerId[]> {
    if (written.dot === undefined) return []
    const parts = splitByDotLimit(
      this.#changes.get(written) ?? toAwaitedWrite(key, written.dot, written.token),
    )
    const until = performance.now() + timeoutMs
    for (let wanted = peers; ; wanted++) {
      const withinMs = Math.max(0, Math.ceil(until - performance.now()))
      const asked = parts.map((target) => this.#awaitAcknowledgements(target, wanted, withinMs))
      const confirmed = await Promise.all(asked)
      // Each part may have been confirmed by other peers; with one more of them, more have all parts.
      const [first = [], ...rest] = confirmed
      const all = first.filter((peer) => rest.every((part) => part.includes(peer)))
      const isOver = confirmed.some((part) => part.length < wanted)
      if (all.length >= peers || isOver) return all
    }
  }

  async #awaitAcknowledgements(
    target: AwaitedWrite,
    peers: number,
    withinMs: number,
  ): Promise<PeerId[]> {
    const asked = { type: 'confirm', target, peers, withinMs } as const
    return (await this.#host.driver().submitQuery(asked)).peers
  }

  /** Resolves when everything that the token names is here, with the number of these changes. Throws BAD_TOKEN, NOT_HERE_YET. */
  async arrival(key: Uint8Array, token: string, { timeoutMs }: WaitOptions): Promise<number> {
    const { observed, made, gone } = parseToken(toBinaryString(key), token)
    const target: AwaitedWrite = { dots: [...made, ...observed], gone }
    const asked = { type: 'await', target, withinMs: timeoutMs } as const
    const { missing } = await this.#host.driver().submitQuery(asked)
    const many = target.dots.length + gone.length
    if (missing === 0) return many
    const message = `${missing} of the ${many} changes that the token names have not arrived here within ${timeoutMs} ms: "hearsay peers" shows how far this daemon is behind`
    throw new HearsayError('NOT_HERE_YET', message)
  }

  session(token: string, options: WaitOptions): Promise<void> {
    return awaitSession(this.#host.driver(), token, options, () => this.#host.members())
  }

  missingOfSession(token: string, options: WaitOptions): Promise<string[]> {
    return findMissingPositions(this.#host.driver(), token, options)
  }

  sessionToken({ isOpen = false } = {}): string {
    return issueSessionToken(this.#host.driver(), isOpen)
  }

  /** Resolves when this replica is known to be recent enough. Throws TOO_STALE. */
  async freshen(options: WaitOptions & { staleMs: number }): Promise<Freshness> {
    if (this.#host.role === 'reader') {
      const message = `${READER_SEES}, so it cannot bound the age of its data. Wait for a write with its token instead, or look at the completeness`
      throw new HearsayError('TOO_STALE', message)
    }
    const { staleMs, timeoutMs } = options
    const asked = readSystemClocks()
    const { peers } = await this.#host
      .driver()
      .submitQuery({ type: 'fresh', staleMs, withinMs: timeoutMs })
    const others = this.#otherWriters()
    const names = new Map(others.map(({ peer, name }) => [peer, name]))
    const refuse = (reasons: [PeerId, string][], hint = ''): never => {
      const texts = reasons.map(([peer, why]) => `${peerLabel(peer, names.get(peer))} ${why}`)
      throw new HearsayError('TOO_STALE', tooStaleMessage(staleMs, texts) + hint)
    }
    const stale = peers.flatMap(({ peer, ageMs }): [PeerId, string][] => {
      if (ageMs === undefined) return [[peer, 'has not been compared yet']]
      return ageMs > staleMs ? [[peer, `was last compared ${Math.ceil(ageMs)} ms ago`]] : []
    })
    const absent = others.find(isMissing)
    const [unjoined] = (absent && this.#host.unjoined?.()) ?? []
    if (unjoined !== undefined)
      refuse(
        [[unjoined.peer, 'has not joined the roster']],
        `. ${describeJoinStep(unjoined.name, unjoined.name)}`,
      )
    const away = others
      .filter(isMissing)
      .map(({ peer }): [PeerId, string] => [peer, 'is not connected'])
    if (absent !== undefined) {
      const isLeaf = this.#host.leaves?.().some(({ peer }) => peer === absent.peer) === true
      const who = formatPeerArgument(absent, this.#host.members())
      refuse([...stale, ...away], `; if ${who} will not return: ${describeRemoval(who, isLeaf)}`)
    }
    if (stale.length > 0) refuse(stale)
    if (peers.length === 0 && this.#host.expectsPeers())
      throw new HearsayError('TOO_STALE', staleBecauseIsolatedMessage(staleMs, this.#host.silent()))
    const ageMs = Math.max(0, ...peers.map((one) => one.ageMs ?? 0))
    const near = new Set(peers.map(({ peer }) => peer))
    const far = others.map(({ peer }) => peer).filter((peer) => !near.has(peer))
    if (far.length === 0) return { ageMs: Math.ceil(ageMs) }
    const fleetCheck = await this.#fleetChecks.getOrRunCheck(
      asked,
      options,
      (one) => unconfirmedMembersWithReasons(far, one).length === 0,
    )
    if (fleetCheck === undefined)
      return refuse(far.map((peer) => [peer, 'has not been compared yet']))
    const open = unconfirmedMembersWithReasons(far, fleetCheck.result)
    if (open.length > 0) refuse(open)
    return { ageMs: Math.ceil(Math.max(ageMs, convergenceCheckAgeMs(fleetCheck, asked))) }
  }

  /** A daemon without a link is cut off from the silent members, too. */
  #knownRemoteWriters(): RemoteWriter[] {
    const leaves = new Map(this.#host.leaves?.().map((leaf) => [leaf.peer, leaf]))
    const others = this.#otherWriters().map(({ peer, linked }): RemoteWriter => {
      return { peer, linked, leaf: leaves.get(peer) }
    })
    if (others.some(({ linked }) => linked)) return others
    const listed = new Set(others.map(({ peer }) => peer))
    const silent = this.#host
      .silent()
      .flatMap(({ peer }) =>
        peer === undefined || listed.has(peer) ? [] : [{ peer, linked: false }],
      )
    return [...others, ...silent]
  }

  /** The members that may have writes: not this daemon, and none that was replaced. */
  #otherWriters(): (Member & { peer: PeerId; linked: boolean })[] {
    return this.#host.members().flatMap((member) => {
      const { peer, state } = member
      if (peer === undefined || state === 'self' || state === 'replaced') return []
      return [{ ...member, peer, linked: state === 'linked' }]
    })
  }
}

/** The members whose writes a convergence check does not prove to be here, each with the reason. */
function unconfirmedMembersWithReasons(
  members: readonly PeerId[],
  result: FleetConvergenceResult,
): [PeerId, string][] {
  // Everything behind a laggard is unproven too, but it is the one to look at.
  if (!result.converged)
    return result.laggards.map(({ peer, why }) => [peer, `did not confirm (${why})`])
  // One answer names only so many.
  if (result.members.length < result.count && result.count > members.length) return []
  const reached = new Set(result.members)
  return members.filter((peer) => !reached.has(peer)).map((peer) => [peer, 'is not connected'])
}

/** The dots that a write added and removed, as its token names them. */
function toAwaitedWrite(key: Uint8Array, { actor, counter }: DotView, token: string): AwaitedWrite {
  const { gone } = parseToken(toBinaryString(key), token)
  return { dots: [{ actor: toBinaryString(Buffer.from(actor, 'hex')), counter }], gone }
}

/** Splits an awaited write, so that no part has more dots than one request to the core takes. */
function splitByDotLimit({ dots, gone }: AwaitedWrite): AwaitedWrite[] {
  const parts: AwaitedWrite[] = []
  const step = AWAITED_DOTS_MAX / 2
  for (let at = 0; at < Math.max(dots.length, gone.length); at += step) {
    parts.push({ dots: dots.slice(at, at + step), gone: gone.slice(at, at + step) })
  }
  return parts
}

function peerLabel(peer: PeerId, name: string | undefined): string {
  return name === undefined ? peer : `${name} (${peer})`
}

function tooStaleMessage(staleMs: number, reasons: readonly string[]): string {
  const why = reasons.slice(0, REASONS_MAX)
  if (why.length === 0) why.push('no peer is connected, although some are configured or known')
  if (reasons.length > REASONS_MAX) why.push(`and ${reasons.length - REASONS_MAX} more`)
  return `the data here may be older than ${staleMs} ms: ${why.join('; ')}`
}

function staleBecauseIsolatedMessage(staleMs: number, silent: readonly Member[]): string {
  const texts = silent.flatMap(({ peer, name }) =>
    peer === undefined ? [] : [`${peerLabel(peer, name)} fell silent`],
  )
  return tooStaleMessage(staleMs, texts) + (texts.length === 0 ? DOCTOR_HINT : LAST_MEMBER_HINT)
}

const READER_SEES = 'a leaf that only reads a map sees no daemon but its member'
const DOCTOR_HINT = '; "hearsay doctor" says whom this daemon expects'
const LAST_MEMBER_HINT = '; if this daemon is the whole fleet now: "hearsay remove --away 0s"'

/** How many peers one error message names. */
const REASONS_MAX = 5
