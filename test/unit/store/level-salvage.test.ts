/** What the durable store returns and reports when its files are damaged. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cp, mkdir, open, readFile, readdir, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { openLevel } from '../../../src/store/level-open.ts'
import type { Level } from '../../../src/store/level-open.ts'
import { commitMarkerKey } from '../../../src/store/level-records.ts'
import { openLevelStore } from '../../../src/store/level-store.ts'
import {
  contentOf,
  isCode,
  put,
  salvageOf,
  textKey,
} from '../../integration/contract/store-model.ts'
import { useWatchedDisk } from '../../harness/watched-disk.ts'
import { randomOf } from './store-batches.ts'

/** The name of the table into which LevelDB puts a store's log. */
async function tableWrittenByOpening(directory: string): Promise<string> {
  const tables = async (): Promise<string[]> =>
    (await readdir(directory)).filter((name) => name.endsWith('.ldb'))
  const before = await tables()
  await (await openLevelStore(directory)).close()
  const [written] = (await tables()).filter((name) => !before.includes(name))
  assert.ok(written !== undefined, 'opening it wrote no table')
  return written
}

describe('a LevelDB store', () => {
  const disk = useWatchedDisk()
  let parent: string
  let directory: string

  beforeEach(() => {
    parent = disk.at()
    directory = disk.at('store')
  })

  async function committedAndClosed(...entries: [string, string][]): Promise<void> {
    const store = await openLevelStore(directory)
    await store.commit(put(...entries), { sync: true })
    await store.close()
  }

  /** Batch 1 in a table, batch 2 in the log, the store closed. */
  async function twoFiles(): Promise<void> {
    const store = await openLevelStore(directory)
    await store.commit(put(['a', 'an old value']), { sync: true })
    await store.close()
    const again = await openLevelStore(directory)
    await again.commit(put(['b', 'a new value']), { sync: true })
    await again.close()
  }

  it('salvages its records if CURRENT is missing, and reports the damage', async () => {
    await twoFiles()
    await rm(path.join(directory, 'CURRENT'))
    const store = await openLevelStore(directory)
    const { content, damage } = await salvageOf(store)
    assert.match(damage, /CURRENT is missing/)
    assert.deepEqual(content, [
      ['a', 'an old value'],
      ['b', 'a new value'],
    ])
    await store.close()
  })

  it('salvages its records if the manifest is corrupt, and reports the damage', async () => {
    await twoFiles()
    const manifest = (await readdir(directory)).find((name) => name.startsWith('MANIFEST'))
    await writeFile(path.join(directory, manifest!), 'nonsense')
    const store = await openLevelStore(directory)
    const { content, damage } = await salvageOf(store)
    assert.notEqual(damage, '')
    assert.equal(content.length, 2)
    await store.close()
  })

  for (const hasTables of [false, true]) {
    it(`treats an empty first manifest as ${hasTables ? 'damage if a table exists' : 'an interrupted creation'}`, async () => {
      await (hasTables ? twoFiles() : mkdir(directory))
      await writeFile(path.join(directory, 'CURRENT'), 'MANIFEST-000001\n')
      for (const name of ['MANIFEST-000001', '000003.log'])
        await writeFile(path.join(directory, name), '')
      const store = await openLevelStore(directory)
      if (hasTables) assert.equal((await salvageOf(store)).content.length, 2)
      else assert.deepEqual(await contentOf(store), [])
      await store.close()
    })
  }

  it('salvages the other records if a table is missing, and reports the damage', async () => {
    await twoFiles()
    const tables = (await readdir(directory)).filter((name) => name.endsWith('.ldb'))
    for (const table of tables) await rm(path.join(directory, table))
    const store = await openLevelStore(directory)
    const { content, damage } = await salvageOf(store)
    assert.notEqual(damage, '')
    assert.deepEqual(content, [['b', 'a new value']])
    await store.close()
  })

  it('skips a record with a flipped bit, and reports it', async () => {
    const marker = 'a value that is easily found, being incompressible: 0123456789abcdef'
    const store = await openLevelStore(directory)
    await store.commit(put(['a', marker], ['b', 'another']), { sync: true })
    await store.close()
    await (await openLevelStore(directory)).close()
    const flipped = await flipAt(directory, 'easily found')
    assert.ok(flipped.endsWith('.ldb'), `flipped in ${flipped}`)
    const again = await openLevelStore(directory)
    const { content, damage } = await salvageOf(again)
    assert.match(
      damage,
      /\.ldb: the checksum of the block at 0 is wrong.*checksum of record 61 is wrong/,
    )
    assert.deepEqual(content, [['b', 'another']])
    await again.close()
  })

  it('skips a block that cannot be read, and reports it', async () => {
    const store = await openLevelStore(directory)
    const value = 'compressible '.repeat(80)
    const names = Array.from({ length: 3000 }, (_, i) => `key ${String(i).padStart(5, '0')}`)
    await store.commit(put(...names.map((name): [string, string] => [name, value])), { sync: true })
    await store.close()
    await (await openLevelStore(directory)).close()
    // The first table has the first commit marker, and is small.
    const table = (await readdir(directory)).filter((name) => name.endsWith('.ldb')).at(-1)!
    const handle = await open(path.join(directory, table), 'r+')
    // The beginning of a block is the length that its decompression must give.
    await handle.write(Buffer.alloc(64, 0xff), 0, 64, 0)
    await handle.close()
    const again = await openLevelStore(directory)
    const { content, damage } = await salvageOf(again)
    assert.match(damage, /corrupt/i)
    assert.equal(content.at(-1)?.[0], names.at(-1), 'what is behind the block is read')
    assert.ok(content.length > 2900 && content.length < 3000, `${content.length} are left`)
    await again.close()
  })

  it('is rejected with an error if LevelDB would abort the process (damage seed 70053)', async () => {
    // LevelDB merges tables as soon as there are four, and the fourth is the log of the latest run.
    for (let run = 0; run < 3; run++) {
      const store = await openLevelStore(directory)
      const batch = put()
      for (const name of ['a', 'b', 'c']) {
        batch.puts.push({ key: textKey(`${name} of run ${run}`), value: randomBytes(500) })
      }
      await store.commit(batch, { sync: true })
      await store.close()
    }
    const flipped = await flipAt(directory, 'a of run 0')
    assert.ok(flipped.endsWith('.ldb'), `flipped in ${flipped}`)
    const refusal = isCode('STORE_DAMAGED', flipped, 'SIGABRT', 'Assertion', directory)
    await assert.rejects(openLevelStore(directory), refusal)
  })

  it('reports a corrupt table at every integrity check, but ignores a table that is still being written', async () => {
    const store = await openLevelStore(directory)
    await store.commit(put(['a', 'a value that is easily found']), { sync: true })
    const inspect = async (): Promise<string[]> => {
      const damage: string[] = []
      for await (const _bytes of store.inspect((what) => damage.push(what))) continue
      return damage
    }
    assert.deepEqual(await inspect(), [])
    await writeFile(path.join(directory, '000100.ldb'), randomBytes(5_000))
    assert.deepEqual(await inspect(), [])
    const flipped = await flipAt(directory, 'easily found')
    assert.ok(flipped.endsWith('.ldb'), `flipped in ${flipped}`)
    for (let pass = 0; pass < 2; pass++) {
      const [what, ...others] = await inspect()
      assert.match(what ?? 'nothing', /\.ldb: the checksum of the block at 0 is wrong/)
      assert.deepEqual(others, [])
    }
    await store.close()
  })

  it('ignores a half-written table left by a killed process', async () => {
    const store = await openLevelStore(directory)
    await store.commit(put(['a', '1']), { sync: true })
    await store.close()
    await writeFile(path.join(directory, '000100.ldb'), randomBytes(5_000))
    const again = await openLevelStore(directory)
    assert.deepEqual(await contentOf(again), [['a', '1']])
    await again.commit(put(['b', '2']), { sync: true })
    await again.close()
  })

  it('reports no damage for a half-written table file that log recovery will overwrite', async () => {
    await committedAndClosed(['a', '1'])
    const copy = path.join(parent, 'copy')
    await cp(directory, copy, { recursive: true })
    const written = await tableWrittenByOpening(copy)
    const table = await readFile(path.join(copy, written))
    await writeFile(path.join(directory, written), table.subarray(0, table.length / 2))
    const again = await openLevelStore(directory)
    assert.deepEqual(await contentOf(again), [['a', '1']])
    await again.commit(put(['b', '2']), { sync: true })
    await again.close()
  })

  it('reports no damage for table files left over from an interrupted compaction', async () => {
    await committedAndClosed(['a', '1'])
    const copy = path.join(parent, 'copy')
    await cp(directory, copy, { recursive: true })
    const written = await tableWrittenByOpening(copy)
    const next = `${String(Number.parseInt(written, 10) + 1).padStart(6, '0')}.ldb`
    const longer = await openLevelStore(copy)
    await longer.commit(put(['b', 'longer '.repeat(100)]), { sync: true })
    await longer.close()
    // LevelDB gives both numbers out again: one was finished, one was not.
    await cp(path.join(copy, await tableWrittenByOpening(copy)), path.join(directory, written))
    await writeFile(path.join(directory, next), randomBytes(5_000))
    const again = await openLevelStore(directory)
    assert.deepEqual(await contentOf(again), [['a', '1']])
    for await (const _bytes of again.inspect(assert.fail)) continue
    await again.commit(put(['b', '2']), { sync: true })
    await again.close()
  })

  it('notices commits that are missing in the middle of its log', async () => {
    const store = await openLevelStore(directory)
    // LevelDB skips a damaged block of 32 KiB in its log and reads on behind it.
    for (let i = 0; i < 10; i++) {
      const batch = put([`marker ${i}`, 'small'])
      batch.puts.push({ key: textKey(`filler ${i}`), value: Buffer.alloc(20_000, randomText(i)) })
      await store.commit(batch, { sync: true })
    }
    await store.close()
    const flipped = await flipAt(directory, 'marker 4')
    assert.ok(flipped.endsWith('.log'), `flipped in ${flipped}`)
    const again = await openLevelStore(directory)
    const { content, damage } = await salvageOf(again)
    assert.match(damage, /missing in the middle/)
    assert.equal(content.at(-1)?.[0], 'marker 9')
    await again.close()
  })

  it('discards a truncated last commit, and opens normally', async () => {
    const store = await openLevelStore(directory)
    await store.commit(put(['a', '1']), { sync: true })
    await store.commit(put(['b', '2']), { sync: true })
    await store.close()
    const log = (await readdir(directory)).find((name) => name.endsWith('.log'))
    const handle = await open(path.join(directory, log!), 'r+')
    await handle.truncate((await handle.stat()).size - 1)
    await handle.close()
    const again = await openLevelStore(directory)
    assert.deepEqual(await contentOf(again), [['a', '1']])
    await again.close()
  })

  it('fails to open if a table is unreadable', async () => {
    await twoFiles()
    const [table] = (await readdir(directory)).filter((name) => name.endsWith('.ldb'))
    // The one thing in place of a table that cannot be read and needs no broken disk.
    await rm(path.join(directory, table!))
    await mkdir(path.join(directory, table!))
    await assert.rejects(
      openLevelStore(directory),
      isCode('STORE_DAMAGED', table!, 'cannot be read', 'Move'),
    )
  })

  it('fails to open if its path is a file instead of a directory', async () => {
    await mkdir(parent, { recursive: true })
    await writeFile(directory, 'a file')
    await assert.rejects(openLevelStore(directory), isCode('DATA_DIR_UNUSABLE', directory))
    await assert.rejects(openLevelStore('/proc/nowhere'), isCode('DATA_DIR_UNUSABLE', '/proc'))
  })

  const links: Record<string, (level: Level) => Promise<void>> = {
    'is missing': (level) => level.del(commitMarkerKey(1)),
    'cannot be read': (level) =>
      level.batch().del(commitMarkerKey(1)).put(Uint8Array.of(0, 1), Uint8Array.of(0)).write(),
  }
  for (const [what, harm] of Object.entries(links)) {
    it(`salvages its records if the record that identifies the latest commit ${what}, and reports the damage`, async () => {
      await committedAndClosed(['a', '1'])
      const level = await openLevel(directory)
      await harm(level)
      await level.close()
      const store = await openLevelStore(directory)
      assert.deepEqual(await salvageOf(store), {
        content: [['a', '1']],
        damage: `the record of its latest commit ${what}`,
      })
      await store.close()
    })
  }

  it('opens and reports the damage if its only data block is corrupt', async () => {
    await committedAndClosed(['a', 'compressible '.repeat(80)])
    const table = path.join(directory, await tableWrittenByOpening(directory))
    await writeFile(table, (await readFile(table)).fill(0xff, 0, 8))
    const store = await openLevelStore(directory)
    const { content, damage } = await salvageOf(store)
    assert.match(damage, /corrupt.*the checksum of the block at 0 is wrong/i)
    assert.deepEqual(content, [])
    await store.close()
  })

  it('reports damage instead of opening as a new, empty store if all its records are lost', async () => {
    await mkdir(directory)
    await writeFile(path.join(directory, '000003.log'), '')
    const store = await openLevelStore(directory)
    assert.deepEqual(await salvageOf(store), {
      content: [],
      damage:
        'the file CURRENT is missing, but 000003.log exists; the record of its latest commit is missing',
    })
    await store.close()
  })

  for (const step of [/^readFile .*ldb/, /^level open/]) {
    it(`does not report missing permissions as damage when ${step.source.includes('ldb') ? 'reading a table' : 'opening LevelDB'}`, async () => {
      await committedAndClosed(['a', '1'])
      disk.fail(step, 'EACCES')
      await assert.rejects(
        openLevelStore(directory),
        isCode('DATA_DIR_UNUSABLE', 'run it as the user'),
      )
      const store = await openLevelStore(directory)
      assert.deepEqual(await contentOf(store), [['a', '1']])
      await store.close()
    })
  }
})

/** Flips one bit where `text` stands in the store's files; the name of the file. */
async function flipAt(directory: string, text: string): Promise<string> {
  for (const name of await readdir(directory)) {
    const file = path.join(directory, name)
    const contents = await readFile(file)
    const at = contents.indexOf(text)
    if (at < 0 || !/\.(ldb|log)$/.test(name)) continue
    contents[at]! ^= 0x04
    await writeFile(file, contents)
    return name
  }
  throw new Error(`"${text}" is in no file`)
}

function randomText(seed: number): string {
  const random = randomOf(seed)
  return Array.from({ length: 3000 }, () => random().toString(36)).join('')
}
