/**
 * The range reconciliation phase of a session: exchanges fingerprints of item ranges with the peer
 * (`range-reconciliation.ts`), to find the keys that may differ.
 */
import type { Dot } from '../../items/item.ts'
import { rangeBoundAtTime } from '../../items/range-bound.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Ranges } from '../../wire/messages.ts'
import type { RepairChannel } from '../repair-channel.ts'
import { computeDigestItemRanges } from '../digest.ts'
import type { PeerView } from '../peer-view.ts'
import {
  initialRangeFingerprints,
  processRangeResponse,
  RANGES_MAX,
} from './range-reconciliation.ts'
import { decodeRangeSummaries, encodeRangeSummaries } from './range-codec.ts'
import type { Range, RangeSummary } from './range-reconciliation.ts'
import type { RepairProgress } from '../repair-progress.ts'

/**
 * The maximum number of round trips in one reconciliation pass. n items need about log16(n) / 2.
 * Needing more means that the replicas change too fast to be compared.
 */
const ROUND_TRIPS_MAX = 12
/**
 * The maximum number of reconciliation passes in a session. Another pass follows if the last one
 * repaired something, but was cut short by a limit.
 */
const PASSES_MAX = 256
/**
 * Pass n uses the seed `session id + n * SEED_STRIDE` to pick the ranges to compare. With a stride
 * of 1, the next session (id + 1) would repeat this session's seeds.
 */
const SEED_STRIDE = 2 ** 16

export class RangeReconciliationPhase {
  readonly #channel: RepairChannel
  readonly #peerView: PeerView
  readonly #progress: RepairProgress
  readonly #scope: { clock: number; isAll: boolean }
  readonly #onDone: () => void
  #passCount = 0
  #roundTripCount = 0
  /** The session's count of added and removed items when the latest pass began. */
  #changeCountAtPassStart = 0
  /** Whether the latest pass hit a limit, and so found only some of the differences. */
  #isTruncated = false

  /**
   * @param scope selects the items to compare, as of the wall-clock time `scope.clock`. If
   * `scope.isAll` is true, all unexpired items are compared. Otherwise only items that have no
   * expiry and are more than five seconds old are compared.
   */
  constructor(
    channel: RepairChannel,
    peerView: PeerView,
    progress: RepairProgress,
    scope: { clock: number; isAll: boolean },
    onDone: () => void,
  ) {
    this.#channel = channel
    this.#peerView = peerView
    this.#progress = progress
    this.#scope = scope
    this.#onDone = onDone
  }

  /** Whether to reconcile again: the latest pass was cut short by a limit, but led to repairs. */
  get needsAnotherPass(): boolean {
    return (
      this.#isTruncated &&
      this.#progress.changedItemCount > this.#changeCountAtPassStart &&
      this.#passCount < PASSES_MAX
    )
  }

  /** Whether all items were compared, and all differences were found. */
  get hasComparedAllItems(): boolean {
    return this.#scope.isAll && !this.#isTruncated
  }

  startPass(): void {
    const { host } = this.#channel
    const { candidates } = this.#progress
    host.onRangeReconciliationStart()
    this.#passCount++
    this.#roundTripCount = 0
    this.#isTruncated = false
    candidates.partial = false
    if (host.divergenceListener !== undefined) candidates.unmatched = []
    this.#changeCountAtPassStart = this.#progress.changedItemCount
    for (const key of host.takeKeysNeedingConfirmation()) candidates.keys.add(key)
    const bounds = computeDigestItemRanges(this.#scope.clock)
    const ranges: Range[] = [{ lower: rangeBoundAtTime(0, 0), upper: bounds.settledEnd }]
    if (this.#scope.isAll) {
      ranges.push({ lower: bounds.expiringStart, upper: rangeBoundAtTime(2, 0) })
      ranges.push({ lower: bounds.settledEnd, upper: bounds.persistentEnd })
    }
    this.#sendRangeRequest(initialRangeFingerprints(host.replica, ranges))
  }

  #sendRangeRequest(summaries: readonly RangeSummary[]): void {
    this.#roundTripCount++
    this.#channel.sendRequest(
      'rangesAsk',
      encodeRangeSummaries(summaries, this.#channel.id, this.#scope.clock),
    )
  }

  handleMessage(message: LinkMessage): void {
    if (message.type === 'rangesAnswer') this.#onRangeResponse(message.body)
  }

  #onRangeResponse(wire: Ranges): void {
    const { id, host, result } = this.#channel
    const { candidates } = this.#progress
    const response = decodeRangeSummaries(wire)
    if (response === undefined) return this.#channel.abortAsMalformed('ranges')
    const mayBeRemoved = (dot: Dot): boolean =>
      this.#scope.isAll || this.#peerView.hasSeen(dot) !== false
    const seed = id + this.#passCount * SEED_STRIDE
    const next = processRangeResponse(
      host.replica,
      response,
      candidates,
      mayBeRemoved,
      host.sizes,
      seed,
    )
    candidates.dots = this.#progress.excludeDotsSkippedForMemory(candidates.dots)
    const isTruncated = response.length >= RANGES_MAX || next.length >= RANGES_MAX
    if (isTruncated || candidates.partial) this.#isTruncated = true
    if (next.length > 0 && this.#roundTripCount < ROUND_TRIPS_MAX)
      return this.#sendRangeRequest(next)
    if (next.length > 0) this.#isTruncated = true
    result.keysByRangeStep += candidates.keys.size + candidates.dots.length
    host.divergenceListener?.recordUnmatchedDots(
      candidates.unmatched ?? [],
      this.hasComparedAllItems,
    )
    this.#onDone()
  }
}
