/** EXEC and EVAL: commands that run in one atomic write, and whose other effects follow when that is on the disk. */
import { Arguments } from '../commands/arguments.ts'
import type { Client } from './client.ts'
import { keysOf } from '../commands/keys.ts'
import type { ScriptCommand } from '../commands/command.ts'
import { reserveReplyMemory } from '../resp/footprints.ts'
import { Failure, aggregateReply, multiReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { evaluate } from '../scripts/evaluation.ts'
import type { Queued } from './transaction.ts'
import { catchAsErrorReply, AtomicWrite } from './atomic-write.ts'

/** Runs the commands that MULTI has queued, unless a watched key has changed. */
export function exec(client: Client): Reply | Promise<Reply> {
  const { transaction, database } = client
  if (transaction === undefined) return new Failure('ERR EXEC without MULTI')
  client.transaction = undefined
  const isTouched = client.watches.unwatchAndGetDirtyCheck()
  const { queue, bytes, isAborted } = transaction
  if (isAborted) {
    return new Failure('EXECABORT Transaction discarded because of previous errors.')
  }
  const events = client.shared.events.createEventBuffer()
  let write: AtomicWrite
  /** For each command, the messages of its script. */
  const effects: (() => unknown)[][] = []
  const run = (txn: WriteTransaction): Reply => {
    write = new AtomicWrite(client, txn, events.notify)
    if (isTouched(txn)) return aggregateReply('none', [])
    return queue.map((one, at) => {
      const reply = reserveReplyMemory(txn, runQueuedCommand(write, one))
      effects[at] = write.afterCommit.splice(0)
      return reply
    })
  }
  const keys = (): string[] =>
    queue.flatMap(({ command, args }) => keysOf(command, new Arguments(args, database)))
  return client.writes.runAtomically(run, bytes, keys).then((value) => {
    transaction.release()
    const isDone = !(value instanceof Failure)
    if (isDone) write.onCommitted()
    else client.database = database
    const answer = Array.isArray(value)
      ? runAfterCommit(write, queue, value as Reply[], effects)
      : value
    events.end(isDone)
    return answer
  })
}

/** Runs a script. Later commands of the client need not wait: the scripts of a pipeline share a commit. */
export async function runScript(
  client: Client,
  command: ScriptCommand,
  args: Arguments,
): Promise<Reply> {
  const events = client.shared.events.createEventBuffer()
  let write: AtomicWrite
  let reply: Reply = null
  const run = (txn: WriteTransaction): null => {
    write = new AtomicWrite(client, txn, events.notify)
    reply = catchAsErrorReply(() => reserveReplyMemory(txn, evaluate(write, command, args)))
    return null
  }
  const refusal = await client.writes.runAtomically(run, args.byteLength, () =>
    keysOf(command, args),
  )
  if (refusal === null) write!.onCommitted()
  events.end(refusal === null)
  if (refusal !== null) return refusal
  for (const effect of write!.afterCommit) effect()
  return reply
}

/** Runs a queued command inside the write. One that does not concern the map is left to `runAfterCommit`. */
function runQueuedCommand(write: AtomicWrite, { name, command, args: words }: Queued): Reply {
  const { client } = write
  const args = new Arguments(words, client.database)
  write.commands.push(name)
  if (command.does === 'script') return catchAsErrorReply(() => evaluate(write, command, args))
  if (command.does !== 'connection') return write.run(command, args)
  return command.runsInWrite ? catchAsErrorReply(() => command.run(client, args) as Reply) : null
}

/** Runs the rest of a transaction, and returns the reply to EXEC. So a failed write has no side effects. */
function runAfterCommit(
  write: AtomicWrite,
  queue: readonly Queued[],
  replies: readonly Reply[],
  effects: readonly (() => unknown)[][],
): Reply {
  const { client } = write
  return queue.map(({ name, command, args }, at) => {
    for (const effect of effects[at]!) effect()
    const replied =
      command.does !== 'connection' || command.runsInWrite
        ? [replies[at]!]
        : write.runConnectionCommand(command, new Arguments(args, client.database))
    for (const reply of replied) client.countError(name, reply)
    return multiReply(client.protocol, replied)
  })
}
