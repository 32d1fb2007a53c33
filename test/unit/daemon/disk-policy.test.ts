/** The decisions about a disk, on a volume and stores that are only numbers. */
import assert from 'node:assert/strict'
import { DiskPolicy } from '../../../src/daemon/disk/disk-policy.ts'
import type { StoreState } from '../../../src/daemon/disk/disk-policy.ts'
import { StoreAccount } from '../../../src/daemon/disk/store-account.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'

const KiB = 1024
const MiB = 1024 * KiB

class Disk {
  readonly totalBytes: number
  readonly daemons: Daemon[] = []
  foreignBytes = 0
  freeInodes = Infinity
  now = 0

  constructor(mib: number) {
    this.totalBytes = mib * MiB
  }

  get freeBytes(): number {
    const stored = this.daemons.reduce((sum, one) => sum + one.fileBytes + one.metadataBytes, 0)
    return this.totalBytes - this.foreignBytes - stored
  }
}

class Daemon {
  readonly policy = new DiskPolicy()
  readonly space = {
    topLevelBytes: () => 0,
    isBeingRead: false,
    isDamaged: false,
    unflushedBytes: 0,
  }
  readonly store: StoreState
  readonly #disk: Disk
  liveBytes = 0
  fileBytes = 0
  metadataBytes = 0

  constructor(disk: Disk, isNamed = false) {
    this.#disk = disk
    this.store = { isNamed, account: new StoreAccount(0, 0), space: () => this.space }
    this.policy.stores.add(this.store)
    disk.daemons.push(this)
    this.measure()
  }

