/** Short numbers for the actors of stored items. An actor's number is reused once it has no item. */
import type { ActorId } from '../dots/bytes.ts'

export class ActorNumbers {
  readonly #numbers = new Map<ActorId, number>()
  readonly #ids: ActorId[] = []
  readonly #itemCounts: number[] = []
  readonly #freeNumbers: number[] = []

  idOf(number: number): ActorId {
    return this.#ids[number]!
  }

  /** Counts an item of the actor, and returns the actor's number. */
  retain(actor: ActorId): number {
    let number = this.#numbers.get(actor)
    if (number === undefined) {
      number = this.#freeNumbers.pop() ?? this.#ids.length
      this.#numbers.set(actor, number)
      this.#ids[number] = actor
      this.#itemCounts[number] = 0
    }
    this.#itemCounts[number]!++
    return number
  }

  release(number: number): void {
    if (--this.#itemCounts[number]! > 0) return
    this.#numbers.delete(this.idOf(number))
    this.#freeNumbers.push(number)
  }
}
