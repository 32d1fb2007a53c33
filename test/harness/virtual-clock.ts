/** Virtual time: tasks run in the order of their time, and at one time in the order in which they were scheduled. */

interface Task {
  at: number
  order: number
  run: () => void
}

export class VirtualClock {
  /** Milliseconds. */
  now = 0
  /** A binary heap. */
  readonly #heap: Task[] = []
  #order = 0

  schedule(delay: number, run: () => void): void {
    const task = { at: this.now + delay, order: this.#order++, run }
    let place = this.#heap.push(task) - 1
    while (place > 0) {
      const parent = (place - 1) >>> 1
      if (!before(task, this.#heap[parent]!)) break
      this.#heap[place] = this.#heap[parent]!
      place = parent
    }
    this.#heap[place] = task
  }

  /** Runs the next task that is due by the given time. False if there is none. */
  step(until: number): boolean {
    const next = this.#heap[0]
    if (next === undefined || next.at > until) return false
    this.#removeFirst()
    this.now = Math.max(this.now, next.at)
    next.run()
    return true
  }

  #removeFirst(): void {
    const last = this.#heap.pop()
    if (last === undefined || this.#heap.length === 0) return
    let place = 0
    for (;;) {
      let child = 2 * place + 1
      if (child >= this.#heap.length) break
      const right = this.#heap[child + 1]
      if (right !== undefined && before(right, this.#heap[child]!)) child++
      if (!before(this.#heap[child]!, last)) break
      this.#heap[place] = this.#heap[child]!
      place = child
    }
    this.#heap[place] = last
  }
}

function before(a: Task, b: Task): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order)
}
