/**
 * The keys that the commands of a file leave behind.
 *
 * In the map each key has a short alias. So a key can pass through a name or a database that hearsay does not have, and what
 * cannot be held is decided only at the end.
 *
 * Invariant: a key in the map has the value that it has in Redis. Where that value is unknown, the key is marked as skipped,
 * and so is every key whose value depends on it. A mark stays until the key is deleted or overwritten.
 */
import { COLLECTIONS, parseScoreText, formatScore } from '../../api/data-types.ts'
import { bytesOfLatin1, latin1Of } from '../../util/latin1.ts'
import type { ReadCommand, WriteCommand } from '../../redis/commands/command.ts'
import { toFailure } from '../../redis/connection/failures.ts'
import { Failure } from '../../redis/resp/reply.ts'
import { COMMANDS } from '../../redis/commands/table.ts'
import { makeSkipReason, TOO_LARGE } from './keys.ts'
import type { Entry, RedisKey, SkipReason } from './keys.ts'
import { MemoryMap } from './memory-map.ts'
import { buildCommandCall, keyPositions } from './steps.ts'
import type { CommandCall, Condition, ReplayStep } from './steps.ts'

interface TrackedKey {
  readonly alias: string
  /** The line of the last command that wrote the key. */
  line: number
  skipped: SkipReason | undefined
  /** The expiry of a collection. In the map, each new TTL would rewrite all its subkeys, which takes quadratic time. */
  expiresAt: number | undefined
}

interface Database {
  /** The database of the snapshot whose other keys are here; undefined after a flush. */
  origin: number | undefined
  readonly trackedKeys: Map<string, TrackedKey>
}

/** Longer names of fields and members get an alias, too. It is one byte longer, so no other name can be the same. */
const NAME_BYTES_MAX = 960

/** Fields or members that one command restores. */
const RESTORE_WORDS_MAX = 1000

const TTL_COMMANDS = new Set(['expire', 'pexpire', 'expireat', 'pexpireat', 'persist'])

/** The key of a string that stands in for a collection in TTL commands. No alias is so short. */
const STAND_IN = 'ttl'

export class CommandReplay {
  readonly #map = new MemoryMap()
  readonly #databases = new Map<number, Database>()
  readonly #longNames: string[] = []
  readonly #longNameAliases = new Map<string, Uint8Array>()
  #aliases = 0
  #isFlushed = false
  #selected = 0
  #line = 0

