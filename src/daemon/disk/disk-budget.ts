/**
 * Does the I/O for `disk-policy.ts`. It measures the disk and the LevelDB stores of all maps, and carries out what the
 * policy decides: it limits maps, stalls commits, and flushes, compacts and reopens stores. It also maintains the
 * *reserve file*, which holds space for a start on a full disk, and the *value file*, which holds values evicted from
 * memory. A *manual compaction* is one that the daemon starts, of a whole store.
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { invariant } from '../../core/base/invariant.ts'
import type { RawBatch } from '../../core/map/records/raw-batch.ts'
import type { Replica } from '../../core/map/replica.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { DiskReserve } from '../../store/disk-reserve.ts'
import type { Store, StoreSpace } from '../../store/store.ts'
import type { ValueFile } from '../../store/value-file.ts'
import { measureVolume } from '../../store/volume.ts'
import { runEverySecond } from '../../util/every-second.ts'
import { DiskPolicy } from './disk-policy.ts'
import type { Measurement, StoreState } from './disk-policy.ts'
import { liveBytesOf, StoreAccount, storedBytesOf } from './store-account.ts'
import { DIP_MS } from './usable-space.ts'
import { ValueFileUpkeep } from './value-file-upkeep.ts'

/** A store is measured for this long after its latest commit, because LevelDB may still be compacting it. */
const ACTIVE_MS = 60_000
const SMALL_STORE_BYTES = 1024 * 1024
const RELAXED_MEASURE_MS = 5_000
const STALL_POLL_MS = 50

export interface DiskUser {
  isNamed: boolean
  /** Undefined while the store is being opened again. */
  store(): Store | undefined
  replica(): Pick<Replica, 'bytes' | 'size' | 'memory' | 'diskBytes' | 'compactLog'>
  /** A compaction has failed, so the store takes no commit until it is opened again. */
  onCompactionFailed(): void
  /** Closes and opens a failed store. It is called only while a commit waits in `admit`. */
  reopenStore(): Promise<unknown>
}

export interface DiskShare {
  /**
   * Returns a promise if the batch must wait for disk space. The promise rejects with STORE_FAILED if the batch cannot
   * fit.
   */
  admit(batch: RawBatch): Promise<void> | undefined
  /** Call this after the batch has been committed and applied to the map. */
  onCommitted(batch: RawBatch): void
  /** Returns by how many bytes all stores together may grow before any map refuses writes. */
  roomBytes(): number
  stop(): void
}

interface Tenant extends StoreState {
  user: DiskUser
  space(): StoreSpace | undefined
  flushing: Promise<void> | undefined
  /**
   * The bytes that commits have written while the store is being read. They cause compactions, whose old tables cannot
   * be deleted while a reader's snapshot uses them.
   */
  writtenBesideReader: number
  unmeasuredBytes: number
  /**
   * The disk is measured again when the map exceeds this size, so that the map's size limit is raised in time. The
   * bytes written would not show that: a small item adds several times as much to the map's size as to the store.
   */
  measureAtBytes: number
  isReopening: boolean
  /** Whether the disk has lacked room for a compaction since the store was last found writable. */
  mayHaveFailed: boolean
  /** The store is measured until a measurement has begun after `activeUntil`. Both times are monotonic. */
  activeUntil: number
  measuredAt: number
}

export class DiskBudget {
  readonly reserve: DiskReserve
  readonly #directory: string
  readonly #log: Log
  readonly #valueFile: ValueFile | undefined
  readonly #valueFileUpkeep: ValueFileUpkeep | undefined
  readonly #policy = new DiskPolicy<Tenant>()
  /** Commits may write this many more bytes before the disk must be measured again. */
  #creditBytes = Infinity
  #largestBatchBytes = 0
  #measuring: Promise<void> | undefined
  #compacting: { tenant: Tenant; done: Promise<void> } | undefined
  #stopPolling: (() => void) | undefined

