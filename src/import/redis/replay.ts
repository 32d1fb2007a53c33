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
import { skippedValue, TOO_LARGE } from './keys.ts'
import type { Entry, RedisKey, Skipped } from './keys.ts'
import { MemoryMap } from './memory-map.ts'
import { makeCall, keyPositions } from './steps.ts'
import type { Call, Condition, Step } from './steps.ts'

interface Slot {
  readonly alias: string
  /** The line of the last command that wrote the key. */
  line: number
  skipped: Skipped | undefined
  /** The expiry of a collection. In the map, each new TTL would rewrite all its subkeys, which takes quadratic time. */
  expiresAt: number | undefined
}

interface Database {
  /** The database of the snapshot whose other keys are here; undefined after a flush. */
  origin: number | undefined
  readonly slots: Map<string, Slot>
}

/** Longer names of fields and members get an alias, too. It is one byte longer, so no other name can be the same. */
const NAME_BYTES_MAX = 960

/** Fields or members that one command restores. */
const RESTORE_WORDS_MAX = 1000

const TTL_COMMANDS = new Set(['expire', 'pexpire', 'expireat', 'pexpireat', 'persist'])

/** The key of a string that stands in for a collection in TTL commands. No alias is so short. */
const STAND_IN = 'ttl'

export class Replay {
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
    if (value.type === 'skipped') return this.#markSkipped(this.#getOrCreateSlot(key), value)
    if (value.type === 'string') this.#write(makeCall('set', key, value.bytes))
    else {
      const words: Uint8Array[] = []
      const { add, name: nameField } = COLLECTIONS[value.type]
      const flush = (): void => this.#write(makeCall(add, key, ...words.splice(0)))
      for (const entry of value.entries) {
        const both = [...(nameField ? [entry.name] : []), ...(entry.value ? [entry.value] : [])]
        words.push(...(add === 'zadd' ? both.reverse() : both))
        if (words.length >= RESTORE_WORDS_MAX) flush()
      }
      if (words.length > 0) flush()
    }
    if (expiresAt === undefined) return
    this.#write(makeCall('pexpireat', key, String(Math.min(expiresAt, Number.MAX_SAFE_INTEGER))))
  }

  /** Throws a `Failure` where Redis would answer with an error. */
  run(step: Step, line: number): void {
    this.#line = line
    switch (step.is) {
      case 'write':
        if (this.#checkCondition(step.calls, step.condition)) {
          for (const one of step.calls) this.#write(one)
        }
        return
      case 'transfer':
        return this.#copyOrRename(step)
      case 'skip':
        for (const key of step.keys) this.#markSkipped(this.#getOrCreateSlot(key), step.value)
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
  currentDatabaseOf(origin: number): number | undefined {
    for (const [number, database] of this.#databases) if (database.origin === origin) return number
    return this.#isFlushed || this.#databases.has(origin) ? undefined : origin
  }

  /** An upper bound for the number of `keys`. */
  get size(): number {
    return [...this.#databases.values()].reduce((sum, { slots }) => sum + slots.size, 0)
  }

  /** The keys in the order of their last writes, so that an import can resume at a line. */
  *keys(): Generator<{ key: RedisKey; line: number }> {
    const all = [...this.#databases].flatMap(([database, { slots }]) =>
      Array.from(slots, ([name, slot]) => ({ database, name, slot })),
    )
    for (const { database, name, slot } of all.sort((a, b) => a.slot.line - b.slot.line)) {
      const found =
        slot.skipped === undefined
          ? this.#map.get(slot.alias)
          : { value: slot.skipped, expiresAt: undefined }
      if (found === undefined) continue
      const value =
        'entries' in found.value
          ? { ...found.value, entries: this.#withRealNames(found.value.entries) }
          : found.value
      const expiresAt = slot.expiresAt ?? found.expiresAt
      yield { key: { database, name, expiresAt, value }, line: slot.line }
    }
  }

  #getOrCreateDatabase(number: number): Database {
    let database = this.#databases.get(number)
    if (database === undefined) {
      database = { origin: this.#isFlushed ? undefined : number, slots: new Map() }
      this.#databases.set(number, database)
    }
    return database
  }

  #getOrCreateSlot(key: Uint8Array, database = this.#selected): Slot {
    const { slots } = this.#getOrCreateDatabase(database)
    const name = latin1Of(key)
    let slot = slots.get(name)
    if (slot === undefined) {
      // Rising aliases are appended to the index of the map, which is faster than inserting.
      const alias = (this.#aliases++).toString(36).padStart(7, '0')
      slots.set(
        name,
        (slot = { alias, line: this.#line, skipped: undefined, expiresAt: undefined }),
      )
    }
    return slot
  }

  #slotsOf(one: Call): Slot[] {
    return keyPositions(one).map((at) => this.#getOrCreateSlot(one.words[at]!))
  }

  /** Deletes a key, and marks it as skipped. An earlier reason stays. */
  #markSkipped(slot: Slot, value: Skipped): void {
    if (slot.skipped === undefined) this.#delete(slot)
    slot.skipped ??= value
  }

  #delete(slot: Slot): void {
    if (this.#map.has(slot.alias)) this.#executeWrite(makeCall('del', slot.alias))
    slot.skipped = undefined
    slot.expiresAt = undefined
  }

  #flush(database: Database): void {
    for (const slot of database.slots.values()) this.#delete(slot)
    database.slots.clear()
    database.origin = undefined
  }

  #checkCondition(calls: readonly Call[], condition: Condition | undefined): boolean {
    if (condition === undefined) return true
    const slots = this.#slotsOf(condition)
    const unknown = firstSkipped(slots)
    if (unknown === undefined) {
      const { words } = this.#aliasLongNames(condition, slots)
      return condition.holds(this.#map.read(COMMANDS[condition.name] as ReadCommand, words))
    }
    for (const slot of calls.flatMap((one) => this.#slotsOf(one))) this.#markSkipped(slot, unknown)
    return false
  }

  #write(one: Call): void {
    const slots = this.#slotsOf(one)
    if (TTL_COMMANDS.has(one.name) && this.#map.isCollection(slots[0]!.alias)) {
      return this.#changeTtl(one, slots[0]!)
    }
    const isStore = one.name.endsWith('store')
    const targets = isStore ? slots.slice(0, 1) : slots
    const unknown = isBlindWrite(one) ? undefined : firstSkipped(isStore ? slots.slice(1) : slots)
    const reason =
      unknown ??
      checkLongMember(one) ??
      this.#executeWrite(this.#toDoubleArithmetic(this.#aliasLongNames(one, slots)))
    for (const slot of targets) {
      slot.line = this.#line
      if (reason === undefined) slot.skipped = undefined
      else this.#markSkipped(slot, reason)
      if (slot.expiresAt === undefined || (!isStore && this.#map.isCollection(slot.alias))) continue
      // The collection is gone.
      if (hasOption(one, /^KEEPTTL$/i))
        this.#executeWrite(makeCall('pexpireat', slot.alias, String(slot.expiresAt)))
      slot.expiresAt = undefined
    }
    if (one.name !== 'del' && one.name !== 'unlink') return
    const { slots: all } = this.#getOrCreateDatabase(this.#selected)
    for (const key of one.words.slice(1)) all.delete(latin1Of(key))
  }

  /** Redis adds scores as doubles, and hearsay exactly. So an increment becomes a ZADD of the sum that Redis has. */
  #toDoubleArithmetic(one: Call): Call {
    const { name, words } = one
    const options = words.slice(2, -2).map((word) => latin1Of(word).toUpperCase())
    const isIncrement =
      name === 'zadd' &&
      options.includes('INCR') &&
      options.every((word) => /^[A-Z]+$/.test(word) && word !== 'INF')
    const by =
      name === 'zincrby' || isIncrement ? parseScoreText(latin1Of(words.at(-2)!)) : undefined
    if (by === undefined) return one
    const [key, member] = [words[1]!, words.at(-1)!]
    const sum = this.#map.score(latin1Of(key), latin1Of(member)) + by
    if (Number.isNaN(sum)) return one
    return makeCall(
      'zadd',
      key,
      ...options.filter((word) => word !== 'INCR'),
      formatScore(sum),
      member,
    )
  }

  /** Runs the command on a string that has the TTL of the collection. */
  #changeTtl({ name, words }: Call, slot: Slot): void {
    const ttl = slot.expiresAt === undefined ? [] : ['PXAT', String(slot.expiresAt)]
    this.#executeWrite(makeCall('set', STAND_IN, '', ...ttl))
    this.#executeWrite(makeCall(name, STAND_IN, ...words.slice(2)))
    const result = this.#map.get(STAND_IN)
    if (result === undefined) this.#delete(slot)
    else slot.expiresAt = result.expiresAt
    slot.line = this.#line
  }

  /** A missing source changes nothing. */
  #copyOrRename({ keys, database, replaces, keepsSource }: Step & { is: 'transfer' }): void {
    const [from, to] = [this.#getOrCreateSlot(keys[0]), this.#getOrCreateSlot(keys[1], database)]
    if (from === to || (from.skipped === undefined && !this.#map.has(from.alias))) return
    if (!replaces && this.#map.has(to.alias)) return
    if (!replaces && to.skipped !== undefined) {
      // A skipped key may be gone, such as a list after its last LMOVE.
      if (!keepsSource) this.#markSkipped(from, to.skipped)
      return
    }
    this.#delete(to)
    to.line = this.#line
    to.skipped =
      from.skipped ??
      this.#executeWrite(makeCall(keepsSource ? 'copy' : 'rename', from.alias, to.alias))
    to.expiresAt = from.expiresAt
    if (!keepsSource) this.#delete(from)
  }

  /** Returns why hearsay cannot hold the result, if it cannot. */
  #executeWrite({ name, words }: Call): Skipped | undefined {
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

  #aliasLongNames(one: Call, slots: readonly Slot[]): Call {
    const words = one.words.map((word, at) =>
      word.length > NAME_BYTES_MAX && isFieldOrMemberArg(one.name, at)
        ? this.#getOrCreateAlias(word)
        : word,
    )
    for (const [index, at] of keyPositions(one).entries()) {
      words[at] = bytesOfLatin1(slots[index]!.alias)
    }
    return { name: one.name, words }
  }

  #getOrCreateAlias(word: Uint8Array): Uint8Array {
    const name = latin1Of(word)
    let alias = this.#longNameAliases.get(name)
    if (alias === undefined) {
      const index = this.#longNames.push(name) - 1
      alias = Buffer.from(String(index).padStart(NAME_BYTES_MAX + 1, '0'))
      this.#longNameAliases.set(name, alias)
    }
    return alias
  }

  *#withRealNames(entries: Iterable<Entry>): Generator<Entry> {
    for (const entry of entries) {
      if (entry.name.length <= NAME_BYTES_MAX) yield entry
      else yield { ...entry, name: bytesOfLatin1(this.#longNames[Number(latin1Of(entry.name))]!) }
    }
  }
}

function firstSkipped(slots: readonly Slot[]): Skipped | undefined {
  return slots.find((slot) => slot.skipped !== undefined)?.skipped
}

const LONG_MEMBER = skippedValue(
  'sorted set',
  ` with a member of more than ${NAME_BYTES_MAX} bytes`,
)

/** The reason to skip a member of a sorted set that is too long. It gets no alias, because its name decides its rank. */
function checkLongMember({ name, words }: Call): Skipped | undefined {
  const isAdded = name === 'zadd' || name === 'zincrby'
  return isAdded && words.slice(2).some(({ length }) => length > NAME_BYTES_MAX)
    ? LONG_MEMBER
    : undefined
}

const OVERWRITING = new Set(['del', 'unlink', 'getdel', 'getset', 'mset'])

/** Whether the result is the same, whatever the keys were before. */
function isBlindWrite(one: Call): boolean {
  return one.name === 'set' ? !hasOption(one, /^(?:NX|XX|KEEPTTL)$/i) : OVERWRITING.has(one.name)
}

/** Whether it is a SET with such an option. */
function hasOption({ name, words }: Call, option: RegExp): boolean {
  return name === 'set' && words.some((word, at) => at > 2 && option.test(latin1Of(word)))
}

/** Whether this word of a command is a field of a hash or a member of a set. */
function isFieldOrMemberArg(command: string, at: number): boolean {
  if (/^(?:hdel|hmget|sadd|srem|smove)$/.test(command)) return at >= 2
  return command.startsWith('h') && at >= 2 && at % 2 === 0
}
