/**
 * Tells which values of a backup the fleet has removed, before it is restored. It reads the backup side by side with a new
 * snapshot of the daemon, both in the order of dots. If the daemon has seen the dot of a value and does not have the value,
 * the value was removed.
 */
import type { ControlClient } from '../../control/client/client.ts'
import { fromBinaryString } from '../../core/dots/bytes.ts'
import * as intervals from '../../core/dots/intervals.ts'
import type { Intervals } from '../../core/dots/intervals.ts'
import { isExpiryRecordSubkey, userKeyOf } from '../../core/data-types/keys/subkeys.ts'
import { isTombstone } from '../../core/data-types/counter/item-state.ts'
import { compareDots } from '../../core/map/item.ts'
import type { Item } from '../../core/map/item.ts'
import { decodeRecordContent } from '../../core/map/records/record-layout.ts'
import { HearsayError } from '../../errors.ts'
import type { BackedUpMap, Backup } from '../../store/backup-dir.ts'
import type { StoreRecord } from '../../store/store.ts'
import { formatKey } from '../options/bytes.ts'
import { KeyComparison } from './key-comparison.ts'
import { loadItems, snapshotRecords } from './load-items.ts'
import { withBackup } from './with-backup.ts'

/** What would happen to the values of a backup if it was restored into the fleet. */
export interface RestoreDryRunReport {
  items: number
  held: number
  replaced: number
  /** Keys, as text. Not those that have expired in the backup, nor those that have its content again. */
  deleted: string[]
  /** The daemon that was asked has never seen these. */
  unknown: number
  /** Values of the map that are not in the backup. */
  newer: number
}

export function dryRunRestore(
  client: ControlClient,
  map: BackedUpMap,
): Promise<RestoreDryRunReport> {
  return withBackup(map, async (backup) => {
    const { cluster } = await client.id()
    requireSameFleet(backup, cluster.id)
    const { counts: report, removed, keysNow } = await compareWithBackup(client, backup)
    const keys = new Set(removed.map(userKeyOf))
    const old = await loadItems(
      backup.records(),
      (item) => keys.has(userKeyOf(item.key)),
      backup.scratch,
    )
    const comparison = await KeyComparison.load(client, old, keys, backup.scratch)
    const listed = new Set<string>()
    for (const name of removed) {
      const key = userKeyOf(name)
      const loss = comparison.lossOf(key)
      const isRestarted = loss === 'count' && !comparison.isSameIncarnation(key)
      // The elements of a revived list have new internal keys.
      if (keysNow.has(name) ? !isRestarted : loss === 'none') report.replaced++
      else if (loss !== 'expired' && (key === name || !listed.has(key))) {
        // Once for all the fields of a hash or the members of a set.
        listed.add(key)
        report.deleted.push(formatKey(fromBinaryString(key), 'text'))
      }
    }
    return report
  })
}

interface DotComparison {
  /** Without `replaced` and `deleted`. */
  counts: RestoreDryRunReport
  /** The internal key of each value that the fleet has removed. */
  removed: string[]
  /** The internal keys of the map. */
  keysNow: Set<string>
}

/** Compares a backup of the daemon's own fleet with a new snapshot. */
export async function compareWithBackup(
  client: ControlClient,
  backup: Backup,
): Promise<DotComparison> {
  const ours = new StoreItemReader(backup.records())
  const theirs = new StoreItemReader(snapshotRecords(client))
  const found: RestoreDryRunReport = {
    items: 0,
    held: 0,
    replaced: 0,
    deleted: [],
    unknown: 0,
    newer: 0,
  }
  const removed: string[] = []
  const keysNow = new Set<string>()
  let [mine, other] = [await ours.next(), await theirs.next()]
  while (mine !== undefined || other !== undefined) {
    const order = mine === undefined ? 1 : other === undefined ? -1 : compareDots(mine, other)
    if (order >= 0 && other !== undefined) keysNow.add(other.key)
    if (order <= 0 && mine !== undefined) {
      found.items++
      if (order === 0) found.held++
      else if (theirs.hasSeen(mine)) removed.push(mine.key)
      else found.unknown++
    } else found.newer++
    if (order <= 0) mine = await ours.next()
    if (order >= 0) other = await theirs.next()
  }
  return { counts: found, removed, keysNow }
}

/** The items of a store in the order of their dots, and its context, which comes before all of them. */
class StoreItemReader {
  readonly #records: AsyncIterator<StoreRecord[]>
  readonly #context = new Map<string, Intervals>()
  #slice: StoreRecord[] = []
  #at = 0

  constructor(records: AsyncGenerator<StoreRecord[]>) {
    this.#records = records
  }

  async next(): Promise<Item | undefined> {
    for (;;) {
      if (this.#at === this.#slice.length) {
        const next = await this.#records.next()
        if (next.done === true) return undefined
        this.#slice = next.value
        this.#at = 0
        continue
      }
      const content = decodeRecordContent(this.#slice[this.#at++]!)
      if (typeof content === 'string') continue
      if (!('item' in content)) this.#context.set(content.actor, content.seen)
      // An expiry record is no value, nor is what a deleted counter leaves.
      else if (!isExpiryRecordSubkey(content.item.key) && !isTombstone(content.item))
        return content.item
    }
  }

  hasSeen({ actor, counter }: Item): boolean {
    return intervals.covers(this.#context.get(actor) ?? intervals.EMPTY, counter)
  }
}

function requireSameFleet({ directory, manifest }: Backup, cluster: string): void {
  if (manifest.cluster === cluster) return
  throw new HearsayError(
    'STORE_OF_OTHER_CLUSTER',
    `${directory} is a backup of another fleet than this daemon's`,
  )
}
