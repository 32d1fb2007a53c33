/**
 * Decides whether this replica enforces the order of writes, and when it gives up on lost writes.
 * Reports both in the status and the log.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { toBinary, toHex } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { peerHashOfActor } from '../dots/dot.ts'
import type { CoreEffect } from '../events.ts'
import type { Change } from '../map/change.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import { PERSISTENT_MS } from '../peers/peer.ts'
import type { Peer } from '../peers/peer.ts'
import type { MapPolicy } from '../policy.ts'
import type { EngineOptions } from '../settings.ts'
import type { Work } from '../work.ts'
import { guessWatermarks } from './watermarks.ts'
import type { OrderVerdict } from './watermarks.ts'
import type { Part } from '../life-cycle.ts'

export interface Member {
  peer: string
  /** Empty while unknown. */
  name: string
}

export interface OrderStatus {
  state: OrderVerdict
  /**
   * In state `off`, the members that do not support write ordering. In state `catching-up`, the
   * known members whose writes are out of order here.
   */
  members: Member[]
  /** Whether write order is still guaranteed for every daemon that is not in `members`. */
  isPartial: boolean
  /** For how long write order has not been guaranteed (`state` has not been `kept`). */
  forMs: number
}

export interface OrderKeeperHost {
  options: EngineOptions
  policy: MapPolicy
  replica: Replica
  peers: ReadonlyMap<string, Peer>
  /** Whether there is no other member against which this replica could verify its watermarks. */
  isAlone(): boolean
  now(): Now
  submit(work: Work): void
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
}

export class OrderKeeper implements Part {
  readonly #host: OrderKeeperHost
  #olderMembers: Member[] = []
  /**
   * The revision of the member list when `#olderMembers` was computed; -1 if the links have changed
   * since.
   */
  #revision = -1
  /**
   * For each out-of-order actor, the monotonic time since which no peer has offered more of its
   * writes.
   */
  readonly #stuckSince = new Map<ActorId, number>()
  /** Monotonic time when order was lost. */
  #lostAt: number | undefined
  #isCommitting = false

  constructor(host: OrderKeeperHost) {
    this.#host = host
  }

  onPeerHello(): void {
    this.#revision = -1
  }

  onLinkDown(): void {
    this.#revision = -1
  }

