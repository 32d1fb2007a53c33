/** The direct scan of tables gives what LevelDB itself reads from them. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'
import { scanTables } from '../../src/store/level-scan.ts'
import { Seeded } from '../support/seeded.ts'

const BYTES = [0, 1, 97, 255]
const BEHIND_KEYS = new Uint8Array(7).fill(255)

function hexOf(entries: Iterable<Uint8Array[]>): string[] {
  return Array.from(entries, (entry) =>
    entry.map((bytes) => Buffer.from(bytes).toString('hex')).join(),
  )
}

describe('a scan of tables', () => {
  let directory: string
  let expected: string[]
  const tables = (): string[] =>
    readdirSync(directory)
      .filter((name) => name.endsWith('.ldb'))
      .map((name) => path.join(directory, name))

  /** Overwrites and deletes in tables that overlap, and keys that begin with others. */
  beforeEach(async () => {
    directory = mkdtempSync(path.join(tmpdir(), 'hearsay-scan-'))
    const random = new Seeded(1, 'scan')
    const level = new ClassicLevel<Uint8Array, Uint8Array>(directory, {
      keyEncoding: 'view',
      valueEncoding: 'view',
      blockSize: 1024,
    })
    await level.open()
    for (let round = 0; round < 5; round++) {
      const batch = level.batch()
      for (let i = 0; i < 1500; i++) {
        const key = Uint8Array.from({ length: random.int(1, 6) }, () => BYTES[random.int(0, 3)]!)
        const length = i % 500 === 0 ? 70_000 : random.int(0, 100)
        if (random.chance(0.25)) batch.del(key)
        // Blocks of random bytes are not compressed.
        else batch.put(key, round % 2 === 0 ? Buffer.alloc(length, i) : randomBytes(length))
      }
      await batch.write()
      // Writes the commits to a table, and merges nothing.
      await level.compactRange(BEHIND_KEYS, BEHIND_KEYS)
    }
    expected = hexOf(await level.iterator().all())
    await level.close()
  })

  afterEach(() => rmSync(directory, { recursive: true }))

  it('has the latest version of every key that is not deleted, in order', () => {
    assert.ok(tables().length > 1 && expected.length > 1000)
    assert.deepEqual(hexOf([...scanTables(directory)!]), expected)
  })

  it('reads on when a merge removes the tables, but does not begin without one', () => {
    const scan = scanTables(directory)!
    for (const table of tables()) rmSync(table)
    assert.deepEqual(hexOf(scan), expected)
    assert.equal(scanTables(directory), undefined)
  })

  it('throws if a table has become shorter', () => {
    truncateSync(tables()[0]!, 100)
    assert.throws(() => [...scanTables(directory)!], { message: 'a table has become shorter' })
  })

  it('closes its files, also if it ends early or cannot begin', function () {
    if (process.platform !== 'linux') this.skip()
    const open = readdirSync('/proc/self/fd').length
    for (const _entry of scanTables(directory)!) break
    rmSync(tables().at(-1)!)
    scanTables(directory)
    assert.ok(readdirSync('/proc/self/fd').length <= open)
  })
})
