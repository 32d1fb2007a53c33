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
import { compareDots } from '../../core/items/item.ts'
import type { Item } from '../../core/items/item.ts'
import { decodeRecordContent } from '../../core/map/records/record-layout.ts'
import { HearsayError } from '../../errors.ts'
import type { BackedUpMap, Backup } from '../../store/backup-dir.ts'
import type { StoreRecord } from '../../store/store.ts'
import { formatKey } from '../../terminal/bytes.ts'
import { compareNotedKeys, snapshotRecords } from './key-comparison.ts'
import { withKeySorter } from './key-sorter.ts'
import type { KeySorter } from './key-sorter.ts'
import { withBackup } from './with-backup.ts'

/** What would happen to the values of a backup if it was restored into the fleet. The others were deleted or have expired. */
interface ValueCounts {
  items: number
  held: number
  replaced: number
  /** The daemon that was asked has never seen these. */
  unknown: number
  /** Values of the map that are not in the backup. */
  newer: number
}

export interface RestoreDryRunReport extends ValueCounts {
  /** Keys, as text. Not those that have expired in the backup, nor those that have its content again. */
  deleted: string[]
  /** How many more there are. Absent if `deleted` has all. */
  unlisted?: number
}

/** @param listedMax how many deleted keys the report names, each once. Without it, all, and once for each of their values */
export function dryRunRestore(
  client: ControlClient,
  map: BackedUpMap,
  listedMax?: number,
): Promise<RestoreDryRunReport> {
  return withBackup(map, async (backup) => {
    requireSameFleet(backup, (await client.id()).cluster.id)
    return withKeySorter(backup.scratch, async (sorter) => {
      const counts = await compareWithBackup(client, backup, sorter)
      const deleted = new DeletedKeys(listedMax)
      if (!sorter.noted.isEmpty)
        await sorter.addItems('backup', backup.records(), (key) => sorter.noted.mayHave(key))
      for await (const { notes, daemon, comparison } of compareNotedKeys(client, sorter)) {
        for (const { name, position } of notes) {
          const key = userKeyOf(name)
          const loss = comparison.lossOf(key)
          const isRestarted = loss === 'count' && !comparison.isSameIncarnation(key)
          // The elements of a revived list have new internal keys.
          if (daemon.siblings(name).some(isValue) ? !isRestarted : loss === 'none')
            counts.replaced++
          else if (loss !== 'expired') deleted.add(key, position, key !== name)
        }
      }
      return { ...counts, ...deleted.list() }
    })
  })
}

/** The first deleted keys in the order of the backup. The values of one key must be added in a row. */
class DeletedKeys {
  readonly #listedMax: number
  readonly #listed: { key: string; position: number }[] = []
  #count = 0
  #last: string | undefined

  constructor(listedMax = Infinity) {
    this.#listedMax = listedMax
  }

  add(key: string, position: number, isElement: boolean): void {
    if (key === this.#last && (isElement || this.#listedMax < Infinity)) return
    this.#last = key
    this.#count++
    if (this.#listed.push({ key, position }) > 2 * this.#listedMax) this.#trim()
  }

  list(): Pick<RestoreDryRunReport, 'deleted' | 'unlisted'> {
    this.#trim()
    const unlisted = this.#count - this.#listed.length
    const deleted = this.#listed.map(({ key }) => formatKey(fromBinaryString(key), 'text'))
    return { deleted, ...(unlisted > 0 && { unlisted }) }
  }

  #trim(): void {
    this.#listed.sort((a, b) => a.position - b.position).splice(this.#listedMax)
  }
}

/**
 * Compares a backup of the daemon's own fleet with a new snapshot. It counts no value as `replaced`.
 * @param sorter gets a note of each value that the fleet has removed
 */
export async function compareWithBackup(
  client: ControlClient,
  backup: Backup,
  sorter?: KeySorter,
): Promise<ValueCounts> {
  const ours = new StoreItemReader(backup.records())
  const theirs = new StoreItemReader(snapshotRecords(client))
  const found: ValueCounts = { items: 0, held: 0, replaced: 0, unknown: 0, newer: 0 }
  let [mine, other] = [await ours.next(), await theirs.next()]
  while (mine !== undefined || other !== undefined) {
    const order = mine === undefined ? 1 : other === undefined ? -1 : compareDots(mine, other)
    if (order <= 0 && mine !== undefined) {
      found.items++
      if (order === 0) found.held++
      else if (!theirs.hasSeen(mine)) found.unknown++
      else {
        sorter?.note(mine.key)
        await sorter?.writeIfDue()
      }
    } else found.newer++
    if (order <= 0) mine = await ours.next()
    if (order >= 0) other = await theirs.next()
  }
  return found
}

/** An expiry record is no value, nor is what a deleted counter leaves. */
function isValue(item: Item): boolean {
  return !isExpiryRecordSubkey(item.key) && !isTombstone(item)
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
      else if (isValue(content.item)) return content.item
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
