/**
 * Reads the input of a Redis client: arrays of bulk strings, or inline lines as people type them.
 *
 * Every length is checked before anything is kept, and everything that is kept is counted. An argument that is too large is
 * skipped, so its command gets an error and the connection continues.
 */
import { SMALL_REQUEST_BYTES } from '../../core/memory/request-memory.ts'
import type {
  ByteQuota,
  MemoryFootprint,
  MemoryReservation,
} from '../../core/memory/request-memory.ts'
import { argumentFootprint } from './footprints.ts'
import { splitInline } from './inline.ts'

const LINE_BYTES_MAX = 64 * 1024
/** The limits of Redis itself. */
const BULK_BYTES_MAX = 512 * 1024 * 1024
const ARGUMENTS_MAX = 1024 * 1024
/** What an argument costs besides its bytes. */
const ARGUMENT_BYTES = 128

const STAR = 0x2a
const DOLLAR = 0x24
const MINUS = 0x2d
const CR = 0x0d
const LF = 0x0a

const NOTHING = Buffer.alloc(0)
/** A GET up to the length of its key, in the two spellings that clients use. */
const GET_HEADS = ['GET', 'get'].map((name) => Buffer.from(`*2\r\n$3\r\n${name}\r\n$`))
const GET_NAME_AT = 8
/** The name and the key of a plain GET are far below `SMALL_REQUEST_BYTES`, so they need no reservation. */
const GET_BYTES_MAX = 1024

export interface RequestLimits {
  arguments: number
  /** The size of one argument. */
  argumentBytes: number
  /** The size of all arguments of one command that are kept. */
  bytes: number
}

/** The limits before a client has given the password. */
export const UNAUTHENTICATED_LIMITS: RequestLimits = {
  arguments: 10,
  argumentBytes: 16 * 1024,
  bytes: 64 * 1024,
}

export interface Request {
  args: Buffer[]
  /** Length of the first argument that was skipped. */
  tooLarge: number | undefined
  /** Whether memory had no room for it. Only its name is kept. */
  lacksMemory?: true
}

/** A GET whose key is read straight from the input. Its words are made only if the slow log needs them. */
export class FastPathGetCommand {
  readonly key: string
  readonly #head: Buffer

  constructor(head: Buffer, key: string) {
    this.#head = head
    this.key = key
  }

  get args(): Uint8Array[] {
    return [this.#head.subarray(GET_NAME_AT, GET_NAME_AT + 3), Buffer.from(this.key, 'latin1')]
  }
}

/** After this error nobody can tell where the next command begins. */
export class ProtocolFault extends Error {}

/** A bulk string that has arrived in part. */
interface Bulk {
  parts: Buffer[] | undefined
  /** How many of its bytes and of its line end are still missing. */
  missing: number
  length: number
}

export class RequestParser {
  readonly #limits: () => RequestLimits
  readonly #budget: ByteQuota
  readonly #memory: MemoryReservation | undefined
  #chunk: Buffer = NOTHING
  #at = 0
  #request: Request | undefined
  #argumentsLeft = 0
  #bytes = 0
  #bulk: Bulk | undefined
  /** What the current command takes beyond its reservation. A small command that arrives in one piece needs none. */
  readonly #unreserved: MemoryFootprint = { heap: 0, external: 0 }

  /** `limits` is called for each command, because they change when a client gives the password. */
  constructor(limits: () => RequestLimits, budget: ByteQuota, memory?: MemoryReservation) {
    this.#memory = memory
    this.#limits = limits
    this.#budget = budget
  }

  /** Frees what is charged for the current command: it is complete, or its client is gone. */
  release(): void {
    this.#budget.taken -= this.#bytes
    this.#bytes = 0
    this.#unreserved.heap = this.#unreserved.external = 0
    this.#memory?.release()
  }

  /** Whether no command has come in part. */
  get isAtEnd(): boolean {
    return this.#request === undefined && this.#at >= this.#chunk.length
  }

