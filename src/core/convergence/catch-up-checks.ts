/**
 * Catch-up checks, which verify that this replica has all changes of a peer. Queues the checks, and
 * resolves them from the results of anti-entropy sessions.
 *
 * A check needs a session that began after the check was requested (`anti-entropy/repair-session.ts`). So
 * all checks requested during one session share the next session. A session that compared nothing,
 * because the peer was busy or did not respond, is retried. Each check has its own deadline.
 */
import type { RepairSession } from '../anti-entropy/repair-session.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { CatchUpOutcome } from '../contract/query-results.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import type { Peer, CatchUpCheck } from '../peers/peer.ts'

interface Dependencies {
  /** Starts a session for the peer's pending catch-up checks, now or after the running session. */
  compare(peer: Peer): void
}

export class CatchUpChecks {
  readonly #engine: EngineContext
  readonly #deps: Dependencies

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
  }

  /** @param deadlineAt in monotonic time */
  requestCheck(
    peer: Peer,
    deadlineAt: number,
    done: CatchUpCheck['done'],
    { itemsOnly = false } = {},
  ): void {
    peer.queuedChecks.push({ deadlineAt, done, itemsOnly })
    this.#deps.compare(peer)
  }

  onSessionEnded(peer: Peer, session: RepairSession | undefined, result: RepairResult): void {
    if (session?.isCaughtUp === true && !session.mayBeStale) peer.caughtUpAt = session.startTime
    const checks = peer.runningChecks.splice(0)
    if (checks.length === 0) return
    const hasSucceeded = result.outcome === 'equal' || result.outcome === 'repaired'
    if (this.#engine.peers.get(peer.id) !== peer) resolveChecks(checks, 'link-lost')
    else if (!hasSucceeded) peer.queuedChecks.unshift(...checks)
    else resolveChecks(checks, this.#outcomeOfSession(peer, session))
  }

  #outcomeOfSession(peer: Peer, session: RepairSession | undefined): CatchUpOutcome {
    if (session?.isCaughtUp === true) return 'has-all'
    if ((peer.dotsBehind(this.#engine.replica.context) ?? 0) > 0) return 'behind'
    return session?.hasHeldBackRemovals === true ? 'held-removals' : 'unsettled'
  }

  onLinkDown(peer: Peer): void {
    resolveChecks(peer.queuedChecks.splice(0), 'link-lost')
    resolveChecks(peer.runningChecks.splice(0), 'link-lost')
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    for (const peer of this.#engine.peers.values()) {
      const overdue = [...peer.queuedChecks, ...peer.runningChecks].filter(
        (check) => check.deadlineAt <= mono,
      )
      if (overdue.length === 0) continue
      peer.queuedChecks = peer.queuedChecks.filter((check) => check.deadlineAt > mono)
      peer.runningChecks = peer.runningChecks.filter((check) => check.deadlineAt > mono)
      resolveChecks(overdue, 'late')
    }
  }

  nextWakeupAt(): number {
    let deadline = Infinity
    for (const { queuedChecks, runningChecks } of this.#engine.peers.values()) {
      for (const check of queuedChecks) deadline = Math.min(deadline, check.deadlineAt)
      for (const check of runningChecks) deadline = Math.min(deadline, check.deadlineAt)
    }
    return deadline
  }
}

function resolveChecks(checks: readonly CatchUpCheck[], outcome: CatchUpOutcome): void {
  for (const check of checks) check.done(outcome)
}
