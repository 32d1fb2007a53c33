/**
 * Write acknowledgements from peers, and read-your-writes across daemons.
 *
 * - *Confirm*: a client waits until N peers have a write of this daemon. Each linked peer is asked
 *   (`coverAsk`), including peers that link later. A peer responds (`coverAnswer`) once it has the
 *   write in a synced commit; there is no negative response. If the direct peers are too few or too
 *   slow, they *relay* the request. Each forwards the request to its own peers once it has the
 *   write, and passes their responses back.
 * - *Await*: a client waits until this daemon has a write that it made on another daemon.
 *
 * A daemon has a write when it has applied that write and all earlier ones of the same writer
 * (O10 confirm-when-applied), and no longer stores the items that the write removed. With write
 * ordering off, it cannot check the earlier writes. A write that gossip does not deliver quickly is
 * pulled.
 *
 * Limits: concurrent waits, waits per peer, dots per request, and the timeout of each.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { evictOldest } from '../evict-oldest.ts'
import type { Target } from '../answers.ts'
import type { CoreEffect } from '../events.ts'
import type { Peer } from '../peers/peer.ts'
import type { Proofs } from '../peers/proofs.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'
import { fromBinary, toBinary } from '../dots/bytes.ts'
import { ActorTable, decodeActors, decodeDots } from '../dots/codec.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import { syncBarrier } from '../work.ts'
import type { Work } from '../work.ts'

/** The maximum number of clients that may wait for a write. Further requests fail at once. */
export const WAITS_MAX = 4096
/** The maximum number of pending confirmation requests from one peer. Further ones are dropped. */
const ASKS_MAX = 4096
/**
 * The maximum number of dots in one request. A put has one dot, and removes at most its key's
 * siblings.
 */
export const AWAITED_DOTS_MAX = 1024
const WITHIN_MS_MAX = 10 * 60_000
/**
 * The delay before a missing write is pulled. Gossip takes milliseconds, so by then the message was
 * lost, or the writer is not a direct peer.
 */
const FETCH_AFTER_MS = 250
/**
 * The longest delay between two attempts to pull an awaited write. It equals the default
 * anti-entropy interval.
 */
const FETCH_RETRY_MAX_MS = 5_000
/**
 * If direct peers have not confirmed a write within this time, they are asked to relay the request
 * to their own peers.
 */
const RELAY_AFTER_MS = 1_000
const RELAY_BYTES = 8
/**
 * How many ids of forwarded confirmation requests are remembered, so that none is forwarded twice.
 */
const RELAYS_KEPT = 16_384
const PEER_ID_LENGTH_MAX = 128
const QUESTION_BYTES = 256
const DOT_BYTES = 48

export interface WriteConfirmationsHost {
  self: { peer: string }
  randomBytes(count: number): Uint8Array
  replica: Replica
  peers: ReadonlyMap<string, Peer>
  proofs: Proofs
  now(): Now
  emit(effect: CoreEffect): void
  submit(work: Work): void
  send<T extends LinkType>(peer: Peer, type: T, body: LinkBodies[T]): void
}

/** A pending request that peers confirm that they have a write on disk. */
interface Confirmation {
  /** The id of the client's request; negative for a request that is relayed for a peer. */
  id: number
  target: Target
  /** How many daemons must confirm the write. */
  wanted: number
  by: number
  /** The peer ids of the daemons that have confirmed the write so far. */
  on: Set<string>
  /** The fleet-wide id of a relayed request; absent while only direct peers are asked. */
  relay: string | undefined
  /** Monotonic time when the direct peers are asked to forward the request to their own peers. */
  relayAt: number
  /**
   * The peer to which responses are forwarded, and that peer's request id. Absent if the request
   * comes from a client.
   */
  parent: { peer: Peer; id: number } | undefined
}

/** A client or a peer that waits for a write to be applied on this replica. */
interface Wait {
  target: Target
  by: number
  fetchAt: number
  fetches: number
  /** The requesting peer, which has the write. Absent if the waiter is a client. */
  peer: Peer | undefined
  done(covered: boolean): void
}

export class WriteConfirmations {
  readonly #host: WriteConfirmationsHost
  readonly #confirmations = new Map<number, Confirmation>()
  readonly #relayed = new Set<string>()
  #relays = 0
  #waits: Wait[] = []

  constructor(host: WriteConfirmationsHost) {
    this.#host = host
  }

  // Requests from local clients, and the peers' responses to them.

