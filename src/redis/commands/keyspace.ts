/** Keys of any kind. */
import { DATABASE_COUNT } from '../../core/data-types/cells/databases.ts'
import { Unfinished } from '../../core/data-types/write/transaction.ts'
import { bytesOf, integerOf, kindOf } from '../../core/data-types/read/reading.ts'
import type { KeyKind } from '../../core/data-types/read/reading.ts'
import { removeKey } from '../../core/data-types/write/writing.ts'
import { sizeOf } from '../../core/map/item.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { cursorAt, scanOptions } from './collections.ts'
import { ALL_KEYS, read, survey, write } from './command.ts'
import type { Commands, Write } from './command.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import type { Look, WholeLook } from '../db/read-view.ts'
import { prefixOf, userKey } from '../db/databases.ts'
import { globOf, literalStart } from '../resp/glob.ts'
import { lookInto } from '../db/read-view.ts'
import { Failure, OK, Status } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { sampleKey } from '../db/sampling.ts'
import { shownKeys } from '../db/shown-keys.ts'
import { isThere, stringAt } from '../db/values.ts'

function typeAt(look: Look, key: string): string {
  const kind = kindOf(look, key, look.wall)
  return kind === 'counter' ? 'string' : (kind ?? 'none')
}

function removing(args: Arguments, notify: Notify): Write {
  const keys = args.targets()
  let at = 0
  let removed = 0
  let wasThere = false
  return (draft) => {
    for (; at < keys.length; at++) {
      const key = keys[at]!
      wasThere ||= isThere(draft, key)
      removeKey(draft, key)
      notify(wasThere ? 'del' : undefined, key)
      if (wasThere) removed++
      wasThere = false
    }
    return removed
  }
}

function countThere(look: Look, args: Arguments): number {
  return args.keys().filter((key) => isThere(look, key)).length
}

function* keys(look: WholeLook, args: Arguments): Generator<void, Reply> {
  const pattern = args.text(1)
  const matches = globOf(pattern)
  const found: string[] = []
  for (const name of shownKeys(look, args.database, literalStart(pattern))) {
    if (name === undefined) yield
    else {
      const key = userKey(args.database, name)
      if (matches(key)) found.push(key)
    }
  }
  return found
}

function* count(look: WholeLook, args: Arguments): Generator<void, Reply> {
  let size = 0
  for (const name of shownKeys(look, args.database)) {
    if (name === undefined) yield
    else size++
  }
  return size
}

function randomKey(look: WholeLook, { database }: Arguments): string | null {
  const drawn = sampleKey(look, database)
  if (drawn !== undefined) return userKey(database, drawn)
  for (const key of look.keysFrom(database)) if (isThere(look, key)) return userKey(database, key)
  return null
}

const DATABASES = Array.from({ length: DATABASE_COUNT }, (_, database) => database)

function flush(args: Arguments, notify: Notify, databases = [args.database]): Write {
  const mode = args.length === 1 ? 'SYNC' : args.word(1)
  if (args.length > 2 || (mode !== 'SYNC' && mode !== 'ASYNC')) throw new Failure(SYNTAX)
  let left: string[] | undefined
  return (draft) => {
    left ??= databases.flatMap((database) => [...lookInto(draft).keysFrom(database)]).reverse()
    for (let key = left.at(-1); key !== undefined; key = left.at(-1)) {
      if (draft.isFull) throw new Unfinished()
      removeKey(draft, key)
      notify(undefined, key)
      left.pop()
    }
    return OK
  }
}

function encodingAt(look: Look, key: string): string | null {
  const kind: KeyKind | undefined = kindOf(look, key, look.wall)
  if (kind === undefined) return null
  if (kind === 'hash' || kind === 'set') return 'hashtable'
  const bytes = bytesOf(stringAt(look, key)!)
  if (integerOf(bytes) !== undefined) return 'int'
  return bytes.length <= 44 ? 'embstr' : 'raw'
}

/** Approximate memory of the key's items in the core. */
function memoryAt(look: Look, key: string): number | null {
  if (!isThere(look, key)) return null
  let bytes = 0
  const add = (name: string): void => {
    for (const item of look.siblings(name)) bytes += sizeOf(item)
  }
  add(key)
  for (const letter of ['f', 'm', 't'] as const)
    for (const name of look.cells(key, letter)) add(name)
  return bytes
}

export const KEYSPACE: Commands = {
  del: write(-2, removing, ALL_KEYS),
  unlink: write(-2, removing, ALL_KEYS),
  exists: read(-2, countThere, ALL_KEYS),
  touch: read(-2, countThere, ALL_KEYS),
  type: read(2, (look, args) => new Status(typeAt(look, args.key(1)))),
  randomkey: read(1, randomKey, [0, 0, 0]),
  keys: survey(2, keys),
  dbsize: survey(1, count),
  // oxlint-disable-next-line require-yield -- one page is one step
  scan: survey(-2, function* (look, args, cursors) {
    const cursor = cursorAt(args, 1)
    const options = scanOptions(args, 2, { hasType: true })
    const { database } = args
    const of = `k${database}`
    const start = prefixOf(database) + literalStart(options.pattern)
    const after = `${cursors.after(cursor, of) ?? ''}\0`
    const found: string[] = []
    let seen = 0
    for (const key of look.keysFrom(database, after > start ? after : start)) {
      if (!key.startsWith(start)) break
      const type = typeAt(look, key)
      const isWanted = options.type === undefined ? type !== 'none' : type === options.type
      const name = userKey(database, key)
      if (isWanted && options.matches(name)) found.push(name)
      if (++seen >= options.count) return [cursors.add(of, key), found]
    }
    return ['0', found]
  }),
  flushdb: write(-1, flush, [0, 0, 0]),
  flushall: write(-1, (args, notify) => flush(args, notify, DATABASES), [0, 0, 0]),
  'object|encoding': read(3, (look, args) => encodingAt(look, args.key(2)), [2, 2, 1]),
  'memory|usage': read(-3, (look, args) => memoryAt(look, args.key(2)), [2, 2, 1]),
}
