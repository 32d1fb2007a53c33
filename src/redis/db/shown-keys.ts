/** Walks through the keys of a database in steps, so that other clients get their turn. */
import { prefixOf } from './databases.ts'
import type { IndexedView } from './read-view.ts'
import { isThere } from './values.ts'

/** Keys that one step of a long command reads. */
const STEP_KEYS = 1000

/**
 * Visible keys of a database that begin with `start`; `undefined` at the end of each step. The next step searches again,
 * because writes in the meantime may have moved everything.
 */
export function* shownKeys(
  view: IndexedView,
  database: number,
  start = '',
): Generator<string | undefined, void> {
  const first = prefixOf(database) + start
  for (let from: string | undefined = first; from !== undefined;) {
    let left = STEP_KEYS
    let last: string | undefined
    for (const key of view.keysFrom(database, from)) {
      if (!key.startsWith(first)) return
      if (isThere(view, key)) yield key
      last = key
      if (--left === 0) break
    }
    if (left > 0 || last === undefined) return
    from = `${last}\0`
    yield undefined
  }
}
