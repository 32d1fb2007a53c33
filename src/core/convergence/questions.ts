/**
 * Dispatches events and messages to the protocols that wait for replication: convergence checks,
 * write confirmations, bounded staleness, and the drain before a shutdown.
 */
import { Converge } from './converge.ts'
import { Drain } from './drain.ts'
import type { DrainHost } from './drain.ts'
import { WriteConfirmations } from './write-confirmations.ts'
import { FleetConvergenceCheck } from './fleet-converge.ts'
import type { FleetConvergenceCheckHost } from './fleet-converge.ts'
import { Freshness } from './freshness.ts'
import type { Dispatched, Part } from '../life-cycle.ts'
import type { Peer } from '../peers/peer.ts'
import { Proofs } from '../peers/proofs.ts'
import type { ProofsHost } from '../peers/proofs.ts'
import type { LinkMessage } from '../wire/link.ts'

type QuestionsHost = Omit<FleetConvergenceCheckHost & DrainHost, 'proofs'> & ProofsHost

export class Questions implements Part {
  readonly proofs: Proofs
  readonly converge: Converge
  readonly fleet: FleetConvergenceCheck
  readonly confirmations: WriteConfirmations
  readonly freshness: Freshness
  readonly drain: Drain

  constructor(host: QuestionsHost) {
    this.proofs = new Proofs(host)
    const withProofs = { ...host, proofs: this.proofs }
    this.converge = new Converge(withProofs)
    this.fleet = new FleetConvergenceCheck(withProofs)
    this.confirmations = new WriteConfirmations(withProofs)
    this.freshness = new Freshness(withProofs)
    this.drain = new Drain(withProofs)
  }

  /** Dispatches a message. Returns `unknown` if its type belongs to none of these protocols. */
  onMessage(peer: Peer, message: LinkMessage): Dispatched {
    if (message.type === 'convergeAsk') this.converge.onRequest(peer, message.body)
    else if (message.type === 'convergeAnswer') {
      this.converge.onResponse(peer, message.body)
      this.drain.onResponse(peer, message.body)
    } else if (message.type === 'stopping') this.drain.onStopping(peer, message.body)
    else if (message.type === 'coverAnswer') this.confirmations.onResponse(peer, message.body)
    else if (message.type === 'tourReport') this.fleet.onReport(peer, message.body)
    else if (message.type === 'tourSpread') this.fleet.onSpreadRequest(peer, message.body)
    else if (message.type === 'tourAsk') {
      return this.fleet.onRequest(peer, message.body) ? 'done' : 'malformed'
    } else if (message.type === 'coverAsk') {
      return this.confirmations.onRequest(peer, message.body) ? 'done' : 'malformed'
    } else return 'unknown'
    return 'done'
  }

  onPeerHello(peer: Peer): void {
    this.confirmations.onPeerHello(peer)
    this.drain.onPeerHello(peer)
  }

  onLinkDown(peer: Peer): void {
    this.proofs.onLinkDown(peer)
    this.fleet.onLinkDown(peer)
    this.confirmations.onLinkDown(peer)
    this.drain.onLinkDown(peer)
  }

  onTick(): void {
    this.proofs.onTick()
    this.converge.onTick()
    this.fleet.onTick()
    this.confirmations.onTick()
    this.drain.afterEvents()
  }

  nextWakeupAt(): number {
    const { proofs, converge, fleet, confirmations, drain } = this
    // Hot path: this runs after every event, so it avoids allocating an array to loop over.
    return Math.min(
      proofs.nextWakeupAt(),
      converge.nextWakeupAt(),
      fleet.nextWakeupAt(),
      confirmations.nextWakeupAt(),
      drain.nextWakeupAt(),
    )
  }
}
