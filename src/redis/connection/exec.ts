/** EXEC and EVAL: several commands in one commit. */
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { Arguments } from '../commands/arguments.ts'
import type { Client } from './client.ts'
import type { ScriptCommand } from '../commands/command.ts'
import { reserveReply } from '../resp/footprints.ts'
import { Failure, aggregate, multiReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { evaluate } from '../scripts/evaluation.ts'
import type { Queued } from './transaction.ts'
import { orFailure, AtomicWrite } from './atomic-write.ts'

export function commit(client: Client): Reply | Promise<Reply> {
  const { transaction, database } = client
  if (transaction === undefined) return new Failure('ERR EXEC without MULTI')
  client.transaction = undefined
  const isTouched = client.watches.take()
  const { queue, bytes, isAborted } = transaction
  if (isAborted) {
    return new Failure('EXECABORT Transaction discarded because of previous errors.')
  }
  const events = client.shared.events.begin()
  let write: AtomicWrite
  /** For each command, the messages of its script. */
  const effects: (() => unknown)[][] = []
  const run = (txn: WriteTransaction): Reply => {
    write = new AtomicWrite(client, txn, events.notify)
    if (isTouched(txn)) return aggregate('none', [])
    return queue.map((one, at) => {
      const reply = reserveReply(txn, inside(write, one))
      effects[at] = write.afterwards.splice(0)
      return reply
    })
  }
  return client.writes.whole(run, bytes).then((value) => {
    transaction.release()
    const isDone = !(value instanceof Failure)
    if (isDone) write.done()
    else client.database = database
    const answer = Array.isArray(value)
      ? afterwards(client, queue, value as Reply[], effects)
      : value
    events.end(isDone)
    return answer
  })
}

/** Later commands of the client need not wait: the scripts of a pipeline share a commit. */
export async function runScript(
  client: Client,
  command: ScriptCommand,
  args: Arguments,
): Promise<Reply> {
  const events = client.shared.events.begin()
  let write: AtomicWrite
  let reply: Reply = null
  const refusal = await client.writes.whole((txn) => {
    write = new AtomicWrite(client, txn, events.notify)
    reply = orFailure(() => reserveReply(txn, evaluate(write, command, args)))
    return null
  }, args.bytesOfAll)
  if (refusal === null) write!.done()
  events.end(refusal === null)
  if (refusal !== null) return refusal
  for (const effect of write!.afterwards) effect()
  return reply
}

/** Commands that do not concern the map run when the others are on the disk. So a failed write has no side effects. */
function inside(write: AtomicWrite, { name, command, args: words }: Queued): Reply {
  const { client } = write
  const args = new Arguments(words, client.database)
  write.commands.push(name)
  if (command.does === 'script') return orFailure(() => evaluate(write, command, args))
  if (command.does !== 'connection') return write.run(command, args)
  return command.isOfMap ? orFailure(() => command.run(client, args) as Reply) : null
}

function afterwards(
  client: Client,
  queue: readonly Queued[],
  replies: readonly Reply[],
  effects: readonly (() => unknown)[][],
): Reply {
  return queue.map(({ name, command, args }, at) => {
    for (const effect of effects[at]!) effect()
    const replied =
      command.does !== 'connection' || command.isOfMap
        ? [replies[at]!]
        : client.captureReplies(
            () => command.run(client, new Arguments(args, client.database)) as Reply | undefined,
          )
    for (const reply of replied) client.note(name, reply)
    return multiReply(client.protocol, replied)
  })
}
