/** The data directory: who may open it, and what it has after a crash. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmod,
  mkdir,
  mkdtemp,
  readFile,
  readdir,
  rename,
  rm,
  stat,
  writeFile,
} from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { openDataDirectory, upgradeFormatForRoster } from '../../../src/store/data-dir.ts'
import { openLevelStore } from '../../../src/store/level-store.ts'
import { contentOf, isCode, put } from '../../integration/contract/store-model.ts'
import { useWatchedDisk } from '../../harness/watched-disk.ts'
import { until } from '../../harness/waits.ts'

const CHILD = fileURLToPath(new URL('./store-child.js', import.meta.url))

describe('a data directory', () => {
  const disk = useWatchedDisk()
  let parent: string
  let directory: string

  beforeEach(() => {
    parent = disk.at()
    directory = disk.at('nested', 'replica')
  })

  async function modeOf(...names: string[]): Promise<string> {
    return ((await stat(path.join(directory, ...names))).mode & 0o777).toString(8)
  }

  /** Opens the data directory, closes it, and returns the peer id. */
  async function visit(): Promise<string> {
    const data = await openDataDirectory(directory)
    await data.close()
    return data.identity.publicKey.toString()
  }

  it('invalidates watch cursors at restart only if watchers may have seen writes that were never fsynced', async () => {
    const run = async (showsEarly: boolean, storesAll: boolean): Promise<string> => {
      const data = await openDataDirectory(directory)
      if (showsEarly) await until('the file is empty', () => data.epoch.endsAtCrash())
      if (storesAll) await data.epoch.keep()
      await data.close()
      return Buffer.from(data.epoch.id).toString('hex')
    }
    const first = [await run(false, false), await run(true, true), await run(true, false)]
    assert.deepEqual(new Set(first), new Set(['0'.repeat(16)]))
    const second = [await run(false, false), await run(true, true), await run(true, false)]
    assert.equal(new Set(second).size, 1)
    assert.equal(new Set([first[0], second[0], await run(false, true)]).size, 3)
  })

  it('is created with owner-only permissions, and keeps its identity and data', async () => {
    const data = await openDataDirectory(directory)
    await data.store.commit(put(['a', '1']), { sync: true })
    const first = data.isNew
    await data.setAwaitsFirstCommit(false)
    await data.close()
    await data.close()
    assert.equal(await modeOf(), '700')
    assert.equal(await modeOf('store'), '700')
    assert.equal(await modeOf('identity.key'), '600')
    assert.deepEqual((await readdir(directory)).sort(), ['format', 'identity.key', 'store'])

    const again = await openDataDirectory(directory)
    assert.ok(again.identity.equals(data.identity))
    assert.deepEqual({ first, again: again.isNew }, { first: true, again: false })
    assert.equal(again.identity.type, 'Ed25519')
    assert.deepEqual(await contentOf(again.store), [['a', '1']])
    await again.close()
  })

  it('gets a different peer identity than another data directory', async () => {
    const first = await visit()
    directory = path.join(parent, 'other')
    assert.notEqual(await visit(), first)
  })

  it('reopens its store', async () => {
    const data = await openDataDirectory(directory)
    const { store } = data
    await store.commit(put(['a', '1']), { sync: true })
    const anew = await data.reopenStore()
    assert.equal(data.store, anew)
    await assert.rejects(store.commit(put(['b', '1']), { sync: true }), isCode('STORE_FAILED'))
    await anew.commit(put(['c', '1']), { sync: true })
    assert.equal((await contentOf(data.store)).length, 2)
    await data.close()
  })

  it('can reopen its store after a failed attempt', async () => {
    const data = await openDataDirectory(directory)
    const store = path.join(directory, 'store')
    await data.store.close()
    await rename(store, path.join(directory, 'elsewhere'))
    await writeFile(store, 'a file')
    await assert.rejects(data.reopenStore(), isCode('DATA_DIR_UNUSABLE'))
    await rm(store)
    await rename(path.join(directory, 'elsewhere'), store)
    await (await data.reopenStore()).commit(put(['a', '1']), { sync: true })
    await data.close()
  })

  describe('during store replacement:', () => {
    const replacement = [put(['new', '1']), put(['new', '2'], ['more', '3'])]
    const before = [['old', '1']]
    const after = [
      ['more', '3'],
      ['new', '2'],
    ]

    beforeEach(async () => {
      const data = await openDataDirectory(directory)
      await data.store.commit(put(['old', '1']), { sync: true })
      await data.close()
    })

    async function found(): Promise<[string, string][]> {
      const data = await openDataDirectory(directory)
      const content = await contentOf(data.store)
      await data.close()
      return content
    }

    it('the old store is kept under another name', async () => {
      const data = await openDataDirectory(directory)
      const store = await data.replaceStore(replacement, 'store.damaged')
      assert.equal(data.store, store)
      assert.deepEqual(disk.steps(/^(rename|sync)/).slice(-3), [
        'rename nested/replica/store',
        'rename nested/replica/store.new',
        'sync nested/replica',
      ])
      assert.deepEqual(await contentOf(store), after)
      await data.close()
      assert.deepEqual(await found(), after)
      const aside = await openLevelStore(path.join(directory, 'store.damaged'))
      assert.deepEqual(await contentOf(aside), before)
      await aside.close()
    })

    it('repeated replacements keep only the previous store, even after an interrupted attempt', async () => {
      const data = await openDataDirectory(directory)
      await data.replaceStore(replacement, 'store.damaged')
      await mkdir(path.join(directory, 'store.new'))
      await writeFile(path.join(directory, 'store.new', '000005.ldb'), 'half a table')
      const store = await data.replaceStore([put(['third', '1'])], 'store.damaged')
      assert.deepEqual(await contentOf(store), [['third', '1']])
      await data.close()
      const aside = await openLevelStore(path.join(directory, 'store.damaged'))
      assert.deepEqual(await contentOf(aside), after)
      await aside.close()
      assert.deepEqual((await readdir(directory)).sort(), [
        'first-start',
        'format',
        'identity.key',
        'store',
        'store.damaged',
      ])
    })

    it('another daemon cannot take the lock', async () => {
      const data = await openDataDirectory(directory)
      const slowly = (async function* () {
        yield* replacement
        await assert.rejects(visit(), isCode('DATA_DIR_LOCKED'))
      })()
      await data.replaceStore(slowly, 'store.replaced')
      await data.close()
      assert.deepEqual(await found(), after)
    })

    it('a crash before the new store is complete leaves the old store in place', async () => {
      const fresh = await openLevelStore(path.join(directory, 'store.new'))
      await fresh.commit(replacement[0]!, { sync: true })
      await fresh.close()
      assert.deepEqual(await found(), before)
      assert.ok(!(await readdir(directory)).includes('store.new'))
    })

    it('a crash between the two renames leaves the new store in place', async () => {
      const fresh = await openLevelStore(path.join(directory, 'store.new'))
      for (const batch of replacement) await fresh.commit(batch, { sync: true })
      await fresh.close()
      await rename(path.join(directory, 'store'), path.join(directory, 'store.damaged'))
      assert.deepEqual(await found(), after)
    })

    it('the old store stays in place if the new store cannot be written', async () => {
      const data = await openDataDirectory(directory)
      const broken = (function* () {
        yield replacement[0]!
        throw new Error('no more')
      })()
      await assert.rejects(data.replaceStore(broken, 'store.damaged'), /no more/)
      assert.ok(!(await readdir(directory)).includes('store.new'), 'half a store takes space')
      await data.store.commit(put(['still', 'here']), { sync: true })
      await data.close()
      assert.deepEqual(await found(), [...before, ['still', 'here']])
    })
  })

  it('is locked against a second process, with an error that names the holder, until the holder is killed', async () => {
    const holder = spawn(process.execPath, [CHILD, 'hold', directory], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    const closed = once(holder, 'close')
    assert.equal(String((await once(holder.stdout, 'data'))[0]), 'open\n')
    await assert.rejects(
      openDataDirectory(directory),
      isCode(
        'DATA_DIR_LOCKED',
        directory,
        `process ${holder.pid} on host ${hostname()}`,
        'since 20',
      ),
    )
    holder.kill('SIGKILL')
    await closed
    // The name of the killed process is still there, but has no effect.
    assert.match(
      await readFile(path.join(directory, 'owner.json'), 'utf8'),
      new RegExp(`${holder.pid}`),
    )
    const data = await openDataDirectory(directory)
    await assert.rejects(
      openDataDirectory(directory),
      isCode('DATA_DIR_LOCKED', `process ${process.pid}`),
    )
    await data.close()
    assert.ok(!(await readdir(directory)).includes('owner.json'))
  })

  it('reports that it is locked even if the PID file (owner.json) is missing or stale', async () => {
    const data = await openDataDirectory(directory)
    const owner = path.join(directory, 'owner.json')
    await rm(owner)
    await assert.rejects(
      openDataDirectory(directory),
      isCode('DATA_DIR_LOCKED', 'another process, which has not written its name'),
    )
    await writeFile(owner, JSON.stringify({ pid: 2 ** 30, host: hostname(), startedAt: 'once' }))
    await assert.rejects(
      openDataDirectory(directory),
      isCode('DATA_DIR_LOCKED', 'another process, which has not written its name'),
    )
    await data.close()
  })

  it('rejects a newer format without modifying it', async () => {
    await visit()
    const format = path.join(directory, 'format')
    await writeFile(format, 'hearsay-data 7\n')
    await assert.rejects(
      openDataDirectory(directory),
      isCode('STORE_FROM_FUTURE', directory, 'format 7', 'up to 4'),
    )
    assert.equal(await readFile(format, 'utf8'), 'hearsay-data 7\n')
  })

  it('rejects an unreadable format file', async () => {
    await visit()
    for (const line of ['', 'hearsay-data', 'hearsay-data 0\n', 'hearsay-data 1', 'x'.repeat(99)]) {
      await writeFile(path.join(directory, 'format'), line)
      await assert.rejects(
        openDataDirectory(directory),
        isCode('STORE_DAMAGED', 'format', 'hearsay-data 1'),
      )
    }
  })

  it('rejects a corrupt identity key, and generates a new one once the file is removed', async () => {
    const peer = await visit()
    const file = path.join(directory, 'identity.key')
    const good = await readFile(file)
    const flips = good.map((_, at) => at)
    for (const at of flips) {
      const flipped = Buffer.from(good)
      flipped[at]! ^= 0x10
      await writeFile(file, flipped)
      await assert.rejects(
        openDataDirectory(directory),
        isCode('STORE_DAMAGED', file),
        `byte ${at}`,
      )
    }
    for (const length of [0, 1, 20, good.length - 1]) {
      await writeFile(file, good.subarray(0, length))
      await assert.rejects(openDataDirectory(directory), isCode('STORE_DAMAGED', file), `${length}`)
    }
    await writeFile(file, good)
    assert.equal(await visit(), peer)
    await rm(file)
    assert.notEqual(await visit(), peer)
  })

  it('removes permissions of other users', async () => {
    await visit()
    await chmod(directory, 0o755)
    await chmod(path.join(directory, 'identity.key'), 0o644)
    await visit()
    assert.equal(await modeOf(), '700')
    assert.equal(await modeOf('identity.key'), '600')
    directory = path.join(parent, 'empty')
    await mkdir(directory)
    await chmod(directory, 0o777)
    await visit()
    assert.equal(await modeOf(), '700')
  })

  it('rejects a world-readable directory with unrelated files', async () => {
    await mkdir(directory, { recursive: true })
    await chmod(directory, 0o755)
    await writeFile(path.join(directory, 'letters.txt'), 'dear')
    await assert.rejects(
      openDataDirectory(directory),
      isCode('DATA_DIR_UNUSABLE', directory, 'letters.txt', 'chmod 700'),
    )
    await assert.rejects(visit(), /if it is the right one$/)
    assert.equal(await modeOf(), '755')
    assert.deepEqual(await readdir(directory), ['letters.txt'])
    await chmod(directory, 0o700)
    await visit()
  })

  it('is cleared of leftover temporary files when opened, and keeps files with similar names', async () => {
    await visit()
    for (const name of ['identity.key.tmp-12345', 'owner.json.tmp-1', 'mine.tmp-x', 'tmp-1.txt']) {
      await writeFile(path.join(directory, name), 'half')
    }
    await visit()
    const left = (await readdir(directory)).filter((name) => name.includes('tmp'))
    assert.deepEqual(left.sort(), ['mine.tmp-x', 'tmp-1.txt'])
  })

  it('rejects a path that cannot be a directory', async () => {
    const file = path.join(parent, 'file')
    await writeFile(file, '')
    for (const at of [file, path.join(file, 'below'), '/proc/replica']) {
      await assert.rejects(openDataDirectory(at), (error: Error) => {
        assert.ok(error.cause instanceof Error, 'it does not have the error of the system')
        return isCode('DATA_DIR_UNUSABLE', at)(error)
      })
    }
  })

  for (const name of ['lost+found', 'store', 'format']) {
    it(`is accepted and made private if it is world-readable and contains only "${name}"`, async () => {
      await mkdir(directory, { recursive: true })
      await chmod(directory, 0o755)
      if (name === 'format') await writeFile(path.join(directory, name), 'hearsay-data 1\n')
      else await mkdir(path.join(directory, name))
      await visit()
      assert.equal(await modeOf(), '700')
    })
  }

  it('rewrites only the PID file (owner.json) when it is reopened', async () => {
    await visit()
    disk.steps(/./)
    await visit()
    assert.deepEqual(disk.steps(/^(rename|chmod)/), [
      `rename nested/replica/owner.json.tmp-${process.pid}`,
    ])
  })

  it('cannot be used through a closed handle, and closing that handle again releases no lock', async () => {
    const closed = await openDataDirectory(directory)
    await closed.close()
    const next = await openDataDirectory(directory)
    await assert.rejects(closed.reopenStore(), /the data directory is closed/)
    await assert.rejects(closed.replaceStore([], 'store.damaged'), /the data directory is closed/)
    await closed.close()
    await assert.rejects(visit(), isCode('DATA_DIR_LOCKED', `process ${process.pid} on host`))
    await next.close()
  })

  it('does not replace an unreadable file, and gives advice that fits the error', async () => {
    const peer = await visit()
    disk.fail(/^readFile .*format/, 'EIO')
    await assert.rejects(
      visit(),
      isCode('DATA_DIR_UNUSABLE', 'directory: EIO: i/o error; check its path and the disk'),
    )
    disk.fail(/^readFile .*identity/, 'EACCES')
    await assert.rejects(
      visit(),
      isCode('DATA_DIR_UNUSABLE', 'denied. This process runs as the user'),
    )
    assert.equal(await visit(), peer)
  })
})

describe('the format of a data directory', () => {
  it('is that of a roster which is made while the map raises its own', async () => {
    const directory = await mkdtemp(path.join(tmpdir(), 'hearsay-format-'))
    await writeFile(path.join(directory, 'format'), 'hearsay-data 1\n')
    const data = await openDataDirectory(directory)
    try {
      await Promise.all([
        upgradeFormatForRoster(directory, false),
        data.withDataFormatRecorded(() => Promise.resolve()),
      ])
      assert.equal(await readFile(path.join(directory, 'format'), 'utf8'), 'hearsay-data 3\n')
    } finally {
      await data.close()
      await rm(directory, { recursive: true })
    }
  })
})
