/**
 * The owner of a daemon's disk: it applies `store/disk-plan.ts` to the stores of all maps, the value
 * file and the reserve. Maps stop growing while there is room to delete, to compact and to start
 * (D1 disk-bound). Commits wait while garbage is in that room (D2 stall), and stores give back what
 * was deleted (D3 space-returns).
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RawBatch } from '../../core/map/records/raw-batch.ts'
import type { Replica } from '../../core/map/replica.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { measureVolume, MEMTABLE_BYTES_MAX, planDisk, tableBytesOn } from '../../store/disk-plan.ts'
import type { Volume } from '../../store/disk-plan.ts'
import { DiskReserve } from '../../store/disk-reserve.ts'
import type { Store, StoreSpace } from '../../store/store.ts'
import type { ValueFile } from '../../store/value-file.ts'
import { runEverySecond } from '../base/every-second.ts'
import { liveBytesOf, StoreAccount, storedBytesOf } from './store-account.ts'
import { UsableSpace } from './usable-space.ts'
import { ValueFileUpkeep } from './value-file-upkeep.ts'

const MiB = 1024 * 1024
/** What each writer may take of the room for garbage, or must leave beyond it. `default` stays writable longest (N4 map-isolation). */
const MARGINS = {
  default: { writes: 0, peers: 1 / 4 },
  named: { writes: -1 / 4, peers: -1 / 8 },
  /** TTL changes and tombstones of any map lead to free space. */
  exempt: { writes: 3 / 8, peers: 1 / 2 },
}
/** A store is measured for this long after its latest commit, because compactions follow that. */
const ACTIVE_MS = 60_000
const SMALL_STORE_BYTES = MiB
const RELAXED_MEASURE_MS = 5_000
const SWEEP_RETRY_MS = 30_000
/** A sweep that did not fit is risked again when the map has shrunk to this share. */
const RETRY_SHARE = 7 / 8
const STALL_POLL_MS = 50
const UNMEASURED: Volume = { totalBytes: Infinity, freeBytes: Infinity, isExhausted: false }

export interface DiskUser {
  isNamed: boolean
  /** Undefined while the store is being opened again. */
  store(): Store | undefined
  /** @internal */
  replica(): Pick<Replica, 'bytes' | 'size' | 'memory' | 'diskBytes' | 'compactLog'>
  /** A compaction has failed, so the store takes no commit until it is opened again. */
  onCompactionFailed(): void
}

export interface DiskShare {
  /** Returns a promise if the batch must wait for room. That rejects with STORE_FAILED if none can be made. */
  admit(batch: RawBatch): Promise<void> | undefined
  /** Call it when the map has this batch. */
  onCommitted(batch: RawBatch): void
  /** By how much all stores together may grow, until the first map refuses to. */
  roomBytes(): number
  stop(): void
}

interface Tenant {
  user: DiskUser
  account: StoreAccount
  flushing: Promise<void> | undefined
  /** What commits have written since a `load` began that has not ended. */
  writtenBesideReader: number
  unmeasuredBytes: number
  /** The size of the map at which the disk is measured again. A small item has several times the size that it takes there. */
  measureAtBytes: number
  /** The live data when a sweep last failed. */
  liveBytesAtFailure: number
  /** Monotonic times. */
  activeUntil: number
  measuredAt: number
  sweepNotBefore: number
}

export class DiskBudget {
  readonly reserve: DiskReserve
  readonly #directory: string
  readonly #log: Log
  readonly #valueFile: ValueFile | undefined
  readonly #valueFileUpkeep: ValueFileUpkeep | undefined
  readonly #tenants = new Set<Tenant>()
  readonly #usableSpace = new UsableSpace()
  #volume = UNMEASURED
  #plan = planDisk(UNMEASURED, Infinity)
  /** By how much the live data may grow. Negative beyond the bound. */
  #roomBytes = Infinity
  /**
   * What the stores may keep: all that the plan allows, or the least that they have had since they are beyond that.
   * They are swollen if overwrites that compress worse have taken them well above it.
   */
  #keptBytesMax = Infinity
  #isSwollen = false
  /** What commits may write before the disk is measured again. */
  #creditBytes = Infinity
  #largestBatchBytes = 0
  #measuring: Promise<void> | undefined
  #sweeping: Promise<void> | undefined
  #stopPolling: (() => void) | undefined

