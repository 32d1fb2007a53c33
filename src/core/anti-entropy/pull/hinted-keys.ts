/**
 * The keys of which gossip has brought a put that could not be applied out of order (O12 exact-replacement). The pull
 * requests these *hinted* keys ahead of its backlog.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { typedKeyOf } from '../../data-types/hooks/type-changes.ts'
import type { Change } from '../../map/change.ts'
import { dotToLookupKey } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import type { Resolved } from '../../wire/messages.ts'
import type { KeyState } from '../key-state.ts'
import { decodeKeyStateResponse, encodeKeyStateRequest } from '../ranges/key-reconciliation.ts'
import type { RepairChannel } from '../repair-channel.ts'
import type { KeyContext } from './key-contexts.ts'

const ENTRY_BYTES = 96
/** The least time between two requests, and before the first. Each response costs a commit and a record. */
const REQUEST_INTERVAL_MS = 500

interface Dependencies {
  /** Whether the pull's snapshot has a dot. */
  responderCovers(dot: Dot): boolean
  /** Whether all chunks were built at the start, so that one may be older than a response before it. */
  isAtomic(): boolean
  merge(change: Change, states: readonly KeyState[], contexts: readonly KeyContext[]): void
}

interface Hint {
  /** The latest put of the key. */
  dot: Dot
  /** What the first put has replaced. The pull no longer reports these dots. */
  supersedes: readonly Dot[]
}

interface Request {
  /** See `OvertakenKeys`. */
  number: number
  hints: ReadonlyMap<string, Hint>
}

export class HintedKeys {
  readonly #hints = new Map<string, Hint>()
  readonly #channel: RepairChannel
  readonly #deps: Dependencies
  readonly #bytesMax: number
  #hintBytes = 0
  #requested: Request | undefined
  /** Monotonic time from which a request may be sent. Infinity while none may. */
  #requestAt = Infinity
  #hasResponse = false
  #onResponse: (() => void) | undefined

  constructor(channel: RepairChannel, deps: Dependencies) {
    this.#channel = channel
    this.#deps = deps
    this.#bytesMax = channel.host.replica.memory.plan.sessionKeys
  }

  /** Call it at the first chunk. A short pull so ends without a request, and the puts then apply in order. */
  start(): void {
    this.#requestAt = this.#channel.host.mono() + REQUEST_INTERVAL_MS
  }

  /** Requests the last hinted keys, and calls `next` when no response is outstanding. */
  finish(next: () => void): void {
    if (this.#hasResponse && this.#requested === undefined) this.#request()
    this.#requestAt = Infinity
    if (this.#requested === undefined) next()
    else this.#onResponse = next
  }

  /** A key for which there is no room comes with the next pull. */
  add(puts: readonly { item: Item; supersedes: readonly Dot[] }[]): void {
    for (const { item, supersedes } of puts) {
      const dot = { actor: item.actor, counter: item.counter }
      const known = this.#hints.get(item.key)
      if (known !== undefined) known.dot = dot
      else this.#remember(item.key, { dot, supersedes })
    }
    this.requestIfDue()
  }

  #remember(key: string, hint: Hint): void {
    if (this.#hintBytes >= this.#bytesMax || this.#hints.has(key)) return
    this.#hints.set(key, hint)
    this.#hintBytes += bytesOfHint(key, hint.supersedes)
  }

  requestIfDue(): void {
    if (this.#hints.size === 0 || this.#requested !== undefined) return
    if (this.#channel.host.mono() >= this.#requestAt) this.#request()
  }

  /** Requests the keys of the oldest hints whose puts are still missing. */
  #request(): void {
    const { id, host } = this.#channel
    const hints = new Map<string, Hint>()
    for (const [key, hint] of this.#hints) {
      if (hints.size === host.sizes.candidates) break
      this.#hints.delete(key)
      this.#hintBytes -= bytesOfHint(key, hint.supersedes)
      if (!host.replica.context.covers(hint.dot.actor, hint.dot.counter)) hints.set(key, hint)
    }
    if (hints.size === 0) return
    this.#requested = { number: this.#channel.overtaken.numberRequest(), hints }
    // A full batch shows that hints come faster than one batch for each interval.
    if (this.#hints.size === 0) this.#requestAt = host.mono() + REQUEST_INTERVAL_MS
    const request = encodeKeyStateRequest(host.replica, id, [...hints.keys()], [], false)
    this.#channel.sendRequest('resolve', request)
  }

  onResponse(wire: Resolved): void {
    const [request, next] = [this.#requested, this.#onResponse]
    if (request === undefined) return
    const response = decodeKeyStateResponse(wire, this.#channel.host.hash)
    if (response === undefined) return this.#channel.abortAsMalformed('resolved')
    const { states, contexts } = response
    this.#requested = this.#onResponse = undefined
    // Without a context, a value from the responder is no better than one from gossip.
    this.#hasResponse = contexts.length > 0
    if (!this.#hasResponse) this.#requestAt = Infinity
    else {
      for (const [key, hint] of [...request.hints].slice(wire.answered)) this.#remember(key, hint)
      this.#channel.commit(0, (change) => this.#merge(change, states, contexts, request))
    }
    if (next === undefined) this.requestIfDue()
    else next()
  }

  #merge(
    change: Change,
    states: readonly KeyState[],
    contexts: readonly KeyContext[],
    { number, hints }: Request,
  ): void {
    const { overtaken } = this.#channel
    const isSeen = ({ actor, counter }: Dot): boolean => change.covers(actor, counter)
    const whole = overtaken.withoutItems(states, number).filter(({ held, items }) => {
      const sent = new Set(items.map(dotToLookupKey))
      return held.every((dot) => isSeen(dot) || sent.has(dotToLookupKey(dot)))
    })
    this.#deps.merge(change, whole, contexts)
    for (const { key, held } of whole) {
      if (held.length === 0 || !held.every(isSeen)) continue
      const typed = this.#deps.isAtomic() ? typedKeyOf(key) : undefined
      if (typed !== undefined) overtaken.addType(typed, number)
      for (const dot of hints.get(key)?.supersedes ?? [])
        if (this.#deps.responderCovers(dot)) change.markSeenIfRoom(dot)
    }
  }
}

function bytesOfHint(key: string, supersedes: readonly Dot[]): number {
  return ENTRY_BYTES * (1 + supersedes.length) + key.length
}
