/**
 * Dispatches events and messages to the protocols that wait for replication: convergence checks,
 * write confirmations, bounded staleness, and the drain before a shutdown.
 */
import { PeerConvergenceCheck } from './peer-convergence-check.ts'
import { ShutdownDrain } from './drain.ts'
import type { ShutdownDrainHost } from './drain.ts'
import { WriteConfirmations } from './write-confirmations.ts'
import { FleetConvergenceCheck } from './fleet-convergence-check.ts'
import type { FleetConvergenceCheckHost } from './fleet-convergence-check.ts'
import { SharedFleetChecks } from './shared-fleet-checks.ts'
import type { SharedFleetChecksHost } from './shared-fleet-checks.ts'
import { StalenessChecker } from './staleness-checker.ts'
import type { DispatchOutcome } from '../context/life-cycle.ts'
import type { Peer } from '../peers/peer.ts'
import { CatchUpChecks } from './catch-up-checks.ts'
import type { CatchUpChecksHost } from './catch-up-checks.ts'
import type { LinkMessage } from '../wire/link.ts'

type ConvergenceProtocolsHost = Omit<
  FleetConvergenceCheckHost & SharedFleetChecksHost & ShutdownDrainHost,
  'catchUpChecks'
> &
  CatchUpChecksHost

export class ConvergenceProtocols {
  readonly catchUpChecks: CatchUpChecks
  readonly peerCheck: PeerConvergenceCheck
  readonly fleetCheck: FleetConvergenceCheck
  readonly sharedFleetChecks: SharedFleetChecks
  readonly confirmations: WriteConfirmations
  readonly staleness: StalenessChecker
  readonly drain: ShutdownDrain

  constructor(host: ConvergenceProtocolsHost) {
    this.catchUpChecks = new CatchUpChecks(host)
    const protocolHost = { ...host, catchUpChecks: this.catchUpChecks }
    this.peerCheck = new PeerConvergenceCheck(protocolHost)
    this.fleetCheck = new FleetConvergenceCheck(protocolHost)
    this.sharedFleetChecks = new SharedFleetChecks(protocolHost, this.fleetCheck)
    this.confirmations = new WriteConfirmations(protocolHost)
    this.staleness = new StalenessChecker(protocolHost)
    this.drain = new ShutdownDrain(protocolHost)
  }

  /** Dispatches a message. Returns `unknown` if its type belongs to none of these protocols. */
  onMessage(peer: Peer, message: LinkMessage): DispatchOutcome {
    if (message.type === 'convergeAsk') this.peerCheck.onRequest(peer, message.body)
    else if (message.type === 'convergeAnswer') {
      this.peerCheck.onResponse(peer, message.body)
      this.drain.onResponse(peer, message.body)
    } else if (message.type === 'stopping') this.drain.onStopping(peer, message.body)
    else if (message.type === 'coverAnswer') this.confirmations.onResponse(peer, message.body)
    else if (message.type === 'tourReport') this.fleetCheck.onSubtreeReport(peer, message.body)
    else if (message.type === 'tourWant') this.sharedFleetChecks.onRequest(peer, message.body)
    else if (message.type === 'tourTaken') this.sharedFleetChecks.onTaken(peer, message.body)
    else if (message.type === 'tourOutcome') this.sharedFleetChecks.onOutcome(peer, message.body)
    else if (message.type === 'tourSpread')
      this.fleetCheck.onCatchUpRequestFromParent(peer, message.body)
    else if (message.type === 'tourAsk') {
      return this.fleetCheck.onRequest(peer, message.body) ? 'done' : 'malformed'
    } else if (message.type === 'coverAsk') {
      return this.confirmations.onRequest(peer, message.body) ? 'done' : 'malformed'
    } else return 'unknown'
    return 'done'
  }

  onPeerHello(peer: Peer): void {
    this.fleetCheck.onPeerHello(peer)
    this.confirmations.onPeerHello(peer)
    this.drain.onPeerHello(peer)
  }

  onLinkDown(peer: Peer): void {
    this.catchUpChecks.onLinkDown(peer)
    this.fleetCheck.onLinkDown(peer)
    this.sharedFleetChecks.onLinkDown(peer)
    this.confirmations.onLinkDown(peer)
    this.drain.onLinkDown(peer)
  }

  onTick(): void {
    this.catchUpChecks.onTick()
    this.peerCheck.onTick()
    this.fleetCheck.onTick()
    this.sharedFleetChecks.onTick()
    this.confirmations.onTick()
    this.drain.afterEvents()
  }

  nextWakeupAt(): number {
    const { catchUpChecks, peerCheck, fleetCheck, confirmations, drain } = this
    // Hot path: this runs after every event, so it avoids allocating an array to loop over.
    return Math.min(
      catchUpChecks.nextWakeupAt(),
      peerCheck.nextWakeupAt(),
      fleetCheck.nextWakeupAt(),
      this.sharedFleetChecks.nextWakeupAt(),
      confirmations.nextWakeupAt(),
      drain.nextWakeupAt(),
    )
  }
}