  feed(chunk: Buffer): void {
    const rest = this.#chunk.length - this.#at
    this.#chunk = rest === 0 ? chunk : Buffer.concat([this.#chunk.subarray(this.#at), chunk])
    this.#at = 0
  }

  /** The next complete command. Throws a `ProtocolFault`. */
  next(): Request | undefined {
    for (;;) {
      if (this.#request === undefined) {
        if (this.#at >= this.#chunk.length) {
          // An idle client keeps nothing.
          this.#chunk = NOTHING
          this.#at = 0
          return undefined
        }
        if (this.#chunk[this.#at] !== STAR) {
          const args = this.#readInline()
          if (args === undefined) return undefined
          if (args.length > 0) return { args, tooLarge: undefined }
          continue
        }
        if (!this.#readArrayHeader()) return undefined
        continue
      }
      while (this.#argumentsLeft > 0) {
        if (this.#readArgument()) continue
        this.#tryReserveArgumentMemory()
        return undefined
      }
      const request = this.#request
      this.#request = undefined
      this.release()
      return request
    }
  }

  /** The next command, if it is a GET that has arrived whole and is near no limit. Everything else is left to `next`. */
  tryParseGetCommand(): FastPathGetCommand | undefined {
    const chunk = this.#chunk
    let at = this.#at
    if (this.#request !== undefined || at + GET_NAME_AT >= chunk.length) return undefined
    const head = GET_HEADS[chunk[at + GET_NAME_AT]! < 0x60 ? 0 : 1]!
    for (let i = 0; i < head.length; i++) if (chunk[at++] !== head[i]) return undefined
    let length = 0
    while (chunk[at]! >= 0x30 && chunk[at]! <= 0x39) length = length * 10 + chunk[at++]! - 0x30
    const end = at + 2 + length
    if (length === 0 || end + 2 > chunk.length || chunk[at] !== CR || chunk[at + 1] !== LF) {
      return undefined
    }
    const { taken, max } = this.#budget
    const room = Math.min(GET_BYTES_MAX, this.#limits().argumentBytes, max - taken - ARGUMENT_BYTES)
    if (length + 3 > room || at - this.#at > GET_BYTES_MAX) return undefined
    this.#at = end + 2
    return new FastPathGetCommand(head, chunk.toString('latin1', at + 2, end))
  }

  /** Reads a line such as `*3`. Returns whether all of it is there. */
  #readArrayHeader(): boolean {
    const count = this.#readNumber('too big mbulk count string')
    if (count === undefined) return false
    const limits = this.#limits()
    if (!(count <= ARGUMENTS_MAX)) throw new ProtocolFault('invalid multibulk length')
    if (count > limits.arguments) throw new ProtocolFault('unauthenticated multibulk length')
    if (count <= 0) return true
    this.#request = { args: [], tooLarge: undefined }
    this.#argumentsLeft = count
    return true
  }

  /** Reads a line such as `$3`, and the three bytes. Returns whether all of it is there. */
  #readArgument(): boolean {
    if (this.#bulk !== undefined) return this.#continueBulk(this.#bulk)
    if (this.#at >= this.#chunk.length) return false
    const first = this.#chunk[this.#at]!
    if (first !== DOLLAR) {
      throw new ProtocolFault(`expected '$', got '${String.fromCharCode(first)}'`)
    }
    const length = this.#readNumber('too big bulk count string')
    if (length === undefined) return false
    if (!(length >= 0 && length <= BULK_BYTES_MAX)) throw new ProtocolFault('invalid bulk length')
    if (
      this.#limits() === UNAUTHENTICATED_LIMITS &&
      length > UNAUTHENTICATED_LIMITS.argumentBytes
    ) {
      throw new ProtocolFault('unauthenticated bulk length')
    }
    const isKept = this.#admitArgument(length)
    const end = this.#at + length
    if (isKept && end + 2 <= this.#chunk.length) {
      this.#keepArgument(this.#chunk.subarray(this.#at, end))
      this.#at = end + 2
      return true
    }
    this.#bulk = { parts: isKept ? [] : undefined, missing: length + 2, length }
    return this.#continueBulk(this.#bulk)
  }

  /** Charges the next argument. Returns false if it must be skipped, because it is too large or memory is short. */
  #admitArgument(length: number): boolean {
    const request = this.#request!
    if (request.lacksMemory) return false
    const { argumentBytes, bytes } = this.#limits()
    const isTooMuch = this.#bytes + length > bytes || this.#budget.taken + length > this.#budget.max
    const isKept = length <= argumentBytes && !isTooMuch
    if (!isKept) request.tooLarge ??= length
    else {
      const { heap, external } = argumentFootprint(length)
      const unreserved = this.#unreserved
      unreserved.heap += heap
      unreserved.external += external
      if (
        unreserved.heap + unreserved.external > SMALL_REQUEST_BYTES &&
        !this.#tryReserveArgumentMemory()
      )
        return false
    }
    const taken = ARGUMENT_BYTES + (isKept ? length : 0)
    this.#bytes += taken
    this.#budget.taken += taken
    return isKept
  }

  /** Reserves memory for the arguments so far. If there is none, it drops them and returns false. */
  #tryReserveArgumentMemory(): boolean {
    const unreserved = this.#unreserved
    const fits = this.#memory?.grow(unreserved) !== false
    unreserved.heap = unreserved.external = 0
    if (fits) return true
    const request = this.#request!
    request.lacksMemory = true
    request.args = request.args.slice(0, 1)
    if (this.#bulk !== undefined) this.#bulk.parts = undefined
    this.release()
    return false
  }

  #continueBulk(bulk: Bulk): boolean {
    const part = this.#chunk.subarray(this.#at, this.#at + bulk.missing)
    this.#at += part.length
    bulk.missing -= part.length
    bulk.parts?.push(part)
    if (bulk.missing > 0) return false
    this.#bulk = undefined
    if (bulk.parts !== undefined) this.#keepArgument(Buffer.concat(bulk.parts, bulk.length))
    // The next word must not be taken for the name of the command.
    else if (this.#request!.args.length === 0) this.#keepArgument(NOTHING)
    else this.#argumentsLeft--
    return true
  }

  #keepArgument(argument: Buffer): void {
    this.#request!.args.push(argument)
    this.#argumentsLeft--
  }

  /** The number in a line, after its first character; NaN if there is none. Undefined while the line is incomplete. */
  #readNumber(tooLong: string): number | undefined {
    const chunk = this.#chunk
    let at = this.#at + 1
    const isNegative = chunk[at] === MINUS
    if (isNegative) at++
    const start = at
    let number = 0
    for (; at < chunk.length && chunk[at] !== CR; at++) {
      const digit = chunk[at]! - 0x30
      number = digit >= 0 && digit <= 9 ? number * 10 + digit : NaN
      if (at - this.#at > LINE_BYTES_MAX) throw new ProtocolFault(tooLong)
    }
    if (at + 1 >= chunk.length) return undefined
    const isEmpty = at === start
    this.#at = at + 2
    if (isEmpty || chunk[at + 1] !== LF) return NaN
    return isNegative ? -number : number
  }

  #readInline(): Buffer[] | undefined {
    const end = this.#chunk.indexOf(LF, this.#at)
    if ((end === -1 ? this.#chunk.length : end) - this.#at > LINE_BYTES_MAX) {
      throw new ProtocolFault('too big inline request')
    }
    if (end === -1) return undefined
    const line = this.#chunk.toString('latin1', this.#at, end)
    this.#at = end + 1
    const args = splitInline(line)
    if (args === undefined) throw new ProtocolFault('unbalanced quotes in request')
    return args.map((arg) => Buffer.from(arg, 'latin1'))
  }
}
