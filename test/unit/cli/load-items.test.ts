/** The replica in which `restore` reads a backup. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { loadItems } from '../../../src/cli/restore/load-items.ts'
import { makeRegister } from '../../../src/core/map/item.ts'
import { EMPTY_META } from '../../../src/core/map/records/record-layout.ts'
import { encodeReplica } from '../../../src/core/map/records/records.ts'
import { Replica } from '../../../src/core/map/replica.ts'
import { hash } from '../../harness/fleet.ts'

const MiB = 1024 * 1024
const COUNT = 80

describe('the items of a large backup', () => {
  let scratch: string
  beforeEach(() => void (scratch = mkdtempSync(path.join(tmpdir(), 'hearsay-scratch-'))))
  afterEach(() => rmSync(scratch, { recursive: true }))

  it('are read with most values in a file that has no name', async () => {
    const source = new Replica(hash)
    const stamp = { actor: 'a'.repeat(16), ms: 1, tick: 0, expiry: 0 }
    const itemAt = (at: number) =>
      makeRegister({ ...stamp, counter: at + 1, key: `k${at}`, value: Buffer.alloc(MiB, at) }, hash)
    source.load(Array.from({ length: COUNT }, (_, at) => itemAt(at)))
    const batches = [...encodeReplica(source, EMPTY_META, new Uint8Array(16), hash)]
    const replica = await loadItems(
      batches.map(({ puts }) => puts),
      () => true,
      scratch,
    )
    assert.ok(replica.diskBytes > (COUNT / 2) * MiB)
    assert.deepEqual(readdirSync(scratch), [])
    for (let at = 0; at < COUNT; at++)
      assert.ok(Buffer.alloc(MiB, at).equals(replica.siblings(`k${at}`)[0]!.value()))
  })
})