  /** Adds a key of the snapshot. Call it before the first step. */
  restore({ database, name, expiresAt, value }: RedisKey): void {
    this.#selected = database
    const key = bytesOfLatin1(name)
    if (value.type === 'skipped') return this.#markKeySkipped(this.#getOrTrackKey(key), value)
    if (value.type === 'string') this.#applyWriteCommand(buildCommandCall('set', key, value.bytes))
    else {
      const words: Uint8Array[] = []
      const { add, name: nameField } = COLLECTIONS[value.type]
      const flush = (): void =>
        this.#applyWriteCommand(buildCommandCall(add, key, ...words.splice(0)))
      for (const entry of value.entries) {
        const both = [...(nameField ? [entry.name] : []), ...(entry.value ? [entry.value] : [])]
        words.push(...(add === 'zadd' ? both.reverse() : both))
        if (words.length >= RESTORE_WORDS_MAX) flush()
      }
      if (words.length > 0) flush()
    }
    if (expiresAt === undefined) return
    this.#applyWriteCommand(
      buildCommandCall('pexpireat', key, String(Math.min(expiresAt, Number.MAX_SAFE_INTEGER))),
    )
  }

  /** Throws a `Failure` where Redis would answer with an error. */
  run(step: ReplayStep, line: number): void {
    this.#line = line
    switch (step.is) {
      case 'write':
        if (this.#checkCondition(step.calls, step.condition)) {
          for (const call of step.calls) this.#applyWriteCommand(call)
        }
        return
      case 'transfer':
        return this.#copyOrRename(step)
      case 'skip':
        for (const key of step.keys) this.#markKeySkipped(this.#getOrTrackKey(key), step.reason)
        return
      case 'select':
        this.#selected = step.database
        return
      case 'swapdb': {
        const [a, b] = step.databases
        const [first, second] = [this.#getOrCreateDatabase(a), this.#getOrCreateDatabase(b)]
        this.#databases.set(a, second).set(b, first)
        return
      }
      case 'flushdb':
        return this.#flush(this.#getOrCreateDatabase(this.#selected))
      case 'flushall':
        this.#isFlushed = true
        for (const database of this.#databases.values()) this.#flush(database)
        return
      case 'nothing':
        return
    }
  }

  /** Where the keys of a snapshot's database are now, if no command named them; undefined if they were flushed. */
  databaseAfterSwaps(snapshotDatabase: number): number | undefined {
    for (const [number, database] of this.#databases)
      if (database.origin === snapshotDatabase) return number
    return this.#isFlushed || this.#databases.has(snapshotDatabase) ? undefined : snapshotDatabase
  }

  /** An upper bound for the number of `keys`. */
  get maxKeyCount(): number {
    return [...this.#databases.values()].reduce((sum, { trackedKeys }) => sum + trackedKeys.size, 0)
  }

  /** The keys in the order of their last writes, so that an import can resume at a line. */
  *keys(): Generator<{ key: RedisKey; line: number }> {
    const all = [...this.#databases].flatMap(([database, { trackedKeys }]) =>
      Array.from(trackedKeys, ([name, tracked]) => ({ database, name, slot: tracked })),
    )
    for (const { database, name, slot: tracked } of all.sort((a, b) => a.slot.line - b.slot.line)) {
      const found =
        tracked.skipped === undefined
          ? this.#map.get(tracked.alias)
          : { value: tracked.skipped, expiresAt: undefined }
      if (found === undefined) continue
      const value =
        'entries' in found.value
          ? { ...found.value, entries: this.#restoreOversizedFieldNames(found.value.entries) }
          : found.value
      const expiresAt = tracked.expiresAt ?? found.expiresAt
      yield { key: { database, name, expiresAt, value }, line: tracked.line }
    }
  }

  #getOrCreateDatabase(number: number): Database {
    let database = this.#databases.get(number)
    if (database === undefined) {
      database = { origin: this.#isFlushed ? undefined : number, trackedKeys: new Map() }
      this.#databases.set(number, database)
    }
    return database
  }

  #getOrTrackKey(key: Uint8Array, database = this.#selected): TrackedKey {
    const { trackedKeys } = this.#getOrCreateDatabase(database)
    const name = latin1Of(key)
    let tracked = trackedKeys.get(name)
    if (tracked === undefined) {
      // Rising aliases are appended to the index of the map, which is faster than inserting.
      const alias = (this.#aliases++).toString(36).padStart(7, '0')
      trackedKeys.set(
        name,
        (tracked = { alias, line: this.#line, skipped: undefined, expiresAt: undefined }),
      )
    }
    return tracked
  }

  #trackedKeysOf(call: CommandCall): TrackedKey[] {
    return keyPositions(call).map((at) => this.#getOrTrackKey(call.words[at]!))
  }

  /** Deletes a key, and marks it as skipped. An earlier reason stays. */
  #markKeySkipped(tracked: TrackedKey, reason: SkipReason): void {
    if (tracked.skipped === undefined) this.#deleteKey(tracked)
    tracked.skipped ??= reason
  }

  #deleteKey(tracked: TrackedKey): void {
    if (this.#map.has(tracked.alias)) this.#executeWrite(buildCommandCall('del', tracked.alias))
    tracked.skipped = undefined
    tracked.expiresAt = undefined
  }

  #flush(database: Database): void {
    for (const tracked of database.trackedKeys.values()) this.#deleteKey(tracked)
    database.trackedKeys.clear()
    database.origin = undefined
  }

  #checkCondition(calls: readonly CommandCall[], condition: Condition | undefined): boolean {
    if (condition === undefined) return true
    const trackedKeys = this.#trackedKeysOf(condition)
    const unknown = firstSkipReason(trackedKeys)
    if (unknown === undefined) {
      const { words } = this.#aliasKeysAndOversizedFields(condition, trackedKeys)
      return condition.holds(this.#map.read(COMMANDS[condition.name] as ReadCommand, words))
    }
    for (const tracked of calls.flatMap((call) => this.#trackedKeysOf(call)))
      this.#markKeySkipped(tracked, unknown)
    return false
  }

  #applyWriteCommand(call: CommandCall): void {
    const trackedKeys = this.#trackedKeysOf(call)
    if (TTL_COMMANDS.has(call.name) && this.#map.isCollection(trackedKeys[0]!.alias)) {
      return this.#changeTtl(call, trackedKeys[0]!)
    }
    const isStore = call.name.endsWith('store')
    const targets = isStore ? trackedKeys.slice(0, 1) : trackedKeys
    const unknown = isBlindWrite(call)
      ? undefined
      : firstSkipReason(isStore ? trackedKeys.slice(1) : trackedKeys)
    const reason =
      unknown ??
      skipReasonForLongMember(call) ??
      this.#executeWrite(
        this.#rewriteIncrementAsZadd(this.#aliasKeysAndOversizedFields(call, trackedKeys)),
      )
    for (const tracked of targets) {
      tracked.line = this.#line
      if (reason === undefined) tracked.skipped = undefined
      else this.#markKeySkipped(tracked, reason)
      if (tracked.expiresAt === undefined || (!isStore && this.#map.isCollection(tracked.alias)))
        continue
      // The collection is gone.
      if (hasOption(call, /^KEEPTTL$/i))
        this.#executeWrite(buildCommandCall('pexpireat', tracked.alias, String(tracked.expiresAt)))
      tracked.expiresAt = undefined
    }
    if (call.name !== 'del' && call.name !== 'unlink') return
    const { trackedKeys: all } = this.#getOrCreateDatabase(this.#selected)
    for (const key of call.words.slice(1)) all.delete(latin1Of(key))
  }

  /** Redis adds scores as doubles, and hearsay exactly. So an increment becomes a ZADD of the sum that Redis has. */
  #rewriteIncrementAsZadd(call: CommandCall): CommandCall {
    const { name, words } = call
    const options = words.slice(2, -2).map((word) => latin1Of(word).toUpperCase())
    const isIncrement =
      name === 'zadd' &&
      options.includes('INCR') &&
      options.every((word) => /^[A-Z]+$/.test(word) && word !== 'INF')
    const by =
      name === 'zincrby' || isIncrement ? parseScoreText(latin1Of(words.at(-2)!)) : undefined
    if (by === undefined) return call
    const [key, member] = [words[1]!, words.at(-1)!]
    const sum = this.#map.score(latin1Of(key), latin1Of(member)) + by
    if (Number.isNaN(sum)) return call
    return buildCommandCall(
      'zadd',
      key,
      ...options.filter((word) => word !== 'INCR'),
      formatScore(sum),
      member,
    )
  }

  /** Runs the command on a string that has the TTL of the collection. */
  #changeTtl({ name, words }: CommandCall, tracked: TrackedKey): void {
    const ttl = tracked.expiresAt === undefined ? [] : ['PXAT', String(tracked.expiresAt)]
    this.#executeWrite(buildCommandCall('set', STAND_IN, '', ...ttl))
    this.#executeWrite(buildCommandCall(name, STAND_IN, ...words.slice(2)))
    const result = this.#map.get(STAND_IN)
    if (result === undefined) this.#deleteKey(tracked)
    else tracked.expiresAt = result.expiresAt
    tracked.line = this.#line
  }

  /** A missing source changes nothing. */
  #copyOrRename({ keys, database, replaces, keepsSource }: ReplayStep & { is: 'transfer' }): void {
    const [from, to] = [this.#getOrTrackKey(keys[0]), this.#getOrTrackKey(keys[1], database)]
    if (from === to || (from.skipped === undefined && !this.#map.has(from.alias))) return
    if (!replaces && this.#map.has(to.alias)) return
    if (!replaces && to.skipped !== undefined) {
      // A skipped key may be gone, such as a list after its last LMOVE.
      if (!keepsSource) this.#markKeySkipped(from, to.skipped)
      return
    }
    this.#deleteKey(to)
    to.line = this.#line
    to.skipped =
      from.skipped ??
      this.#executeWrite(buildCommandCall(keepsSource ? 'copy' : 'rename', from.alias, to.alias))
    to.expiresAt = from.expiresAt
    if (!keepsSource) this.#deleteKey(from)
  }

  /** Returns why hearsay cannot hold the result, if it cannot. */
  #executeWrite({ name, words }: CommandCall): SkipReason | undefined {
    try {
      const refusal = this.#map.write(COMMANDS[name] as WriteCommand, words)
      if (refusal === undefined) return undefined
      if (refusal.code === 'VALUE_TOO_LARGE') return TOO_LARGE
      throw toFailure(refusal)
    } catch (error) {
      if (error instanceof Failure && error.message.includes('maximum allowed size'))
        return TOO_LARGE
      throw error
    }
  }

  #aliasKeysAndOversizedFields(call: CommandCall, trackedKeys: readonly TrackedKey[]): CommandCall {
    const words = call.words.map((word, at) =>
      word.length > NAME_BYTES_MAX && isFieldOrMemberArg(call.name, at)
        ? this.#placeholderForOversizedField(word)
        : word,
    )
    for (const [index, at] of keyPositions(call).entries()) {
      words[at] = bytesOfLatin1(trackedKeys[index]!.alias)
    }
    return { name: call.name, words }
  }

  #placeholderForOversizedField(field: Uint8Array): Uint8Array {
    const name = latin1Of(field)
    let alias = this.#longNameAliases.get(name)
    if (alias === undefined) {
      const index = this.#longNames.push(name) - 1
      alias = Buffer.from(String(index).padStart(NAME_BYTES_MAX + 1, '0'))
      this.#longNameAliases.set(name, alias)
    }
    return alias
  }

  *#restoreOversizedFieldNames(entries: Iterable<Entry>): Generator<Entry> {
    for (const entry of entries) {
      if (entry.name.length <= NAME_BYTES_MAX) yield entry
      else yield { ...entry, name: bytesOfLatin1(this.#longNames[Number(latin1Of(entry.name))]!) }
    }
  }
}

function firstSkipReason(trackedKeys: readonly TrackedKey[]): SkipReason | undefined {
  return trackedKeys.find((tracked) => tracked.skipped !== undefined)?.skipped
}

const LONG_MEMBER = makeSkipReason(
  'sorted set',
  ` with a member of more than ${NAME_BYTES_MAX} bytes`,
)

/** The reason to skip a member of a sorted set that is too long. It gets no alias, because its name decides its rank. */
function skipReasonForLongMember({ name, words }: CommandCall): SkipReason | undefined {
  const isAdded = name === 'zadd' || name === 'zincrby'
  return isAdded && words.slice(2).some(({ length }) => length > NAME_BYTES_MAX)
    ? LONG_MEMBER
    : undefined
}

const OVERWRITING = new Set(['del', 'unlink', 'getdel', 'getset', 'mset'])

/** Whether the result is the same, whatever the keys were before. */
function isBlindWrite(call: CommandCall): boolean {
  return call.name === 'set' ? !hasOption(call, /^(?:NX|XX|KEEPTTL)$/i) : OVERWRITING.has(call.name)
}

/** Whether it is a SET with such an option. */
function hasOption({ name, words }: CommandCall, option: RegExp): boolean {
  return name === 'set' && words.some((word, at) => at > 2 && option.test(latin1Of(word)))
}

/** Whether this word of a command is a field of a hash or a member of a set. */
function isFieldOrMemberArg(command: string, at: number): boolean {
  if (/^(?:hdel|hmget|sadd|srem|smove)$/.test(command)) return at >= 2
  return command.startsWith('h') && at >= 2 && at % 2 === 0
}
