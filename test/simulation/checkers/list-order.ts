/** The order that readers may see in one list. Its elements are all different. */
import { check } from '../../harness/checks/check-failure.ts'
import type { Words } from '../../harness/redis-model.ts'

/** Bounds of a write's timestamp: the wall clock, or a later one that its node had seen. */
export interface Timed {
  atLeast: number
  atMost: number
}

interface Push extends Timed {
  label: string
  isLeft: boolean
}

export class ListOrder {
  readonly #pushes = new Map<string, Push>()
  /** For each element, those that any reader has seen after it. */
  readonly #followers = new Map<string, Set<string>>()
  /** Most reads repeat an earlier one. */
  readonly #checked = new Set<string>()

  pushed(elements: Words, push: Push): void {
    for (const element of elements) {
      this.#pushes.set(element, push)
      this.#followers.set(element, new Set())
    }
  }

  /** `elements` have all been pushed. */
  read(elements: Words, at: () => string): void {
    const text = elements.join(' ')
    if (this.#checked.has(text)) return
    this.#checked.add(text)
    for (const [rank, element] of elements.entries()) {
      const push = this.#pushes.get(element)!
      const next = this.#pushes.get(elements[rank + 1] ?? '')
      for (const later of elements.slice(rank + 1)) {
        const other = this.#pushes.get(later)!
        check(
          !this.#followers.get(later)!.has(element),
          'order changed',
          () => `${at()}, and ${later} was before ${element}`,
        )
        check(
          other !== push || next === push,
          'push apart',
          () => `${at()}, which splits ${push.label}`,
        )
        check(
          mayPrecede(push, other),
          'order',
          () => `${at()}, with ${push.label} before ${other.label}`,
        )
        this.#followers.get(element)!.add(later)
      }
    }
  }
}

/** The later of two pushes is nearer to its end. */
function mayPrecede(a: Push, b: Push): boolean {
  if (a.isLeft !== b.isLeft) return a.isLeft
  return a.isLeft ? b.atLeast <= a.atMost : a.atLeast <= b.atMost
}
