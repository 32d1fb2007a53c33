/** The list of tables is read in the same way as LevelDB reads it. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { crc32c } from '@node-rs/crc32'
import { ClassicLevel } from 'classic-level'
import { maskCrc } from '../../../src/store/level-format.ts'
import { parseManifestTables } from '../../../src/store/level-manifest.ts'
import { SCALE } from '../../harness/scale.ts'

const KiB = 1024
/** The manifest must fill more than two blocks. The time of the tests grows with the square of its size. */
const FLUSHES = 20 + 4 * SCALE
const LAST_KEY = '\u{7f}'
/** A prime number, so that every position in a header is tried. */
const STEP = 61

/** The numbers and sizes of its tables, as LevelDB reports them. */
function tablesOf(level: ClassicLevel): Map<number, number> {
  const lines = level.getProperty('leveldb.sstables').matchAll(/^ (\d+):(\d+)\[/gm)
  return new Map(Array.from(lines, ([, number, bytes]) => [Number(number), Number(bytes)]))
}

const sorted = (tables: Map<number, number>): [number, number][] =>
  [...tables].toSorted(([a], [b]) => a - b)

/** Undefined if it is damaged. */
function listIn(manifest: Buffer): string | undefined {
  try {
    return JSON.stringify(sorted(parseManifestTables(manifest)))
  } catch {
    return undefined
  }
}

/** Every list that it gives when it is cut off. An edit that changes the list is longer than one step. */
function listsOfPrefixes(manifest: Buffer): Set<string> {
  const lists = new Set<string>()
  for (let length = 0; length < manifest.length + STEP; length += STEP) {
    lists.add(JSON.stringify(sorted(parseManifestTables(manifest.subarray(0, length)))))
  }
  return lists
}

describe('the LevelDB manifest parser', () => {
  let directory: string
  let manifest: Buffer
  let tables: Map<number, number>

  before(async () => {
    directory = await mkdtemp(path.join(tmpdir(), 'hearsay-manifest-'))
    const level = new ClassicLevel(directory)
    await level.open()
    // Long keys: an edit has the first and the last key of each table. Together they take more than one block.
    for (let i = 0; i < FLUSHES; i++) {
      await level.put(`${i % 7} `.padEnd(KiB, 'k'), `value ${i}`)
      await level.put(`${i % 11} `.padEnd(KiB, 'l'), `value ${i}`)
      await level.compactRange('', i % 3 === 0 ? '5' : LAST_KEY)
    }
    tables = tablesOf(level)
    await level.close()
    const current = await readFile(path.join(directory, 'CURRENT'), 'utf8')
    manifest = await readFile(path.join(directory, current.trimEnd()))
  })

  after(() => rm(directory, { recursive: true }))

  it('lists the tables that LevelDB has', () => {
    assert.ok(manifest.length > 2 * 32 * KiB, `${manifest.length} bytes`)
    assert.ok(tables.size > 0)
    assert.deepEqual(sorted(parseManifestTables(manifest)), sorted(tables))
  })

  it('lists the tables of an earlier state if the file is truncated', () => {
    assert.ok(listsOfPrefixes(manifest).size > FLUSHES)
  })

  it('detects a flipped bit, or else treats the manifest as truncated there', () => {
    const once = listsOfPrefixes(manifest)
    let told = 0
    let flips = 0
    for (let at = 0; at < manifest.length; at += STEP, flips++) {
      const damaged = Buffer.from(manifest)
      damaged[at]! ^= 1 << (at % 8)
      const listed = listIn(damaged)
      if (listed === undefined) told++
      else assert.ok(once.has(listed), `byte ${at}: ${listed}`)
    }
    assert.ok(told > 0.9 * flips, `${told} of ${flips}`)
  })
})

describe("a hand-built manifest (per LevelDB's doc/log_format.md)", () => {
  const BLOCK = 32 * KiB
  const HEADER = 7
  const [WHOLE, FIRST, MIDDLE, LAST] = [1, 2, 3, 4]
  const KEY = [2, 0x61, 0x62]
  const added = (table: number): number[] => [7, 0, table, 100, ...KEY, ...KEY]

  function record(part: number, bytes: number[]): Buffer {
    const all = Buffer.from([0, 0, 0, 0, 0, 0, part, ...bytes])
    all.writeUInt32LE(maskCrc(crc32c(all.subarray(6))))
    all.writeUInt16LE(bytes.length, 4)
    return all
  }

  /** An edit without tables that leaves `room` bytes of the first block: it names a very long comparator. */
  function filler(room: number): Buffer {
    const length = BLOCK - room - HEADER - 4
    const varint = [length | 0x80, (length >> 7) | 0x80, length >> 14]
    return record(WHOLE, [1, ...varint, ...Buffer.alloc(length, 'x')])
  }

  const five = record(WHOLE, added(5))
  const withTableFive: Record<string, Buffer[]> = {
    'every kind of edit': [
      record(WHOLE, [1, ...KEY, 2, 50, 3, 50, 4, 50, 9, 50, 5, 0, ...KEY, ...added(4)]),
      five,
      record(WHOLE, [6, 0, 4]),
    ],
    'an edit in three fragments': [
      record(FIRST, added(5).slice(0, 2)),
      record(MIDDLE, added(5).slice(2, 3)),
      record(LAST, added(5).slice(3)),
    ],
    'an empty last fragment': [record(FIRST, added(5)), record(LAST, [])],
    'an unfinished edit followed by an unfragmented edit': [record(FIRST, added(4)), five],
    'an unfinished edit followed by a fragmented edit': [
      record(FIRST, added(4)),
      record(FIRST, []),
      record(LAST, added(5)),
    ],
    'a truncated last edit': [five, record(WHOLE, added(6)).subarray(0, -1)],
    'a truncated last header': [five, five.subarray(0, 3)],
    'a full block': [filler(0), five],
    'a block with too little space left for a record header': [filler(6), Buffer.alloc(6), five],
    'a block with space left for only a record header': [
      record(FIRST, added(4)),
      record(MIDDLE, [...Buffer.alloc(BLOCK - five.length - 2 * HEADER)]),
      record(FIRST, []),
      record(LAST, added(5)),
    ],
    'zero-filled padding at the end of a block': [filler(100), Buffer.alloc(100), five],
  }
  for (const [what, parts] of Object.entries(withTableFive)) {
    it(`is parsed correctly if it has ${what}`, () =>
      assert.deepEqual([...parseManifestTables(Buffer.concat(parts))], [[5, 100]]))
  }

  const damaged: Record<string, Buffer[]> = {
    'the length of the record at 32758 is wrong': [filler(10), five],
    'the checksum of the record at 0 is wrong': [Buffer.from(five).fill(0, 6, 7)],
    'an edit has the unknown tag 8': [record(WHOLE, [8])],
  }
  for (const [message, parts] of Object.entries(damaged)) {
    it(`is rejected if ${message}`, () =>
      assert.throws(() => parseManifestTables(Buffer.concat(parts)), { message }))
  }
})
