/**
 * Waits until this replica includes the position of a session. The first of three proofs ends a wait:
 *
 * - the replica's own evidence (S1 own-evidence);
 * - a neighbour says that it includes the position, and this replica then catches up with it. The
 *   question (`sessionAsk`) travels towards the issuer, and there is no negative answer (S2 ask-the-issuer);
 * - this replica catches up with all who may write, and has the issuer's own writes (S3 all-writers).
 *
 * Rules: docs/internals/sessions.md#the-rules
 */
import { invariant } from '../base/invariant.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { SessionOutcome, SessionPosition } from '../contract/query-results.ts'
import { nextHopTowards } from '../members/spanning-tree.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { CatchUpChecks } from './catch-up-checks.ts'
import type { OwnPosition } from './own-position.ts'
import { TIMEOUT_MS_MAX } from './peer-convergence-check.ts'
import { decodePosition, encodePosition, NO_ISSUER, OPEN } from './session-position.ts'
import type { SharedFleetChecks } from './shared-fleet-checks.ts'

/**
 * The most waits of one origin: clients, members or leaves. A further one makes the oldest fail,
 * because a wait that has lasted long probably needs a daemon that is down.
 */
export const SESSION_WAITS_MAX = 4096
/** Further questions of one leaf are ignored, so that it cannot displace those of others. */
const WAITS_PER_LEAF_MAX = 256
/** How often a question is forwarded. The limit ends the routing loops that arise while member lists differ. */
const HOPS_MAX = 16
/** After this long a wait also tries S3 all-writers: a silent issuer may be dead although its links are still open. */
const ISSUER_PATIENCE_MS = 1_000
const RETRY_MS_MIN = 250
const RETRY_MS_MAX = 2_000

type Origin = 'client' | 'member' | 'leaf'

interface Wait {
  id: number
  origin: Origin
  position: SessionPosition
  hops: number
  /** Monotonic times. */
  startedAt: number
  deadlineAt: number
  retryAt: number
  retryMs: number
  /** The neighbour that was asked, and whether it has answered. */
  asked: { peer: Peer; includes: boolean } | undefined
  /** Whether S3 all-writers may end the wait. It is the last resort, because it misses a write that its writer has lost. */
  triesWriters: boolean
  /** The daemons with which a catch-up check has succeeded since the wait began. */
  caughtUp: Set<string>
  /** The catch-up checks in progress. One fleet-wide check covers all writers that are not linked. */
  checking: Set<Peer | 'fleet'>
  done(outcome: SessionOutcome): void
}

export class SessionWaits {
  readonly #engine: EngineContext
  readonly #own: OwnPosition
  readonly #catchUpChecks: CatchUpChecks
  readonly #fleetChecks: SharedFleetChecks
  /** The waits in progress, by the id that their `sessionAsk` carries. */
  readonly #waits = new Map<number, Wait>()
  readonly #byOrigin = { client: new Set<Wait>(), member: new Set<Wait>(), leaf: new Set<Wait>() }
  readonly #countByLeaf = new Map<string, number>()
  #lastId = 0

  constructor(
    engine: EngineContext,
    own: OwnPosition,
    catchUpChecks: CatchUpChecks,
    fleetChecks: SharedFleetChecks,
  ) {
    this.#engine = engine
    this.#own = own
    this.#catchUpChecks = catchUpChecks
    this.#fleetChecks = fleetChecks
  }

