/**
 * State shared by all phases of an anti-entropy session. It sends the session's messages, submits
 * its commits, and ends it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from '../map/change.ts'
import type { Item } from '../map/item.ts'
import type { Now } from '../now.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import { emptyRepairResult } from './receipt.ts'
import type { RepairResult } from './receipt.ts'
import type { SessionHost } from './session-host.ts'

export class SessionChannel {
  readonly id: number
  readonly host: SessionHost
  readonly receipt = emptyRepairResult()
  /** Monotonic time when the session began. */
  readonly startedAt: number
  /** The current time, as of the session's latest event: its start, a message, or an abort. */
  now: Now
  /** Monotonic time of the latest message or commit. */
  progressAt: number
  /**
   * Pairs of different items with the same dot, as winner and loser (R14 dot-conflict). They are
   * reported once their commit is done.
   */
  readonly conflicts: { kept: Item; lost: Item }[] = []
  #commitsUnderWay = 0
  #next: (() => void) | undefined
  #isOver = false

  constructor(host: SessionHost, id: number, now: Now) {
    this.host = host
    this.id = id
    this.now = now
    this.startedAt = now.mono
    this.progressAt = now.mono
  }

  send<T extends LinkType>(type: T, body: LinkBodies[T]): void {
    this.receipt.messageBytes += this.host.send(type, body)
  }

  /** Sends a request, and counts it as a round trip. */
  sendRequest<T extends LinkType>(type: T, body: LinkBodies[T]): void {
    this.receipt.rounds++
    this.send(type, body)
  }

  /**
   * Submits work for a commit. `onDurable` is called once the commit is on disk, unless the session
   * has ended.
   */
  commit(bytes: number, run: (change: Change) => void, after?: () => void): void {
    this.#commitsUnderWay++
    this.host.submit({
      bytes,
      needsSync: true,
      run,
      done: (committed) => {
        this.#commitsUnderWay--
        const conflicts = this.conflicts.splice(0)
        if (committed) for (const { kept, lost } of conflicts) this.host.dotConflict(kept, lost)
        if (this.#isOver) return
        this.progressAt = this.host.mono()
        if (!committed) return this.end('failed', 'the store failed')
        after?.()
        this.#runNextStep()
      },
    })
  }

  /** Calls `next` once all pending commits of the session are on disk. */
  whenCommitted(next: () => void): void {
    this.#next = next
    this.#runNextStep()
  }

  #runNextStep(): void {
    if (this.#isOver || this.#commitsUnderWay > 0 || this.#next === undefined) return
    const next = this.#next
    this.#next = undefined
    next()
  }

  abortAsMalformed(what: string): void {
    this.#abort('PROTOCOL_VIOLATION')
    this.end('failed', `malformed ${what}`)
  }

  /** Aborts a pull in progress that is not needed now. */
  postpone(reason: string): void {
    this.#abort('POSTPONED')
    this.end('postponed', reason)
  }

  #abort(code: string): void {
    this.send('sessionEnd', { session: this.id, code, retryMs: 0, fromAsker: true })
  }

  end(outcome: RepairResult['outcome'], reason?: string): void {
    if (this.#isOver) return
    this.#isOver = true
    this.receipt.outcome = outcome
    if (reason !== undefined) this.receipt.reason = reason
    this.receipt.durationMs = this.now.mono - this.startedAt
    this.host.onFinished(this.receipt)
  }
}
