/** What a replica counts without reading must be what a reader finds. */
import { PART_TAGS } from '../../../src/api/data-types.ts'
import { userKeyOf } from '../../../src/core/data-types/keys/subkeys.ts'
import {
  countKeysFromIndexes,
  visibleElements,
  visibleKeyType,
  countVisibleElements,
  createCommittedView,
} from '../../../src/core/data-types/index.ts'
import type { Replica } from '../../../src/core/map/replica.ts'
import { CheckFailure } from '../../harness/checks/check-failure.ts'

/** `keys`: all that were ever written. */
export function checkCounts(replica: Replica, keys: Iterable<string>, wall: number): void {
  const view = createCommittedView(replica)
  const same = (what: string, counted: number, found: number): void => {
    if (counted !== found) throw new CheckFailure('counts', `${what}: ${counted}, not ${found}`)
  }
  const visible = [...keys].filter((key) => visibleKeyType(view, key, wall) !== undefined)
  same('DBSIZE', replica.keyCounts.visible(0, wall), visible.length)
  for (const from of ['', ...visible.slice(0, 2)]) {
    const { length } = visible.filter((key) => key >= from)
    const counted = countKeysFromIndexes(replica, { prefix: '', from, before: '\u0100' }, wall)
    same(`the keys from ${from}`, counted ?? length, length)
  }
  for (const key of visible) {
    for (const tag of PART_TAGS) {
      const { length } = [...visibleElements(view, key, tag, wall)]
      same(`the size of ${key}`, countVisibleElements(replica, key, tag, wall), length)
    }
  }
}

/** The keys of which a replica holds an item, visible or not. */
export function keysIn(replica: Replica): string[] {
  return [...new Set(Array.from(replica.fromKey(''), ({ key }) => userKeyOf(key)))]
}
