/**
 * The keys that Redis commands leave behind. They are collected before the first one is returned, because a later command
 * may change or delete what an earlier one wrote.
 *
 * Only strings, hashes and sets can be imported. Other keys are remembered by what they are, so that they can be counted.
 */
import { KEY_BYTES_MAX } from '../../control/limits.ts'
import { remaking } from '../../control/remade.ts'
import { cellName } from '../../core/kinds/cells.ts'
import { DATABASE_COUNT } from '../../core/kinds/databases.ts'
import { bytesOfLatin1 } from '../../latin1.ts'
import { Failure } from '../../redis/reply.ts'
import type { SetOptions } from '../../redis/strings.ts'
import { WRONG_TYPE } from '../../redis/values.ts'
import type { FileKey, LeftOut } from './file-key.ts'

export type Hash = Map<string, Uint8Array>
export type Members = Set<string>

/** A key that cannot be imported, in the words of `LeftOut`. */
export class Foreign {
  readonly one: string
  readonly why: string

  constructor(one: string, why = '') {
    this.one = one
    this.why = why
  }
}

interface Held {
  value: Uint8Array | Hash | Members | Foreign
  /** Wall-clock milliseconds; 0 for never. */
  until: number
  /** Of the last command that wrote it. */
  line: number
}

export class RedisData {
  readonly #keys = new Map<string, Held>()
  readonly leftOut: LeftOut
  readonly #wall = Date.now()
  /** Of the command that is run. */
  line = 0
  database = 0

  constructor(leftOut: LeftOut) {
    this.leftOut = leftOut
  }

  /** Counts a command for another one as left out. */
  hasDatabase(database: number): boolean {
    if (database >= 0 && database < DATABASE_COUNT) return true
    const why = ` for database ${database}, because there are only ${DATABASE_COUNT}`
    this.leftOut.add('command', why)
    return false
  }

  /** A key stays what it was at first. */
  putForeign(key: string, value: Foreign): void {
    const old = this.find(key)
    this.put(key, old?.value instanceof Foreign ? old.value : value, old?.until)
  }

  /**
   * Finds an expired key, too, as Redis does while it loads its file. The key was alive when the next command ran, which may
   * have renewed it. Where a key did expire, Redis has written a DEL.
   */
  find(key: string): Held | undefined {
    return this.#keys.get(key)
  }

  /** What is written last comes last, so that an import can go on from a line. */
  put(key: string, value: Held['value'], until = 0): void {
    this.#keys.delete(key)
    this.#keys.set(key, { value, until, line: this.line })
  }

  delete(key: string): void {
    this.#keys.delete(key)
  }

  clear(isGone: (key: string) => boolean): void {
    for (const key of this.#keys.keys()) if (isGone(key)) this.#keys.delete(key)
  }

  /** Does nothing to a key that cannot be imported. */
  change<T extends Held['value']>(
    key: string,
    kind: new () => T,
    change: (value: T) => void,
  ): void {
    const held = this.find(key)
    if (held?.value instanceof Foreign) return
    const value = held?.value ?? new kind()
    if (!(value instanceof kind)) throw new Failure(WRONG_TYPE)
    change(value)
    const isEmpty = !(value instanceof Uint8Array) && 'size' in value && value.size === 0
    if (isEmpty) this.delete(key)
    else this.put(key, value, held?.until)
  }

  /** Replaces a string by what is made of it. */
  changeString(key: string, next: (old: Uint8Array) => Uint8Array): void {
    let value: Uint8Array | undefined
    this.change(key, Uint8Array, (old) => (value = next(old)))
    if (value !== undefined) this.put(key, value, this.find(key)?.until)
  }

  set(key: string, value: Uint8Array, { end, keepsEnd, needs }: SetOptions = {}): void {
    const old = this.find(key)
    if (needs !== undefined && (old !== undefined) !== (needs === 'key')) return
    this.put(key, value, end?.(this.#wall) ?? (keepsEnd === true ? old?.until : 0))
  }

  /** False if the key is missing, or keeps its expiry. */
  end(key: string, endFor: (before: number, wall: number) => number | undefined): boolean {
    const held = this.find(key)
    const until = held && endFor(held.until, this.#wall)
    if (held === undefined || until === undefined) return false
    this.put(key, held.value, until)
    return true
  }

  *keys(): Generator<FileKey> {
    for (const [name, { value, until, line }] of this.#keys) {
      const life = until === 0 ? {} : { expiresAt: until }
      if (value instanceof Foreign) this.leftOut.add(value.one, value.why)
      else if (name === '') this.leftOut.add('key', ' without a name')
      else if (name.length > KEY_BYTES_MAX) this.leftOut.add('key', TOO_LONG)
      else {
        const key = bytesOfLatin1(name)
        const kind = value instanceof Map ? 'hash' : 'set'
        if (value instanceof Uint8Array)
          yield { line, key: { key, siblings: [{ value, ...life }] } }
        else {
          const parts = this.#partsOf(name, value)
          const nothing = new Uint8Array(0)
          const whole = { kind, value: nothing, ...life, ...parts, continued: false } as const
          const operations = remaking(key, whole)
          if (operations === undefined) continue
          yield { line, key: { key, siblings: [{ value: nothing, ...life }], operations } }
        }
      }
    }
  }

  #partsOf(key: string, value: Hash | Members) {
    const letter = value instanceof Map ? 'f' : 'm'
    const fits = (name: string): boolean => {
      const isShort = cellName(key, letter, name).length <= KEY_BYTES_MAX
      if (!isShort) this.leftOut.add(letter === 'f' ? 'field' : 'member', TOO_LONG)
      return isShort
    }
    if (value instanceof Set) return { members: Array.from(value).filter(fits).map(bytesOfLatin1) }
    const fields = Array.from(value, ([field, one]) => ({ field, value: one }))
    return {
      fields: fields
        .filter(({ field }) => fits(field))
        .map((one) => ({ ...one, field: bytesOfLatin1(one.field) })),
    }
  }
}

const TOO_LONG = ` with a name of more than ${KEY_BYTES_MAX} bytes`
