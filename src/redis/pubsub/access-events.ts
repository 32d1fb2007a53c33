/** The keyspace events `new` and `keymiss`, for commands of this daemon's clients. `keyspace-events.ts` has those of changes. */
import { databaseOf, userKey } from '../db/databases.ts'

export class AccessEvents {
  /** Of `notify-keyspace-events`. `A` does not include these two. */
  letters = ''
  readonly #deliver: (channel: string, text: string) => void

  constructor(deliver: (channel: string, text: string) => void) {
    this.#deliver = deliver
  }

  wants(event: 'new' | 'keymiss'): boolean {
    return this.letters.includes(event === 'new' ? 'n' : 'm')
  }

  /** `name` is the core's. */
  emit(event: 'new' | 'keymiss', name: string): void {
    if (!this.wants(event)) return
    const database = databaseOf(name)
    const key = userKey(database, name)
    if (this.letters.includes('K')) this.#deliver(`__keyspace@${database}__:${key}`, event)
    if (this.letters.includes('E')) this.#deliver(`__keyevent@${database}__:${event}`, key)
  }
}
