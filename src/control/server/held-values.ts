/**
 * The large values that responses are sending. A response shares the bytes with the map, so they cost nothing until the value is
 * overwritten or deleted. From then on they count as unread memory, once for all their readers. A value on disk is
 * copied for each response, and counts before it is read.
 */
import type { EntryView, Kinds, MapReader, PartView, SiblingView } from '../../api/daemon.ts'
import type { RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import { HearsayError } from '../../errors.ts'
import { UnreadMemory } from '../../memory/unread-memory.ts'
import { isDeferred, valueBytesOf } from '../../util/deferred-value.ts'
import { CHUNK_BYTES } from '../format/limits.ts'

/** How often the map is asked whether it still has a held value, milliseconds. */
const CHECK_MS = 250

export type Values = readonly Pick<SiblingView, 'value'>[]
/** Reads the values that the map has now in the place of the held ones. */
export type ReadStored = () => Values | undefined

interface HeldValue {
  readers: Set<ValueHolder>
  memory: UnreadMemory
  timer: NodeJS.Timeout
}

const heldValues = new Map<ArrayBufferLike, HeldValue>()

export function isLarge(view: Values[number]): boolean {
  return valueBytesOf(view) > CHUNK_BYTES
}

/** What one response holds. */
export class ValueHolder {
  readonly #budget: RequestMemoryBudget
  readonly #disconnect: () => void
  readonly #buffers = new Set<ArrayBufferLike>()
  /** The largest value on disk: they are read and sent one at a time. */
  readonly #copy: UnreadMemory
  #copyBytes = 0
  #isClosed = false

  constructor(budget: RequestMemoryBudget, disconnect: () => void) {
    this.#budget = budget
    this.#copy = new UnreadMemory(budget)
    this.#disconnect = disconnect
  }

  holdEntry(map: () => MapReader, { key, siblings }: EntryView): void {
    this.hold(siblings, () => map().get(key)?.siblings)
  }

  /** Throws OVERLOADED if a value on disk has no room in memory. */
  hold(values: Values, readStored: ReadStored): void {
    for (const view of values) {
      if (!isLarge(view) || this.#isClosed) continue
      if (isDeferred(view)) {
        this.#chargeCopy(valueBytesOf(view))
        continue
      }
      const { value } = view
      const held = heldValues.get(value.buffer) ?? this.#track(value.buffer, readStored)
      held.readers.add(this)
      this.#buffers.add(value.buffer)
    }
  }

  /** Reads collections, and throws OVERLOADED if an element on disk has no room in memory. */
  holdingElements(kinds: Kinds): Pick<Kinds, 'parts' | 'range'> {
    const hold = (page: PartView[]): PartView[] => {
      for (const part of page) {
        for (const view of [part as Values[number], ...part.siblings])
          if (isDeferred(view) && isLarge(view)) this.#chargeCopy(valueBytesOf(view))
      }
      return page
    }
    return {
      parts: (...args) => hold(kinds.parts(...args)),
      range: (...args) => mapPages(kinds.range(...args), hold),
    }
  }

  #chargeCopy(bytes: number): void {
    if (this.#isClosed) return
    this.#copyBytes = Math.max(this.#copyBytes, bytes)
    if (this.#copy.resize(this.#copyBytes)) return
    const message = 'too many large values are being read from the disk: try again'
    throw new HearsayError('OVERLOADED', message)
  }

  /** The response has sent what it held. */
  release(): void {
    this.#copy.release()
    this.#copyBytes = 0
    for (const buffer of this.#buffers) {
      this.#buffers.delete(buffer)
      const { readers, memory, timer } = heldValues.get(buffer)!
      readers.delete(this)
      if (readers.size > 0) continue
      clearInterval(timer)
      memory.release()
      heldValues.delete(buffer)
    }
  }

  close(): void {
    this.#isClosed = true
    this.release()
  }

  #track(buffer: ArrayBufferLike, readStored: ReadStored): HeldValue {
    const readers = new Set<ValueHolder>()
    const memory = new UnreadMemory(this.#budget)
    const timer = setInterval(() => {
      if (isStored(buffer, readStored)) return
      clearInterval(timer)
      if (memory.resize(buffer.byteLength)) return
      for (const reader of readers) {
        reader.close()
        reader.#disconnect()
      }
    }, CHECK_MS).unref()
    const held = { readers, memory, timer }
    heldValues.set(buffer, held)
    return held
  }
}

function* mapPages<T>(pages: Iterable<T>, map: (page: T) => T): Generator<T> {
  for (const page of pages) yield map(page)
}

function isStored(buffer: ArrayBufferLike, readStored: ReadStored): boolean {
  try {
    return readStored()?.some((one) => !isDeferred(one) && one.value.buffer === buffer) === true
  } catch (error) {
    // The map was dropped, or the view has ended.
    if (error instanceof HearsayError) return false
    throw error
  }
}
