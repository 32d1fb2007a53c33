/** A disk for values, in memory. It takes values of any size, and counts its reads. */
import assert from 'node:assert/strict'
import type { SpillPlan, ValueDisk, ValueLog } from '../../src/core/items/value-disk.ts'

export class FakeValueDisk implements ValueDisk {
  valueBytesMin = 0
  roomBytes = Infinity
  freeBytes = Infinity
  /** All that was ever appended. */
  usedBytes = 0
  reads = 0
  readonly kept = new Map<number, ValueLog>()
  #lastId = 2 ** 40

  /** Lets a load keep this much in memory. */
  plan(residentBytes = Infinity): SpillPlan {
    return { disk: this, excessBytes: (bytes) => bytes - residentBytes }
  }

  takeKeptLog(id: number): ValueLog | undefined {
    const log = this.kept.get(id)
    this.kept.delete(id)
    log?.seal()
    return log
  }

  createLog(): ValueLog {
    const id = ++this.#lastId
    const entries = new Map<number, Uint8Array>()
    let isSealed = false
    const log = {
      disk: this,
      length: 0,
      append: (bytes: Uint8Array): number => {
        assert.ok(!isSealed, 'the log is sealed')
        entries.set(log.length + 1, new Uint8Array(bytes))
        log.length += 1 + bytes.length
        this.usedBytes += bytes.length
        return log.length - bytes.length
      },
      read: (from: number, to: number): Uint8Array => {
        this.reads++
        assert.equal(entries.get(from)?.length, to - from)
        return entries.get(from)!.slice()
      },
      seal: () => void (isSealed = true),
      keep: (): number => {
        this.kept.set(id, log)
        return id
      },
    }
    return log
  }
}
