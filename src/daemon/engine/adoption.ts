/**
 * Takes a store that was created without a network key into the fleet of a key. This happens once, with the flag --adopt.
 *
 * The id of such a store says that it is local, and its items are hashed with a key that is the same everywhere. After the
 * adoption it has the id of the fleet's map, and every item is hashed again. Dots, contents and context stay, so that
 * nothing seems new or removed. The new store is written next to the old one and then replaces it as a whole, so a crash
 * leaves one or the other. The old store is kept under another name until its owner deletes it.
 *
 * The values of the local daemon are then merged into the fleet like the writes of any member. Other values of the same
 * keys stay as siblings, and nothing in the fleet is removed. The daemon starts without knowing what the fleet has: until
 * now it was complete only for itself.
 *
 * An empty map needs no flag. It just gets the id of the fleet's map.
 */
import { Loader } from '../../core/map/records/loader.ts'
import { StoreRehasher } from '../../core/map/records/store-rehasher.ts'
import type { RawBatch } from '../../core/map/records/raw-batch.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import { deriveClusterIdentity, mapId } from './cluster.ts'
import type { Cluster } from './cluster.ts'

/** Hashes a local store again for a fleet. Does nothing if the store is not local. Throws STORE_DAMAGED. */
export async function rehashStoreForNetworkKey(
  data: StoreDirectory,
  cluster: Cluster,
  log: Log,
): Promise<void> {
  const { local, loader } = await scanStoreWithoutNetworkKey(data)
  if (loader.map === undefined || Buffer.compare(loader.map, local.map) !== 0) return
  const damage = loader.check()
  if (damage.length > 0) throw corruptStoreError(data, damage)
  const { items } = loader.summary()
  log.info({ items }, 'the store is being taken into the fleet of the network key')
  await data.replaceStore(rehashStoreForNewCluster(data, local, cluster), 'store.local')
  log.info(
    { items, kept: 'store.local' },
    'the store now belongs to the fleet of the network key; the old store is kept until you delete it',
  )
}

/** Takes the store into the fleet if it is local and empty, and returns whether it was. */
export async function tryAdoptEmptyStandaloneStore(
  data: StoreDirectory,
  { map, hash }: Pick<Cluster, 'map' | 'hash'>,
  log: Log,
): Promise<boolean> {
  const { local, loader } = await scanStoreWithoutNetworkKey(data)
  const isLocal = loader.map !== undefined && Buffer.compare(loader.map, local.map) === 0
  if (!isLocal || loader.summary().items > 0 || loader.check().length > 0) return false
  const rehash = new StoreRehasher(local.hash, hash)
  const deletes: Uint8Array[] = []
  const records = data.store.load((what) => {
    throw corruptStoreError(data, [what])
  })
  for await (const some of records) deletes.push(...rehash.rehashRecords(some).deletes)
  await data.store.commit({ puts: rehash.buildFinalBatch(map).puts, deletes }, { sync: true })
  log.info({}, 'the empty store now belongs to the fleet of the network key')
  return true
}

/** Throws STORE_OF_OTHER_CLUSTER unless the store can join a ticket's fleet. Called before the ticket is used up. */
export async function assertStoreCanJoin(
  data: StoreDirectory,
  clusterId: Uint8Array,
  { adopts, isLeaf }: { adopts: boolean; isLeaf: boolean },
): Promise<void> {
  const { local, loader } = await scanStoreWithoutNetworkKey(data)
  const { map } = loader
  if (map === undefined || Buffer.compare(map, mapId(clusterId, 'default')) === 0) return
  const isLocal = Buffer.compare(map, local.map) === 0
  if (isLocal && (adopts || loader.summary().items === 0)) return
  const remedy = isLeaf
    ? 'a leaf brings no data into its fleet, so'
    : 'add --adopt to take it into the fleet of the ticket, or'
  throw new HearsayError(
    'STORE_OF_OTHER_CLUSTER',
    isLocal
      ? `the map in ${data.path} was created without a network key: ${remedy} use another data directory`
      : `the map in ${data.path} belongs to another fleet: use another data directory`,
  )
}

/** Reads the store with the hash of a daemon that has no network key, without keeping its items. */
async function scanStoreWithoutNetworkKey({
  store,
}: StoreDirectory): Promise<{ local: Cluster; loader: Loader }> {
  const local = deriveClusterIdentity(undefined)
  const loader = new Loader(local.hash, false)
  for await (const records of store.load((what) => loader.damaged(what))) loader.add(records)
  return { local, loader }
}

async function* rehashStoreForNewCluster(
  data: StoreDirectory,
  from: Cluster,
  to: Cluster,
): AsyncGenerator<RawBatch> {
  const rehash = new StoreRehasher(from.hash, to.hash)
  const records = data.store.load((what) => {
    throw corruptStoreError(data, [what])
  })
  for await (const some of records) yield rehash.rehashRecords(some)
  yield rehash.buildFinalBatch(to.map)
}

function corruptStoreError({ path }: StoreDirectory, damage: readonly string[]): HearsayError {
  return new HearsayError(
    'STORE_DAMAGED',
    `the store in ${path} is damaged (${damage.slice(0, 3).join('; ')}), and a damaged store cannot be adopted: start the daemon once ` +
      'without a network key, to keep what is intact, and then again with --adopt',
  )
}
