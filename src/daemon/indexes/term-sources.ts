/** The terms of a key. They depend only on its stored items, because no commit marks a key when the clock hides or uncovers a value. */
import type { IndexDefinition } from '../../api/indexes.ts'
import { encodeSubkey, mayHaveSiblings, possibleValues } from '../../core/data-types/index.ts'
import { toBinaryString } from '../../core/dots/bytes.ts'
import type { Replica } from '../../core/map/replica.ts'
import { valueBytesOf } from '../../util/deferred-value.ts'
import { ANY } from './term-index.ts'
import type { TermSource } from './term-index.ts'

/** A larger value is left to the filter, which can pause within it, and reserves the memory to parse it. */
const VALUE_BYTES_MAX = 64 * 1024
/** So are more terms than an array of 1,000 timestamps has. */
const TERMS_MAX = 2048
/** To parse so much takes about as long as the rest of the work on a key. */
const EFFORT_BYTES = 512

export function valueSource(replica: Replica, definition: IndexDefinition): TermSource {
  const field = toBinaryString(definition.field)
  return {
    reads: (subkey) => subkey.tag === 'f' && subkey.field === field,
    termsOf(key, effort) {
      const ofField = replica.subkeyCounts.of(key) && encodeSubkey(key, 'f', field)
      const terms = new Set<string>()
      for (const name of [definition.readsStrings ? key : undefined, ofField]) {
        const reads = name === undefined ? [] : possibleValues(replica, name)
        if (reads === undefined) return [ANY]
        for (const one of reads.flat()) {
          if (name === key && one.kind !== 'register') continue
          if (valueBytesOf(one) > VALUE_BYTES_MAX) return [ANY]
          effort.left -= valueBytesOf(one) / EFFORT_BYTES
          for (const term of definition.termsOf(one.value, name !== key)) terms.add(term)
        }
      }
      return terms.size > TERMS_MAX ? [ANY] : [...terms]
    },
  }
}

export function siblingSource(replica: Replica): TermSource {
  return { reads: () => true, termsOf: (key) => (mayHaveSiblings(replica, key) ? [ANY] : []) }
}
