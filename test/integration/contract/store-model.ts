/** The contents of a store, as its tests describe them: text where possible, and a plain map to compare with. */
import assert from 'node:assert/strict'
import { HearsayError } from '../../../src/errors.ts'
import type { ErrorCode } from '../../../src/errors.ts'
import type { Store, StoreBatch } from '../../../src/store/store.ts'

export function bytes(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text))
}

export function textKey(text: string): Uint8Array {
  return bytes(text)
}

export function put(...records: [string, string][]): StoreBatch {
  return {
    puts: records.map(([key, value]) => ({ key: textKey(key), value: bytes(value) })),
    deletes: [],
  }
}

export async function contentOf(
  store: Store,
  damaged: (what: string) => void = undamaged,
): Promise<[string, string][]> {
  const content: [string, string][] = []
  for await (const slice of store.load(damaged)) {
    for (const { key, value } of slice) {
      content.push([Buffer.from(key).toString(), Buffer.from(value).toString()])
    }
  }
  return content
}

/**
 * What can still be read from a damaged store, and the faults that it reports. If opening it shows the damage, it must
 * refuse commits.
 */
export async function salvageOf(
  store: Store,
): Promise<{ content: [string, string][]; damage: string }> {
  const damage: string[] = []
  const content = await contentOf(store, (what) => damage.push(what))
  const commit = store.commit(put(['x', 'y']), { sync: true })
  await assert.rejects(commit, isCode('STORE_FAILED'))
  return { content, damage: damage.join('; ') }
}

/** For `assert.rejects`: the error is one of ours, has this code, and its message contains every one of `words`. */
export function isCode(code: ErrorCode, ...words: string[]): (error: unknown) => true {
  return (error) => {
    assert.ok(error instanceof HearsayError, `not a HearsayError: ${String(error)}`)
    assert.equal(error.code, code, error.message)
    for (const word of words) {
      assert.ok(error.message.includes(word), `"${error.message}" does not say "${word}"`)
    }
    return true
  }
}

/** The model: what a store must contain after some batches. */
export class Model {
  readonly #records = new Map<string, string>()

  apply({ puts, deletes }: StoreBatch): void {
    for (const key of deletes) this.#records.delete(Buffer.from(key).toString('hex'))
    for (const { key, value } of puts) {
      this.#records.set(Buffer.from(key).toString('hex'), Buffer.from(value).toString('hex'))
    }
  }

  /** The keys, in hexadecimal, of records that differ in the store, are missing, or should not be there. */
  async differences(store: Store): Promise<string[]> {
    const left = new Map(this.#records)
    const differing: string[] = []
    for await (const slice of store.load(undamaged)) {
      for (const record of slice) {
        const key = Buffer.from(record.key).toString('hex')
        if (left.get(key) !== Buffer.from(record.value).toString('hex')) differing.push(key)
        left.delete(key)
      }
    }
    return [...differing, ...left.keys()]
  }
}

/** For loading a store that is complete. */
export function undamaged(what: string): void {
  assert.fail(`the store is damaged: ${what}`)
}
