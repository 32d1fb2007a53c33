/**
 * Decides how the LevelDB stores of a daemon, one for each map, use its disk. It has no I/O, clock or timer:
 * `disk-budget.ts` gives it measurements and commits, and carries out what it decides.
 *
 * The *plan* divides the disk into room for live data, room for *garbage* (deleted and overwritten records), and
 * *working room* for compactions and a restart. Maps stop growing when live data fills its part (D1 disk-bound).
 * Commits wait while garbage occupies the working room (D2 stall), and a *manual compaction*, which the daemon starts
 * for a whole store, frees it (D3 space-returns). Beside the stores, the *reserve file* holds space for a start on a
 * full disk, and the *value file* holds values evicted from memory.
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { invariant } from '../../core/base/invariant.ts'
import type { DiskLimits } from '../../core/memory/memory-limiter.ts'
import {
  freeBytesForStores,
  MEMTABLE_BYTES_MAX,
  planDisk,
  tableBytesOn,
  UNLIMITED_VOLUME,
} from '../../store/disk-plan.ts'
import type { DiskPlan, Volume } from '../../store/disk-plan.ts'
import type { StoreSpace } from '../../store/store.ts'
import type { StoreAccount } from './store-account.ts'
import { UsableSpace } from './usable-space.ts'

const KiB = 1024
const MiB = 1024 * KiB
/**
 * How far local writes and those of peers may exceed the limit for live data, as a share of the space that is planned
 * for garbage. Other maps stop short of the limit, so that the map `default` stays writable longest (N4 map-isolation).
 */
const MARGINS = {
  default: { writes: 0, peers: 1 / 4 },
  named: { writes: -1 / 4, peers: -1 / 8 },
  /** TTL changes and tombstones get the largest margin in every map, because they lead to free space. */
  exempt: { writes: 3 / 8, peers: 1 / 2 },
}
/**
 * The memtable of a small map is flushed early: it would take as much memory as the map, and a start after a crash replays it.
 * Only a large store needs large memtables, to keep its compactions few.
 */
const MEMTABLE = { bytesMin: 4 * MiB, ofLiveBytes: 1 / 8 }
/** With less free space, not even a small commit fits. */
const EXHAUSTED_BYTES = 64 * KiB
const COMPACTION_RETRY_MS = 30_000
/**
 * After a manual compaction has failed, another one that may not fit is risked when the live data has shrunk to this
 * share.
 */
const RETRY_SHARE = 7 / 8
/** The metadata of all stores may take this share of the room for garbage, and at most these bytes. */
const METADATA = { share: 1 / 8, bytesMax: 32 * MiB }
/**
 * A store that was just opened may have `bytes` plus `share` of its size in `LOG` and `MANIFEST`, because the manifest
 * lists every table. Reopening a store with less would free too little.
 */
const FRESH_METADATA = { bytes: 16 * KiB, share: 1 / 256 }

/** What the policy knows of one store. */
export interface StoreState {
  readonly isNamed: boolean
  readonly account: StoreAccount
  /** Undefined while the store is closed, or has failed. */
  space():
    Pick<StoreSpace, 'topLevelBytes' | 'isBeingRead' | 'isDamaged' | 'unflushedBytes'> | undefined
  /** If the latest manual compaction has failed, this has its monotonic time and the size of the live data then. */
  failedCompaction?: { at: number; liveBytes: number } | undefined
}

export interface Measurement {
  /** The volume before and after the stores were measured. A compaction may have changed it in between. */
  before: Volume
  after: Volume
  /** The bytes that the reserve file has allocated since the daemon started. */
  reserveTakenBytes: number
  /** The daemon's files beside the stores: the reserve and the value file. */
  otherOwnBytes: number
}

