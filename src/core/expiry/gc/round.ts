/**
 * A round of garbage collection consults the fleet before anything is deleted
 * (E6 confirm-before-collect). It is one pass of the echo algorithm (`convergence/echo.ts`):
 *
 * 1. Down the tree, each daemon pulls all changes of its parent, including removals. So it cannot
 *    extend a TTL that the collector knows to be superseded.
 * 2. Up the tree, each daemon reads its clock, and then its parent pulls all its changes. So the
 *    collector knows every TTL extension that a participant made before that time.
 *
 * A failure only marks a daemon and its subtree as absent.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { evictOldest } from '../../evict-oldest.ts'
import type { ProofOutcome } from '../../answers.ts'
import { Echo, ECHO_ID_BYTES, ECHOES_MAX } from '../../convergence/echo.ts'
import { fromBinary, toBinary } from '../../dots/bytes.ts'
import { MEMBERS_MAX } from '../../members/record.ts'
import type { Now } from '../../now.ts'
import type { Peer } from '../../peers/peer.ts'
import type { Proofs } from '../../peers/proofs.ts'
import type { LinkBodies, LinkType } from '../../wire/link.ts'
import type { Participant } from '../../wire/messages.ts'
import { syncBarrier } from '../../work.ts'
import type { Work } from '../../work.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'

const ROUND_MS = 30_000
/**
 * Fractions of a daemon's timeout for a round: how long it waits for its children's reports, and
 * the timeout that it passes on to its children.
 */
const REPORTS_FRACTION = 0.85
const CHILD_FRACTION = 0.8
/**
 * Minimum interval between the collection rounds that one leaf may start. It is half the pause that
 * a collector normally leaves between rounds.
 */
const LEAF_PAUSE_MS = 500

export interface RoundsHost {
  peers: ReadonlyMap<string, Peer>
  proofs: Proofs
  now(): Now
  submit(work: Work): void
  send<T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]): void
  /** This daemon's current report. */
  self(): Participant
  /** Whether this replica is skipping values from peers for lack of memory. */
  isSkippingItems(): boolean
  /** The minimum interval between rounds on a peer's link, in milliseconds; 0 unless metered. */
  idleMs(peer: Peer): number
  /** Called when another daemon's round reaches this one. */
  onOtherRound(): void
  /**
   * Called when a round announces its participants, who form the new fence (`fence.ts`). `since`:
   * the monotonic time when this daemon joined that round.
   */
  onFence(round: string, members: readonly string[], since: number): void
}

interface Round {
  id: string
  /** The peer from which the round arrived; absent on the daemon that started it. */
  parent: Peer | undefined
  /** Whether the round skips a metered link if another round used it less than `idleMs` ago. */
  sparesMetered: boolean
  /**
   * Monotonic times: the round's arrival, its deadline, and the deadline for children's reports.
   */
  startedAt: number
  by: number
  reportsBy: number
  /** The echo pass over the children; absent until this daemon has pulled its parent's changes. */
  echo?: Echo
  /** The children that take part. */
  children: Peer[]
  participants: Participant[]
  finish(participants: Participant[]): void
}

export class Rounds {
  readonly #host: RoundsHost
  readonly #rounds = new Map<string, Round>()
  /** The unfinished echoes, including those of rounds that were evicted from `#rounds`. */
  readonly #running = new Set<Echo>()
  /** When a round last used each link, monotonic. */
  readonly #usedAt = new WeakMap<Peer, number>()
  /** When each leaf last began a round, monotonic. */
  readonly #begunAt = new WeakMap<Peer, number>()

  constructor(host: RoundsHost) {
    this.#host = host
  }

