/**
 * Avoids redundant forwarding of gossip. Each daemon announces its list of neighbours (directly
 * linked daemons) to all of those neighbours.
 *
 * The author of a payload sends it to all of its own neighbours, so in a full mesh nothing is
 * forwarded. Otherwise the lists decide who passes a write on to whom (`relay.ts`). If an
 * outdated list causes a write to be missed, anti-entropy fetches it.
 *
 * If the failure detector suspects a link, that neighbour is left off the list. Gossip is then
 * routed around the link before the link is declared dead.
 *
 * Leaf daemons are excluded: they forward nothing, and their upstream sends them every payload
 * (N2 map-channels).
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { DispatchOutcome, Component } from '../context/life-cycle.ts'
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { Peer } from '../peers/peer.ts'
import type { LinkMessage } from '../wire/link.ts'
import { spanningTreeOf } from '../members/spanning-tree.ts'
import { decodeOrigin } from './codec.ts'
import { selectRelayTargets } from './relay.ts'
import type { RelayNeighbour, RelayView } from './relay.ts'

export const NONCE_BYTES = 8
/** Debounces announcements, because links change in bursts. */
const ANNOUNCE_DELAY_MS = 200
/** The limit of neighbours in one message; more than any daemon has. */
const NEIGHBOURS_MAX = 4096
/** How long the links of the spanning tree are kept. Computing them visits every member. */
const TREE_AGE_MS_MAX = 1_000

interface Member extends RelayNeighbour {
  id: string
}

export class NeighbourTracker implements Component {
  readonly #engine: EngineContext
  readonly #nonce: () => string
  /** When to send the neighbour list next, in monotonic time. Infinity if no send is pending. */
  #announceAt = Infinity
  /** Derived from the peers when it is needed, and dropped when they change. */
  #view: (RelayView<Member> & { hasSecondHop: boolean }) | undefined
  #tree = { links: new Set<string>(), computedAt: -Infinity }

  /** @param nonce that of this daemon's hello */
  constructor(engine: EngineContext, nonce: () => string) {
    this.#engine = engine
    this.#nonce = nonce
  }

  /** Schedules sending this daemon's current list of neighbours to each of those neighbours. */
  scheduleAnnouncement(): void {
    this.#view = undefined
    this.#announceAt = Math.min(this.#announceAt, this.#engine.now().mono + ANNOUNCE_DELAY_MS)
  }

  onPeerHello(): void {
    this.scheduleAnnouncement()
  }

  onLinkDown(): void {
    this.scheduleAnnouncement()
  }

  nextWakeupAt(): number {
    return this.#announceAt
  }

  onTick({ mono }: Now): void {
    if (mono < this.#announceAt) return
    this.#announceAt = Infinity
    if (!this.#engine.policy.forwardsGossip) return
    const members = [...this.#engine.peers.values()].filter(
      ({ hello, isLeaf }) => hello !== undefined && !isLeaf,
    )
    const text = members.map(({ hello, isSuspect }) => (isSuspect ? '' : hello!.nonce)).join('')
    const nonces = fromBinaryString(text)
    for (const peer of members) this.#engine.send(peer, 'neighbours', { nonces })
  }

  /** Records a peer's announcement. */
  onMessage(peer: Peer, { type, body }: LinkMessage): DispatchOutcome {
    if (type !== 'neighbours') return 'unknown'
    if (peer.isLeaf) return 'done'
    const { nonces } = body
    if (nonces.length % NONCE_BYTES !== 0 || nonces.length > NEIGHBOURS_MAX * NONCE_BYTES) {
      return 'malformed'
    }
    const text = toBinaryString(nonces)
    const neighbours = new Set<string>()
    for (let at = 0; at < text.length; at += NONCE_BYTES) {
      neighbours.add(text.slice(at, at + NONCE_BYTES))
    }
    peer.neighbourNonces = neighbours
    this.#view = undefined
    return 'done'
  }

  /**
   * The origin that this daemon's payloads name. Neighbours know it anyway, so a full mesh saves
   * these bytes.
   */
  originToName(): string | undefined {
    const { self, neighbours, hasSecondHop } = this.#currentView()
    if (this.#engine.policy.isWritingLeaf) return neighbours[0]?.nonce
    return hasSecondHop ? self : undefined
  }

  /** The members to which a payload of writes is passed on, after it came from the peer `from`. */
  relayTargets(author: string, payload: Uint8Array, from: string): string[] {
    const { policy, peers } = this.#engine
    if (!policy.forwardsGossip) return []
    const view = this.#currentView()
    const linked = peers.get(author)
    const known = linked?.isLeaf === false ? linked.hello?.nonce : undefined
    const isOfOwnLeaf = linked?.isLeaf === true && from === author
    const origin = isOfOwnLeaf ? view.self : (known ?? decodeOrigin(payload))
    return selectRelayTargets(view, origin)
      .map(({ id }) => id)
      .filter((id) => id !== from && id !== author)
  }

  #currentView(): RelayView<Member> & { hasSecondHop: boolean } {
    if (this.#view !== undefined) return this.#view
    const self = this.#nonce()
    const neighbours = [...this.#engine.peers.values()].flatMap(
      ({ id, hello, isLeaf, neighbourNonces: links }) =>
        hello === undefined || isLeaf ? [] : [{ id, nonce: hello.nonce, links }],
    )
    const near = new Set([self, ...neighbours.map(({ nonce }) => nonce)])
    const hasSecondHop = neighbours.some(({ links }) => [...links].some((one) => !near.has(one)))
    const isTreeLink = ({ id }: Member): boolean => this.#treeLinks().has(id)
    return (this.#view = { self, neighbours, isTreeLink, hasSecondHop })
  }

  /** This daemon's parent and children in the spanning tree. */
  #treeLinks(): ReadonlySet<string> {
    const memberList = this.#engine.options.members
    const { mono } = this.#engine.now()
    if (memberList !== undefined && mono - this.#tree.computedAt >= TREE_AGE_MS_MAX) {
      const self = memberList.self.record.peer
      const links = new Set<string>()
      for (const [peer, { parent }] of spanningTreeOf(memberList)) {
        if (parent === self) links.add(peer)
        else if (peer === self && parent !== undefined) links.add(parent)
      }
      this.#tree = { links, computedAt: mono }
    }
    return this.#tree.links
  }

  /** Whether some neighbour may not receive the gossip of `author` directly. */
  needsForwarding(author: string): boolean {
    if (!this.#engine.policy.forwardsGossip) return false
    const publisher = this.#engine.peers.get(author)
    if (publisher === undefined) return true
    for (const peer of this.#engine.peers.values()) {
      if (peer === publisher || peer.isLeaf) continue
      if (peer.hello === undefined || !publisher.neighbourNonces.has(peer.hello.nonce)) return true
    }
    return false
  }
}