  requestConfirmations(id: number, target: Target, wanted: number, withinMs: number): void {
    const by = this.#deadlineAfter(withinMs)
    const relayAt = this.#host.now().mono + RELAY_AFTER_MS
    const one = {
      id,
      target,
      wanted,
      by,
      on: new Set<string>(),
      relay: undefined,
      relayAt,
      parent: undefined,
    }
    if (wanted <= 0 || !this.#makeRoomForRequest() || exceedsDotLimit(target))
      return this.#finish(one)
    this.#confirmations.set(id, one)
    if (wanted > this.#host.peers.size) this.#startRelay(one)
    else this.#requestFromAllPeers(one)
  }

  /**
   * Evicts the oldest relayed request if the table is full, and returns whether there is room.
   * Relayed requests can pile up: each stays until its deadline if too few daemons confirm it.
   */
  #makeRoomForRequest(): boolean {
    if (this.#confirmations.size < WAITS_MAX) return true
    for (const { id, parent } of this.#confirmations.values()) {
      if (parent !== undefined) return this.#confirmations.delete(id)
    }
    return false
  }

  #startRelay(one: Confirmation): void {
    one.relay = toBinary(this.#host.randomBytes(RELAY_BYTES))
    one.relayAt = Infinity
    this.#recordRelayIdIfNew(one.relay)
    this.#requestFromAllPeers(one)
  }

  /** Remembers the fleet-wide id of a relayed request. Returns false if it was already known. */
  #recordRelayIdIfNew(relay: string): boolean {
    if (this.#relayed.has(relay)) return false
    this.#relayed.add(relay)
    evictOldest(this.#relayed, RELAYS_KEPT)
    return true
  }

  #requestFromAllPeers(one: Confirmation): void {
    for (const peer of this.#host.peers.values()) this.#requestFromPeer(one, peer)
  }

  waitForWrite(id: number, target: Target, withinMs: number): void {
    const waits = this.#waits.filter(({ peer }) => peer === undefined).length
    const done = (covered: boolean): void => {
      const missing = covered ? 0 : Math.max(this.#countUnappliedChanges(target), 1)
      this.#host.emit({ type: 'awaited', id, missing })
    }
    if (this.#hasArrived(target)) return done(true)
    if (waits >= WAITS_MAX) return done(false)
    this.#addWaiter(target, withinMs, undefined, done)
  }

  #finish({ id, on, parent }: Confirmation): void {
    this.#confirmations.delete(id)
    if (parent === undefined) this.#host.emit({ type: 'confirmed', id, peers: [...on] })
  }

  #requestFromPeer({ id, target, by, relay, wanted, parent }: Confirmation, peer: Peer): void {
    if (peer.hello === undefined || (parent !== undefined && !needsRelay(peer, parent.peer))) return
    const table = new ActorTable()
    const withinMs = Math.ceil(Math.max(by - this.#host.now().mono, 0))
    const dots = table.encodeDots(target.dots)
    const gone = table.encodeDots(target.gone)
    const { actors } = table
    const onward = relay === undefined ? {} : { relay: fromBinary(relay), wanted }
    this.#host.send(peer, 'coverAsk', { id: id >>> 0, withinMs, actors, dots, gone, ...onward })
  }

  /** Sends the pending requests to a peer whose hello has just arrived. */
  onPeerHello(peer: Peer): void {
    for (const one of this.#confirmations.values())
      if (!one.on.has(peer.id)) this.#requestFromPeer(one, peer)
  }

  onResponse(peer: Peer, { id, peer: who = peer.id }: LinkBodies['coverAnswer']): void {
    const one = this.#confirmations.get(id) ?? this.#confirmations.get(id | 0)
    if (one === undefined || one.on.has(who) || who === this.#host.self.peer) return
    if (who.length > PEER_ID_LENGTH_MAX || (peer.isLeaf && who !== peer.id)) return
    one.on.add(who)
    const { parent } = one
    if (parent !== undefined)
      this.#host.send(parent.peer, 'coverAnswer', { id: parent.id, peer: who })
    if (one.on.size >= one.wanted) this.#finish(one)
  }

  // Confirmation requests from peers.

  /** Confirms a write to a peer once it is on disk here. Returns false for a malformed message. */
  onRequest(peer: Peer, wire: LinkBodies['coverAsk']): boolean {
    const actors = decodeActors(wire.actors)
    const dots = actors && decodeDots(wire.dots, actors)
    const gone = actors && decodeDots(wire.gone, actors)
    if (dots === undefined || gone === undefined || exceedsDotLimit({ dots, gone })) return false
    if (this.#waits.filter((wait) => wait.peer === peer).length >= ASKS_MAX) return true
    if (peer.isLeaf && this.#pendingRequestBytes(peer) > this.#host.replica.memory.bufferBytes)
      return true
    const target = { dots, gone }
    const by = this.#deadlineAfter(wire.withinMs)
    const answer = (covered: boolean): void => {
      if (!covered) return
      this.#respondWhenDurable(peer, wire.id)
      this.#relayRequest(peer, wire, target, by)
    }
    if (this.#hasArrived(target)) answer(true)
    else this.#addWaiter(target, wire.withinMs, peer, answer)
    return true
  }

  /** The memory used by a peer's pending and relayed requests (N4 map-isolation). */
  #pendingRequestBytes(peer: Peer): number {
    let bytes = 0
    for (const wait of this.#waits)
      if (wait.peer === peer) bytes += estimateRequestBytes(wait.target)
    for (const { parent, target } of this.#confirmations.values()) {
      if (parent?.peer === peer) bytes += estimateRequestBytes(target)
    }
    return bytes
  }

  /**
   * Forwards a confirmation request to further peers. The write must already be applied here,
   * because those peers pull it from this daemon.
   */
  #relayRequest(from: Peer, wire: LinkBodies['coverAsk'], target: Target, by: number): void {
    if (wire.relay?.length !== RELAY_BYTES) return
    const relay = toBinary(wire.relay)
    const hasOthers = [...this.#host.peers.values()].some((peer) => needsRelay(peer, from))
    if (!hasOthers || !this.#recordRelayIdIfNew(relay) || !this.#makeRoomForRequest()) return
    const id = -1 - (this.#relays++ % 2 ** 31)
    const parent = { peer: from, id: wire.id }
    const { wanted = 1 } = wire
    const one = { id, target, wanted, by, on: new Set<string>(), relay, relayAt: Infinity, parent }
    this.#confirmations.set(id, one)
    this.#requestFromAllPeers(one)
  }

  #respondWhenDurable(peer: Peer, id: number): void {
    const done = (committed: boolean): void => {
      if (!committed || this.#host.peers.get(peer.id) !== peer) return
      this.#host.send(peer, 'coverAnswer', { id })
    }
    this.#host.submit(syncBarrier(done))
  }

  // Waiting for writes that have not been applied here yet.

  #addWaiter(target: Target, withinMs: number, peer: Peer | undefined, done: Wait['done']): void {
    const fetchAt = this.#host.now().mono + FETCH_AFTER_MS
    this.#waits.push({ target, by: this.#deadlineAfter(withinMs), fetchAt, fetches: 0, peer, done })
  }

  /** Resolves the waiters whose writes the latest commit has applied. */
  onCommitted(): void {
    if (this.#waits.length > 0) this.#resolveWaiters((wait) => this.#hasArrived(wait.target), true)
  }

  onLinkDown(peer: Peer): void {
    this.#waits = this.#waits.filter((wait) => wait.peer !== peer)
    for (const one of this.#confirmations.values()) if (one.parent?.peer === peer) this.#finish(one)
  }

  onTick(): void {
    const { mono } = this.#host.now()
    this.#resolveWaiters((wait) => wait.by <= mono, false)
    for (const wait of this.#waits) if (wait.fetchAt <= mono) this.#pullAwaitedWrite(wait, mono)
    for (const one of this.#confirmations.values()) {
      if (one.by <= mono) this.#finish(one)
      else if (one.relayAt <= mono) this.#startRelay(one)
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { by, fetchAt } of this.#waits) deadline = Math.min(deadline, by, fetchAt)
    for (const { by, relayAt } of this.#confirmations.values())
      deadline = Math.min(deadline, by, relayAt)
    return deadline
  }

  #resolveWaiters(isOver: (wait: Wait) => boolean, covered: boolean): void {
    const over: Wait[] = []
    const open: Wait[] = []
    for (const wait of this.#waits) (isOver(wait) ? over : open).push(wait)
    this.#waits = open
    for (const wait of over) wait.done(covered)
  }

  /**
   * Pulls a write that gossip has not delivered. If a peer waits for the write, pulls from that
   * peer. If a client waits, pulls from all peers.
   */
  #pullAwaitedWrite(wait: Wait, mono: number): void {
    wait.fetchAt = mono + Math.min(FETCH_AFTER_MS * 2 ** ++wait.fetches, FETCH_RETRY_MAX_MS)
    for (const peer of wait.peer === undefined ? this.#host.peers.values() : [wait.peer]) {
      if (peer.proofs.length > 0 || peer.proving.length > 0) continue
      this.#host.proofs.requestSyncCheck(peer, wait.by, () => undefined)
    }
  }

  #hasArrived(target: Target): boolean {
    return this.#countUnappliedChanges(target) === 0
  }

  /**
   * Counts what is left to apply of a write: its missing dots, and the items it has yet to remove.
   */
  #countUnappliedChanges({ dots, gone }: Target): number {
    const { replica } = this.#host
    const uncovered = dots.filter((dot) => !replica.watermarks.covers(dot))
    const held = gone.filter((dot) => replica.held(dot.actor, dot.counter) !== undefined)
    return uncovered.length + held.length
  }

  #deadlineAfter(withinMs: number): number {
    return this.#host.now().mono + Math.min(Math.max(withinMs, 0), WITHIN_MS_MAX)
  }
}

/** Whether a request from `from` must be relayed to `peer`, because the two have no direct link. */
function needsRelay(peer: Peer, from: Peer): boolean {
  return peer !== from && peer.hello !== undefined && !from.neighbours.has(peer.hello.nonce)
}

function estimateRequestBytes({ dots, gone }: Target): number {
  return QUESTION_BYTES + DOT_BYTES * (dots.length + gone.length)
}

function exceedsDotLimit({ dots, gone }: Target): boolean {
  return dots.length + gone.length > AWAITED_DOTS_MAX
}
