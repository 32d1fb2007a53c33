/** Counters and collections, as a running daemon offers them. docs/data-types.md says how they merge. */
/** One change of a counter or a collection, or of the TTL of any key. Each creates its key if it is absent, where that makes sense. */
export type KindMutation =
  /** Adds to a counter, or to a string or field that is an integer. `by`: 1 if absent. */
  | { op: 'incr'; key: Uint8Array; by?: bigint }
  | { op: 'hincr'; key: Uint8Array; field: Uint8Array; by?: bigint }
  | {
      op: 'hset'
      key: Uint8Array
      field: Uint8Array
      value: Uint8Array
      /** The values that the field has stay, as concurrent ones. */
      beside?: boolean
      /** With `beside`: `limits.siblings` does not apply. */
      anySiblings?: boolean
    }
  | { op: 'hdel'; key: Uint8Array; field: Uint8Array }
  | { op: 'sadd'; key: Uint8Array; member: Uint8Array }
  | { op: 'srem'; key: Uint8Array; member: Uint8Array }
  /** Adds a number in decimal or scientific notation. The sum is exact. */
  | { op: 'incrfloat'; key: Uint8Array; by: string }
  | { op: 'hincrfloat'; key: Uint8Array; field: Uint8Array; by: string }
  /** `greater`, `less`: only if the score is greater, or less, than the one that the member has, also of concurrent ones. */
  | {
      op: 'zadd'
      key: Uint8Array
      member: Uint8Array
      score: number
      greater?: boolean
      less?: boolean
    }
  | { op: 'zincr'; key: Uint8Array; member: Uint8Array; by?: number }
  | { op: 'zrem'; key: Uint8Array; member: Uint8Array }
  | { op: 'lpush'; key: Uint8Array; value: Uint8Array }
  | { op: 'rpush'; key: Uint8Array; value: Uint8Array }
  /** Two daemons can pop the same element. */
  | { op: 'lpop'; key: Uint8Array }
  | { op: 'rpop'; key: Uint8Array }
  /** Keeps the elements from index `start` to index `stop`. Negative ones count from the end. */
  | { op: 'ltrim'; key: Uint8Array; start: number; stop: number }
  /** Removes the first `count` elements with this value; the last ones if it is negative, all if it is 0 or absent. */
  | { op: 'lrem'; key: Uint8Array; value: Uint8Array; count?: number }
  /** Absolute expiry of the whole key, wall-clock milliseconds. */
  | { op: 'expire'; key: Uint8Array; expiresAt: number }
  /** Removes the TTL of the whole key. */
  | { op: 'persist'; key: Uint8Array }

/** What the changes above answer beside what every write does. */
export interface KindWritten {
  /**
   * After an increment: the sum as this daemon knows it, in decimal digits, because it may have 64 bits. After `zadd`: the score.
   * After a pop: the element, if it is UTF-8.
   */
  value?: string
  /** After a pop: an element that is not. */
  valueBase64?: string
  /** After `hset`, `sadd` and `zadd`: whether the field or member was not there before. */
  added?: boolean
  /** After a push: the length of the list. */
  size?: number
  /** After `ltrim` and `lrem`: how many elements were removed. */
  count?: number
}
