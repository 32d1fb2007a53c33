/**
 * Monitors the write-order guarantee, and reports its state in the status and the log. Stops
 * waiting for missing writes once it is clear that no daemon has them.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { toBinaryString, toHex } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { peerHashOfActor } from '../dots/dot.ts'
import type { Change } from '../map/change.ts'
import { guessWatermarks } from '../map/watermarks/watermarks.ts'
import type { OrderGuarantee } from '../map/watermarks/watermarks.ts'
import { PERSISTENT_DIFFERENCE_MS } from '../peers/peer.ts'
import type { Peer } from '../peers/peer.ts'

export interface NamedMember {
  peer: string
  /** Empty while unknown. */
  name: string
}

export interface WriteOrderStatus {
  state: OrderGuarantee
  /** The members of whose writes some are visible here before earlier ones. */
  members: NamedMember[]
  /**
   * True if only the daemons in `members` are affected, and all others' writes are still in order.
   */
  isPartial: boolean
  /** For how long write order has not been guaranteed; 0 while it is guaranteed. */
  forMs: number
}

export class WriteOrderMonitor {
  readonly #engine: EngineContext
  /**
   * For each out-of-order actor, the monotonic time since which no peer has offered any of its
   * missing writes. After `PERSISTENT_DIFFERENCE_MS`, `#abandonLostWrites` may give up on them.
   */
  readonly #noProgressSince = new Map<ActorId, number>()
  /** Monotonic time since which write order has not been guaranteed; undefined while it is. */
  #orderLostAt: number | undefined
  #isCommitting = false

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  /**
   * Records a peer's write-order watermarks. The peer has writes that are missing here for each
   * actor in `actorsAhead`, so those actors' no-progress timers restart.
   *
   * `askedAt` is the start of the session, so it is never later than such a restart. If it were
   * later, `#abandonLostWrites` would conclude that this peer lacks the writes it just offered.
   */
  recordWatermarkReportFromPeer(
    peer: Peer,
    isVerified: boolean,
    actorsAhead: Iterable<ActorId>,
  ): void {
    const { mono } = this.#engine.now()
    peer.watermarks = { askedAt: peer.session?.startTime.mono ?? -Infinity, isVerified }
    for (const actor of actorsAhead)
      if (this.#noProgressSince.has(actor)) this.#noProgressSince.set(actor, mono)
  }

  /**
   * Whether this replica may rebuild its write-order watermarks by catching up with `peer`. The
   * peer must be fully synced, and verified: it knows its own watermarks. An unverified peer will
   * do if all linked peers are unverified: otherwise an upgraded fleet could never get verified.
   */
  mayRebuildWatermarksFromPeer(peer: Peer): boolean {
    if (!peer.complete) return false
    if (peer.watermarks?.isVerified === true) return true
    if (this.#engine.policy.followsUpstream) return false
    return [...this.#engine.peers.values()].every(
      ({ watermarks }) => watermarks?.isVerified === false,
    )
  }

  /** Not at once: a Pub/Sub message that has overtaken its write leaves no trace in the data. */
  mayAdoptWatermarksOfPeer({ complete, isLeaf }: Peer): boolean {
    const lostForMs = this.#engine.now().mono - (this.#orderLostAt ?? Infinity)
    return complete && !isLeaf && lostForMs >= PERSISTENT_DIFFERENCE_MS
  }

  logIfWriteOrderUnverified(peer?: Peer): void {
    if (peer?.watermarks?.isVerified === true) return
    const message = 'no peer can vouch for the order of earlier writes. Order is kept from now on'
    this.#engine.emit({ type: 'log', level: 'info', message, fields: { code: 'ORDER_PRESUMED' } })
  }

  /** The wait for a missing write ends by a timer. Without a link no other event may come, and that of a reader must not decide. */
  nextWakeupAt(): number {
    if (this.#noProgressSince.size === 0) return Infinity
    const { mono } = this.#engine.now()
    let at = Infinity
    for (const since of this.#noProgressSince.values()) {
      const end = since + PERSISTENT_DIFFERENCE_MS
      if (end > mono) at = Math.min(at, end)
    }
    return at
  }

  /** Tracks whether write order is guaranteed, and commits any watermark change that is due. */
  afterEvents(): void {
    const { watermarks } = this.#engine.replica
    if (watermarks.isOrderGuaranteed && this.#orderLostAt === undefined) return
    this.#updateOutOfOrderTimers()
    if (this.#isCommitting) return
    if (watermarks.state.isVerified) this.#abandonLostWrites()
    else if (this.#engine.peers.size === 0 && this.#engine.isAlone()) {
      this.#submitWatermarkChange((change) =>
        change.watermarks.markWriteOrderKnown(guessWatermarks(change.replica.context)),
      )
      this.logIfWriteOrderUnverified()
    }
  }

  #updateOutOfOrderTimers(): void {
    const { isOrderGuaranteed, outOfOrderActors } = this.#engine.replica.watermarks
    const { mono } = this.#engine.now()
    if (!isOrderGuaranteed && this.#orderLostAt === undefined) this.#engine.count('orderLost', 1)
    this.#orderLostAt = isOrderGuaranteed ? undefined : (this.#orderLostAt ?? mono)
    for (const actor of outOfOrderActors)
      if (!this.#noProgressSince.has(actor)) this.#noProgressSince.set(actor, mono)
    if (this.#noProgressSince.size === outOfOrderActors.length) return
    const still = new Set(outOfOrderActors)
    for (const actor of this.#noProgressSince.keys())
      if (!still.has(actor)) this.#noProgressSince.delete(actor)
  }

  /**
   * Stops waiting for an actor's missing writes once they count as lost (O9 order-recovery). A
   * timeout alone proves nothing, because a pull can take hours. Two more conditions must hold:
   * - Every linked peer was asked after the no-progress timer started, and lacks the writes.
   * - The daemon that made the writes is one of those peers, or has left the fleet. Otherwise that
   *   daemon could still return with the writes.
   */
  #abandonLostWrites(): void {
    if (this.#engine.policy.followsUpstream) return
    const { mono } = this.#engine.now()
    for (const [actor, since] of this.#noProgressSince) {
      if (mono < since + PERSISTENT_DIFFERENCE_MS) continue
      const peers = [...this.#engine.peers.values()]
      if (peers.length === 0 && !this.#engine.isAlone()) return
      if (peers.some(({ watermarks }) => (watermarks?.askedAt ?? -Infinity) <= since)) continue
      if (this.#mayWriterReconnect(actor)) this.#noProgressSince.set(actor, mono)
      else return this.#skipMissingWrites(actor)
    }
  }

  #mayWriterReconnect(actor: ActorId): boolean {
    const expected = this.#engine.options.members?.expected() ?? []
    return expected.some(
      ({ record: { peer } }) =>
        !this.#engine.peers.has(peer) && this.#peerHashOf(peer) === peerHashOfActor(actor),
    )
  }

  #skipMissingWrites(actor: ActorId): void {
    const { applied, exposed } = this.#engine.replica.watermarks.forActor(actor)
    this.#submitWatermarkChange((change) => change.watermarks.markAppliedUpTo(actor, exposed))
    this.#engine.count('orderWrittenOff', 1)
    const message =
      'some writes were lost with the only disk that had them, and later writes of the same daemon are shown without them. This daemon no longer waits for them'
    const fields = { code: 'ORDER_BROKEN', actor: toHex(actor), from: applied + 1, to: exposed }
    this.#engine.emit({ type: 'log', level: 'error', message, fields })
  }

  /**
   * Submits a change of the watermarks. `#isCommitting` keeps `afterEvents` from submitting the
   * same change twice. It stays set after a failed commit, which restarts the engine anyway.
   */
  #submitWatermarkChange(run: (change: Change) => void): void {
    this.#isCommitting = true
    const done = (committed: boolean): void => void (this.#isCommitting = !committed)
    this.#engine.submit({ bytes: 0, needsSync: true, run, done })
  }

  #peerHashOf(peer: string): string | undefined {
    const hash = this.#engine.options.peerHashOf?.(peer)
    return hash && toBinaryString(hash)
  }

  status({ mono }: Now): WriteOrderStatus {
    const { verdict: state, outOfOrderActors } = this.#engine.replica.watermarks
    const forMs = Math.round(mono - (this.#orderLostAt ?? mono))
    const writers = new Set<string | undefined>(outOfOrderActors.map(peerHashOfActor))
    const known = writers.size === 0 ? [] : [...this.#peerNamesById()]
    const members = known
      .filter(([peer]) => writers.has(this.#peerHashOf(peer)))
      .map(([peer, name]) => ({ peer, name }))
    return {
      state,
      members,
      isPartial: members.length > 0 && members.length === writers.size,
      forMs,
    }
  }

  #peerNamesById(): Map<string, string> {
    const known = new Map<string, string>()
    for (const { record } of this.#engine.options.members?.entries() ?? [])
      known.set(record.peer, record.name)
    for (const { id, hello } of this.#engine.peers.values()) known.set(id, hello?.name ?? '')
    return known
  }
}
