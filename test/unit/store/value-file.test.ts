/** The file for values that have left memory, on a disk that fills up and fails. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ValueLog } from '../../../src/core/items/value-disk.ts'
import { ValueFile } from '../../../src/store/value-file.ts'
import { collectGarbage } from '../../harness/live-memory.ts'
import { Seeded } from '../../harness/seeded.ts'
import { until } from '../../harness/waits.ts'

const MiB = 1024 * 1024
const PAGE_BYTES = 16 * 1024
const [EXT4, TMPFS] = [0xef53, 0x01021994]
const SIZES = [0, 1, 100, 4_000, PAGE_BYTES - 4, PAGE_BYTES, 100_000]

describe('the value file', () => {
  let directory: string
  let random: Seeded
  let fd: number | undefined
  let writeErrors: unknown[]
  let creations: number

  beforeEach(() => {
    directory = fs.mkdtempSync(path.join(tmpdir(), 'hearsay-values-'))
    random = new Seeded(1, 'values')
    fd = undefined
    writeErrors = []
    creations = 0
  })
  afterEach(() => fs.rmSync(directory, { recursive: true }))

  function open(faults: Partial<typeof fs> = {}, disk = { type: EXT4, bavail: 1024 }): ValueFile {
    const host = {
      created: () => void creations++,
      writeFailed: (error: unknown) => void writeErrors.push(error),
      keepFailed: (error: unknown) => void writeErrors.push(error),
      readFailed(error: unknown): never {
        throw error
      },
    }
    return new ValueFile(directory, host, {
      ...fs,
      openSync: (...args) => (fd = fs.openSync(...args)),
      ...faults,
      statfsSync: () => ({
        ...disk,
        blocks: 2 ** 20,
        bfree: disk.bavail,
        bsize: MiB,
        frsize: MiB,
        files: 0,
        ffree: 0,
      }),
    })
  }

  /** Appends a value, and returns a function that asserts that it is intact. */
  function append(log: ValueLog, size: number): () => void {
    const value = random.bytes(size)
    const at = log.append(value)
    return () => assert.equal(Buffer.compare(log.read(at, at + size), value), 0)
  }

  it('tells its host once that values have begun to move', () => {
    const log = open().createLog()
    assert.equal(creations, 0)
    append(log, MiB)
    append(log, MiB)
    assert.equal(creations, 1)
  })

  it('returns values of every size, from logs whose pages alternate', () => {
    const file = open()
    assert.equal(file.roomBytes, 512 * MiB)
    assert.equal(fd, undefined)
    const logs = [file.createLog(), file.createLog()]
    const checks = Array.from({ length: 100 }, () => append(random.pick(logs), random.pick(SIZES)))
    for (const check of checks) check()
    for (const log of logs) log.seal()
    for (const check of checks) check()
    assert.equal(fs.fstatSync(fd!).size, file.usedBytes)
    assert.equal(fs.fstatSync(fd!).mode & 0o777, 0o600)
  })

  it('shrinks to its used pages, step by step, and keeps the values that it moves', async () => {
    const file = open()
    const kept = file.createLog()
    const fillWithGarbage = (): (() => void)[] => {
      const dropped = file.createLog()
      return Array.from({ length: 8 }, () => {
        append(dropped, MiB)
        return append(kept, 100_000)
      })
    }
    const checks = fillWithGarbage()
    await until('free pages', () => {
      collectGarbage()
      return file.usedBytes < MiB
    })
    const before = file.sizeBytes
    file.shrink(100_000)
    assert.ok(file.sizeBytes < before && file.sizeBytes > file.usedBytes)
    file.shrink(Infinity)
    assert.deepEqual([fs.fstatSync(fd!).size, file.sizeBytes], [file.usedBytes, file.usedBytes])
    checks.push(append(kept, 100_000))
    for (const check of checks) check()
  })

  it('leaves the store 256 MiB, of which a load may take most, and has no room in a tmpfs', () => {
    const tight = open({}, { type: EXT4, bavail: 256 })
    assert.deepEqual([tight.roomBytes, tight.freeBytes], [0, 224 * MiB])
    const inMemory = open({}, { type: TMPFS, bavail: 4096 })
    assert.deepEqual([inMemory.roomBytes, inMemory.freeBytes], [0, 0])
  })

  it('has room for what loads have asked for, as far as the stores can work', () => {
    const file = open({}, { type: EXT4, bavail: 256 })
    file.wantedBytes = 100 * MiB
    assert.equal(file.roomBytes, 100 * MiB)
    file.storeWorkingBytes = 200 * MiB
    assert.equal(file.roomBytes, 56 * MiB)
  })

  const noSpace = (): never => {
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
  }
  const failures: Record<string, () => number> = { fails: noSpace, 'is short': () => 512 }
  for (const [what, fail] of Object.entries(failures)) {
    it(`keeps a value in memory if a write ${what}, says so once, and then has no room`, () => {
      let isFull = false
      const writeSync = (...args: [number, Uint8Array, number, number, number]): number =>
        isFull ? fail() : fs.writeSync(...args)
      const file = open({ writeSync: writeSync as typeof fs.writeSync })
      assert.ok(file.roomBytes > 0)
      const log = file.createLog()
      const checks = [false, true, false, true].flatMap((next) => {
        isFull = next
        return SIZES.map((size) => append(log, size))
      })
      log.seal()
      for (const check of checks) check()
      assert.equal(writeErrors.length, 1)
      assert.deepEqual([file.roomBytes, file.freeBytes], [0, 0])
    })
  }

  it('keeps a value in memory if the file cannot be created', () => {
    append(open({ openSync: noSpace }).createLog(), 100_000)()
  })

  it('notices a flipped bit, a page in the wrong place, and a file that was cut', () => {
    const log = open().createLog()
    const checks = [0, 1, 2, 3].map(() => append(log, PAGE_BYTES - 4))
    const page = Buffer.alloc(PAGE_BYTES)
    fs.readSync(fd!, page, 0, PAGE_BYTES, 0)
    fs.writeSync(fd!, page, 0, PAGE_BYTES, PAGE_BYTES)
    fs.writeSync(fd!, Buffer.of(page[99]! ^ 1), 0, 1, 99)
    fs.ftruncateSync(fd!, 4 * PAGE_BYTES - 1)
    assert.throws(checks[0]!, /checksum/)
    assert.throws(checks[1]!, /checksum/)
    checks[2]!()
    assert.throws(checks[3]!, /ends within a value/)
  })

  describe('after a clean stop', () => {
    const kept = (): string => path.join(directory, 'values')
    const inherited = (): ValueFile => {
      const file = open()
      file.inherit()
      return file
    }

    async function keepOne(): Promise<{ id: number; isIn: (log: ValueLog) => boolean }> {
      const file = open()
      const [other, log] = [file.createLog(), file.createLog()]
      const value = random.bytes(2.5 * PAGE_BYTES)
      append(other, 2 * PAGE_BYTES)
      const at = log.append(value)
      const id = log.keep()
      await file.close()
      return { id, isIn: (one) => Buffer.compare(one.read(at, at + value.length), value) === 0 }
    }

    it('gives each kept log to one taker, and uses the other pages again', async () => {
      const { id, isIn } = await keepOne()
      assert.deepEqual(fs.readdirSync(directory), ['values'])
      const file = inherited()
      assert.equal(file.usedBytes, 3 * PAGE_BYTES)
      append(file.createLog(), 4 * PAGE_BYTES - 4)()
      assert.equal(fs.fstatSync(fd!).size, 7 * PAGE_BYTES)
      const log = file.takeKeptLog(id)!
      assert.ok(isIn(log))
      assert.equal(file.takeKeptLog(id), undefined)
      assert.equal(log.keep(), id)
      await file.close()
      assert.ok(isIn(inherited().takeKeptLog(id)!))
    })

    it('has nothing for a second start, as after a crash, or for the image of another file', async () => {
      const { id } = await keepOne()
      inherited()
      assert.equal(inherited().takeKeptLog(id), undefined)
      await keepOne()
      assert.equal(inherited().takeKeptLog(id), undefined)
    })

    it('is deleted if no log is kept, or if its end is damaged', async () => {
      for (const cut of [1, 8, 20, 5 * PAGE_BYTES]) {
        const { id } = await keepOne()
        fs.truncateSync(kept(), fs.statSync(kept()).size - cut)
        assert.equal(inherited().takeKeptLog(id), undefined)
        assert.deepEqual(fs.readdirSync(directory), [])
      }
      await keepOne()
      await inherited().close()
      assert.deepEqual(fs.readdirSync(directory), [])
    })

    it('reports why it cannot be kept', async () => {
      fs.mkdirSync(kept())
      await keepOne()
      assert.match(String(writeErrors), /EISDIR/)
    })

    it('has no log of which the disk has refused a page', async () => {
      const file = open({ writeSync: noSpace })
      const log = file.createLog()
      const check = append(log, 100)
      const id = log.keep()
      await file.close()
      check()
      assert.equal(inherited().takeKeptLog(id), undefined)
    })
  })

  it('uses the pages of a log again only when nothing refers to it, and vanishes with the last', async () => {
    const file = open()
    const checks = [0, 1].map(() => append(file.createLog(), 4 * PAGE_BYTES - 4))
    const shrinksTo = (pages: number) =>
      until(`${pages} pages`, () => {
        collectGarbage()
        return file.usedBytes === pages * PAGE_BYTES
      })
    checks.shift()
    await shrinksTo(4)
    checks.push(append(file.createLog(), 6 * PAGE_BYTES - 4))
    assert.equal(fs.fstatSync(fd!).size, 10 * PAGE_BYTES)
    checks.forEach((check) => check())
    checks.pop()
    await shrinksTo(4)
    assert.equal(fs.fstatSync(fd!).size, 8 * PAGE_BYTES)
    checks.pop()!()
    await shrinksTo(0)
    append(file.createLog(), 2 * PAGE_BYTES - 4)()
    assert.equal(fs.fstatSync(fd!).size, 2 * PAGE_BYTES)
  })
})
