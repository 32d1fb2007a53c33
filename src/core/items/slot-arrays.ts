/** The arrays of tree nodes. Their owner keeps the number of used slots. */

/** Slot arrays grow in steps of this size. V8's default growth by half would waste memory. */
const SLOTS_STEP = 8

/**
 * Inserts `entry` at `at` into an array with `length` used slots. Returns the array, or a grown
 * copy.
 */
export function insertEntry<E>(array: E[], length: number, at: number, entry: E): E[] {
  let grown = array
  if (length === array.length) {
    grown = new Array<E>(length + SLOTS_STEP)
    for (let i = 0; i < at; i++) grown[i] = array[i]!
  }
  for (let i = length; i > at; i--) grown[i] = array[i - 1]!
  grown[at] = entry
  return grown
}

/**
 * Removes the entry at `at` from an array with `length` used slots. Returns the array, or a shrunk
 * copy.
 */
export function removeEntry<E>(array: E[], length: number, at: number): E[] {
  for (let i = at + 1; i < length; i++) array[i - 1] = array[i]!
  // Clear the unused slot, so that its item can be garbage-collected.
  array[length - 1] = undefined as E
  return array.length - length < 2 * SLOTS_STEP ? array : array.slice(0, length)
}
