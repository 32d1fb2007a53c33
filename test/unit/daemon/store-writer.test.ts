/**
 * The store writer commits batches one at a time, and reports the duration of the pending commit.
 */
import assert from 'node:assert/strict'
import type { RawBatch } from '../../../src/core/map/records/raw-batch.ts'
import { StoreWriter } from '../../../src/daemon/engine/store-writer.ts'
import { MemoryData } from '../../harness/memory-data.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

const BATCH: RawBatch = { puts: [], deletes: [] }

describe('the store writer', () => {
  const time = useStoppedTime()
  let data: MemoryData
  let events: string[]
  let writer: StoreWriter

  beforeEach(() => {
    data = new MemoryData()
    events = []
    writer = new StoreWriter({
      memory: { transitShortfall: () => 0 },
      data: {
        get store() {
          return data.store
        },
        epoch: data.epoch,
        withDataFormatRecorded: (write) => {
          events.push('given')
          return data.withDataFormatRecorded(write)
        },
      },
      committed: () => void events.push('committed'),
      failed: () => void events.push('failed'),
    })
  })

  for (const outcome of ['committed', 'failed']) {
    it(`reports how long a commit has been pending, and stops when the commit ${outcome === 'failed' ? 'fails' : 'succeeds'}`, async () => {
      assert.equal(writer.commitStalledMs, undefined)
      data.disk.full = outcome === 'failed'
      const release = data.hold()
      writer.commit(BATCH, true)
      await time.pass(100)
      assert.equal(writer.commitStalledMs, 100)
      release()
      await turns()
      assert.deepEqual([events, writer.commitStalledMs], [['given', outcome], undefined])
    })
  }

  it('acknowledges batches that need no fsync at once, and writes them with the next fsync', async () => {
    const put = (key: number, value: number) => ({
      key: Uint8Array.of(key),
      value: Uint8Array.of(value),
    })
    writer.commit({ puts: [put(1, 1), put(2, 1), put(3, 1)], deletes: [] }, false)
    writer.commit({ puts: [put(3, 2)], deletes: [Uint8Array.of(1), Uint8Array.of(2)] }, false)
    await turns()
    assert.deepEqual([events, data.disk.batches], [['committed', 'committed'], 0])
    writer.commit({ puts: [put(2, 3)], deletes: [] }, true)
    await turns()
    assert.deepEqual([data.disk.records(), data.disk.durable], [[put(2, 3), put(3, 2)], 1])
  })

  it('writes every batch to disk at once while crash detection is unavailable', async () => {
    data.epoch.endsAtCrash = () => false
    writer.commit(BATCH, false)
    await turns()
    assert.deepEqual(events, ['given', 'committed'])
  })

  it('runs exclusive tasks, such as rebuilding the store, one at a time and between commits', async () => {
    const replace = async (): Promise<void> => {
      events.push('begun')
      await new Promise((resolve) => setImmediate(resolve))
      events.push('replaced')
    }
    writer.commit(BATCH, true)
    void writer.withCommitsPaused(replace)
    void writer.withCommitsPaused(replace)
    writer.commit(BATCH, true)
    await turns()
    assert.equal(events.join(' '), 'given committed begun replaced begun replaced given committed')
  })
})
