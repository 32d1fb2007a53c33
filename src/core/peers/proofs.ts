/**
 * Catch-up checks, which verify that this replica has all changes of a peer. Queues the checks, and
 * resolves them from the results of anti-entropy sessions.
 *
 * A check needs a session that began after the check was requested (`anti-entropy/session.ts`). So
 * all checks requested during one session share the next session. A session that compared nothing,
 * because the peer was busy or did not respond, is retried. Each check has its own deadline.
 */
import type { ProofOutcome } from '../answers.ts'
import type { Peer, ProofRequest } from './peer.ts'
import type { RepairResult } from '../anti-entropy/receipt.ts'
import type { RepairSession } from '../anti-entropy/session.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../now.ts'

export interface ProofsHost {
  replica: Replica
  peers: ReadonlyMap<string, Peer>
  now(): Now
  /** Starts a session for the peer's pending catch-up checks, now or after the running session. */
  compare(peer: Peer): void
}

export class Proofs {
  readonly #host: ProofsHost

  constructor(host: ProofsHost) {
    this.#host = host
  }

  /** @param deadlineAt in monotonic time */
  requestSyncCheck(
    peer: Peer,
    by: number,
    done: ProofRequest['done'],
    { itemsOnly = false } = {},
  ): void {
    peer.proofs.push({ by, done, itemsOnly })
    this.#host.compare(peer)
  }

  onSessionEnded(peer: Peer, session: RepairSession | undefined, receipt: RepairResult): void {
    if (session?.proven === true && !session.isOutdated) peer.provenAt = session.startedAt
    const proofs = peer.proving.splice(0)
    if (proofs.length === 0) return
    const settled = receipt.outcome === 'equal' || receipt.outcome === 'repaired'
    if (this.#host.peers.get(peer.id) !== peer) resolveSyncChecks(proofs, 'link-lost')
    else if (!settled) peer.proofs.unshift(...proofs)
    else resolveSyncChecks(proofs, this.#syncCheckOutcome(peer, session))
  }

  #syncCheckOutcome(peer: Peer, session: RepairSession | undefined): ProofOutcome {
    if (session?.proven === true) return 'has-all'
    if ((peer.dotsBehind(this.#host.replica.context) ?? 0) > 0) return 'behind'
    return session?.heldBack === true ? 'held-removals' : 'unsettled'
  }

  onLinkDown(peer: Peer): void {
    resolveSyncChecks(peer.proofs.splice(0), 'link-lost')
    resolveSyncChecks(peer.proving.splice(0), 'link-lost')
  }

  onTick(): void {
    const { mono } = this.#host.now()
    for (const peer of this.#host.peers.values()) {
      const overdue = [...peer.proofs, ...peer.proving].filter((proof) => proof.by <= mono)
      if (overdue.length === 0) continue
      peer.proofs = peer.proofs.filter((proof) => proof.by > mono)
      peer.proving = peer.proving.filter((proof) => proof.by > mono)
      resolveSyncChecks(overdue, 'late')
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { proofs, proving } of this.#host.peers.values()) {
      for (const proof of proofs) deadline = Math.min(deadline, proof.by)
      for (const proof of proving) deadline = Math.min(deadline, proof.by)
    }
    return deadline
  }
}

function resolveSyncChecks(proofs: readonly ProofRequest[], outcome: ProofOutcome): void {
  for (const proof of proofs) proof.done(outcome)
}
