/** Gives properties other values for a while: the streams of the process, or one answer of a daemon. */

export class Swaps {
  readonly #undos: (() => void)[] = []

  readonly swap = <T extends object, K extends keyof T>(object: T, name: K, value: T[K]): void => {
    const before = Object.getOwnPropertyDescriptor(object, name)
    Object.defineProperty(object, name, { value, configurable: true, writable: true })
    this.#undos.unshift(() => {
      if (before === undefined) Reflect.deleteProperty(object, name)
      else Object.defineProperty(object, name, before)
    })
  }

  undo(): void {
    for (const undo of this.#undos.splice(0)) undo()
  }
}

/** Call it in `describe`. Each swap ends with its test. */
export function swapsOfEachTest(): Swaps['swap'] {
  const swaps = new Swaps()
  afterEach(() => swaps.undo())
  return swaps.swap
}