  /**
   * Records a peer's watermarks. `offered` lists the actors for which the peer is ahead of this
   * replica. The report is dated at the start of its anti-entropy session, so it is older than its
   * own offers. That keeps `#abandonLostWrites` from taking it as evidence that the offered writes
   * are lost.
   */
  recordPeerWatermarks(peer: Peer, isVerified: boolean, offered: Iterable<ActorId>): void {
    const { mono } = this.#host.now()
    peer.watermarks = { askedAt: peer.session?.startedAt ?? -Infinity, isVerified }
    for (const actor of offered) if (this.#stuckSince.has(actor)) this.#stuckSince.set(actor, mono)
  }

  /**
   * Whether this replica may trust its write-order watermarks after a complete anti-entropy
   * comparison with this peer. Normally the peer's own watermarks must be verified. If no linked
   * peer has verified ones, a fully synced peer is presumed to be in order. Otherwise no cluster
   * could start ordering writes after an upgrade.
   */
  mayVerifyWatermarks(peer: Peer): boolean {
    if (this.#host.replica.watermarks.isOff || !peer.complete) return false
    if (peer.watermarks?.isVerified === true) return true
    if (this.#host.policy.followsMember) return false
    return [...this.#host.peers.values()].every(
      ({ watermarks }) => watermarks?.isVerified === false,
    )
  }

  logIfWriteOrderUnverified(peer?: Peer): void {
    if (peer?.watermarks?.isVerified === true) return
    const message = 'no peer can vouch for the order of earlier writes. Order is kept from now on'
    this.#host.emit({ type: 'log', level: 'info', message, fields: { code: 'ORDER_PRESUMED' } })
  }

  /** Updates the order state, and submits a commit if it needs one. Called after every event. */
  afterEvents(): void {
    const { watermarks } = this.#host.replica
    this.#refreshLegacyMembers()
    if (watermarks.isKept && this.#lostAt === undefined) return
    this.#trackOutOfOrderActors()
    if (this.#isCommitting) return
    const { isVerified } = watermarks.state
    if (watermarks.isOff) {
      if (isVerified) this.#commit((change) => change.watermarks.markUnverified())
    } else if (isVerified) this.#abandonLostWrites()
    else if (this.#host.peers.size === 0 && this.#host.isAlone()) {
      this.#commit((change) => change.watermarks.verify(guessWatermarks(change.replica.context)))
      this.logIfWriteOrderUnverified()
    }
  }

  #refreshLegacyMembers(): void {
    const { options, peers, replica } = this.#host
    const revision = options.members?.revision ?? 0
    if (revision === this.#revision) return
    this.#revision = revision
    const older = new Map<string, string>()
    for (const { isReachable, record } of options.members?.entries() ?? []) {
      if (isReachable && !record.isOrdered) older.set(record.peer, record.name)
    }
    // A peer's hello is more recent than its member record.
    for (const { id, hello, isOrdered } of peers.values()) {
      if (isOrdered) older.delete(id)
      else if (hello !== undefined) older.set(id, hello.name)
    }
    this.#olderMembers = Array.from(older, ([peer, name]) => ({ peer, name }))
    replica.watermarks.isOff = older.size > 0
  }

  #trackOutOfOrderActors(): void {
    const { isKept, isOff, outOfOrder } = this.#host.replica.watermarks
    const { mono } = this.#host.now()
    if (!isKept && !isOff && this.#lostAt === undefined) this.#host.count('orderLost', 1)
    this.#lostAt = isKept ? undefined : (this.#lostAt ?? mono)
    for (const actor of outOfOrder)
      if (!this.#stuckSince.has(actor)) this.#stuckSince.set(actor, mono)
    if (this.#stuckSince.size === outOfOrder.length) return
    const still = new Set(outOfOrder)
    for (const actor of this.#stuckSince.keys())
      if (!still.has(actor)) this.#stuckSince.delete(actor)
  }

  /**
   * Stops waiting for an actor's missing writes once they count as lost (O9 order-recovery). That
   * takes two conditions. Every linked peer has reported that it lacks them, since the last time
   * that any peer offered some. And their writer is a linked peer, or has left. A timeout alone
   * proves nothing, because a pull can take hours.
   */
  #abandonLostWrites(): void {
    if (this.#host.policy.followsMember) return
    const { mono } = this.#host.now()
    for (const [actor, since] of this.#stuckSince) {
      if (mono - since < PERSISTENT_MS) continue
      const peers = [...this.#host.peers.values()]
      if (peers.length === 0 && !this.#host.isAlone()) return
      if (peers.some(({ watermarks }) => (watermarks?.askedAt ?? -Infinity) <= since)) continue
      if (this.#mayWriterReconnect(actor)) this.#stuckSince.set(actor, mono)
      else return this.#skipMissingWrites(actor)
    }
  }

  #mayWriterReconnect(actor: ActorId): boolean {
    const expected = this.#host.options.members?.expected() ?? []
    return expected.some(
      ({ record: { peer } }) =>
        !this.#host.peers.has(peer) && this.#peerHashOf(peer) === peerHashOfActor(actor),
    )
  }

  #skipMissingWrites(actor: ActorId): void {
    const { applied, exposed } = this.#host.replica.watermarks.of(actor)
    this.#commit((change) => change.watermarks.advance(actor, exposed))
    this.#host.count('orderWrittenOff', 1)
    const message =
      'some writes were lost with the only disk that had them, and later writes of the same daemon are shown without them. This daemon no longer waits for them'
    const fields = { code: 'ORDER_BROKEN', actor: toHex(actor), from: applied + 1, to: exposed }
    this.#host.emit({ type: 'log', level: 'error', message, fields })
  }

  /**
   * Submits one commit at a time, because the condition that triggers it persists until the commit
   * is stored. After a failed commit the engine is replaced.
   */
  #commit(run: (change: Change) => void): void {
    this.#isCommitting = true
    const done = (committed: boolean): void => void (this.#isCommitting = !committed)
    this.#host.submit({ bytes: 0, needsSync: true, run, done })
  }

  #peerHashOf(peer: string): string | undefined {
    const hash = this.#host.options.peerHashOf?.(peer)
    return hash && toBinary(hash)
  }

  status({ mono }: Now): OrderStatus {
    const { verdict: state, outOfOrder } = this.#host.replica.watermarks
    const forMs = Math.round(mono - (this.#lostAt ?? mono))
    if (state === 'off') return { state, members: [...this.#olderMembers], isPartial: false, forMs }
    const writers = new Set<string | undefined>(outOfOrder.map(peerHashOfActor))
    const known = writers.size === 0 ? [] : [...this.#namesByPeer()]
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

  /** The names of members and linked peers by their ids. */
  #namesByPeer(): Map<string, string> {
    const known = new Map<string, string>()
    for (const { record } of this.#host.options.members?.entries() ?? [])
      known.set(record.peer, record.name)
    for (const { id, hello } of this.#host.peers.values()) known.set(id, hello?.name ?? '')
    return known
  }
}
