/** Commands that share one write transaction and commit atomically: those of a transaction, or of a script. */
import type { OrderState } from '../../api/daemon.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import type { Arguments } from '../commands/arguments.ts'
import type { Client } from './client.ts'
import type {
  ConnectionCommand,
  ReadCommand,
  ScanCommand,
  WriteCommand,
} from '../commands/command.ts'
import { info } from '../commands/info.ts'
import { CreatedKeys } from '../pubsub/created-keys.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import { toRecoverableFailure } from './failures.ts'
import { transactionView } from '../db/read-view.ts'
import type { IndexedView } from '../db/read-view.ts'
import type { Reply } from '../resp/reply.ts'
import type { TimeBudget } from '../scripts/lua.ts'
import { KeyspaceHitStats } from '../monitoring/stats.ts'
import { runAllSteps } from '../../util/run-all-steps.ts'

export class AtomicWrite {
  readonly client: Client
  readonly txn: WriteTransaction
  readonly budget: TimeBudget
  /** What happens when the write is on the disk. So a failed write has no side effects. */
  readonly afterCommit: (() => unknown)[] = []
  /** The names of the commands that have run. */
  readonly commands: string[] = []
  readonly #createdKeys: CreatedKeys
  readonly #view: IndexedView
  readonly #notify: Notify
  readonly #lookups = new KeyspaceHitStats()
  /** A pull in the same group commit can change the verdict, before this write or after it. */
  readonly #order: OrderState

  constructor(client: Client, txn: WriteTransaction, notify: Notify) {
    this.client = client
    this.txn = txn
    this.budget = client.shared.scripts.createTimeBudget()
    this.#view = transactionView(txn)
    this.#order = txn.writeOrderStatus
    this.#notify = notify
    this.#createdKeys = new CreatedKeys(client.shared)
  }

  /** Runs one command. Throws `RefusedWrite` if nothing may be written; other errors are replies. */
  run(command: ReadCommand | ScanCommand | WriteCommand, args: Arguments): Reply {
    return catchAsErrorReply(() => {
      if (command.does === 'read')
        return this.#lookups.runReadAndCountHits(command, this.#view, args)
      if (command.does === 'scan')
        return runAllSteps(command.run(this.#view, args, this.client.shared.cursors))
      this.txn.checkWritable()
      const write = command.prepare(args, this.#notify)
      return this.#createdKeys.trackCreatedKeys(command, args, write)(this.txn)
    })
  }

  /** Runs a command that does not concern the keys, now or after the commit. Returns its replies. */
  runConnectionCommand({ run }: ConnectionCommand, args: Arguments): Reply[] {
    const { client } = this
    return client.captureReplies(() =>
      run === info ? info(client, args, this.#order) : (run(client, args) as Reply | undefined),
    )
  }

  /** Counts the commands and announces new keys, when the write is on the disk. */
  onCommitted(): void {
    const { stats } = this.client.shared
    stats.commands += this.commands.length
    for (const name of this.commands) stats.byCommand.getOrCreate(name).calls++
    this.#createdKeys.emitNewKeyEvents()
    stats.lookups.merge(this.#lookups)
  }
}

/** Turns an error into a reply, if the commands beside this one can stay. */
export function catchAsErrorReply(run: () => Reply): Reply {
  try {
    return run()
  } catch (error) {
    const failure = toRecoverableFailure(error)
    if (failure === undefined) throw error
    return failure
  }
}
