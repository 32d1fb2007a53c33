/** When a store is compacted on a disk with room. */
import assert from 'node:assert/strict'
import { StoreAccount } from '../../../src/daemon/disk/store-account.ts'

const MiB = 1024 * 1024
const SECOND = 1_000

function accountOf(liveBytes: number, settledBytes: number): StoreAccount {
  return Object.assign(new StoreAccount(liveBytes, 0), { settledBytes })
}

describe('the account of a store', () => {
  it('never compacts a store that has only grown, even if its commits had much overhead', () => {
    const account = accountOf(0, 0)
    for (let mib = 1; mib <= 100; mib++) {
      account.onCommitted(3 * MiB, mib * MiB, mib * SECOND)
      account.settledBytes = 1.05 * mib * MiB
      assert.equal(account.isCompactionDue(mib * SECOND), false)
    }
    assert.equal(account.isCompactionDue(1_000 * SECOND), false)
  })

  for (const [what, ratio] of Object.entries({ random: 1, compressible: 1 / 8 })) {
    it(`compacts once when deletes of ${what} values have ended`, () => {
      const account = accountOf(100 * MiB, ratio * 100 * MiB)
      account.onCommitted(0, 60 * MiB, 100 * SECOND)
      assert.deepEqual(
        [account.isCompactionDue(101 * SECOND), account.isCompactionDue(120 * SECOND)],
        [false, true],
      )
      account.onCompactionBegun()
      account.settledBytes = ratio * 60 * MiB
      assert.equal(account.hasHiddenGarbage, false)
      account.onCompacted()
      assert.equal(account.isCompactionDue(1_000 * SECOND), false)
    })
  }

  it('compacts a store with a tenth of garbage only after deletes, and above the target size', () => {
    const dueAfter = (liveBytes: number, isAboveTarget: boolean): boolean => {
      const account = accountOf(100 * MiB, 100 * MiB)
      account.onCompactionBegun()
      account.onCommitted(liveBytes - 90 * MiB, liveBytes, 0)
      account.settledBytes = liveBytes + 10 * MiB
      return account.isCompactionDue(20 * SECOND, isAboveTarget)
    }
    assert.deepEqual(
      [dueAfter(90 * MiB, true), dueAfter(90 * MiB, false), dueAfter(100 * MiB, true)],
      [true, false, false],
    )
  })

  it('finds the garbage of an earlier run, and keeps it after a manual compaction that did not finish', () => {
    const account = accountOf(10 * MiB, 100 * MiB)
    assert.equal(account.isCompactionDue(20 * SECOND), true)
    account.onCompactionBegun()()
    assert.equal(account.garbageBytesMin, 90 * MiB)
    account.onCompactionBegun()
    assert.equal(account.hasHiddenGarbage, true)
  })

  it('compacts a busy store only when half of it has been garbage for a minute', () => {
    const account = accountOf(100 * MiB, 150 * MiB)
    const dueAt = (second: number): boolean => {
      account.onCommitted(10 * MiB, 100 * MiB, second * SECOND)
      return account.isCompactionDue(second * SECOND)
    }
    assert.deepEqual([0, 100].map(dueAt), [false, false])
    account.settledBytes = 250 * MiB
    assert.deepEqual([200, 250, 261].map(dueAt), [false, false, true])
  })
})
