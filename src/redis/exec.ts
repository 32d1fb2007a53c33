/** EXEC: runs the commands of a transaction in one commit. */
import type { Draft } from '../core/kinds/draft.ts'
import { Arguments } from './arguments.ts'
import type { Client } from './client.ts'
import type { Notify } from './events.ts'
import { failureInside } from './failures.ts'
import { lookInto } from './look.ts'
import type { WholeLook } from './look.ts'
import { Failure, shaped, spoken } from './reply.ts'
import type { Reply } from './reply.ts'
import { Lookups } from './stats.ts'
import type { Queued } from './transaction.ts'

/** Where the commands of a transaction are done. */
interface Inside {
  draft: Draft
  look: WholeLook
  notify: Notify
  lookups: Lookups
}

export function commit(client: Client): Reply | Promise<Reply> {
  const { transaction, database } = client
  if (transaction === undefined) return new Failure('ERR EXEC without MULTI')
  client.transaction = undefined
  const isTouched = client.watches.take()
  const { queue, bytes, isSpoiled } = transaction
  if (isSpoiled) {
    return new Failure('EXECABORT Transaction discarded because of previous errors.')
  }
  const events = client.shared.events.begin()
  let lookups = new Lookups()
  const run = (draft: Draft): Reply => {
    lookups = new Lookups()
    if (isTouched(draft)) return shaped('none', [])
    const look = lookInto(draft)
    return queue.map((one) => inside(client, one, { draft, look, notify: events.notify, lookups }))
  }
  return client.writes.whole(run, bytes).then((value) => {
    const isDone = !(value instanceof Failure)
    if (!isDone) client.database = database
    if (Array.isArray(value)) {
      client.shared.stats.commands += queue.length
      client.shared.stats.lookups.add(lookups)
    }
    const answer = Array.isArray(value) ? afterwards(client, queue, value as Reply[]) : value
    events.end(isDone)
    return answer
  })
}

/** Commands that do not concern the map run when the others are on the disk. So nobody hears of what did not happen. */
function inside(
  client: Client,
  { command, args: words }: Queued,
  { draft, look, notify, lookups }: Inside,
): Reply {
  try {
    const args = new Arguments(words, client.database)
    if (command.does === 'read') return lookups.read(command, look, args)
    if (command.does === 'write') return command.prepare(args, notify)(draft)
    if (command.does === 'survey') return toEnd(command.run(look, args, client.shared.cursors))
    return command.isOfMap ? (command.run(client, args) as Reply) : null
  } catch (error) {
    const failure = failureInside(error)
    if (failure === undefined) throw error
    return failure
  }
}

function afterwards(client: Client, queue: readonly Queued[], replies: readonly Reply[]): Reply {
  return queue.map(({ name, command, args }, at) => {
    const told =
      command.does !== 'talk' || command.isOfMap
        ? [replies[at]!]
        : client.toldBy(
            () => command.run(client, new Arguments(args, client.database)) as Reply | undefined,
          )
    for (const reply of told) client.note(name, reply)
    return spoken(client.protocol, told)
  })
}

function toEnd(steps: Generator<void, Reply>): Reply {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}
