/** The client's side of the collections. */
import { parseScoreText, formatScore } from '../../api/data-types.ts'
import type { CollectionType, PartsName } from '../../api/data-types.ts'
import type { Completeness, PartView, RangeOptions, SiblingView } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { Found, Stream } from './requests.ts'
import {
  parseFieldJson,
  parseFieldSiblings,
  parseSetMemberJson,
} from '../format/collection-json.ts'
import type { Field } from '../format/collection-json.ts'
import type { JsonObject } from '../format/json.ts'

export type Query = Record<string, Uint8Array | boolean | number | string | undefined>

/** The requests that `ControlClient` provides. */
export interface KeyReader {
  get(key: Uint8Array, query: Query, method?: 'GET' | 'HEAD'): Promise<Found>
  stream<T>(key: Uint8Array, query: Query, decode: (object: JsonObject) => T): Promise<Stream<T>>
}

/** The type, size and expiry of a key, without its value. */
export type KeyMetadata =
  | { found: false; completeness: Completeness; message: string }
  | {
      found: true
      completeness: Completeness
      kind: SiblingView['kind']
      /** The number of elements of a collection. */
      size?: number
      expiresAt?: number
    }

export type ScoreAndRank =
  | Extract<Found, { found: false }>
  | { found: true; completeness: Completeness; score: number; rank: number }

/** Reads collections. Streams throw NOT_FOUND if the key is absent, and all methods WRONG_KIND if it has another type. */
export class CollectionsClient {
  readonly #keys: KeyReader

  constructor(keys: KeyReader) {
    this.#keys = keys
  }

  async about(key: Uint8Array): Promise<KeyMetadata> {
    try {
      return await this.#keys.get(key, {}, 'HEAD')
    } catch (error) {
      if (!(error instanceof HearsayError) || error.code !== 'DAEMON_FAILED') throw error
      // The answer to HEAD has no body, so a refusal has no reason. With `all` a collection is answered without its elements.
      return this.#keys.get(key, { all: true })
    }
  }

  /** The elements of any collection, as JSON objects. `all`: even if a value of another type hides them. */
  lines(
    key: Uint8Array,
    { parts }: CollectionType,
    query: RangeOptions & { all?: boolean } = {},
  ): Promise<Stream<JsonObject>> {
    const { cursor: last, ...range } = query
    const cursor = last && Buffer.concat([Buffer.from(`${formatScore(last.score)}:`), last.member])
    return this.#keys.stream(key, { parts, ...range, cursor }, (object) => object)
  }

  /** One field of a hash. */
  field(hashKey: Uint8Array, field: Uint8Array): Promise<Found> {
    return this.#keys.get(hashKey, { field })
  }

  /** Every field of a hash with the value that is shown, in byte order. */
  fields(hashKey: Uint8Array): Promise<Stream<Field>> {
    return this.#streamElements(hashKey, 'fields', parseFieldJson)
  }

  /** Every field with all its concurrent values, also where a value of another type is shown. */
  fieldsWithAll(hashKey: Uint8Array): Promise<Stream<PartView>> {
    return this.#keys.stream(hashKey, { parts: 'fields', all: true }, parseFieldSiblings)
  }

  /** Every member of a set, in byte order. */
  members(setKey: Uint8Array): Promise<Stream<Uint8Array>> {
    return this.#streamElements(setKey, 'members', parseSetMemberJson)
  }

  /** Whether a set has a member. */
  async has(
    setKey: Uint8Array,
    member: Uint8Array,
  ): Promise<{ isMember: boolean; completeness: Completeness }> {
    const { found, completeness } = await this.#keys.get(setKey, { member })
    return { isMember: found, completeness }
  }

  /** The score and the rank of a member of a sorted set. Rank 0 has the least score. */
  async score(sortedSetKey: Uint8Array, member: Uint8Array): Promise<ScoreAndRank> {
    const found = await this.#keys.get(sortedSetKey, { member, parts: 'scores' })
    if (!found.found) return found
    const score = parseScoreText(Buffer.from(found.value).toString())!
    return { found: true, completeness: found.completeness, score, rank: found.rank! }
  }

  #streamElements<T>(key: Uint8Array, elementType: PartsName, decode: (object: JsonObject) => T) {
    return this.#keys.stream(key, { parts: elementType }, decode)
  }
}