  constructor(directory: string, log: Log, collectGarbage: () => void, valueFile?: ValueFile) {
    this.#directory = directory
    this.#log = log
    this.#valueFile = valueFile
    this.#valueFileUpkeep =
      valueFile &&
      new ValueFileUpkeep(valueFile, {
        replicas: () => Array.from(this.#policy.stores, ({ user }) => user.replica()),
        isAboveTarget: () => this.#policy.isAboveTarget(valueFile.sizeBytes),
        collectGarbage,
      })
    this.reserve = new DiskReserve(directory)
  }

  /**
   * Starts the periodic measurements and compactions. Call it only after the initial maps are open, because opening
   * them may need the space of the reserve file.
   */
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
      isNamed: user.isNamed,
      space: () => (tenant.isReopening ? undefined : user.store()?.space),
      account: new StoreAccount(liveBytesOf(user.replica()), now),
      flushing: undefined,
      writtenBesideReader: 0,
      unmeasuredBytes: 0,
      measureAtBytes: Infinity,
      isReopening: false,
      mayHaveFailed: false,
      activeUntil: now + ACTIVE_MS,
      measuredAt: -Infinity,
    }
    this.#policy.stores.add(tenant)
    this.#setLimits(tenant)
    return {
      admit: (batch) => this.#admit(tenant, storedBytesOf(batch)),
      onCommitted: (batch) => this.#onCommitted(tenant, storedBytesOf(batch)),
      roomBytes: () => this.#policy.roomOfFirstMapToFill,
      stop: () => void this.#policy.stores.delete(tenant),
    }
  }

  /** Measures the disk, and updates the limits of all maps. If the measurement fails, the previous limits stay. */
  measure(): Promise<void> {
    return (this.#measuring ??= this.#takeMeasurement()
      .then(
        (measurement) => this.#apply(measurement),
        () => undefined,
      )
      .finally(() => (this.#measuring = undefined)))
  }

  async #takeMeasurement(): Promise<Measurement> {
    const policy = this.#policy
    const reserveBytes = await this.reserve.allocatedBytes()
    const before = await measureVolume(this.#directory)
    // Listing thousands of tables is slow, so it is skipped while there is so much space that the temporary files of a
    // compaction do not matter.
    const isAmple = policy.isAmple(before)
    const now = performance.now()
    const active = [...policy.stores].filter(
      ({ account, activeUntil, measuredAt, unmeasuredBytes }) => {
        const intervalMs = measureIntervalMs(account.settledBytes + unmeasuredBytes, isAmple)
        return measuredAt < activeUntil && now >= measuredAt + intervalMs
      },
    )
    if (active.some(({ account }) => account.fileBytes === 0)) policy.usableSpace.expectRise()
    for (const tenant of active) await measureStore(tenant, !isAmple)
    const after = isAmple || active.length === 0 ? before : await measureVolume(this.#directory)
    return {
      before,
      after,
      reserveTakenBytes: this.reserve.takenBytes,
      otherOwnBytes: reserveBytes + this.#valueFileBytes,
    }
  }

  #apply(measurement: Measurement): void {
    const policy = this.#policy
    policy.onMeasured(measurement, performance.now())
    this.#creditBytes = policy.creditBytes
    if (this.#valueFile) this.#valueFile.storeWorkingBytes = policy.plan.workingBytes
    for (const tenant of policy.stores) {
      this.#setLimits(tenant)
      tenant.mayHaveFailed ||= policy.mayFailToCompact(
        tenant.account.settledBytes + tenant.unmeasuredBytes,
      )
    }
    if (this.#stopPolling !== undefined) this.#maintainReserve()
  }

  get #valueFileBytes(): number {
    return this.#valueFile?.sizeBytes ?? 0
  }

  #setLimits(tenant: Tenant): void {
    const { bytes, memory } = tenant.user.replica()
    const { limits, measureAtBytes } = this.#policy.limitsOf(tenant, bytes)
    tenant.measureAtBytes = measureAtBytes
    memory.setDiskLimits(limits)
  }

  #maintainReserve(): void {
    const { stores, plan } = this.#policy
    let logBytes = 0
    for (const { user } of stores) logBytes = Math.max(logBytes, user.store()?.logBytesMax ?? 0)
    const planned = 2 * plan.memtableBytes + this.#largestBatchBytes
    void this.reserve.ensureCapacity(Math.min(logBytes, planned), stores.size - 1)
  }

  #admit(tenant: Tenant, bytes: number): Promise<void> | undefined {
    invariant(
      !tenant.isReopening,
      'D2 stall',
      'a commit has begun while its store is being reopened',
    )
    tenant.activeUntil = performance.now() + ACTIVE_MS
    const isRead = tenant.space()?.isBeingRead === true
    tenant.writtenBesideReader = isRead ? tenant.writtenBesideReader + bytes : 0
    this.#creditBytes -= bytes
    tenant.mayHaveFailed ||= tenant.user.store()?.hasRunOutOfSpace === true
    const hasGrown = tenant.user.replica().bytes > tenant.measureAtBytes
    const mustWait =
      this.#creditBytes < 0 ||
      hasGrown ||
      tenant.mayHaveFailed ||
      this.#isBehindFlush(tenant, bytes) ||
      this.#mayReopen(tenant)
    return mustWait ? this.#waitForRoom(tenant, bytes, hasGrown) : undefined
  }

  #isBehindFlush(tenant: Tenant, bytes: number): boolean {
    if (tenant.flushing === undefined) return false
    return (tenant.space()?.unflushedBytes ?? 0) + bytes > this.#policy.plan.memtableBytes
  }

  async #waitForRoom(tenant: Tenant, bytes: number, hasGrown: boolean): Promise<void> {
    const policy = this.#policy
    if (this.#isBehindFlush(tenant, bytes)) await tenant.flushing
    if (this.#mayReopen(tenant)) await this.#reopen(tenant)
    await this.measure()
    // The deadline ends the wait if measurements fail.
    const deadline = performance.now() + DIP_MS + STALL_POLL_MS
    while (policy.mustAwaitFall(tenant, bytes, hasGrown) && performance.now() < deadline) {
      await sleep(STALL_POLL_MS)
      await this.measure()
    }
    await this.#interruptCostlyReaders()
    if (tenant.mayHaveFailed || policy.lacksRoom(tenant, bytes)) {
      await this.#settle(tenant)
      await this.measure()
    }
    while (policy.lacksRoom(tenant, bytes) && this.#compactIfDue(true)) {
      await Promise.race([this.#compacting?.done, sleep(STALL_POLL_MS)])
      await this.measure()
    }
    this.#creditBytes -= bytes
    if (!policy.refusesCommit(bytes)) return
    const message = `the disk of ${this.#directory} has no space for a write of ${Math.ceil(bytes / 1024)} KiB, which takes twice that for a moment: free some space, or write less at once`
    throw new HearsayError('STORE_FAILED', message)
  }

  /**
   * Waits for LevelDB's compactions. If one has run out of space, LevelDB fails every write until the store is opened
   * again, even if the disk has room by now. So that is done here, before the commit is given to the store.
   */
  async #settle(tenant: Tenant): Promise<void> {
    tenant.mayHaveFailed = false
    // The commit reports any other failure.
    await tenant
      .space()
      ?.settle()
      .catch(() => undefined)
    if (tenant.user.store()?.hasRunOutOfSpace === true) await tenant.user.reopenStore()
  }

  #mayReopen(tenant: Tenant): boolean {
    return this.#compacting?.tenant !== tenant && this.#policy.isReopenDue(tenant)
  }

  /**
   * Reopens a store, because only that shrinks LevelDB's `LOG` and `MANIFEST`. Call it only while a commit of this
   * store waits, because no other commit can begin then.
   */
  async #reopen(tenant: Tenant): Promise<void> {
    invariant(
      this.#compacting?.tenant !== tenant,
      'D2 stall',
      'a store is reopened during its manual compaction',
    )
    const space = tenant.space()!
    tenant.isReopening = true
    try {
      await space.reopen()
    } finally {
      tenant.isReopening = false
      // The size is reset even if the store was busy and was not reopened. The next measurement then corrects it, and
      // the reopening is due again.
      tenant.account.metadataBytes = 0
    }
  }

  async #interruptCostlyReaders(): Promise<void> {
    for (const tenant of this.#policy.stores) {
      if (!this.#policy.mustInterruptReaders(tenant, tenant.writtenBesideReader)) continue
      const space = tenant.space()!
      await space.interruptReaders()
      // LevelDB deletes the tables that the readers have kept only after its next flush.
      await space.flush().catch(() => undefined)
      await this.measure()
    }
  }

  #onCommitted(tenant: Tenant, bytes: number): void {
    tenant.account.onCommitted(bytes, liveBytesOf(tenant.user.replica()), performance.now())
    tenant.unmeasuredBytes += bytes
    this.#largestBatchBytes = Math.max(this.#largestBatchBytes, bytes)
    if (tenant.flushing !== undefined || !this.#policy.isFlushDue(tenant, bytes)) return
    tenant.flushing = tenant
      .space()!
      .flush()
      // The error is ignored here, because a store that cannot flush fails its next commit.
      .catch(() => undefined)
      .finally(() => (tenant.flushing = undefined))
  }

  #giveSpaceBack(): void {
    if (this.#stopPolling === undefined) return
    const isCompacting = this.#compactIfDue(false)
    const { liveBytes, spareBytes } = this.#policy
    this.#valueFileUpkeep?.poll(performance.now(), liveBytes, isCompacting, spareBytes < 0)
  }

  /** Returns whether a manual compaction is running. There is one at a time, because LevelDB has one background thread. */
  #compactIfDue(isStalled: boolean): boolean {
    if (this.#compacting !== undefined) return true
    const tenant = this.#policy.chooseStoreToCompact(
      isStalled,
      this.#valueFileBytes,
      performance.now(),
    )
    if (tenant === undefined) return false
    const done = this.#compact(tenant).finally(() => {
      this.#compacting = undefined
      // The next compaction does not begin at once if this store is due to be reopened, because it would prevent that.
      if (this.#stopPolling !== undefined && !this.#mayReopen(tenant)) this.#compactIfDue(false)
    })
    this.#compacting = { tenant, done }
    return true
  }

  async #compact(tenant: Tenant): Promise<void> {
    invariant(!tenant.isReopening, 'D2 stall', 'a store is compacted while it is being reopened')
    const { user, account } = tenant
    const store = user.store()!
    const space = store.space!
    const bytesBefore = account.settledBytes
    const undo = account.onCompactionBegun()
    const run = async (thorough: boolean): Promise<boolean> => {
      tenant.activeUntil = Infinity
      const isDone = await space.compact({ thorough })
      await measureStore(tenant, true)
      return isDone
    }
    try {
      if ((await run(false)) && (!account.hasHiddenGarbage || (await run(true)))) {
        this.#policy.onCompacted(tenant)
        this.#log.debug({ bytesBefore, bytes: account.settledBytes }, 'a store was compacted')
      } else undo()
    } catch (err) {
      undo()
      this.#policy.onCompactionFailed(tenant, performance.now())
      // The error is expected if the store was closed or replaced during the compaction.
      if (this.#policy.stores.has(tenant) && user.store() === store) {
        this.#log.warn({ err }, 'a store could not be compacted, which is tried again')
        user.onCompactionFailed()
      }
    }
    tenant.activeUntil = performance.now() + ACTIVE_MS
    // A measurement in progress may have seen the old tables, so a new one follows it.
    await this.#measuring
    tenant.measuredAt = -Infinity
    await this.measure()
  }
}

/** A daemon may have thousands of stores, so it measures in each round only those that can soon fill the disk. */
function measureIntervalMs(storeBytes: number, isDiskAmple: boolean): number {
  const isSmall = storeBytes < SMALL_STORE_BYTES
  if (isSmall && isDiskAmple) return ACTIVE_MS
  return isSmall || isDiskAmple ? RELAXED_MEASURE_MS : 0
}

/** Updates the recorded sizes of a store. If the store is closed or has failed, the previous sizes stay. */
async function measureStore(tenant: Tenant, listsFiles: boolean): Promise<void> {
  const { user, account } = tenant
  tenant.measuredAt = performance.now()
  tenant.unmeasuredBytes = 0
  const store = user.store()
  const { growthBytes } = account
  try {
    if (store?.space === undefined) return
    const settledBytes = await store.space.settledBytes()
    const metadataBytes = await store.space.metadataBytes()
    const fileBytes = listsFiles ? (await store.sizeBytes()) - metadataBytes : settledBytes
    account.onMeasured(settledBytes, Math.max(0, fileBytes), growthBytes)
    account.metadataBytes = metadataBytes
  } catch {}
}
