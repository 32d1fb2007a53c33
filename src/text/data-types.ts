/** Human-readable names of the data types. */
import { COLLECTIONS } from '../api/data-types.ts'
import type { Collection } from '../api/data-types.ts'
import { formatCount } from './quantities.ts'

/** "hash, 3 fields" */
export function collectionSummary(kind: Collection, size: number): string {
  const { label, part } = COLLECTIONS[kind]
  return `${label}, ${formatCount(size, part)}`
}

export function capitalise(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1)
}

/** The digits of a counter, in groups of three. None is lost, as it would be in a double. */
export function formatCounter(digits: string): string {
  return digits.replace(/^-?\d+/, (whole) => whole.replaceAll(/\B(?=(?:\d{3})+$)/g, ','))
}