  /** Measures twice, by default so slowly that the policy believes every change. */
  measure(intervalMs = 5_000): void {
    const { totalBytes, freeBytes, freeInodes } = this.#disk
    const volume = { totalBytes, freeBytes, freeInodes, usedBytes: totalBytes - freeBytes }
    this.store.account.onMeasured(this.fileBytes, this.fileBytes)
    this.store.account.metadataBytes = this.metadataBytes
    const measurement = { before: volume, after: volume, reserveTakenBytes: 0, otherOwnBytes: 0 }
    for (let count = 0; count < 2; count++)
      this.policy.onMeasured(measurement, (this.#disk.now += intervalMs))
  }

  get limits() {
    this.measure()
    return this.policy.limitsOf(this.store, this.liveBytes).limits
  }

  get roomBytes(): number {
    return this.limits.writes - this.liveBytes
  }

  commit(writtenBytes: number, growthBytes = writtenBytes): void {
    this.liveBytes += growthBytes
    this.fileBytes += writtenBytes
    this.store.account.onCommitted(writtenBytes, this.liveBytes, this.#disk.now)
    this.measure()
  }

  fill(): this {
    while (this.roomBytes > KiB) this.commit(this.roomBytes)
    return this
  }

  compact(keptBytes = this.liveBytes): void {
    this.store.account.onCompactionBegun()
    this.fileBytes = keptBytes
    this.measure()
    this.policy.onCompacted(this.store)
  }

  isCompactionChosen(isStalled: boolean): boolean {
    return this.policy.chooseStoreToCompact(isStalled, 0, this.#disk.now) !== undefined
  }
}

describe('the policy of a disk', () => {
  it('gives a daemon on a volume of its own the capacity that the manual states', () => {
    for (const [mib, capacity] of [
      [16, 6],
      [64, 36],
      [200, 140],
      [1024, 770],
      [10_240, 9_011],
    ] as const) {
      const held = new Daemon(new Disk(mib)).fill().liveBytes / MiB
      assert.ok(held >= capacity && held < 1.15 * capacity, `${held} MiB of ${mib}`)
    }
  })

  it('flushes the memtable of a small map early, and leaves that of a large one to LevelDB', () => {
    const daemon = new Daemon(new Disk(102_400))
    const isDue = (mib: number): boolean => {
      daemon.space.unflushedBytes = mib * MiB
      return daemon.policy.isFlushDue(daemon.store, KiB)
    }
    assert.deepEqual([3, 5].map(isDue), [false, true])
    daemon.commit(64 * MiB)
    assert.deepEqual([7, 9].map(isDue), [false, true])
    daemon.commit(64 * MiB)
    assert.equal(isDue(17), false)
  })

  it('stops a named map before default, and local writes before those of peers', () => {
    const [named, plain] = [true, false].map((is) => new Daemon(new Disk(200), is).fill())
    assert.ok(named!.liveBytes < plain!.liveBytes)
    assert.ok(plain!.limits.peers > plain!.liveBytes + MiB)
  })

  it('leaves an empty daemon some room on a large disk that others have nearly filled', () => {
    const disk = new Disk(20_480)
    disk.foreignBytes = disk.totalBytes - 20 * MiB
    assert.ok(new Daemon(disk).roomBytes > MiB)
  })

  it('leaves two daemons on one volume room to compact at once, in whatever order they grow', () => {
    const random = new Seeded(SEED, 'neighbours')
    for (let round = 0; round < 100; round++) {
      const disk = new Disk(random.int(16, 1_000))
      const daemons = [new Daemon(disk), new Daemon(disk)]
      const bias = random.float()
      while (daemons.some((one) => one.roomBytes > KiB)) {
        const one = daemons[+random.chance(bias)]!
        one.commit(Math.ceil(random.float() * one.roomBytes))
      }
      // LevelDB merges one table of 1 MiB with up to twelve, and never writes more than the store has.
      const needed = daemons.reduce((sum, one) => sum + Math.min(one.fileBytes, 13 * MiB), 0)
      const sizes = daemons.map(({ fileBytes }) => fileBytes).join(' and ')
      assert.ok(
        disk.freeBytes >= needed,
        `${sizes} bytes leave ${disk.freeBytes} of ${disk.totalBytes}`,
      )
    }
  })

  it('leaves a full daemon room to compact when a second one fills the rest of the volume', () => {
    const disk = new Disk(52)
    const [first, second] = [new Daemon(disk).fill(), new Daemon(disk).fill()]
    assert.ok(second.liveBytes > 256 * KiB)
    assert.ok(disk.freeBytes > first.policy.plan.workingBytes + 4 * MiB)
  })

  it('makes growth wait while the room depends on whether a fall of the free space lasts', () => {
    const disk = new Disk(64)
    const daemon = new Daemon(disk)
    daemon.commit(daemon.limits.forecast - 2 * MiB)
    const isInDoubtWith = (foreignBytes: number, afterMs: number): boolean => {
      disk.foreignBytes = foreignBytes
      daemon.measure(afterMs)
      return daemon.policy.mustAwaitFall(daemon.store, KiB, true)
    }
    assert.equal(isInDoubtWith(4 * MiB, 10), true)
    assert.ok(daemon.policy.roomOfFirstMapToFill > MiB)
    assert.equal(isInDoubtWith(0, 10), false)
    assert.equal(isInDoubtWith(4 * MiB, 10), true)
    assert.equal(isInDoubtWith(4 * MiB, 5_000), false)
    assert.equal(daemon.policy.roomOfFirstMapToFill, 0)
  })

  it('makes an overwrite wait while the compaction of another daemon leaves its own no room', () => {
    const disk = new Disk(64)
    const daemon = new Daemon(disk).fill()
    const waitsWith = (foreignBytes: number): boolean => {
      disk.foreignBytes = foreignBytes
      daemon.measure(10)
      return daemon.policy.mustAwaitFall(daemon.store, KiB, false)
    }
    assert.deepEqual([2 * MiB, 12 * MiB, 0].map(waitsWith), [false, true, false])
  })

  it('refuses growth before the inodes run out', () => {
    const disk = new Disk(1_000)
    const daemon = new Daemon(disk)
    disk.freeInodes = 100
    assert.ok(daemon.roomBytes > MiB && daemon.limits.forecast < 100 * MiB)
    disk.freeInodes = 5
    assert.equal(daemon.roomBytes, 0)
  })

  it('sets no limit on a disk without a free block, so that the next commit reports the failure', () => {
    const disk = new Disk(64)
    disk.foreignBytes = disk.totalBytes
    assert.equal(new Daemon(disk).roomBytes, Infinity)
  })

  it("does not count LevelDB's metadata as room, and reopens a store that has much of it and no reader", () => {
    const daemon = new Daemon(new Disk(16))
    const before = daemon.limits.forecast
    assert.equal(daemon.policy.isReopenDue(daemon.store), false)
    daemon.metadataBytes = MiB
    assert.ok(daemon.limits.forecast < before)
    assert.equal(daemon.policy.isReopenDue(daemon.store), true)
    daemon.space.isBeingRead = true
    assert.equal(daemon.policy.isReopenDue(daemon.store), false)
  })

  it('stalls overwrites while the disk still has room for a manual compaction, and resumes after it', () => {
    const disk = new Disk(64)
    const daemon = new Daemon(disk).fill()
    assert.equal(daemon.policy.lacksRoom(daemon.store, KiB), false)
    while (!daemon.policy.lacksRoom(daemon.store, KiB)) daemon.commit(100 * KiB, 0)
    assert.ok(disk.freeBytes > 13 * MiB)
    assert.equal(daemon.isCompactionChosen(true), true)
    daemon.compact()
    assert.deepEqual(
      [daemon.policy.lacksRoom(daemon.store, KiB), daemon.isCompactionChosen(false)],
      [false, false],
    )
  })

  it('compacts no store that is damaged or being read, and waits after a manual compaction that failed', () => {
    const disk = new Disk(64)
    const daemon = new Daemon(disk).fill()
    daemon.commit(5 * MiB, 0)
    for (const state of ['isDamaged', 'isBeingRead'] as const) {
      daemon.space[state] = true
      assert.equal(daemon.isCompactionChosen(true), false, state)
      daemon.space[state] = false
    }
    daemon.policy.onCompactionFailed(daemon.store, disk.now)
    assert.equal(daemon.isCompactionChosen(true), false)
    disk.now += 60_000
    assert.equal(daemon.isCompactionChosen(true), true)
  })

  it('counts overwrites as growth once they have grown the store, but not because others have filled the disk', () => {
    const disk = new Disk(64)
    const daemon = new Daemon(disk).fill()
    const bound = daemon.fileBytes
    // The values take half of their size.
    daemon.commit(0, bound)
    daemon.compact(bound)
    disk.foreignBytes = 10 * MiB
    daemon.compact(bound)
    assert.equal(daemon.limits.overwritesExceedRoom, false)
    daemon.compact(bound + 5 * MiB)
    assert.equal(daemon.limits.overwritesExceedRoom, true)
    daemon.compact(bound / 2)
    assert.equal(daemon.limits.overwritesExceedRoom, false)
  })

  it('does not blame compression for a write that was admitted before others filled the disk', () => {
    const disk = new Disk(64)
    const daemon = new Daemon(disk)
    daemon.commit(10 * MiB)
    disk.foreignBytes = 40 * MiB
    daemon.measure()
    daemon.commit(4 * MiB)
    daemon.compact()
    assert.equal(daemon.limits.overwritesExceedRoom, false)
  })

  it('does not blame compression for records other than items that a manual compaction has left', () => {
    const daemon = new Daemon(new Disk(64)).fill()
    daemon.compact(daemon.liveBytes + 4 * MiB)
    assert.equal(daemon.limits.overwritesExceedRoom, false)
  })
})
