/**
 * The records of a map, encoded from memory, for a backup while its store has failed or is damaged.
 * Memory has every acknowledged write, and nothing of a failed commit.
 *
 * Memory has no snapshots, so commits wait until the last record is read.
 */
import type { EngineOptions } from '../../core/contract/settings.ts'
import { ITEM_RECORD } from '../../core/map/records/record-layout.ts'
import { encodeReplica } from '../../core/map/records/records.ts'
import { HearsayError } from '../../errors.ts'
import type { Store, StoreBatch, StoreRecord } from '../../store/store.ts'
import type { CoreDriver } from './core-driver.ts'

/** A reader that takes no record for this long loses its backup, so that commits go on. */
const IDLE_MS_MAX = 30_000

export function memoryAsStore(
  driver: Pick<CoreDriver, 'pauseCommits' | 'map' | 'view'>,
  { map, hash }: Pick<EngineOptions, 'map' | 'hash'>,
): Pick<Store, 'load'> {
  return {
    async *load() {
      const resume = await driver.pauseCommits()
      let isPaused = true
      const idle = setTimeout(() => {
        isPaused = false
        resume()
      }, IDLE_MS_MAX)
      try {
        for (const records of inKeyOrder(encodeReplica(driver.map, driver.view.meta, map, hash))) {
          yield records
          if (!isPaused) {
            const message = 'the backup was ended, because writes waited for it and it was not read'
            throw new HearsayError('STORE_FAILED', message)
          }
          idle.refresh()
        }
      } finally {
        clearTimeout(idle)
        resume()
      }
    },
  }
}

/** `encodeReplica` yields the items in the order of their keys, and before them all records with lower keys. */
function* inKeyOrder(batches: Iterable<StoreBatch>): Generator<StoreRecord[]> {
  let others: StoreRecord[] = []
  const sorted = (): StoreRecord[] => others.sort((a, b) => Buffer.compare(a.key, b.key))
  for (const { puts } of batches) {
    const items: StoreRecord[] = []
    for (const record of puts) (record.key[0] === ITEM_RECORD ? items : others).push(record)
    if (items.length === 0) continue
    const lower = sorted().filter(({ key }) => key[0]! < ITEM_RECORD)
    others = others.slice(lower.length)
    yield [...lower, ...items]
  }
  yield sorted()
}
