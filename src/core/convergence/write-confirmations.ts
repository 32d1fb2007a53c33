/**
 * Write acknowledgements from peers, and read-your-writes across daemons.
 *
 * - *Confirm*: a client waits until N peers have a write of this daemon. Each linked peer is asked
 *   (`coverAsk`), including peers that link later. A peer responds (`coverAnswer`) once it has
 *   fsynced the write; there is no negative response. If the direct peers are too few or too slow,
 *   they *relay* the request. Each forwards the request to its own peers once it has the write, and
 *   passes their responses back.
 * - *Await*: a client has written to another daemon, and waits until the write arrives here.
 *
 * A daemon *has* a write when both of these hold:
 * - It has applied the write, and all earlier writes of the same writer (O10 confirm-when-applied).
 *   With write ordering off, it cannot check the earlier writes.
 * - Every item that the write overwrote or deleted is gone from its replica.
 *
 * If gossip does not deliver a write quickly, the daemon pulls the write from its peers.
 *
 * Every wait has a timeout. The number of waits is limited, in total and per peer, and so is the
 * number of dots in a request.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { evictOldest } from '../base/evict-oldest.ts'
import { syncBarrier } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { AwaitedWrite } from '../contract/query-results.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import { ActorTable, decodeActors, decodeDots } from '../dots/codec.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkBodies } from '../wire/link.ts'
import type { CatchUpChecks } from './catch-up-checks.ts'

/** The maximum number of clients that may wait for a write. Further requests fail at once. */
export const WAITS_MAX = 4096
/** The maximum number of pending confirmation requests from one peer. Further ones are dropped. */
const PEER_REQUESTS_MAX = 4096
/**
 * The maximum number of dots in one request. A request lists the dots of a write, and the dots of
 * the items that the write removed. A single put needs only a few.
 */
export const AWAITED_DOTS_MAX = 1024
const TIMEOUT_MS_MAX = 10 * 60_000
/**
 * How long to wait for gossip to deliver an awaited write, before pulling the write from peers.
 * Gossip normally takes only milliseconds.
 */
const PULL_AFTER_MS = 250
/**
 * The longest delay between two attempts to pull an awaited write. It equals the default
 * anti-entropy interval.
 */
const PULL_RETRY_MAX_MS = 5_000
/**
 * If direct peers have not confirmed a write within this time, they are asked to relay the request
 * to their own peers.
 */
const RELAY_AFTER_MS = 1_000
const RELAY_ID_BYTES = 8
/**
 * How many ids of forwarded confirmation requests are remembered, so that none is forwarded twice.
 */
const RELAY_IDS_MAX = 16_384
const PEER_ID_LENGTH_MAX = 128
const REQUEST_BYTES = 256
const DOT_BYTES = 48

/** A write for which this daemon is collecting its peers' acknowledgements of durability. */
interface ConfirmationRequest {
  /** The id of the client's request; negative for a request that is relayed for a peer. */
  id: number
  target: AwaitedWrite
  /** How many daemons must confirm the write. */
  wanted: number
  by: number
  /** The peer ids of the daemons that have confirmed the write so far. */
  on: Set<string>
  /** The fleet-wide id of a relayed request; absent while only direct peers are asked. */
  relay: string | undefined
  /**
   * Monotonic deadline for the direct peers. If too few have confirmed by then, they are asked to
   * forward the request to their own peers. Infinity once the request is being forwarded.
   */
  relayAt: number
  /**
   * The peer to which responses are forwarded, and that peer's request id. Absent if the request
   * comes from a client.
   */
  parent: { peer: Peer; id: number } | undefined
}

/** A client or a peer that waits for a write to be applied on this replica. */
interface WriteWaiter {
  target: AwaitedWrite
  by: number
  pullAt: number
  pullCount: number
  /** The requesting peer, which has the write. Absent if the waiter is a client. */
  peer: Peer | undefined
  done(isApplied: boolean): void
}

