/** Requests that wait for a named map to be opened, or for all maps of the start. */

/** Stands for all maps. No map has this name. */
export const ALL_MAPS = '*'

interface Wait {
  promise: Promise<void>
  end(error?: Error): void
}

export class OpeningWaits {
  readonly #waits = new Map<string, Wait>()

  /** The names that requests wait for, the longest wait first. */
  awaitedNames(): string[] {
    return [...this.#waits.keys()]
  }

  /** All requests for one name share a promise. */
  waitFor(name: string): Promise<void> {
    const known = this.#waits.get(name)
    if (known !== undefined) return known.promise
    let end!: Wait['end']
    const promise = new Promise<void>((resolve, reject) => {
      end = (error) => (error === undefined ? resolve() : reject(error))
    })
    this.#waits.set(name, { promise, end })
    return promise
  }

  settle(name: string, error?: Error): void {
    this.#waits.get(name)?.end(error)
    this.#waits.delete(name)
  }
}
