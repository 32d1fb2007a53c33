/**
 * The range reconciliation phase of a session: exchanges fingerprints of item ranges with the peer
 * (`range-reconciliation.ts`), to find the keys that may differ.
 */
import type { Dot } from '../../map/item.ts'
import { boundAt } from '../../map/replica.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Ranges } from '../../wire/messages.ts'
import type { SessionChannel } from '../session-channel.ts'
import { computeDigestScope } from '../digest.ts'
import type { PeerView } from '../peer-view.ts'
import { initialRangeFingerprints, processRangeResponse, RANGES_MAX } from './ranges.ts'
import { decodeRangeSummaries, encodeRangeSummaries } from './range-codec.ts'
import type { Range, RangeClaim } from './ranges.ts'
import type { SessionProgress } from '../session-progress.ts'

/**
 * The maximum number of round trips in one reconciliation pass. n items need about log16(n) / 2.
 * Needing more means that the replicas change too fast to be compared.
 */
const ROUNDS_MAX = 12
/**
 * The maximum number of reconciliation passes in a session. Another pass follows if the last one
 * repaired something, but was cut short by a limit.
 */
const STEPS_MAX = 256
/**
 * Pass n of a session uses the pseudo-random seed `session id + n * SEED_STRIDE`, so that
 * consecutive sessions share no seed.
 */
const STEPS_APART = 2 ** 16

export class RangeStep {
  readonly #channel: SessionChannel
  readonly #view: PeerView
  readonly #progress: SessionProgress
  readonly #scope: { clock: number; isAll: boolean }
  readonly #done: () => void
  #steps = 0
  #rounds = 0
  /** The session's count of added and removed items when the latest pass began. */
  #changesBefore = 0
  /** Whether the latest pass hit a limit, and so found only some of the differences. */
  #isTruncated = false

  /**
   * @param scope with `isAll`, every item that has not expired at the wall-clock time `clock` is
   * compared. Otherwise recent writes and items with an expiry are left out.
   */
  constructor(
    channel: SessionChannel,
    view: PeerView,
    progress: SessionProgress,
    scope: { clock: number; isAll: boolean },
    done: () => void,
  ) {
    this.#channel = channel
    this.#view = view
    this.#progress = progress
    this.#scope = scope
    this.#done = done
  }

  /** Whether to reconcile again: the latest pass was cut short by a limit, but led to repairs. */
  get shouldRepeat(): boolean {
    return (
      this.#isTruncated &&
      this.#progress.changedItemCount > this.#changesBefore &&
      this.#steps < STEPS_MAX
    )
  }

  /** Whether all items were compared, and all differences were found. */
  get isExhaustive(): boolean {
    return this.#scope.isAll && !this.#isTruncated
  }

  begin(): void {
    const { host } = this.#channel
    const { candidates } = this.#progress
    host.onRangeStepStart()
    this.#steps++
    this.#rounds = 0
    this.#isTruncated = false
    candidates.partial = false
    if (host.reader !== undefined) candidates.unmatched = []
    this.#changesBefore = this.#progress.changedItemCount
    for (const key of host.keysToAsk()) candidates.keys.add(key)
    const scope = computeDigestScope(this.#scope.clock)
    const ranges: Range[] = [{ lower: boundAt(0, 0), upper: scope.settledEnd }]
    if (this.#scope.isAll) {
      ranges.push({ lower: scope.expiringStart, upper: boundAt(2, 0) })
      ranges.push({ lower: scope.settledEnd, upper: scope.persistentEnd })
    }
    this.#sendRangeRequest(initialRangeFingerprints(host.replica, ranges))
  }

  #sendRangeRequest(claims: readonly RangeClaim[]): void {
    this.#rounds++
    this.#channel.sendRequest(
      'rangesAsk',
      encodeRangeSummaries(claims, this.#channel.id, this.#scope.clock),
    )
  }

  handle(message: LinkMessage): void {
    if (message.type === 'rangesAnswer') this.#onAnswer(message.body)
  }

  #onAnswer(wire: Ranges): void {
    const { id, host, receipt } = this.#channel
    const { candidates } = this.#progress
    const answer = decodeRangeSummaries(wire)
    if (answer === undefined) return this.#channel.abortAsMalformed('ranges')
    const mayBeRemoved = (dot: Dot): boolean =>
      this.#scope.isAll || this.#view.hasSeen(dot) !== false
    const step = id + this.#steps * STEPS_APART
    const next = processRangeResponse(
      host.replica,
      answer,
      candidates,
      mayBeRemoved,
      host.sizes,
      step,
    )
    const isTruncated = answer.length >= RANGES_MAX || next.length >= RANGES_MAX
    if (isTruncated || candidates.partial) this.#isTruncated = true
    if (next.length > 0 && this.#rounds < ROUNDS_MAX) return this.#sendRangeRequest(next)
    if (next.length > 0) this.#isTruncated = true
    candidates.dots = this.#progress.excludeDotsSkippedForMemory(candidates.dots)
    receipt.keysByRangeStep += candidates.keys.size + candidates.dots.length
    host.reader?.recordUnmatchedDots(candidates.unmatched ?? [], this.isExhaustive)
    this.#done()
  }
}
