/**
 * A GC round consults the fleet before expired keys are deleted, because any member may have
 * extended a TTL (E6 confirm-before-collect). The daemon that starts the round is the collector.
 * Its request floods the links, which builds a spanning tree, and the reports travel back up (the
 * echo algorithm, `convergence/echo.ts`).
 *
 * On the way down, each child pulls all changes from its parent, including removals. Otherwise a
 * child could keep a superseded, longer TTL, and later extend a key that the collector has deleted.
 *
 * On the way up, each child reports its current time, and the parent then pulls the child's items.
 * So the collector has every TTL extension made before the reported times. If a key's deadline is
 * still before all those times, the key has expired on every participant.
 *
 * If a step fails, the round goes on, and that daemon and its subtree count as absent.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { evictOldest } from '../../base/evict-oldest.ts'
import { syncBarrier } from '../../commits/work.ts'
import type { EngineContext } from '../../context/engine-context.ts'
import type { CatchUpOutcome } from '../../contract/query-results.ts'
import type { CatchUpChecks } from '../../convergence/catch-up-checks.ts'
import { EchoWave, ECHO_ID_BYTES, ECHOES_MAX } from '../../convergence/echo.ts'
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { MEMBERS_MAX } from '../../members/record.ts'
import type { Peer } from '../../peers/peer.ts'
import type { LinkBodies } from '../../wire/link.ts'
import type { LedgerKeeper } from './ledger-keeper.ts'
import type { Participant } from '../../wire/messages.ts'

const ROUND_TIMEOUT_MS = 30_000
/**
 * A GC round spreads along a spanning tree. A daemon waits for reports from its children for
 * `REPORTS_FRACTION` of its own timeout. The children get a shorter timeout, `CHILD_FRACTION` of
 * the time left, so that they report in time.
 */
const REPORTS_FRACTION = 0.85
const CHILD_FRACTION = 0.8
/**
 * The minimum interval between GC rounds started by the same leaf. A well-behaved leaf stays within
 * this limit, because it normally pauses for a second between rounds.
 */
const LEAF_ROUND_INTERVAL_MS = 500

interface Dependencies {
  /** Describes this daemon for the report of a GC round, including the current wall-clock time. */
  describeSelfAsParticipant(): Participant
  /**
   * The minimum interval between two GC rounds that query this peer; 0 unless traffic on its link
   * is metered.
   */
  minRoundIntervalMs(peer: Peer): number
  /** Called when this daemon joins a GC round that another daemon started. */
  onJoinedRemoteRound(): void
  ledgerKeeper: LedgerKeeper
}

interface GcRound {
  id: string
  /** The peer from which the round arrived; absent on the daemon that started it. */
  parent: Peer | undefined
  /**
   * Whether this GC round saves traffic by skipping metered links that a recent round has used. A
   * skipped peer counts as absent, but the expiries that it confirmed earlier stay confirmed.
   */
  sparesMetered: boolean
  majorityClock: number | undefined
  /**
   * Monotonic times: the round's arrival, its deadline, and the deadline for children's reports.
   */
  startedAt: number
  deadlineAt: number
  reportsDueAt: number
  /**
   * Collects the reports of the peers to which this daemon forwarded the GC round. Absent until
   * this daemon has pulled its parent's changes.
   */
  echo?: EchoWave
  participants: Participant[]
  finish(participants: Participant[]): void
}

type RoundFields = Pick<GcRound, 'id' | 'parent' | 'sparesMetered' | 'majorityClock' | 'finish'>

export class GcRoundProtocol {
  readonly #engine: EngineContext
  readonly #catchUpChecks: CatchUpChecks
  readonly #deps: Dependencies
  readonly #rounds = new Map<string, GcRound>()
  /**
   * The echo waves (flooded requests) that still wait for reports from peers. Kept apart from
   * `#rounds`, so that a GC round that is evicted from there still times out and reports.
   */
  readonly #runningEchoes = new Set<EchoWave>()
  /** Monotonic time when a GC round last used each link. */
  readonly #linkUsedAt = new WeakMap<Peer, number>()
  /** Monotonic time of the last GC round accepted from each leaf daemon, for rate limiting. */
  readonly #leafRoundStartedAt = new WeakMap<Peer, number>()

