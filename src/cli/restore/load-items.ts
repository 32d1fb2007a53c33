/** Loads a part of a backup, or of a snapshot of the daemon, into a replica, where it can be read as a daemon reads it. */
import type { ControlClient } from '../../control/client/client.ts'
import type { Item } from '../../core/map/item.ts'
import { decodeRecordContent } from '../../core/map/records/record-layout.ts'
import { Replica } from '../../core/map/replica.ts'
import { deriveClusterIdentity } from '../../daemon/engine/cluster.ts'
import type { StoreRecord } from '../../store/store.ts'

export async function loadItems(
  source: AsyncIterable<StoreRecord[]> | Iterable<StoreRecord[]>,
  isWanted: (item: Item) => boolean,
): Promise<Replica> {
  const items: Item[] = []
  for await (const records of source) {
    for (const record of records) {
      const content = decodeRecordContent(record)
      if (typeof content !== 'string' && 'item' in content && isWanted(content.item))
        items.push(content.item)
    }
  }
  const replica = new Replica(deriveClusterIdentity(undefined).hash)
  replica.load(items)
  return replica
}

export async function* snapshotRecords(client: ControlClient): AsyncGenerator<StoreRecord[]> {
  for await (const part of await client.snapshot()) if ('records' in part) yield part.records
}
