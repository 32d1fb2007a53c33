/**
 * State shared by all phases of an anti-entropy session. It sends the session's messages, submits
 * its commits, and ends it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from '../map/change.ts'
import type { Item } from '../items/item.ts'
import type { Now } from '../base/now.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import { emptyRepairResult } from '../contract/repair-result.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import { OvertakenKeys } from './overtaken-keys.ts'
import type { RepairHost } from './repair-host.ts'

export class RepairChannel {
  readonly id: number
  readonly host: RepairHost
  readonly result = emptyRepairResult()
  readonly startTime: Now
  /** The current time, as of the session's latest event: its start, a message, or an abort. */
  now: Now
  /** Monotonic time of the latest message or commit. */
  lastActivityAt: number
  /**
   * Pairs of different items with the same dot, as winner and loser (R14 dot-conflict). They are
   * reported once their commit is done.
   */
  readonly conflicts: { kept: Item; lost: Item | undefined }[] = []
  readonly overtaken: OvertakenKeys
  #pendingCommitCount = 0
  #afterCommits: (() => void) | undefined
  #hasEnded = false

  constructor(host: RepairHost, id: number, now: Now) {
    this.host = host
    this.id = id
    this.overtaken = new OvertakenKeys(host.replica.memory.plan.sessionKeys)
    this.now = now
    this.startTime = now
    this.lastActivityAt = now.mono
  }

  send<T extends LinkType>(type: T, body: LinkBodies[T]): void {
    this.result.messageBytes += this.host.send(type, body)
  }

  /** Sends a request, and counts it as a round trip. */
  sendRequest<T extends LinkType>(type: T, body: LinkBodies[T]): void {
    this.result.rounds++
    this.send(type, body)
  }

  /**
   * Submits work for a commit. `onDurable` is called once the commit is on disk, unless the session
   * has ended.
   */
  commit(bytes: number, run: (change: Change) => void, onDurable?: () => void): void {
    this.#pendingCommitCount++
    this.host.submit({
      bytes,
      needsSync: true,
      run,
      done: (committed) => {
        this.#pendingCommitCount--
        const conflicts = this.conflicts.splice(0)
        if (committed)
          for (const { kept, lost } of conflicts) this.host.reportDotConflict(kept, lost)
        if (this.#hasEnded) return
        this.lastActivityAt = this.host.mono()
        if (!committed) return this.end('failed', 'the store failed')
        onDurable?.()
        this.#continueIfCommitted()
      },
    })
  }

  /** Calls `next` once all pending commits of the session are on disk. */
  whenCommitted(next: () => void): void {
    this.#afterCommits = next
    this.#continueIfCommitted()
  }

  #continueIfCommitted(): void {
    if (this.#hasEnded || this.#pendingCommitCount > 0 || this.#afterCommits === undefined) return
    const next = this.#afterCommits
    this.#afterCommits = undefined
    next()
  }

  abortAsMalformed(what: string): void {
    this.#abort('PROTOCOL_VIOLATION')
    this.end('failed', `malformed ${what}`)
  }

  /** Ends the session because its pull is not needed now. A later session can pull the rest. */
  postpone(reason: string): void {
    this.#abort('POSTPONED')
    this.end('postponed', reason)
  }

  #abort(code: string): void {
    this.send('sessionEnd', { session: this.id, code, retryMs: 0, fromAsker: true })
  }

  end(outcome: RepairResult['outcome'], reason?: string): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.result.outcome = outcome
    if (reason !== undefined) this.result.reason = reason
    this.result.durationMs = this.now.mono - this.startTime.mono
    this.host.onFinished(this.result)
  }
}
