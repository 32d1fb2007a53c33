/** Counters, hashes and sets, as a running daemon offers them. docs/data-types.md says how they merge. */
/** One change of a counter, a hash or a set, or of the life of any key. Each creates its key if it is absent, where that makes sense. */
export type KindMutation =
  /** Adds to a counter, or to a string or field that is a whole number. `by`: 1 if absent. */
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
  /** Absolute expiry of the whole key, wall-clock milliseconds. */
  | { op: 'expire'; key: Uint8Array; expiresAt: number }
  /** Ends the expiry of the whole key. */
  | { op: 'persist'; key: Uint8Array }

/** What the changes above answer beside what every write does. */
export interface KindWritten {
  /** After `incr` and `hincr`: the sum as this daemon knows it, in decimal digits, because it may have 64 bits. */
  value?: string
  /** After `hset` and `sadd`: whether the field or member was not there before. */
  added?: boolean
}