  /**
   * Starts a round as collector. `finish` receives the participants, this daemon first; or none if
   * the store has failed.
   */
  begin(id: string, sparesMetered: boolean, finish: Round['finish']): void {
    this.#queryChildren(
      this.#createRound({ id, parent: undefined, sparesMetered, finish }, ROUND_MS),
    )
  }

  /** False if the message is malformed. */
  onRequest(peer: Peer, wire: LinkBodies['roundAsk']): boolean {
    if (wire.round.length !== ECHO_ID_BYTES) return false
    const id = toBinary(wire.round)
    const report = (participants: Participant[]): void =>
      this.#send(peer, 'roundReport', { round: fromBinary(id), participants })
    if (this.#rounds.has(id) || (peer.isLeaf && !this.#admitLeafRound(peer))) {
      report([])
      return true
    }
    const asked = { id, parent: peer, sparesMetered: wire.sparesMetered === true, finish: report }
    const round = this.#createRound(asked, Math.min(wire.withinMs, ROUND_MS))
    this.#usedAt.set(peer, round.startedAt)
    this.#host.onOtherRound()
    this.#pullItems(peer, round.reportsBy, { itemsOnly: false }, (hasItems) => {
      if (hasItems) this.#queryChildren(round)
      else report([])
    })
    return true
  }

  /**
   * Rate-limits the rounds of a leaf. Each round takes memory on every replica of the map until it
   * times out (N4 map-isolation).
   */
  #admitLeafRound(leaf: Peer): boolean {
    const { mono } = this.#host.now()
    if (mono < (this.#begunAt.get(leaf) ?? -Infinity) + LEAF_PAUSE_MS) return false
    this.#begunAt.set(leaf, mono)
    return true
  }

  onReport(peer: Peer, wire: LinkBodies['roundReport']): void {
    const round = this.#rounds.get(toBinary(wire.round))
    const participants = peer.isLeaf
      ? sanitizeLeafReport(peer, wire.participants)
      : wire.participants
    if (participants.length === 0) return round?.echo?.onReport(peer)
    round?.echo?.onReport(peer, (done) => {
      // Pull only the child's items, not its removals: if the collector keeps a superseded TTL
      // update, that only delays deletion.
      this.#pullItems(peer, round.by, { itemsOnly: true }, (hasItems) => {
        if (hasItems) {
          round.children.push(peer)
          const room = MEMBERS_MAX - round.participants.length
          round.participants.push(...participants.slice(0, room))
        }
        done()
      })
    })
  }

  /**
   * Records a round's participants as the only daemons that can know new keys (`fence.ts`), and
   * passes the list down the tree. `from` is the parent; the collector has none.
   */
  propagateFence(id: string, members: string[], from?: Peer): void {
    const round = this.#rounds.get(id)
    if (round === undefined || round.parent !== from) return
    this.#host.onFence(id, members, round.startedAt)
    for (const child of round.children.splice(0)) {
      this.#send(child, 'roundFence', { round: fromBinary(id), members })
    }
  }

  onLinkDown(peer: Peer): void {
    for (const echo of this.#running) echo.onLinkDown(peer)
  }

  onTick(): void {
    for (const echo of this.#running) echo.onTick(this.#host.now().mono)
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const echo of this.#running) deadline = Math.min(deadline, echo.nextWakeupAt())
    return deadline
  }

  #pullItems(
    peer: Peer,
    by: number,
    what: { itemsOnly: boolean },
    done: (hasItems: boolean) => void,
  ): void {
    this.#host.proofs.requestSyncCheck(
      peer,
      by,
      (outcome) => done(this.#isCaughtUpEnoughForGc(outcome)),
      what,
    )
  }

  /**
   * Whether the outcome of a pull is good enough for a collection round. A daemon at its memory
   * limit may stay behind: it skips values, but accepts every TTL update (E11 collect-then-evict).
   */
  #isCaughtUpEnoughForGc(outcome: ProofOutcome): boolean {
    if (outcome === 'behind') return this.#host.isSkippingItems()
    return outcome !== 'late' && outcome !== 'link-lost'
  }

  #createRound(
    fields: Pick<Round, 'id' | 'parent' | 'sparesMetered' | 'finish'>,
    withinMs: number,
  ): Round {
    const { mono } = this.#host.now()
    const round: Round = {
      ...fields,
      startedAt: mono,
      by: mono + withinMs,
      reportsBy: mono + withinMs * REPORTS_FRACTION,
      children: [],
      participants: [],
    }
    this.#rounds.set(round.id, round)
    evictOldest(this.#rounds, ECHOES_MAX)
    return round
  }

  #queryChildren(round: Round): void {
    const { mono } = this.#host.now()
    const { id, sparesMetered } = round
    const withinMs = Math.max(0, Math.floor((round.by - mono) * CHILD_FRACTION))
    const isThrottled = (peer: Peer): boolean =>
      sparesMetered && mono < (this.#usedAt.get(peer) ?? -Infinity) + this.#host.idleMs(peer)
    const echo: Echo = new Echo(round.reportsBy, {
      ask: (peer) => {
        this.#usedAt.set(peer, mono)
        const onward = sparesMetered && { sparesMetered }
        this.#send(peer, 'roundAsk', { round: fromBinary(id), withinMs, ...onward })
      },
      finish: () => {
        this.#running.delete(echo)
        this.#finish(round)
      },
    })
    round.echo = echo
    this.#running.add(echo)
    const peers = [...this.#host.peers.values()]
    echo.start(
      peers.filter(
        (peer) => peer !== round.parent && peer.hello !== undefined && !isThrottled(peer),
      ),
    )
  }

  /**
   * Reports the round's participants. It reads the clock first and then waits for an fsync, so
   * every write begun before the reported time is committed.
   */
  #finish(round: Round): void {
    const participants = [this.#host.self(), ...round.participants.splice(0)]
    this.#host.submit(syncBarrier((committed) => round.finish(committed ? participants : [])))
  }

  #send<T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]): void {
    if (this.#host.peers.get(peer.id) === peer) this.#host.send(peer, type, body)
  }
}

/**
 * Sanitizes the report of a leaf, which is not trusted. A leaf may report only for itself, and may
 * delay the next round only by the interval that it declared in its handshake (N4 map-isolation).
 */
function sanitizeLeafReport(leaf: Peer, [own]: readonly Participant[]): Participant[] {
  if (own?.peer !== leaf.id) return []
  const isSmall = [own.members, own.fence, own.actor].every(({ length }) => length <= ACTOR_BYTES)
  return isSmall ? [{ ...own, idleMs: Math.min(own.idleMs, leaf.idleMs) }] : []
}