  request(id: number, position: SessionPosition, withinMs: number): void {
    this.#begin({ origin: 'client', position, hops: 0 }, withinMs, (outcome) =>
      this.#engine.emit({ type: 'sessionAwaited', id, outcome }),
    )
  }

  /**
   * Waits on behalf of a neighbour, and answers on success. `isLinked` is false once the link that
   * asked has closed: after a restart of the peer, the same id can belong to another wait.
   */
  onAsk(
    from: { id: string; isLeaf: boolean; isLinked(): boolean },
    { id, withinMs, hops, position: bytes }: LinkBodies['sessionAsk'],
  ): void {
    const position = decodePosition(bytes, this.#engine.options)
    // A position that cannot be decoded may come from a later release, so it is no protocol violation.
    if (position === undefined) return
    if ((this.#countByLeaf.get(from.id) ?? 0) >= WAITS_PER_LEAF_MAX) return
    if (from.isLeaf) this.#countForLeaf(from.id, 1)
    this.#begin(
      { origin: from.isLeaf ? 'leaf' : 'member', position, hops },
      withinMs,
      (outcome) => {
        if (from.isLeaf) this.#countForLeaf(from.id, -1)
        if (outcome.isReached && from.isLinked()) this.#engine.send(from, 'sessionAnswer', { id })
      },
    )
  }

  #countForLeaf(leaf: string, by: number): void {
    const count = (this.#countByLeaf.get(leaf) ?? 0) + by
    invariant(count >= 0, 'S2 ask-the-issuer', 'a question of a leaf has ended twice')
    if (count === 0) this.#countByLeaf.delete(leaf)
    else this.#countByLeaf.set(leaf, count)
  }

  onAnswer(peer: Peer, { id }: LinkBodies['sessionAnswer']): void {
    const wait = this.#waits.get(id)
    if (wait?.asked?.peer !== peer) return
    wait.asked.includes = true
    this.#catchUpWithAsked(wait)
  }

  onCommitted(): void {
    for (const wait of this.#waits.values()) this.#endIfReached(wait)
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    for (const wait of this.#waits.values()) {
      if (mono >= wait.deadlineAt) this.#end(wait, false)
      else if (mono >= wait.retryAt) this.#attempt(wait)
    }
  }

  nextWakeupAt(): number {
    let at = Infinity
    for (const wait of this.#waits.values()) at = Math.min(at, wait.retryAt, wait.deadlineAt)
    return at
  }

  #begin(
    question: Pick<Wait, 'origin' | 'position' | 'hops'>,
    withinMs: number,
    done: Wait['done'],
  ): void {
    const { origin, position } = question
    if (this.#own.includes(position, true)) return done(REACHED)
    const others = this.#byOrigin[origin]
    if (others.size >= SESSION_WAITS_MAX) this.#end(others.values().next().value!, false)
    const { mono } = this.#engine.now()
    const wait: Wait = {
      ...question,
      id: (this.#lastId = (this.#lastId + 1) >>> 0),
      startedAt: mono,
      deadlineAt: mono + Math.min(Math.max(withinMs, 0), TIMEOUT_MS_MAX),
      retryAt: mono,
      retryMs: RETRY_MS_MIN,
      asked: undefined,
      triesWriters: false,
      caughtUp: new Set(),
      checking: new Set(),
      done,
    }
    this.#waits.set(wait.id, wait)
    others.add(wait)
    this.#attempt(wait)
  }

  #attempt(wait: Wait): void {
    const { mono } = this.#engine.now()
    wait.retryAt = mono + wait.retryMs
    wait.retryMs = Math.min(2 * wait.retryMs, RETRY_MS_MAX)
    const next = this.#nextHop(wait)
    if (next !== undefined && next !== wait.asked?.peer) this.#ask(next, wait)
    else this.#catchUpWithAsked(wait)
    wait.triesWriters ||= next === undefined || mono - wait.startedAt >= ISSUER_PATIENCE_MS
    if (wait.triesWriters) this.#catchUpWithWriters(wait)
    this.#endIfReached(wait)
  }

  // S2 ask-the-issuer.

  /** The neighbour to ask: the next on the way to the issuer. A leaf always asks its member. */
  #nextHop({ origin, position, hops }: Wait): Peer | undefined {
    const { peers, options, policy, self } = this.#engine
    const usable = (peer: string): Peer | undefined => peers.get(peer)?.hello && peers.get(peer)
    if (!policy.forwardsGossip)
      return origin === 'client' ? [...peers.keys()].map(usable).find(Boolean) : undefined
    const issuer = options.members?.byShortId(position.issuer)?.record.peer
    if (issuer === undefined || issuer === self.peer || hops >= HOPS_MAX) return undefined
    const hop = nextHopTowards(options.members!.spanningTree, self.peer, issuer, (peer) =>
      Boolean(usable(peer)),
    )
    return hop === undefined ? undefined : usable(hop)
  }

  #ask(peer: Peer, wait: Wait): void {
    const { id, position, hops, deadlineAt } = wait
    wait.asked = { peer, includes: false }
    this.#engine.send(peer, 'sessionAsk', {
      id,
      hops: hops + 1,
      withinMs: Math.ceil(deadlineAt - this.#engine.now().mono),
      position: encodePosition(position, this.#engine.options),
    })
  }

  #catchUpWithAsked(wait: Wait): void {
    const { peer, includes = false } = wait.asked ?? {}
    if (!includes || peer === undefined || this.#engine.peers.get(peer.id) !== peer) return
    // A check that is under way may have begun before the peer included the position.
    this.#catchUpChecks.requestCheck(peer, wait.deadlineAt, (outcome) => {
      if (outcome === 'has-all') this.#end(wait, true)
    })
  }

  // S3 all-writers.

  /** Whether this daemon tries S3 for the wait. Only the first member on the way does, because further ones would repeat its checks. */
  #checksWriters({ origin }: Wait): boolean {
    return this.#engine.policy.forwardsGossip && origin !== 'member'
  }

  #catchUpWithWriters(wait: Wait): void {
    const { peers, options } = this.#engine
    const open = this.#checksWriters(wait) ? this.#unconfirmedWriters(wait) : []
    // S3 needs every writer, so no check is worth its traffic while one is unreachable.
    if (open.some((id) => !peers.has(id) && options.members?.get(id)?.isReachable !== true)) return
    const check = (source: Peer | 'fleet', run: (end: (ids: string[]) => void) => void): void => {
      if (wait.checking.has(source)) return
      wait.checking.add(source)
      run((ids) => {
        wait.checking.delete(source)
        for (const id of ids) wait.caughtUp.add(id)
        this.#endIfReached(wait)
      })
    }
    for (const peer of open.flatMap((id) => peers.get(id) ?? []))
      check(peer, (end) =>
        this.#catchUpChecks.requestCheck(peer, wait.deadlineAt, (outcome) =>
          end(outcome === 'has-all' ? [peer.id] : []),
        ),
      )
    if (open.every((id) => peers.has(id))) return
    check('fleet', (end) => {
      const reachable = options.members!.expected().filter(({ isReachable }) => isReachable)
      const withinMs = wait.deadlineAt - this.#engine.now().mono
      this.#fleetChecks.request(withinMs, ({ converged, members, count }) => {
        // An outcome lists a limited number of members. If it is cut off, its count shows whether all took part.
        const coversAll = members.length < count && count > reachable.length
        end(converged ? (coversAll ? reachable.map(({ record }) => record.peer) : members) : [])
      })
    })
  }

  /**
   * The writers with which this replica must still catch up. The issuer is normally not one of them,
   * because its latest dot and the other writers cover all that it had. It is needed if it expected
   * other writers than this daemon does, since one of those may be unknown here.
   */
  #unconfirmedWriters({ position, caughtUp }: Wait): string[] {
    const { options, peers } = this.#engine
    const excepted = this.#own.hasWritersOf(position) ? position.issuer : undefined
    const expected = options.members?.expected().filter(({ shortId }) => shortId !== excepted)
    const writers = expected?.map(({ record }) => record.peer) ?? [...peers.keys()]
    return writers.filter((peer) => !caughtUp.has(peer))
  }

  #hasAllWriters(wait: Wait): boolean {
    const { completeness, loss, replica } = this.#engine
    const { dots } = wait.position
    if (!wait.triesWriters || (dots !== OPEN && dots > replica.context.dots)) return false
    if (!this.#checksWriters(wait) || this.#lacksWriteOfIssuer(wait)) return false
    if (this.#needsIssuerItself(wait)) return false
    if (!completeness.hasFinishedInitialSync || loss.detectedAt !== 0) return false
    // A daemon that has been cut off for very long expects no writers. That empty list proves nothing.
    const isCutOff =
      wait.caughtUp.size === 0 &&
      !completeness.isOnlyMember &&
      !this.#own.hasWritersOf(wait.position)
    return !isCutOff && this.#unconfirmedWriters(wait).length === 0
  }

  /**
   * Whether no other daemon can stand in for the issuer. An issuer that is not listed here may have
   * just joined, and seen the writes of other unknown members. An open position has no latest dot,
   * so its issuer is needed even if an operator has forgotten it.
   */
  #needsIssuerItself({ position, caughtUp }: Wait): boolean {
    const { options, self } = this.#engine
    if (position.issuer === NO_ISSUER || options.members === undefined) return false
    const issuer = options.members.byShortId(position.issuer)?.record.peer
    if (issuer === undefined) return true
    return position.dots === OPEN && issuer !== self.peer && !caughtUp.has(issuer)
  }

  #lacksWriteOfIssuer({ position }: Wait): boolean {
    const dot = position.lastDot
    return dot !== undefined && !this.#engine.replica.watermarks.covers(dot)
  }

  #endIfReached(wait: Wait): void {
    const isIncluded = this.#own.includes(wait.position, false)
    if (isIncluded || this.#hasAllWriters(wait)) this.#end(wait, true)
  }

  #end(wait: Wait, isReached: boolean): void {
    if (!this.#waits.delete(wait.id)) return
    const wasListed = this.#byOrigin[wait.origin].delete(wait)
    invariant(wasListed, 'S2 ask-the-issuer', 'a wait is missing from the waits of its origin')
    if (isReached) return wait.done(REACHED)
    const { position } = wait
    wait.done({
      isReached,
      issuer: this.#engine.options.members?.byShortId(position.issuer)?.record.peer,
      lacksWrite: this.#lacksWriteOfIssuer(wait),
      unconfirmed: this.#checksWriters(wait) ? this.#unconfirmedWriters(wait) : [],
    })
  }
}

const REACHED: SessionOutcome = { isReached: true }
