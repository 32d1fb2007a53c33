/** A program that keeps a copy of the strings by a watch, as docs/reference/http.md#resume-a-watch says. */
import { bytes } from '../../../harness/daemons.ts'
import type { Client } from './client.ts'
import { STRINGS_PREFIX, viewOfStrings } from './commands.ts'
import type { History } from './history.ts'
import type { View } from './model.ts'

const text = (value: Uint8Array): string => Buffer.from(value).toString()

export class Watcher {
  readonly #client: Client
  readonly #history: History
  readonly #copy = new Map<string, string>()
  #cursor = ''

  constructor(client: Client, history: History) {
    this.#client = client
    this.#history = history
  }

  get view(): View {
    return viewOfStrings(this.#copy)
  }

  /** Resumes at the latest cursor, and hangs up after so many events, also within a write. */
  async follow(events: number, signal: AbortSignal): Promise<void> {
    const { http, replica } = this.#client
    const options = { after: this.#cursor, signal, checkpoints: true }
    let isCaughtUp = false
    /** Undefined after `anew`, when keys come in byte order. */
    let puts: string[] | undefined = []
    for await (const event of await http.watch(bytes(STRINGS_PREFIX), options)) {
      const { key, entry, cursor, notice, order } = event
      this.#cursor = cursor ?? this.#cursor
      if (notice === 'anew') {
        this.#copy.clear()
        this.#cursor = ''
        puts = undefined
      } else if (notice === 'checkpoint') {
        if (order === 'kept')
          this.#history.add('checkpoint', { ...replica, view: this.view, puts: puts ?? [] })
        puts = []
      } else if (notice === 'caught-up') isCaughtUp = true
      else if (entry === undefined) this.#copy.delete(text(key))
      else {
        const value = text(entry.siblings[0]!.value)
        this.#copy.set(text(key), value)
        puts?.push(value)
      }
      if (isCaughtUp && --events === 0) return
    }
  }
}
