/** Writes to one map, and knows what each key may hold afterwards. */
import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import { crc32 } from 'node:zlib'
import type { ControlClient } from '../../../../src/control/client/client.ts'
import { HearsayError } from '../../../../src/errors.ts'
import type { Seeded } from '../../../harness/seeded.ts'

const ABSENT = -1
const REQUEST_KEYS = 2_000

export interface Shape {
  valueBytes: number
  /** Three quarters of each value are zeros. */
  compresses?: boolean
  ttlMs?: number
}

export class Account {
  readonly #client: ControlClient
  readonly #prefix: string
  readonly #noise: ReturnType<typeof createCipheriv>
  /** The checksums that a key may have: that of its latest acknowledged write, and those of later ones in doubt. */
  readonly #possible = new Map<string, number[]>()
  /** The keys whose latest acknowledged write is a put without a TTL. */
  readonly shapes = new Map<string, Shape>()
  /** The writes of one request are pipelined, so the daemon can put them into large commits. */
  requestBytes = 2 * 1024 * 1024
  #count = 0

  constructor(client: ControlClient, prefix: string, random: Seeded) {
    this.#client = client
    this.#prefix = prefix
    this.#noise = createCipheriv('aes-128-ctr', random.bytes(16), random.bytes(16))
  }

  get valueBytes(): number {
    return [...this.shapes.values()].reduce((sum, { valueBytes }) => sum + valueBytes, 0)
  }

  /** Adds keys until their values have `bytes`, or one is refused. Returns the refusals. */
  load(bytes: number, shape: Shape): Promise<HearsayError[]> {
    const length = Math.ceil(bytes / shape.valueBytes)
    const keys = Array.from({ length }, () => `${this.#prefix}${this.#count++}`)
    return this.#write(keys.map((key) => [key, shape]))
  }

  overwrite(keys: readonly string[]): Promise<HearsayError[]> {
    return this.#write(keys.map((key) => [key, this.shapes.get(key)]))
  }

  delete(keys: readonly string[]): Promise<HearsayError[]> {
    return this.#write(keys.map((key) => [key, undefined]))
  }

  /** It ends with the first request that has a refusal. */
  async #write(writes: [string, Shape | undefined][]): Promise<HearsayError[]> {
    const refusals: HearsayError[] = []
    while (writes.length > 0 && refusals.length === 0) {
      let [count, bytes] = [0, 0]
      while (count < Math.min(writes.length, REQUEST_KEYS) && bytes < this.requestBytes)
        bytes += writes[count++]![1]?.valueBytes ?? 0
      await this.#request(writes.splice(0, count), refusals)
    }
    return refusals
  }

  async #request(writes: [string, Shape | undefined][], refusals: HearsayError[]): Promise<void> {
    const outcomes: number[][] = []
    const operations = writes.map(([name, shape]) => {
      const key = Buffer.from(name)
      const value = shape && this.#value(shape)
      const sums = value === undefined ? [ABSENT] : [crc32(value)]
      if (shape?.ttlMs !== undefined) sums.push(ABSENT)
      outcomes.push(sums)
      this.#possible.set(name, [...(this.#possible.get(name) ?? [ABSENT]), ...sums])
      if (value === undefined) return { op: 'delete' as const, key }
      return { op: 'put' as const, key, value, ...(shape?.ttlMs && { ttlMs: shape.ttlMs }) }
    })
    let at = 0
    try {
      for await (const answer of this.#client.writeEach(operations)) {
        const [[name, shape], sums] = [writes[at]!, outcomes[at++]!]
        if ('error' in answer) {
          refusals.push(answer.error)
          continue
        }
        this.#possible.set(name, sums)
        if (shape === undefined || shape.ttlMs !== undefined) this.shapes.delete(name)
        else this.shapes.set(name, shape)
      }
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      refusals.push(error)
    }
  }

  #value({ valueBytes, compresses }: Shape): Buffer {
    const value = this.#noise.update(Buffer.alloc(valueBytes))
    return compresses === true ? value.fill(0, valueBytes >> 2) : value
  }

  /** Like `check`, for a daemon to which the writes are still on their way. */
  async hasArrived(client = this.#client): Promise<boolean> {
    try {
      await this.check(client)
      return true
    } catch (error) {
      if (error instanceof assert.AssertionError) return false
      throw error
    }
  }

  /** Throws if an acknowledged write is lost. What it reads ends the doubt about other writes. */
  async check(client = this.#client): Promise<void> {
    const found = new Map<string, number>()
    for await (const { key, value } of await client.list({
      prefix: Buffer.from(this.#prefix),
      values: true,
    }))
      found.set(Buffer.from(key).toString(), crc32(value!))
    for (const key of found.keys()) assert.ok(this.#possible.has(key), `${key} has come back`)
    for (const [key, sums] of this.#possible) {
      const sum = found.get(key) ?? ABSENT
      assert.ok(sums.includes(sum), `${key} has ${sum}, and not one of ${sums.join(', ')}`)
      if (sum !== ABSENT) continue
      this.#possible.delete(key)
      this.shapes.delete(key)
    }
  }
}