export class WriteConfirmations {
  readonly #engine: EngineContext
  readonly #catchUpChecks: CatchUpChecks
  readonly #requests = new Map<number, ConfirmationRequest>()
  readonly #relayedRequestIds = new Set<string>()
  #relayedRequestCount = 0
  #waiters: WriteWaiter[] = []

  constructor(engine: EngineContext, catchUpChecks: CatchUpChecks) {
    this.#engine = engine
    this.#catchUpChecks = catchUpChecks
  }

  // Requests from local clients, and the peers' responses to them.

  requestConfirmations(id: number, target: AwaitedWrite, wanted: number, withinMs: number): void {
    const by = this.#deadlineAfter(withinMs)
    const relayAt = this.#engine.now().mono + RELAY_AFTER_MS
    const on = new Set<string>()
    const request = { id, target, wanted, by, on, relay: undefined, relayAt, parent: undefined }
    if (wanted <= 0 || !this.#makeRoomForRequest() || exceedsDotLimit(target))
      return this.#finishRequest(request)
    this.#requests.set(id, request)
    if (wanted > this.#engine.peers.size) this.#askPeersToRelayRequest(request)
    else this.#requestFromAllPeers(request)
  }

  /**
   * Evicts the oldest relayed request if the table is full, and returns whether there is room.
   * Relayed requests can pile up: each stays until its deadline if too few daemons confirm it.
   */
  #makeRoomForRequest(): boolean {
    if (this.#requests.size < WAITS_MAX) return true
    for (const { id, parent } of this.#requests.values()) {
      if (parent !== undefined) return this.#requests.delete(id)
    }
    return false
  }

  #askPeersToRelayRequest(request: ConfirmationRequest): void {
    request.relay = this.#engine.newRequestId(RELAY_ID_BYTES)
    request.relayAt = Infinity
    this.#tryMarkRequestRelayed(request.relay)
    this.#requestFromAllPeers(request)
  }

  /** Remembers the fleet-wide id of a relayed request. Returns false if it was already known. */
  #tryMarkRequestRelayed(requestId: string): boolean {
    if (this.#relayedRequestIds.has(requestId)) return false
    this.#relayedRequestIds.add(requestId)
    evictOldest(this.#relayedRequestIds, RELAY_IDS_MAX)
    return true
  }

  #requestFromAllPeers(request: ConfirmationRequest): void {
    for (const peer of this.#engine.peers.values()) this.#requestFromPeer(request, peer)
  }

  waitForWrite(id: number, target: AwaitedWrite, withinMs: number): void {
    const waitingClientCount = this.#waiters.filter(({ peer }) => peer === undefined).length
    const done = (isApplied: boolean): void => {
      const missing = isApplied ? 0 : Math.max(this.#countUnappliedChanges(target), 1)
      this.#engine.emit({ type: 'awaited', id, missing })
    }
    if (this.#isWriteApplied(target)) return done(true)
    if (waitingClientCount >= WAITS_MAX) return done(false)
    this.#addWaiter(target, withinMs, undefined, done)
  }

  #finishRequest({ id, on, parent }: ConfirmationRequest): void {
    this.#requests.delete(id)
    if (parent === undefined) this.#engine.emit({ type: 'confirmed', id, peers: [...on] })
  }

  #requestFromPeer(
    { id, target, by, relay, wanted, parent }: ConfirmationRequest,
    peer: Peer,
  ): void {
    if (
      peer.hello === undefined ||
      (parent !== undefined && !shouldForwardRequestTo(peer, parent.peer))
    )
      return
    const table = new ActorTable()
    const withinMs = Math.ceil(Math.max(by - this.#engine.now().mono, 0))
    const dots = table.encodeDots(target.dots)
    const gone = table.encodeDots(target.gone)
    const { actors } = table
    const onward = relay === undefined ? {} : { relay: fromBinaryString(relay), wanted }
    this.#engine.send(peer, 'coverAsk', { id: id >>> 0, withinMs, actors, dots, gone, ...onward })
  }

  /** Sends the pending requests to a peer whose hello has just arrived. */
  onPeerHello(peer: Peer): void {
    for (const request of this.#requests.values())
      if (!request.on.has(peer.id)) this.#requestFromPeer(request, peer)
  }

  onResponse(peer: Peer, { id, peer: who = peer.id }: LinkBodies['coverAnswer']): void {
    const request = this.#requests.get(id) ?? this.#requests.get(id | 0)
    if (request === undefined || request.on.has(who) || who === this.#engine.self.peer) return
    if (who.length > PEER_ID_LENGTH_MAX || (peer.isLeaf && who !== peer.id)) return
    request.on.add(who)
    const { parent } = request
    if (parent !== undefined)
      this.#engine.send(parent.peer, 'coverAnswer', { id: parent.id, peer: who })
    if (request.on.size >= request.wanted) this.#finishRequest(request)
  }

  // Confirmation requests from peers.

  /** Confirms a write to a peer once it is on disk here. Returns false for a malformed message. */
  onRequest(peer: Peer, wire: LinkBodies['coverAsk']): boolean {
    const actors = decodeActors(wire.actors)
    const dots = actors && decodeDots(wire.dots, actors)
    const gone = actors && decodeDots(wire.gone, actors)
    if (dots === undefined || gone === undefined || exceedsDotLimit({ dots, gone })) return false
    if (this.#waiters.filter((waiter) => waiter.peer === peer).length >= PEER_REQUESTS_MAX)
      return true
    if (peer.isLeaf && this.#pendingRequestBytes(peer) > this.#engine.replica.memory.plan.hardLimit)
      return true
    const target = { dots, gone }
    const by = this.#deadlineAfter(wire.withinMs)
    const respond = (isApplied: boolean): void => {
      if (!isApplied) return
      this.#respondWhenDurable(peer, wire.id)
      this.#relayRequest(peer, wire, target, by)
    }
    if (this.#isWriteApplied(target)) respond(true)
    else this.#addWaiter(target, wire.withinMs, peer, respond)
    return true
  }

  /** The memory used by a peer's pending and relayed requests (N4 map-isolation). */
  #pendingRequestBytes(peer: Peer): number {
    let bytes = 0
    for (const waiter of this.#waiters)
      if (waiter.peer === peer) bytes += estimateRequestBytes(waiter.target)
    for (const { parent, target } of this.#requests.values()) {
      if (parent?.peer === peer) bytes += estimateRequestBytes(target)
    }
    return bytes
  }

  /**
   * Forwards a confirmation request to further peers. The write must already be applied here,
   * because those peers pull it from this daemon.
   */
  #relayRequest(from: Peer, wire: LinkBodies['coverAsk'], target: AwaitedWrite, by: number): void {
    if (wire.relay?.length !== RELAY_ID_BYTES) return
    const relay = toBinaryString(wire.relay)
    const hasOthers = [...this.#engine.peers.values()].some((peer) =>
      shouldForwardRequestTo(peer, from),
    )
    if (!hasOthers || !this.#tryMarkRequestRelayed(relay) || !this.#makeRoomForRequest()) return
    const id = -1 - (this.#relayedRequestCount++ % 2 ** 31)
    const parent = { peer: from, id: wire.id }
    const { wanted = 1 } = wire
    const on = new Set<string>()
    const request = { id, target, wanted, by, on, relay, relayAt: Infinity, parent }
    this.#requests.set(id, request)
    this.#requestFromAllPeers(request)
  }

  #respondWhenDurable(peer: Peer, id: number): void {
    const done = (committed: boolean): void => {
      if (!committed || this.#engine.peers.get(peer.id) !== peer) return
      this.#engine.send(peer, 'coverAnswer', { id })
    }
    this.#engine.submit(syncBarrier(done))
  }

  // Waiting for writes that have not been applied here yet.

  #addWaiter(
    target: AwaitedWrite,
    withinMs: number,
    peer: Peer | undefined,
    done: WriteWaiter['done'],
  ): void {
    const pullAt = this.#engine.now().mono + PULL_AFTER_MS
    this.#waiters.push({
      target,
      by: this.#deadlineAfter(withinMs),
      pullAt,
      pullCount: 0,
      peer,
      done,
    })
  }

  /** Resolves the waiters whose writes the latest commit has applied. */
  onCommitted(): void {
    if (this.#waiters.length > 0)
      this.#resolveWaiters((waiter) => this.#isWriteApplied(waiter.target), true)
  }

  onLinkDown(peer: Peer): void {
    this.#waiters = this.#waiters.filter((waiter) => waiter.peer !== peer)
    for (const request of this.#requests.values())
      if (request.parent?.peer === peer) this.#finishRequest(request)
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    this.#resolveWaiters((waiter) => waiter.by <= mono, false)
    for (const waiter of this.#waiters)
      if (waiter.pullAt <= mono) this.#pullAwaitedWrite(waiter, mono)
    for (const request of this.#requests.values()) {
      if (request.by <= mono) this.#finishRequest(request)
      else if (request.relayAt <= mono) this.#askPeersToRelayRequest(request)
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { by, pullAt } of this.#waiters) deadline = Math.min(deadline, by, pullAt)
    for (const { by, relayAt } of this.#requests.values())
      deadline = Math.min(deadline, by, relayAt)
    return deadline
  }

  #resolveWaiters(isOver: (waiter: WriteWaiter) => boolean, isApplied: boolean): void {
    const over: WriteWaiter[] = []
    const open: WriteWaiter[] = []
    for (const waiter of this.#waiters) (isOver(waiter) ? over : open).push(waiter)
    this.#waiters = open
    for (const waiter of over) waiter.done(isApplied)
  }

  /**
   * Pulls a write that gossip has not delivered. If a peer waits for the write, pulls from that
   * peer. If a client waits, pulls from all peers.
   */
  #pullAwaitedWrite(waiter: WriteWaiter, mono: number): void {
    waiter.pullAt = mono + Math.min(PULL_AFTER_MS * 2 ** ++waiter.pullCount, PULL_RETRY_MAX_MS)
    for (const peer of waiter.peer === undefined ? this.#engine.peers.values() : [waiter.peer]) {
      if (peer.queuedChecks.length > 0 || peer.runningChecks.length > 0) continue
      this.#catchUpChecks.requestCheck(peer, waiter.by, () => undefined)
    }
  }

  #isWriteApplied(write: AwaitedWrite): boolean {
    return this.#countUnappliedChanges(write) === 0
  }

  /**
   * Counts what is left to apply of a write: its missing dots, and the items it has yet to remove.
   */
  #countUnappliedChanges({ dots, gone }: AwaitedWrite): number {
    const { replica } = this.#engine
    const uncovered = dots.filter((dot) => !replica.watermarks.covers(dot))
    const stillStored = gone.filter((dot) => replica.held(dot.actor, dot.counter) !== undefined)
    return uncovered.length + stillStored.length
  }

  #deadlineAfter(withinMs: number): number {
    return this.#engine.now().mono + Math.min(Math.max(withinMs, 0), TIMEOUT_MS_MAX)
  }
}

/** Whether to forward a request to `peer`, because `requester` has no direct link to it. */
function shouldForwardRequestTo(peer: Peer, requester: Peer): boolean {
  return (
    peer !== requester &&
    peer.hello !== undefined &&
    !requester.neighbourNonces.has(peer.hello.nonce)
  )
}

function estimateRequestBytes({ dots, gone }: AwaitedWrite): number {
  return REQUEST_BYTES + DOT_BYTES * (dots.length + gone.length)
}

function exceedsDotLimit({ dots, gone }: AwaitedWrite): boolean {
  return dots.length + gone.length > AWAITED_DOTS_MAX
}
