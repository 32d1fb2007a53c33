/** Requests that wait for a named map to be opened, or for all maps of the start. */

/** Stands for all maps. No map has this name. */
export const ALL_MAPS = '*'

interface Wait {
  promise: Promise<void>
  end(error?: Error): void
}

export class MapOpenWaiters {
  readonly #waits = new Map<string, Wait>()

  /** The names that requests wait for, the longest wait first. */
  awaitedMapNames(): string[] {
    return [...this.#waits.keys()]
  }

  /** All requests for one name share a promise. */
  waitUntilOpen(mapName: string): Promise<void> {
    const known = this.#waits.get(mapName)
    if (known !== undefined) return known.promise
    let end!: Wait['end']
    const promise = new Promise<void>((resolve, reject) => {
      end = (error) => (error === undefined ? resolve() : reject(error))
    })
    this.#waits.set(mapName, { promise, end })
    return promise
  }

  wakeWaiters(mapName: string, error?: Error): void {
    this.#waits.get(mapName)?.end(error)
    this.#waits.delete(mapName)
  }
}
