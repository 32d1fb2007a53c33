/** The checksums of a LevelDB table show every flipped bit. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { openLevelStore } from '../../../src/store/level-store.ts'
import { findTableCorruption } from '../../../src/store/table-check.ts'
import { put } from '../../integration/contract/store-model.ts'

const FOOTER_BYTES = 48
const MAGIC_BYTES = 8

describe('the checksum check of a LevelDB table', () => {
  let parent: string
  let tables: Buffer[]

  before(async () => {
    parent = await mkdtemp(path.join(tmpdir(), 'hearsay-tables-'))
    const directory = path.join(parent, 'store')
    const store = await openLevelStore(directory)
    // Several blocks, and a compressed index.
    for (let i = 0; i < 40; i++) {
      await store.commit(put([`key ${i}`, `value ${i} `.repeat(300)]), { sync: true })
    }
    await store.close()
    await (await openLevelStore(directory)).close()
    const names = (await readdir(directory)).filter((name) => name.endsWith('.ldb'))
    tables = await Promise.all(names.map((name) => readFile(path.join(directory, name))))
  })

  after(() => rm(parent, { recursive: true }))

  it('accepts intact tables', () => {
    assert.ok(tables.length > 1)
    for (const table of tables) assert.equal(findTableCorruption(table), undefined)
  })

  it('detects every corrupt byte, except in the padding of the footer', () => {
    const [largest] = tables.toSorted((a, b) => b.length - a.length)
    const missed: number[] = []
    for (let at = 0; at < largest!.length; at++) {
      const damaged = Buffer.from(largest!)
      damaged[at]! ^= 1 << (at % 8)
      if (findTableCorruption(damaged) === undefined) missed.push(at)
    }
    const padding = { from: largest!.length - FOOTER_BYTES, to: largest!.length - MAGIC_BYTES }
    for (const at of missed) assert.ok(at >= padding.from && at < padding.to, `byte ${at}`)
  })

  it('detects a table truncated at any length', () => {
    const [largest] = tables.toSorted((a, b) => b.length - a.length)
    for (let length = 0; length < largest!.length; length++) {
      assert.notEqual(findTableCorruption(largest!.subarray(0, length)), undefined)
    }
  })

  it('names the part that is damaged', () => {
    const table = tables[0]!
    assert.equal(findTableCorruption(table.subarray(0, -1)), 'its footer is damaged')
    assert.equal(findTableCorruption(table.subarray(-MAGIC_BYTES)), 'its footer is damaged')
    assert.equal(findTableCorruption(table.subarray(-FOOTER_BYTES)), 'its index is damaged')
    assert.equal(
      findTableCorruption(Buffer.from(table).fill(0xff, 0, 4)),
      'the checksum of the block at 0 is wrong',
    )
  })
})
