/** The commands that replace a whole key: RENAME, COPY, SUNIONSTORE and similar ones. */
import {
  decideOnce,
  makeReplaceCommand,
  makeCopyOrRenameCommand,
} from '../../core/data-types/index.ts'
import type { NewCollection } from '../../core/data-types/index.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { defineWriteCommand } from './command.ts'
import type { Commands, Write } from './command.ts'
import { withDatabasePrefix } from '../db/databases.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import { Failure, OK } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { keyExists } from '../db/values.ts'

/** Replaces a key by the result of a STORE command, and replies with its size. */
export function makeWriteThatStoresResult<T>(
  key: string,
  result: NewCollection<T>,
  event: string,
  notify: Notify,
): Write {
  const replace = makeReplaceCommand(key, result)
  return (txn) => {
    const { size, existed } = replace(txn)
    notify(size > 0 ? event : existed ? 'del' : undefined, key)
    return size
  }
}

function prepareRename(
  args: Arguments,
  notify: Notify,
  successReply: Reply,
  onlyIfAbsent: boolean,
): Write {
  const [from, to] = [args.nonEmptyKey(1), args.nonEmptyKey(2)]
  return decideOnce<Reply>((start) => {
    if (!keyExists(start, from)) throw new Failure('ERR no such key')
    if (onlyIfAbsent && keyExists(start, to)) return 0
    if (from === to) return successReply
    const move = makeCopyOrRenameCommand({ from, to, isMove: true })
    return (txn) => {
      move(txn)
      notify('rename_from', from)
      notify('rename_to', to)
      return successReply
    }
  })
}

/** The options of COPY. The caller says which numbers are databases. */
export function parseCopyOptions(
  args: Arguments,
  databaseAt: (at: number) => number,
): { database: number; replaces: boolean } {
  let { database } = args
  let replaces = false
  for (let at = 3; at < args.length; at++) {
    const word = args.upperCase(at)
    if (word === 'REPLACE') replaces = true
    else if (word === 'DB' && at + 1 < args.length) database = databaseAt(++at)
    else throw new Failure(SYNTAX)
  }
  return { database, replaces }
}

function prepareCopy(args: Arguments, notify: Notify): Write {
  const { database, replaces } = parseCopyOptions(args, (at) => args.databaseAt(at))
  args.nonEmptyKey(2)
  const [from, to] = [args.nonEmptyKey(1), withDatabasePrefix(database, args.text(2))]
  if (from === to) throw new Failure('ERR source and destination objects are the same')
  return decideOnce<Reply>((start) => {
    if (!keyExists(start, from) || (!replaces && keyExists(start, to))) return 0
    const copy = makeCopyOrRenameCommand({ from, to, isMove: false })
    return (txn) => {
      copy(txn)
      notify('copy_to', to)
      return 1
    }
  })
}

const BOTH = [1, 2, 1] as const

export const COPYING: Commands = {
  rename: defineWriteCommand(3, (args, notify) => prepareRename(args, notify, OK, false), BOTH),
  renamenx: defineWriteCommand(3, (args, notify) => prepareRename(args, notify, 1, true), BOTH),
  copy: defineWriteCommand(-3, prepareCopy, BOTH),
}
