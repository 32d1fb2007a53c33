/** Commands that share one draft and are written as a whole: those of a transaction, or of a script. */
import type { Draft } from '../../core/data-types/write/transaction.ts'
import type { Arguments } from '../commands/arguments.ts'
import type { Client } from './client.ts'
import type { ReadCommand, SurveyCommand, WriteCommand } from '../commands/command.ts'
import { Creations } from '../pubsub/creations.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import { failureInside } from './failures.ts'
import { lookInto } from '../db/read-view.ts'
import type { WholeLook } from '../db/read-view.ts'
import type { Reply } from '../resp/reply.ts'
import type { Budget } from '../scripts/lua.ts'
import { Lookups } from '../monitoring/stats.ts'

export class WholeWrite {
  readonly client: Client
  readonly draft: Draft
  readonly budget: Budget
  /** What happens when the write is on the disk. So nobody hears of what did not happen. */
  readonly afterwards: (() => unknown)[] = []
  /** The names of those that have run. */
  readonly commands: string[] = []
  readonly #creations: Creations
  readonly #look: WholeLook
  readonly #notify: Notify
  readonly #lookups = new Lookups()

  constructor(client: Client, draft: Draft, notify: Notify) {
    this.client = client
    this.draft = draft
    this.budget = client.shared.scripts.budget()
    this.#look = lookInto(draft)
    this.#notify = notify
    this.#creations = new Creations(client.shared)
  }

  /** Throws `RefusedWrite` if nothing may be written. Other errors are replies. */
  run(command: ReadCommand | SurveyCommand | WriteCommand, args: Arguments): Reply {
    return orFailure(() => {
      if (command.does === 'read') return this.#lookups.read(command, this.#look, args)
      if (command.does === 'survey')
        return toEnd(command.run(this.#look, args, this.client.shared.cursors))
      const write = command.prepare(args, this.#notify)
      return this.#creations.observe(command, args, write)(this.draft)
    })
  }

  /** It is on the disk. */
  done(): void {
    const { stats } = this.client.shared
    stats.commands += this.commands.length
    for (const name of this.commands) stats.byCommand.of(name).calls++
    this.#creations.done()
    stats.lookups.add(this.#lookups)
  }
}

export function orFailure(run: () => Reply): Reply {
  try {
    return run()
  } catch (error) {
    const failure = failureInside(error)
    if (failure === undefined) throw error
    return failure
  }
}

function toEnd(steps: Generator<void, Reply>): Reply {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}
