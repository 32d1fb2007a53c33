/**
 * Items that were removed recently because they had expired, or because a peer knows their dot and has no item for it under
 * their key. If the peer has another content of the dot under another key, neither side sees the other's item in the list
 * of one key. Then the removed item would be called removed there without any notice. While it is remembered, the conflict
 * is noticed as soon as the other content shows (R14).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { dotText, hashPrefix, sizeOf } from './item.ts'
import type { Dot, Item } from './item.ts'

const ITEMS_MAX = 4096
/** The memory of all remembered items. */
const BYTES_MAX = 8 * 1024 * 1024

export class Dropped {
  /** The oldest first. */
  readonly #byDot = new Map<string, Item>()
  readonly #bytesMax: () => number
  #bytes = 0

  /** @param bytesMax what it may take now, if that is less than usual */
  constructor(bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
  }

  add(item: Item): void {
    this.delete(item)
    item.detach()
    this.#byDot.set(dotText(item), item)
    this.#bytes += sizeOf(item)
    const bytesMax = Math.min(BYTES_MAX, this.#bytesMax())
    for (const oldest of this.#byDot.values()) {
      if (this.#byDot.size <= ITEMS_MAX && this.#bytes <= bytesMax) return
      this.delete(oldest)
    }
  }

  delete(dot: Dot): void {
    const text = dotText(dot)
    const item = this.#byDot.get(text)
    if (item === undefined) return
    this.#byDot.delete(text)
    this.#bytes -= sizeOf(item)
  }

  /** The removed item with this dot, unless its content has this hash. */
  withOtherContent(dot: Dot, prefix: string): Item | undefined {
    const item = this.#byDot.get(dotText(dot))
    return item === undefined || hashPrefix(item) === prefix ? undefined : item
  }
}

/**
 * Whether the removed item is the one to keep of two contents of its dot, given the hash of the other one. It is if it
 * would stay when both were held. Otherwise each could replace the next around a ring of replicas, forever. An item that
 * expires loses, because it disappears by itself.
 */
export function winsDotConflict(dropped: Item, prefix: string): boolean {
  return dropped.expiry === 0 && hashPrefix(dropped) > prefix
}