  constructor(engine: EngineContext, catchUpChecks: CatchUpChecks, deps: Dependencies) {
    this.#engine = engine
    this.#catchUpChecks = catchUpChecks
    this.#deps = deps
  }

  /**
   * Starts a GC round from this daemon. When the round ends, `finish` receives the list of
   * participants, beginning with this daemon. If the store has failed, the list is empty.
   */
  startRound(fields: Omit<RoundFields, 'parent'>): void {
    this.#queryChildren(this.#createRound({ ...fields, parent: undefined }, ROUND_TIMEOUT_MS))
  }

  /**
   * Joins a GC round at a peer's request, or declines. Returns false if the request is malformed.
   */
  handleJoinRequest(peer: Peer, wire: LinkBodies['roundAsk']): boolean {
    if (wire.round.length !== ECHO_ID_BYTES) return false
    const id = toBinaryString(wire.round)
    const { ledgerKeeper } = this.#deps
    const report = (participants: Participant[]): void => {
      if (this.#engine.peers.get(peer.id) !== peer) return
      if (participants.length > 0) ledgerKeeper.sendBeforeReport(peer)
      this.#engine.send(peer, 'roundReport', { round: fromBinaryString(id), participants })
    }
    if (this.#rounds.has(id) || (peer.isLeaf && !this.#passesLeafRateLimit(peer))) {
      report([])
      return true
    }
    // A leaf must not make members refuse writes.
    const majorityClock = peer.isLeaf ? undefined : wire.majorityClock
    const sparesMetered = wire.sparesMetered === true
    const fields = { id, parent: peer, sparesMetered, majorityClock, finish: report }
    const round = this.#createRound(fields, Math.min(wire.withinMs, ROUND_TIMEOUT_MS))
    this.#linkUsedAt.set(peer, round.startedAt)
    this.#deps.onJoinedRemoteRound()
    const { memory } = this.#engine.replica
    const onPulled = (hasItems: boolean): void => {
      if (!hasItems && !memory.skipped.mightIncludeTtlChanges) return report([])
      ledgerKeeper.freeze.onJoinedRound(!hasItems, majorityClock)
      // A daemon that lacks TTL changes cannot pass them on, so it speaks for itself alone.
      if (hasItems) this.#queryChildren(round)
      else this.#reportParticipants(round)
    }
    // A pull between unchanged replicas would not bring a skipped TTL change.
    if (memory.skipped.mightIncludeTtlChanges && peer.fullReplicaPause.phase === 'reached')
      onPulled(false)
    else this.#pullItems(peer, round.reportsDueAt, { itemsOnly: false }, onPulled)
    return true
  }

  /**
   * Limits how often a leaf daemon may start a GC round. Each round takes memory on every replica
   * of the map until it times out (N4 map-isolation).
   */
  #passesLeafRateLimit(leaf: Peer): boolean {
    const { mono } = this.#engine.now()
    if (mono < (this.#leafRoundStartedAt.get(leaf) ?? -Infinity) + LEAF_ROUND_INTERVAL_MS)
      return false
    this.#leafRoundStartedAt.set(leaf, mono)
    return true
  }

  handleParticipantReport(peer: Peer, wire: LinkBodies['roundReport']): void {
    const round = this.#rounds.get(toBinaryString(wire.round))
    const participants = peer.isLeaf
      ? sanitizeParticipantsFromLeaf(peer, wire.participants)
      : wire.participants
    if (participants.length === 0) return round?.echo?.onPeerResponse(peer)
    round?.echo?.onPeerResponse(peer, (done) => {
      // Pull this peer's items, to get its TTL extensions. Skip the slow search for its removals.
      // At worst, a TTL that the peer has removed stays here. The latest deadline wins, so an extra
      // TTL can only delay a deletion.
      this.#pullItems(peer, round.deadlineAt, { itemsOnly: true }, (hasItems) => {
        if (hasItems) {
          const room = MEMBERS_MAX - round.participants.length
          round.participants.push(...participants.slice(0, room))
        }
        done()
      })
    })
  }