export class DiskPolicy<S extends StoreState = StoreState> {
  readonly stores = new Set<S>()
  readonly usableSpace = new UsableSpace()
  #plan = planDisk(UNLIMITED_VOLUME, Infinity)
  #volume = UNLIMITED_VOLUME
  /** The live data may grow by this many bytes. The number is negative if it exceeds its limit already. */
  #roomBytes = Infinity
  /**
   * `#plan` and `#roomBytes` by the latest measurement alone, with the part of a fall of the usable space that
   * `usableSpace` does not believe yet.
   */
  #unsmoothed = { plan: this.#plan, roomBytes: Infinity, fallBytes: 0 }
  /**
   * The expected upper bound of the stores' *kept bytes*: their size without garbage. Normally it is the plan's room
   * for live data. While they exceed that, it is their smallest size since then, plus the live data that commits have
   * added. Kept bytes well above it mean that overwrites compress worse than the values that they replaced.
   * `#overwritesExceedRoom` is then set, which makes the maps count an overwrite like a new value.
   */
  #keptBytesMax = Infinity
  #overwritesExceedRoom = false

  get plan(): DiskPlan {
    return this.#plan
  }

  /** Recomputes the plan and the limits. The accounts of the stores must have their new sizes already. */
  onMeasured({ before, after, reserveTakenBytes, otherOwnBytes }: Measurement, now: number): void {
    this.#volume = after
    const fileBytes = this.#sum((account) => account.fileBytes)
    // `usableSpace` ignores brief drops of free space, but the reserve file's growth is permanent. So that growth is
    // added before the smoothing, and subtracted after it.
    const measuredBytes =
      Math.min(freeBytesForStores(before), this.#freeBytes) + reserveTakenBytes + fileBytes
    const steadyBytes = this.usableSpace.update(measuredBytes, this.#plan.workingBytes / 2, now)
    const ownBytes = fileBytes + otherOwnBytes + this.#sum((account) => account.metadataBytes)
    const foreignBytes = Math.min(before.usedBytes, after.usedBytes) - ownBytes
    const planFor = (bytes: number, ignoredBytes = 0): DiskPlan =>
      planDisk(
        after,
        Math.max(0, bytes - reserveTakenBytes),
        Math.max(0, foreignBytes - ignoredBytes),
      )
    // A fall that is not believed yet must not count as the data of others either.
    const fallBytes = steadyBytes > measuredBytes ? steadyBytes - measuredBytes : 0
    const plan = planFor(steadyBytes, fallBytes)
    const latest = fallBytes > 0 ? planFor(measuredBytes) : plan
    const allowedBytes = plan.liveBytes
    const keptBytes = this.#sum((account) => account.settledBytes - account.garbageBytesMin)
    invariant(keptBytes >= 0, 'D1 disk-bound', 'a store has more garbage than bytes')
    invariant(!Number.isNaN(allowedBytes), 'D1 disk-bound', 'the bound is not a number')
    this.#plan = plan
    this.#roomBytes = allowedBytes - keptBytes
    this.#unsmoothed = { plan: latest, roomBytes: latest.liveBytes - keptBytes, fallBytes }
    const explainedBytes = this.#keptBytesMax + this.#sum((account) => account.takeMeasuredGrowth())
    this.#keptBytesMax = Math.max(allowedBytes, Math.min(explainedBytes, keptBytes))
    this.#overwritesExceedRoom &&= this.#isFarAboveRoom(keptBytes)
  }

  /** The sizes to which a map of `mapBytes` may grow, and the size at which the disk must be measured again. */
  limitsOf({ isNamed }: S, mapBytes: number): { limits: DiskLimits; measureAtBytes: number } {
    const { garbageBytes } = this.#plan
    const margins = isNamed ? MARGINS.named : MARGINS.default
    // A disk that is too full even for a delete gets no limit. The next commit then fails, which health checks and
    // peers can see.
    const isExhausted = this.#volume.freeBytes < EXHAUSTED_BYTES
    const room = isExhausted ? Infinity : this.#roomBytes
    // A write is briefly both in the log and in a table, so only about half of a large free space is granted at a time.
    const granted = Math.min(room, (room + garbageBytes) / 2)
    const sizeAt = (growth: number, margin: number): number =>
      mapBytes + Math.max(0, Math.floor(growth + margin * garbageBytes))
    const [writes, peers] = [sizeAt(granted, margins.writes), sizeAt(granted, margins.peers)]
    const exempt = {
      writes: sizeAt(granted, MARGINS.exempt.writes),
      peers: sizeAt(granted, MARGINS.exempt.peers),
    }
    invariant(
      mapBytes <= writes && writes <= peers && peers <= exempt.writes,
      'D1 disk-bound',
      'the limits of a map are out of order',
    )
    const limits = {
      writes,
      peers,
      exempt,
      forecast: sizeAt(room, margins.writes),
      commitBytes: this.#commitBytes,
      overwritesExceedRoom: this.#overwritesExceedRoom && !isExhausted,
    }
    const unsmoothed = isExhausted ? Infinity : this.#unsmoothed.roomBytes
    return { limits, measureAtBytes: sizeAt(Math.min(granted, unsmoothed) / 4, 0) }
  }

  /**
   * A commit is built before the measurement that shows what another daemon has written meanwhile, so both can exceed
   * their room by a commit or two. Commits are therefore smaller on a volume whose margin is mostly for others.
   */
  get #commitBytes(): number {
    const { workingBytes, garbageBytes, neighbourBytes } = this.#unsmoothed.plan
    const marginBytes = this.#freeBytes - workingBytes - neighbourBytes
    const bytes = Math.max(garbageBytes / 2, marginBytes / 4)
    const ownShare = neighbourBytes > 0 ? garbageBytes / (garbageBytes + neighbourBytes) : 1
    return Math.max(MiB, ownShare * bytes)
  }

  /**
   * Whether a commit must wait until the latest fall of the usable space has ended, or is believed. A lasting fall may
   * leave a growing map no room, because another daemon grows too. A brief one is the compaction of another daemon,
   * beside which that of this store may not fit.
   */
  mustAwaitFall({ account }: S, bytes: number, isGrowing: boolean): boolean {
    const { roomBytes, fallBytes } = this.#unsmoothed
    if (isGrowing && roomBytes <= 0 && this.#roomBytes > 0) return true
    const neededBytes = Math.min(account.settledBytes, this.#plan.compactionBytes) + 2 * bytes
    return this.#freeBytes < neededBytes && this.#freeBytes + fallBytes >= neededBytes
  }

  /** The bytes by which all stores together may grow before any map refuses writes. */
  get roomOfFirstMapToFill(): number {
    const hasNamed = [...this.stores].some(({ isNamed }) => isNamed)
    const { writes } = hasNamed ? MARGINS.named : MARGINS.default
    return Math.max(0, Math.floor(this.#roomBytes + writes * this.#plan.garbageBytes))
  }

  /** The free space beyond what the plan sets aside. It is negative if garbage or live data has used some of that. */
  get spareBytes(): number {
    const { workingBytes, neighbourBytes, garbageBytes } = this.#plan
    return this.#freeBytes - workingBytes - neighbourBytes - garbageBytes
  }

  /** Whether a flush or a compaction of a store of this size may run out of space. */
  mayFailToCompact(storeBytes: number): boolean {
    return this.#freeBytes < Math.min(storeBytes, this.#plan.compactionBytes)
  }

  /** Commits may write this many bytes before the disk must be measured again. */
  get creditBytes(): number {
    return Math.max(this.spareBytes, this.#plan.memtableBytes) / 4
  }

  /** Whether so much is free that the temporary files of a running compaction cannot affect any decision. */
  isAmple(volume: Volume): boolean {
    const { workingBytes, neighbourBytes, garbageBytes } = this.#plan
    return freeBytesForStores(volume) > 4 * (workingBytes + neighbourBytes + garbageBytes)
  }

  /** Whether a write of `bytes` would leave too little free space for LevelDB's next compaction. */
  lacksRoom(store: S, bytes: number): boolean {
    const { compactionBytes, memtableBytes, neighbourBytes } = this.#plan
    const storeBytes = this.#sum((account) => account.settledBytes)
    const left = this.#freeBytes - neighbourBytes - 2 * (memtableBytes + bytes)
    if (left >= storeBytes) return false
    const topBytes = store.space()?.topLevelBytes() ?? 0
    return left < Math.min(storeBytes, Math.max(compactionBytes, topBytes + memtableBytes + bytes))
  }

  /**
   * Refuses a large commit that does not fit twice. Opening a store copies its log into a table, and the reserve file
   * covers only a log of the usual size.
   */
  refusesCommit(bytes: number): boolean {
    return bytes > this.#plan.memtableBytes && this.#volume.freeBytes < 2 * bytes
  }

  /**
   * Whether the readers of a store must be aborted to free space. A reader's snapshot keeps every table that
   * compactions replace, and several compactions may run between two measurements.
   */
  mustInterruptReaders(store: S, writtenBesideReader: number): boolean {
    const { compactionBytes, memtableBytes, workingBytes, neighbourBytes } = this.#plan
    if (store.space()?.isBeingRead !== true || writtenBesideReader < memtableBytes) return false
    const atRisk = Math.min(store.account.settledBytes, 2 * compactionBytes)
    return this.#freeBytes < workingBytes + neighbourBytes + atRisk
  }

  /** LevelDB fixes the size of a memtable when it opens a store, so the daemon flushes a smaller one itself. */
  isFlushDue(store: S, committedBytes: number): boolean {
    const ofMap = Math.max(MEMTABLE.bytesMin, MEMTABLE.ofLiveBytes * store.account.liveBytes)
    const memtableBytes = Math.min(this.#plan.memtableBytes, ofMap)
    if (memtableBytes === MEMTABLE_BYTES_MAX) return false
    const unflushedBytes = store.space()?.unflushedBytes ?? 0
    if (unflushedBytes <= memtableBytes) return false
    // A flush could trigger a compaction that does not fit (`#hasUncompactableTables`). It is then put off, but only
    // while a restart would still have space to turn the log into a table.
    const mayWait = this.#freeBytes > unflushedBytes + 2 * (memtableBytes + committedBytes)
    return !(mayWait && this.#hasUncompactableTables(store))
  }

  /** LevelDB's `LOG` and `MANIFEST` grow with every compaction, and shrink only when the store is opened (D5 bounded-metadata). */
  isReopenDue(store: S): boolean {
    const { metadataBytes, settledBytes } = store.account
    if (metadataBytes < FRESH_METADATA.bytes + FRESH_METADATA.share * settledBytes) return false
    const bytesMax = Math.min(METADATA.share * this.#plan.garbageBytes, METADATA.bytesMax)
    if (this.#sum((account) => account.metadataBytes) < bytesMax) return false
    const space = store.space()
    if (space === undefined || space.isBeingRead || space.isDamaged) return false
    const neededBytes = space.unflushedBytes + metadataBytes
    return this.#freeBytes > neededBytes && !this.#hasUncompactableTables(store)
  }

  get liveBytes(): number {
    return this.#sum((account) => account.liveBytes)
  }

  /**
   * Whether the stores and the value file exceed the target of twice the live data (D3 space-returns). A value in the
   * value file is also in its store, so such values leave little of the target for garbage.
   */
  isAboveTarget(valueFileBytes: number): boolean {
    return this.#sum((account) => account.settledBytes) + valueFileBytes > 2 * this.liveBytes
  }

  /**
   * The store with the most garbage, of those that should be compacted now.
   * @param isStalled a commit waits for room
   */
  chooseStoreToCompact(isStalled: boolean, valueFileBytes: number, now: number): S | undefined {
    const { garbageBytes, memtableBytes } = this.#plan
    const isTight = isStalled || this.spareBytes < garbageBytes / 4
    const hasMuch = isStalled
      ? this.#sum((account) => account.garbageBytesMax) >= garbageBytes / 4
      : this.#sum((account) => account.likelyGarbageBytes) >= garbageBytes / 2
    const isAboveTarget = this.isAboveTarget(valueFileBytes)
    let chosen: S | undefined
    for (const store of this.stores) {
      const { account, failedCompaction } = store
      const isNeeded =
        isTight &&
        (hasMuch || account.isQuiet(now)) &&
        account.garbageBytesMax > Math.max(account.settledBytes / 64, memtableBytes / 16)
      const isDue = account.isCompactionDue(now, isAboveTarget)
      const hasShrunk = account.liveBytes < RETRY_SHARE * (failedCompaction?.liveBytes ?? Infinity)
      const mayFail = isStalled || (isDue && hasShrunk)
      if (!(isDue || isNeeded) || !this.#canCompact(store, now, mayFail)) continue
      if (account.garbageBytesMax > (chosen?.account.garbageBytesMax ?? 0)) chosen = store
    }
    return chosen
  }

  onCompacted(store: S): void {
    store.account.onCompacted()
    store.failedCompaction = undefined
    // Values that compress worse can be told from garbage only after a manual compaction. Each store counts with at
    // most its uncompressed live data, so that its other records are not mistaken for worse compression.
    const keptBytesMin = this.#sum(
      ({ settledBytes, garbageBytesMax, liveBytes, growthBytes }) =>
        Math.min(settledBytes - garbageBytesMax, liveBytes) - growthBytes,
    )
    this.#overwritesExceedRoom ||= this.#isFarAboveRoom(keptBytesMin)
  }

  onCompactionFailed(store: S, now: number): void {
    store.failedCompaction = { at: now, liveBytes: store.account.liveBytes }
  }

  /**
   * A compaction that runs out of space forces the store to reopen. So one that may not fit is begun only with
   * `mayFail`: when a commit waits for room, or when it is due and the data has shrunk since any earlier failure.
   */
  #canCompact(store: S, now: number, mayFail: boolean): boolean {
    const { account, failedCompaction } = store
    const space = store.space()
    if (space === undefined || space.isBeingRead || space.isDamaged) return false
    if (failedCompaction !== undefined && now < failedCompaction.at + COMPACTION_RETRY_MS)
      return false
    if (this.#hasUncompactableTables(store)) return false
    const needed = mayFail
      ? tableBytesOn(this.#volume)
      : Math.min(account.settledBytes - account.garbageBytesMin, this.#plan.compactionBytes)
    return this.#freeBytes > space.unflushedBytes + needed
  }

  /**
   * Whether the store has large tables from a release up to 0.7.0, whose compaction does not fit until keys are
   * deleted. A flush can trigger that compaction, and after its failure LevelDB refuses deletes too.
   */
  #hasUncompactableTables(store: S): boolean {
    const space = store.space()
    if (space === undefined) return false
    const { settledBytes, garbageBytesMin } = store.account
    const neededBytes = Math.min(settledBytes - garbageBytesMin, space.topLevelBytes())
    const { compactionBytes, workingBytes } = this.#plan
    return (
      neededBytes > Math.max(compactionBytes, workingBytes) &&
      neededBytes + space.unflushedBytes > this.#freeBytes
    )
  }

  /**
   * Whether the stores exceed their expected size by more than the largest of `MARGINS`, which admitted writes alone
   * cannot explain.
   */
  #isFarAboveRoom(keptBytes: number): boolean {
    return keptBytes > this.#keptBytesMax + MARGINS.exempt.peers * this.#plan.garbageBytes
  }

  get #freeBytes(): number {
    return freeBytesForStores(this.#volume)
  }

  #sum(of: (account: StoreAccount) => number): number {
    let total = 0
    for (const { account } of this.stores) total += of(account)
    return total
  }
}
