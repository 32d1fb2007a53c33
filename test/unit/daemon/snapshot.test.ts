/** A snapshot of the store for a backup is complete, or ends with an error. */
import assert from 'node:assert/strict'
import { ITEM_RECORD } from '../../../src/core/map/records/record-layout.ts'
import { streamSnapshot } from '../../../src/daemon/engine/snapshot.ts'
import type { Origin } from '../../../src/daemon/engine/snapshot.ts'
import { collect } from '../../harness/control.ts'
import { dataWith } from '../../harness/driver.ts'
import { hash } from '../../harness/fleet.ts'

const ORIGIN: Origin = {
  version: '1.0.0',
  name: 'a',
  peerId: 'a',
  cluster: '0c',
  map: '0d',
  completeness: { state: 'complete' },
}

describe('a snapshot of the store', () => {
  it('streams all records and then the manifest, and yields to the event loop', async () => {
    const { store, disk } = await dataWith(['a', 'b'])
    let hasWorked = false
    setImmediate(() => (hasWorked = true))
    const [first, last] = await collect(streamSnapshot(store, hash, ORIGIN))
    assert.ok(hasWorked)
    assert.deepEqual(first, { records: disk.records() })
    assert.ok(last !== undefined && 'manifest' in last)
    const counts = { records: disk.records().length, items: 2, dots: 2, actors: 1 }
    assert.deepEqual(last.manifest, { ...last.manifest, ...ORIGIN, ...counts, format: 2 })
  })

  it('fails with STORE_DAMAGED if a record is missing', async () => {
    const data = await dataWith(['a', 'b', 'c'])
    data.lose(ITEM_RECORD)
    await assert.rejects(collect(streamSnapshot(data.store, hash, ORIGIN)), {
      code: 'STORE_DAMAGED',
      message: /2 items are intact, 3 were written.*"hearsay verify"/,
    })
  })

  it('fails at the first unreadable block', async () => {
    const { store, disk } = await dataWith(['a'])
    store.load = async function* (damaged) {
      damaged('a bad block')
      yield disk.records()
    }
    await assert.rejects(streamSnapshot(store, hash, ORIGIN).next(), {
      code: 'STORE_DAMAGED',
      message: /\(a bad block\)/,
    })
  })
})
