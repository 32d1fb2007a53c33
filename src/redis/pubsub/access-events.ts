/** The keyspace events `new` and `keymiss`, for commands of this daemon's clients. `keyspace-events.ts` has those of changes. */
import { databaseOf, withoutDatabasePrefix } from '../db/databases.ts'

export class AccessEvents {
  /** The letters of `notify-keyspace-events`. `A` does not include these two events. */
  letters = ''
  readonly #deliver: (channel: string, text: string) => void

  constructor(deliver: (channel: string, text: string) => void) {
    this.#deliver = deliver
  }

  isEnabled(event: 'new' | 'keymiss'): boolean {
    return this.letters.includes(event === 'new' ? 'n' : 'm')
  }

  /** Publishes an event about a key of the core, if it is wanted. */
  emit(event: 'new' | 'keymiss', name: string): void {
    if (!this.isEnabled(event)) return
    const database = databaseOf(name)
    const key = withoutDatabasePrefix(database, name)
    if (this.letters.includes('K')) this.#deliver(`__keyspace@${database}__:${key}`, event)
    if (this.letters.includes('E')) this.#deliver(`__keyevent@${database}__:${event}`, key)
  }
}
