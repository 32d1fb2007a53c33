/** The arguments of a command, and the errors for wrong ones. */
import { DATABASE_COUNT } from '../../core/data-types/index.ts'
import { latin1Of } from '../../util/latin1.ts'
import { withDatabasePrefix } from '../db/databases.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure } from '../resp/reply.ts'

export const SYNTAX = 'ERR syntax error'
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range'
export const NOT_A_FLOAT = 'ERR value is not a valid float'

export function wrongArityError(command: string): Failure {
  return new Failure(`ERR wrong number of arguments for '${command}' command`)
}

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/

export class Arguments {
  readonly all: readonly Uint8Array[]
  readonly database: number

  constructor(all: readonly Uint8Array[], database: number) {
    this.all = all
    this.database = database
  }

  get length(): number {
    return this.all.length
  }

  get byteLength(): number {
    let bytes = 0
    for (const { length } of this.all) bytes += length
    return bytes
  }

  bytes(at: number): Uint8Array {
    return this.all[at]!
  }

  /** An argument as a string with one character for each byte. */
  text(at: number): string {
    return latin1Of(this.all[at]!)
  }

  /** An option, in capitals. */
  upperCase(at: number): string {
    return this.text(at).toUpperCase()
  }

  /** A key argument with its database prefix, as the core stores it. */
  key(at: number): string {
    return withDatabasePrefix(this.database, this.text(at))
  }

  /** Like `key`, but rejects an empty key. Write commands must use this one. */
  nonEmptyKey(at: number): string {
    if (this.all[at]!.length === 0)
      throw new Refusal('ERR the key is empty: give at least one byte')
    return this.key(at)
  }

  keys(from = 1): string[] {
    return this.#mapArgumentsFrom(from, (at) => this.key(at))
  }

  nonEmptyKeys(from = 1): string[] {
    return this.#mapArgumentsFrom(from, (at) => this.nonEmptyKey(at))
  }

  texts(from: number): string[] {
    return this.#mapArgumentsFrom(from, (at) => this.text(at))
  }

  bigint(at: number, message = NOT_AN_INTEGER): bigint {
    const text = at < this.length ? this.text(at) : ''
    const number = INTEGER.test(text) ? BigInt(text) : undefined
    if (number === undefined || BigInt.asIntN(64, number) !== number) throw new Failure(message)
    return number
  }

  /** An integer argument. It is not exact above 2^53, which no length, count or position needs. */
  integer(at: number, message = NOT_AN_INTEGER): number {
    return Number(this.bigint(at, message))
  }

  /** An integer argument of at least `least`. `message` is also the error for a word that is no number. */
  integerAtLeast(at: number, least: number, message: string): number {
    const number = this.integer(at, message)
    if (number < least) throw new Failure(message)
    return number
  }

  /** The number of a database. */
  databaseAt(at: number): number {
    const number = this.integer(at)
    if (number < 0 || number >= DATABASE_COUNT) throw new Failure('ERR DB index is out of range')
    return number
  }

  #mapArgumentsFrom<T>(from: number, one: (at: number) => T): T[] {
    const all: T[] = []
    for (let at = from; at < this.length; at++) all.push(one(at))
    return all
  }
}