  constructor(directory: string, log: Log, collectGarbage: () => void, valueFile?: ValueFile) {
    this.#directory = directory
    this.#log = log
    this.#valueFile = valueFile
    this.#valueFileUpkeep =
      valueFile &&
      new ValueFileUpkeep(valueFile, {
        replicas: () => Array.from(this.#tenants, ({ user }) => user.replica()),
        isAboveTarget: () => this.#isAboveTarget,
        collectGarbage,
      })
    this.reserve = new DiskReserve(directory)
  }

  /** Begins the upkeep. Call it when the maps of the start are open, which may need the space of the reserve. */
  start(): void {
    const upkeep = (): void => void this.measure().then(() => this.#giveSpaceBack())
    this.#stopPolling = runEverySecond(upkeep)
    upkeep()
  }

  async stop(): Promise<void> {
    this.#stopPolling?.()
    this.#stopPolling = undefined
    this.#valueFileUpkeep?.stop()
    await this.reserve.waitForPendingWrite()
  }

  register(user: DiskUser): DiskShare {
    const now = performance.now()
    const tenant: Tenant = {
      user,
      account: new StoreAccount(liveBytesOf(user.replica()), now),
      flushing: undefined,
      writtenBesideReader: 0,
      unmeasuredBytes: 0,
      measureAtBytes: Infinity,
      liveBytesAtFailure: Infinity,
      activeUntil: now + ACTIVE_MS,
      measuredAt: -Infinity,
      sweepNotBefore: now,
    }
    this.#tenants.add(tenant)
    this.#setLimits(tenant)
    return {
      admit: (batch) => this.#admit(tenant, storedBytesOf(batch)),
      onCommitted: (batch) => this.#onCommitted(tenant, storedBytesOf(batch)),
      roomBytes: () => this.#roomOfFirstMapToFill(),
      stop: () => void this.#tenants.delete(tenant),
    }
  }

  #roomOfFirstMapToFill(): number {
    const hasNamed = [...this.#tenants].some(({ user }) => user.isNamed)
    const { writes } = hasNamed ? MARGINS.named : MARGINS.default
    return Math.max(0, Math.floor(this.#roomBytes + writes * this.#plan.garbageBytes))
  }

  /** Updates the plan and the limits of all maps. If the disk does not tell, they stay. Never rejects. */
  measure(): Promise<void> {
    return (this.#measuring ??= this.#measure()
      .catch(() => undefined)
      .finally(() => (this.#measuring = undefined)))
  }

  async #measure(): Promise<void> {
    const before = await measureVolume(this.#directory)
    // Listing thousands of tables is worth it only if a compaction's files can decide anything.
    const isAmple = before.freeBytes > 4 * (this.#plan.workingBytes + this.#plan.garbageBytes)
    const now = performance.now()
    const active = [...this.#tenants].filter(
      ({ account, activeUntil, measuredAt, unmeasuredBytes }) => {
        const intervalMs = measureIntervalMs(account.settledBytes + unmeasuredBytes, isAmple)
        return measuredAt < activeUntil && now >= measuredAt + intervalMs
      },
    )
    if (active.some(({ account }) => account.fileBytes === 0)) this.#usableSpace.expectRise()
    for (const tenant of active) await measureStore(tenant, !isAmple)
    const after = isAmple || active.length === 0 ? before : await measureVolume(this.#directory)
    this.#volume = after

    const freeBytes = Math.min(before.freeBytes, after.freeBytes)
    // What the reserve has taken is gone for good, so it must not pass for a dip.
    const { takenBytes } = this.reserve
    const measuredBytes = freeBytes + takenBytes + this.#sum((account) => account.fileBytes)
    const usableBytes = Math.max(
      0,
      this.#usableSpace.update(measuredBytes, this.#plan.workingBytes / 2, now) - takenBytes,
    )
    const plan = (this.#plan = planDisk(after, usableBytes))
    const keptBytes = this.#sum((account) => account.settledBytes - account.garbageBytesMin)
    this.#roomBytes = usableBytes - plan.workingBytes - plan.garbageBytes - keptBytes
    this.#keptBytesMax = Math.max(
      keptBytes + this.#roomBytes,
      Math.min(this.#keptBytesMax, keptBytes),
    )
    this.#isSwollen &&= this.#isFarAboveRoom(keptBytes)
    this.#creditBytes = Math.max(this.#spareBytes, plan.memtableBytes) / 4
    if (this.#valueFile) this.#valueFile.storeWorkingBytes = plan.workingBytes
    for (const tenant of this.#tenants) this.#setLimits(tenant)
    if (this.#stopPolling !== undefined) this.#maintainReserve()
  }

  /** The free space beyond what the plan keeps free. Garbage takes from it. */
  get #spareBytes(): number {
    return this.#volume.freeBytes - this.#plan.workingBytes - this.#plan.garbageBytes
  }

  /** Peers and TTLs may take less than this margin. */
  #isFarAboveRoom(keptBytes: number): boolean {
    return keptBytes > this.#keptBytesMax + MARGINS.exempt.peers * this.#plan.garbageBytes
  }

  #sum(of: (account: StoreAccount) => number): number {
    let total = 0
    for (const { account } of this.#tenants) total += of(account)
    return total
  }

  #setLimits(tenant: Tenant): void {
    const { user } = tenant
    const { bytes, memory } = user.replica()
    const { garbageBytes } = this.#plan
    const margins = user.isNamed ? MARGINS.named : MARGINS.default
    // A disk that takes no delete either has failed. The next commit reports that, to probes and peers too.
    const room = this.#volume.isExhausted ? Infinity : this.#roomBytes
    // A write is in the log and in a table at once, so it gets half of a large room.
    const granted = Math.min(room, (room + garbageBytes) / 2)
    const sizeAt = (growth: number, margin: number): number =>
      bytes + Math.max(0, Math.floor(growth + margin * garbageBytes))
    tenant.measureAtBytes = sizeAt(granted / 4, 0)
    memory.setDiskLimits({
      writes: sizeAt(granted, margins.writes),
      peers: sizeAt(granted, margins.peers),
      exempt: {
        writes: sizeAt(granted, MARGINS.exempt.writes),
        peers: sizeAt(granted, MARGINS.exempt.peers),
      },
      forecast: sizeAt(room, margins.writes),
      commitBytes: Math.max(MiB, garbageBytes / 2, (this.#spareBytes + garbageBytes) / 4),
      isSwollen: this.#isSwollen && !this.#volume.isExhausted,
    })
  }

  #maintainReserve(): void {
    let logBytes = 0
    for (const { user } of this.#tenants)
      logBytes = Math.max(logBytes, user.store()?.logBytesMax ?? 0)
    const planned = 2 * this.#plan.memtableBytes + this.#largestBatchBytes
    void this.reserve.ensureCapacity(Math.min(logBytes, planned), this.#tenants.size - 1)
  }

  #admit(tenant: Tenant, bytes: number): Promise<void> | undefined {
    tenant.activeUntil = performance.now() + ACTIVE_MS
    const isRead = tenant.user.store()?.space?.isBeingRead === true
    tenant.writtenBesideReader = isRead ? tenant.writtenBesideReader + bytes : 0
    this.#creditBytes -= bytes
    const hasGrown = tenant.user.replica().bytes > tenant.measureAtBytes
    const mustWait = this.#creditBytes < 0 || hasGrown || this.#isBehindFlush(tenant, bytes)
    return mustWait ? this.#waitForRoom(tenant, bytes) : undefined
  }

  #isBehindFlush({ flushing, user }: Tenant, bytes: number): boolean {
    if (flushing === undefined) return false
    return (user.store()?.space?.unflushedBytes ?? 0) + bytes > this.#plan.memtableBytes
  }

  async #waitForRoom(tenant: Tenant, bytes: number): Promise<void> {
    if (this.#isBehindFlush(tenant, bytes)) await tenant.flushing
    await this.measure()
    await this.#interruptCostlyReaders()
    if (this.#lacksRoom(tenant, bytes)) {
      await tenant.user.store()?.space?.settle()
      await this.measure()
    }
    while (this.#lacksRoom(tenant, bytes) && this.#sweepIfDue(true)) {
      await Promise.race([this.#sweeping, sleep(STALL_POLL_MS)])
      await this.measure()
    }
    this.#creditBytes -= bytes
    // A store cannot be opened while its log does not fit into a table, and the reserve covers only usual logs.
    if (bytes <= this.#plan.memtableBytes || this.#volume.freeBytes >= 2 * bytes) return
    const message = `the disk of ${this.#directory} has no space for a write of ${Math.ceil(bytes / 1024)} KiB, which takes twice that for a moment: free some space, or write less at once`
    throw new HearsayError('STORE_FAILED', message)
  }

  /** Whether the next compaction might not fit after this write. */
  #lacksRoom({ user }: Tenant, bytes: number): boolean {
    const { compactionBytes, memtableBytes } = this.#plan
    const storeBytes = this.#sum((account) => account.settledBytes)
    const left = this.#volume.freeBytes - 2 * (memtableBytes + bytes)
    if (left >= storeBytes) return false
    const topBytes = user.store()?.space?.topLevelBytes() ?? 0
    return left < Math.min(storeBytes, Math.max(compactionBytes, topBytes + memtableBytes + bytes))
  }

  /** A reader keeps every table that compactions replace, and several may follow each other between two measurements. */
  async #interruptCostlyReaders(): Promise<void> {
    const { compactionBytes, memtableBytes, workingBytes } = this.#plan
    for (const tenant of this.#tenants) {
      const space = tenant.user.store()?.space
      if (space?.isBeingRead !== true || tenant.writtenBesideReader < memtableBytes) continue
      const atRisk = Math.min(tenant.account.settledBytes, 2 * compactionBytes)
      if (this.#volume.freeBytes >= workingBytes + atRisk) continue
      await space.interruptReaders()
      // LevelDB deletes those tables after its next flush.
      await space.flush().catch(() => undefined)
      await this.measure()
    }
  }

  #onCommitted(tenant: Tenant, bytes: number): void {
    const { user, account } = tenant
    account.onCommitted(bytes, liveBytesOf(user.replica()), performance.now())
    tenant.unmeasuredBytes += bytes
    this.#largestBatchBytes = Math.max(this.#largestBatchBytes, bytes)
    const { memtableBytes } = this.#plan
    // LevelDB fixes the size of a memtable when it opens a store, and the plan can change.
    if (memtableBytes === MEMTABLE_BYTES_MAX || tenant.flushing !== undefined) return
    const space = user.store()?.space
    if (space === undefined || space.unflushedBytes <= memtableBytes) return
    // A start must be able to turn the log into a table.
    const mayWait = this.#volume.freeBytes > space.unflushedBytes + 2 * (memtableBytes + bytes)
    if (mayWait && this.#isJammed(account, space)) return
    tenant.flushing = space
      .flush()
      // A store that cannot flush fails its next commit.
      .catch(() => undefined)
      .finally(() => (tenant.flushing = undefined))
  }

  #giveSpaceBack(): void {
    if (this.#stopPolling === undefined) return
    const isSweeping = this.#sweepIfDue(false)
    const liveBytes = this.#sum((account) => account.liveBytes)
    this.#valueFileUpkeep?.poll(performance.now(), liveBytes, isSweeping, this.#spareBytes < 0)
  }

  /** A value on disk is there twice, so that the target then leaves little room for garbage (D3 space-returns). */
  get #isAboveTarget(): boolean {
    const excess = this.#sum((account) => account.settledBytes - 2 * account.liveBytes)
    return excess + (this.#valueFile?.sizeBytes ?? 0) > 0
  }

  /** Returns whether a sweep is running. There is one at a time, because LevelDB has one background thread. */
  #sweepIfDue(isStalled: boolean): boolean {
    if (this.#sweeping !== undefined) return true
    const now = performance.now()
    const { garbageBytes } = this.#plan
    const isTight = isStalled || this.#spareBytes < garbageBytes / 4
    const hasMuch = isStalled
      ? this.#sum((account) => account.garbageBytesMax) >= garbageBytes / 4
      : this.#sum((account) => account.likelyGarbageBytes) >= garbageBytes / 2
    const isAboveTarget = this.#isAboveTarget
    let chosen: Tenant | undefined
    for (const tenant of this.#tenants) {
      const { account } = tenant
      const isNeeded =
        isTight &&
        (hasMuch || account.isQuiet(now)) &&
        account.garbageBytesMax > Math.max(account.settledBytes / 64, this.#plan.memtableBytes / 16)
      const isDue = account.isSweepDue(now, isAboveTarget)
      const mayFail =
        isStalled || (isDue && account.liveBytes < RETRY_SHARE * tenant.liveBytesAtFailure)
      if (!(isDue || isNeeded) || !this.#canSweep(tenant, now, mayFail)) continue
      if (account.garbageBytesMax > (chosen?.account.garbageBytesMax ?? 0)) chosen = tenant
    }
    if (chosen === undefined) return false
    this.#sweeping = this.#sweep(chosen).finally(() => {
      this.#sweeping = undefined
      if (this.#stopPolling !== undefined) this.#sweepIfDue(false)
    })
    return true
  }

  /** A sweep that does not fit fails the store for a moment, so only a stalled commit or new deletes risk that. */
  #canSweep({ user, account, sweepNotBefore }: Tenant, now: number, mayFail: boolean): boolean {
    const space = user.store()?.space
    if (space === undefined || space.isBeingRead || space.isDamaged || now < sweepNotBefore)
      return false
    const keptBytes = account.settledBytes - account.garbageBytesMin
    if (this.#isJammed(account, space)) return false
    const needed = mayFail
      ? tableBytesOn(this.#volume)
      : Math.min(keptBytes, this.#plan.compactionBytes)
    return this.#volume.freeBytes > space.unflushedBytes + needed
  }

  /**
   * Whether the large tables of a release up to 0.7.0 cannot be compacted until keys are deleted. A flush
   * can make that compaction due, and LevelDB then takes no delete either.
   */
  #isJammed({ settledBytes, garbageBytesMin }: StoreAccount, space: StoreSpace): boolean {
    const neededBytes = Math.min(settledBytes - garbageBytesMin, space.topLevelBytes())
    const { compactionBytes, workingBytes } = this.#plan
    return (
      neededBytes > Math.max(compactionBytes, workingBytes) &&
      neededBytes + space.unflushedBytes > this.#volume.freeBytes
    )
  }

  /** Never rejects. */
  async #sweep(tenant: Tenant): Promise<void> {
    const { user, account } = tenant
    const store = user.store()!
    const space = store.space!
    const bytesBefore = account.settledBytes
    const undo = account.onSweepBegun()
    const run = async (thorough: boolean): Promise<boolean> => {
      tenant.activeUntil = Infinity
      const isDone = await space.sweep({ thorough })
      await measureStore(tenant, true)
      return isDone
    }
    try {
      if ((await run(false)) && (!account.hasHiddenGarbage || (await run(true)))) {
        account.onSwept()
        tenant.liveBytesAtFailure = Infinity
        // Only a sweep tells garbage from values that compress worse.
        const keptBytesMin = this.#sum((one) => one.settledBytes - one.garbageBytesMax)
        this.#isSwollen ||= this.#isFarAboveRoom(keptBytesMin)
        this.#log.debug({ bytesBefore, bytes: account.settledBytes }, 'a store was compacted')
      } else undo()
    } catch (err) {
      undo()
      tenant.liveBytesAtFailure = account.liveBytes
      tenant.sweepNotBefore = performance.now() + SWEEP_RETRY_MS
      // Otherwise the store was closed meanwhile.
      if (this.#tenants.has(tenant) && user.store() === store) {
        this.#log.warn({ err }, 'a store could not be compacted, which is tried again')
        user.onCompactionFailed()
      }
    }
    tenant.activeUntil = performance.now() + ACTIVE_MS
    // A measurement in progress may have seen the old tables.
    await this.#measuring
    tenant.measuredAt = -Infinity
    await this.measure()
  }
}

/** A hub has thousands of stores, so it measures in each round only those that can soon fill the disk. */
function measureIntervalMs(storeBytes: number, isDiskAmple: boolean): number {
  const isSmall = storeBytes < SMALL_STORE_BYTES
  if (isSmall && isDiskAmple) return ACTIVE_MS
  return isSmall || isDiskAmple ? RELAXED_MEASURE_MS : 0
}

/** A store that is closed or has failed keeps its figures. */
async function measureStore(tenant: Tenant, listsFiles: boolean): Promise<void> {
  const { user, account } = tenant
  tenant.measuredAt = performance.now()
  tenant.unmeasuredBytes = 0
  const store = user.store()
  try {
    if (store?.space === undefined) return
    const settledBytes = await store.space.settledBytes()
    account.onMeasured(settledBytes, listsFiles ? await store.sizeBytes() : settledBytes)
  } catch {}
}
