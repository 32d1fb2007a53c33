/**
 * Questions of clients and peers besides the map itself: which daemons have which changes (`converge`, `fleet-wave`,
 * `confirmations`, `freshness`, `drain`).
 */
import { Converge } from './converge.ts'
import { Drain } from './drain.ts'
import type { DrainHost } from './drain.ts'
import { WriteConfirmations } from './write-confirmations.ts'
import { FleetWaves } from './fleet-wave.ts'
import type { WaveHost } from './fleet-wave.ts'
import { Freshness } from './freshness.ts'
import type { Peer } from '../peers/peer.ts'
import { Proofs } from '../peers/proofs.ts'
import type { ProofsHost } from '../peers/proofs.ts'
import type { LinkMessage } from '../wire/link.ts'

type QuestionsHost = Omit<WaveHost & DrainHost, 'proofs'> & ProofsHost

export class Questions {
  readonly proofs: Proofs
  readonly converge: Converge
  readonly waves: FleetWaves
  readonly confirmations: WriteConfirmations
  readonly freshness: Freshness
  readonly drain: Drain

  constructor(host: QuestionsHost) {
    this.proofs = new Proofs(host)
    const withProofs = { ...host, proofs: this.proofs }
    this.converge = new Converge(withProofs)
    this.waves = new FleetWaves(withProofs)
    this.confirmations = new WriteConfirmations(withProofs)
    this.freshness = new Freshness(withProofs)
    this.drain = new Drain(withProofs)
  }

  /** `unknown`: not one of these messages. */
  message(peer: Peer, message: LinkMessage): 'done' | 'malformed' | 'unknown' {
    if (message.type === 'convergeAsk') this.converge.onAsk(peer, message.body)
    else if (message.type === 'convergeAnswer') {
      this.converge.onAnswer(peer, message.body)
      this.drain.onAnswer(peer, message.body)
    } else if (message.type === 'stopping') this.drain.onStopping(peer, message.body)
    else if (message.type === 'coverAnswer') this.confirmations.onAnswer(peer, message.body)
    else if (message.type === 'tourReport') this.waves.onReport(peer, message.body)
    else if (message.type === 'tourSpread') this.waves.onSpread(peer, message.body)
    else if (message.type === 'tourAsk') {
      return this.waves.onAsk(peer, message.body) ? 'done' : 'malformed'
    } else if (message.type === 'coverAsk') {
      return this.confirmations.onAsk(peer, message.body) ? 'done' : 'malformed'
    } else return 'unknown'
    return 'done'
  }

  /** A peer has just said hello. */
  linked(peer: Peer): void {
    this.confirmations.linked(peer)
    this.drain.linked(peer)
  }

  linkLost(peer: Peer): void {
    this.proofs.linkLost(peer)
    this.waves.linkLost(peer)
    this.confirmations.linkLost(peer)
    this.drain.linkLost(peer)
  }

  tick(): void {
    this.proofs.tick()
    this.converge.tick()
    this.waves.tick()
    this.confirmations.tick()
    this.drain.advance()
  }

  deadline(): number {
    const { proofs, converge, waves, confirmations, drain } = this
    // Without a list: this runs after every event.
    return Math.min(
      proofs.deadline(),
      converge.deadline(),
      waves.deadline(),
      confirmations.deadline(),
      drain.deadline(),
    )
  }
}