  onLinkDown(peer: Peer): void {
    for (const echo of this.#runningEchoes) echo.onLinkDown(peer)
  }

  onTick(): void {
    for (const echo of this.#runningEchoes) echo.onTick(this.#engine.now().mono)
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const echo of this.#runningEchoes) deadline = Math.min(deadline, echo.nextWakeupAt())
    return deadline
  }

  #pullItems(
    peer: Peer,
    deadlineAt: number,
    options: { itemsOnly: boolean },
    done: (hasItems: boolean) => void,
  ): void {
    this.#catchUpChecks.requestCheck(
      peer,
      deadlineAt,
      (outcome) => done(this.#isCaughtUpEnoughForGc(outcome)),
      options,
    )
  }

  /**
   * Whether a pull has fetched all of the peer's TTL changes, which is all that a GC round needs. A
   * replica at its memory limit skips values, so its pull ends as `behind`. That is good enough,
   * unless it has skipped a TTL change too (E11 collect-then-evict).
   */
  #isCaughtUpEnoughForGc(outcome: CatchUpOutcome): boolean {
    if (outcome === 'behind') return this.#engine.replica.memory.isSkippingItemsExceptTtlChanges
    return outcome !== 'late' && outcome !== 'link-lost'
  }

  #createRound(fields: RoundFields, withinMs: number): GcRound {
    const { mono } = this.#engine.now()
    const round: GcRound = {
      ...fields,
      startedAt: mono,
      deadlineAt: mono + withinMs,
      reportsDueAt: mono + withinMs * REPORTS_FRACTION,
      participants: [],
    }
    this.#rounds.set(round.id, round)
    evictOldest(this.#rounds, ECHOES_MAX)
    return round
  }

  #queryChildren(round: GcRound): void {
    const { mono } = this.#engine.now()
    const { id, sparesMetered, majorityClock } = round
    const withinMs = Math.max(0, Math.floor((round.deadlineAt - mono) * CHILD_FRACTION))
    const isThrottled = (peer: Peer): boolean =>
      sparesMetered &&
      mono < (this.#linkUsedAt.get(peer) ?? -Infinity) + this.#deps.minRoundIntervalMs(peer)
    const echo: EchoWave = new EchoWave(round.reportsDueAt, {
      sendRequest: (peer) => {
        this.#linkUsedAt.set(peer, mono)
        const onward = {
          ...(sparesMetered && { sparesMetered }),
          ...(majorityClock !== undefined && { majorityClock }),
        }
        this.#deps.ledgerKeeper.sendBeforeRequest(peer)
        this.#engine.send(peer, 'roundAsk', { round: fromBinaryString(id), withinMs, ...onward })
      },
      onFinished: () => {
        this.#runningEchoes.delete(echo)
        this.#reportParticipants(round)
      },
    })
    round.echo = echo
    this.#runningEchoes.add(echo)
    const peers = [...this.#engine.peers.values()]
    echo.floodRequest(
      peers.filter(
        (peer) => peer !== round.parent && peer.hello !== undefined && !isThrottled(peer),
      ),
    )
  }

  /**
   * Ends this daemon's part in a GC round, and reports the participants: this daemon and its
   * subtree. The parent's pull must then find every local write made before the reported clock
   * time. Some of those writes may still be queued, so wait for an fsync before reporting.
   */
  #reportParticipants(round: GcRound): void {
    const participants = [this.#deps.describeSelfAsParticipant(), ...round.participants.splice(0)]
    this.#engine.submit(syncBarrier((committed) => round.finish(committed ? participants : [])))
  }
}

/**
 * Sanitizes the participant list from a leaf, which is not trusted (N4 map-isolation). Keeps only
 * the leaf's own entry. `idleMs` asks for a minimum pause until the next GC round, so a huge value
 * could stall GC. It is capped at `requestedIntervalMs`, which the leaf sent in its handshake.
 */
function sanitizeParticipantsFromLeaf(leaf: Peer, [own]: readonly Participant[]): Participant[] {
  if (own?.peer !== leaf.id) return []
  const heads = own.absent?.heads ?? []
  const fields = [own.members, own.reachable ?? [], heads, ...heads.map(({ actor }) => actor)]
  const isSmall = fields.every(({ length }) => length <= ACTOR_BYTES)
  return isSmall ? [{ ...own, idleMs: Math.min(own.idleMs, leaf.requestedIntervalMs) }] : []
}
