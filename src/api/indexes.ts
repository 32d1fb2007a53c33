/**
 * What a filter asks of the indexes of a map. A *term* is a binary string that stands for a value, and sorts as it does. The
 * filter defines the terms, so an index knows nothing of JSON, numbers or times.
 */

/** The binary strings from `from` up to, but without, `before`. */
export interface Interval {
  from: string
  before: string
}

export function intersect(a: Interval, b: Interval): Interval {
  return {
    from: a.from > b.from ? a.from : b.from,
    before: a.before < b.before ? a.before : b.before,
  }
}

/** How the values at one path become terms. An index keeps this object. */
export interface IndexDefinition {
  /** Definitions with the same name give the same terms. */
  name: string
  /** The field that is read of a hash. */
  field: Uint8Array
  /** Whether strings are read, too. */
  readsStrings: boolean
  /** No term is empty. */
  termsOf(value: Uint8Array, isField: boolean): string[]
}

/** A key can meet the filter only if it has a term in one of these intervals. */
export interface Lookup {
  index: IndexDefinition
  terms: Interval[]
}

/** All steps of one listing get the same object. */
export interface IndexQuery {
  lookups: Lookup[]
  /** Only keys with siblings can meet the filter. */
  siblings: boolean
}
