import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { volumeOf } from '../../../src/store/volume.ts'

const MiB = 1024 * 1024
const [EXT4, BTRFS] = [0xef53, 0x9123683e]
/** 20 GiB, of which 600 MiB are free, and all of those are kept for root. */
const FULL = {
  type: EXT4,
  bsize: 4096,
  blocks: 5_242_880,
  bfree: 153_600,
  bavail: 0,
  files: 1_000,
  ffree: 900,
}

describe('the measurement of a volume', () => {
  it('gives root the reserved blocks of ext4, except the 16 MiB that ext4 keeps for itself', () => {
    assert.equal(volumeOf(FULL, '.', true).freeBytes, 584 * MiB)
    assert.equal(volumeOf(FULL, '.', false).freeBytes, 0)
  })

  it('counts as used only the blocks that are not free, whoever may take the free ones', () => {
    const { totalBytes, usedBytes } = volumeOf(FULL, '.', false)
    assert.deepEqual([totalBytes, usedBytes], [20_480 * MiB, 19_880 * MiB])
  })

  it('gives root no more than others on a file system without blocks for root', () => {
    assert.equal(volumeOf({ ...FULL, type: BTRFS }, '.', true).freeBytes, 0)
  })

  it('counts in fragments, if Node reports their size', () => {
    const virtiofs = { ...FULL, bsize: MiB, frsize: 4096, bavail: 256 }
    assert.equal(volumeOf(virtiofs, '.', false).freeBytes, MiB)
  })

  it('asks the system for the size of a fragment, if Node reports only a large block size', () => {
    const directory = mkdtempSync(path.join(tmpdir(), 'hs-'))
    try {
      const unit = process.platform === 'linux' ? statfsSync(directory).bsize : MiB
      const virtiofs = { ...FULL, bsize: MiB, bavail: 256 }
      assert.equal(volumeOf(virtiofs, directory, false).freeBytes, 256 * unit)
    } finally {
      rmSync(directory, { recursive: true })
    }
  })

  it('has no limit that the file system does not report', () => {
    assert.equal(volumeOf(FULL, '.').freeInodes, 900)
    assert.equal(volumeOf({ ...FULL, files: 0, ffree: 0 }, '.').freeInodes, Infinity)
    assert.equal(volumeOf({ ...FULL, blocks: 0 }, '.').freeBytes, Infinity)
  })
})
