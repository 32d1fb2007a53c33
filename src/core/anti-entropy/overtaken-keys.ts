/**
 * The keys to which gossip has given a value out of order during one session (O12 exact-replacement).
 *
 * Gossip can overtake a chunk or a response. That message may then have an older value of the key, whose
 * delete is still missing here. So its items are left out if their key, or another type of their user key
 * (O13 type-change), has got a value since the request for that message.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { typedKeyOf } from '../data-types/hooks/type-changes.ts'
import type { TypedKey } from '../data-types/hooks/type-changes.ts'
import type { KeyState } from './key-state.ts'

const ENTRY_BYTES = 96
/** No user key is empty. This one stands for all those whose type there was no room to remember. */
const EVERY_KEY = ''

export class OvertakenKeys {
  /** The number of the latest request before each key got its value. */
  readonly #keys = new Map<string, number>()
  /** The same by user key, for each type. A string in `#keys` needs no entry. */
  readonly #types = new Map<string, Map<TypedKey['tag'], number>>()
  readonly #bytesMax: number
  #bytes = 0
  #requestCount = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Returns the number of a request that is about to be sent. */
  numberRequest(): number {
    return ++this.#requestCount
  }

  /** Returns false if there is no room for the key. It must then not get a value. */
  tryAdd(key: string): boolean {
    if (this.#requestCount === 0) return true
    const isKnown = this.#keys.has(key)
    if (!isKnown && this.#bytes >= this.#bytesMax) return false
    const typed = typedKeyOf(key)
    if (typed?.tag !== undefined) this.addType(typed, this.#requestCount)
    this.#keys.set(key, this.#requestCount)
    if (!isKnown) this.#bytes += ENTRY_BYTES + key.length
    return true
  }

  /** Records a value that is newer than the messages for all requests up to `request`. */
  addType({ key, tag }: TypedKey, request: number): void {
    const isKnown = this.#types.has(key)
    const name = isKnown || this.#bytes < this.#bytesMax ? key : EVERY_KEY
    if (!isKnown && name === key) this.#bytes += 2 * ENTRY_BYTES + key.length
    const types = this.#types.get(name) ?? new Map<TypedKey['tag'], number>()
    this.#types.set(name, types.set(tag, Math.max(request, types.get(tag) ?? 0)))
  }

  /** Takes the items of overtaken keys out of the states that answer a request. */
  withoutItems(states: readonly KeyState[], request: number): readonly KeyState[] {
    if (this.#bytes === 0) return states
    return states.map((state) => (this.#has(state.key, request) ? { ...state, items: [] } : state))
  }

  #has(internalKey: string, request: number): boolean {
    const isLater = (key: string): boolean => (this.#keys.get(key) ?? 0) >= request
    if (isLater(internalKey)) return true
    const { key, tag } = typedKeyOf(internalKey) ?? {}
    if (key === undefined) return false
    const hasOtherType = (name: string): boolean =>
      [...(this.#types.get(name) ?? [])].some(([other, at]) => other !== tag && at >= request)
    return isLater(key) || hasOtherType(key) || hasOtherType(EVERY_KEY)
  }
}
