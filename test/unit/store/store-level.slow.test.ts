/**
 * Guarantees of the LevelDB store beyond the common contract: locking, crash safety and fsync
 * order.
 */
import assert from 'node:assert/strict'
import { execFile, spawn, spawnSync } from 'node:child_process'
import type { ChildProcessByStdio } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cp, mkdtemp, readFile, readdir, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { openLevelStore } from '../../../src/store/level-store.ts'
import { until } from '../../harness/daemons.ts'
import { PowerLoss, traced } from '../../harness/power-loss.ts'
import { Seeded } from '../../harness/seeded.ts'
import { isBeingWritten, needsStrace } from '../../harness/strace.ts'
import { WAIT_MS } from '../../harness/waits.ts'
import { batchOf, randomOf } from './store-batches.ts'
import { contentOf, isCode, Model, put, textKey } from '../../integration/contract/store-model.ts'
import { unsyncedAcknowledgements } from './store-trace.ts'
import { SEED } from '../../harness/seed.ts'

const run = promisify(execFile)
const CHILD = fileURLToPath(new URL('store-child.js', import.meta.url))

/** How much of a store's tables is in the memory of this process, in KiB. */
async function tablesResidentKiB(directory: string): Promise<number> {
  let resident = 0
  let isTable = false
  for (const line of (await readFile('/proc/self/smaps', 'utf8')).split('\n')) {
    if (/^[0-9a-f]+-/.test(line)) isTable = line.includes(directory) && line.endsWith('.ldb')
    else if (isTable) resident += Number(/^Rss: +(\d+)/.exec(line)?.[1] ?? 0)
  }
  return resident
}

describe('the LevelDB store', () => {
  let parent: string
  let directory: string

  beforeEach(async () => {
    parent = await mkdtemp(path.join(tmpdir(), 'hearsay-level-'))
    directory = path.join(parent, 'store')
  })

  afterEach(() => rm(parent, { recursive: true }))

  it(`recovers from a kill at any moment to a prefix of its batches that includes all acknowledged batches (seed ${SEED})`, async () => {
    const random = randomOf(SEED)
    const model = new Model()
    let batches = 0
    let killedInside = 0
    for (let round = 0; round < 12; round++) {
      const { asked, acknowledged } = await writeUntilKilled(directory, batches, random() % 120)
      const store = await openLevelStore(directory)
      const found = Number(new Map(await contentOf(store)).get('number') ?? 0)
      assert.ok(
        found >= acknowledged,
        `round ${round}: ${acknowledged} acknowledged, ${found} there`,
      )
      assert.ok(found <= asked, `round ${round}: ${asked} asked for, ${found} there`)
      while (batches < found) model.apply(batchOf(SEED, ++batches))
      assert.deepEqual(await model.differences(store), [], `round ${round}, batch ${found}`)
      if (asked > acknowledged) killedInside++
      await store.close()
    }
    assert.ok(killedInside > 0, 'no kill hit a commit')
  })

  it('acknowledges a synced commit only after that commit and all earlier commits are fdatasynced', async function () {
    needsStrace(this)
    const log = path.join(parent, 'trace')
    const calls = 'trace=write,writev,pwrite64,fdatasync,fsync'
    const traced = [process.execPath, CHILD, 'trace', directory, '5']
    await run('strace', ['-f', '-y', '-s', '16', '-e', calls, '-o', log, ...traced])
    const trace = unsyncedAcknowledgements(await readFile(log, 'utf8'))
    assert.deepEqual(trace.early, [])
    assert.equal(trace.acknowledged, 8)
    assert.ok(trace.logFiles.size >= 2, 'the trace saw no change of log files')
  })

  it('keeps commits that were acknowledged right after a log rotation, across a power loss', async function () {
    this.timeout(20 * WAIT_MS)
    needsStrace(this)
    const log = path.join(parent, 'trace')
    let logs = 0
    // Commit 17 is the first in another log; soon after it the names are synced in any case.
    for (let attempt = 0; attempt < 8 && logs < 2; attempt++) {
      await rm(directory, { recursive: true, force: true })
      const power = new PowerLoss(directory)
      const [strace, ...options] = traced(log) as [string, ...string[]]
      const program = [process.execPath, CHILD, 'trace', directory, '1']
      const child = spawn(strace, [...options, ...program], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      const said = await killedWhen(child, (text) => lastOf(text, 'ack', 0) >= 17)
      const acknowledged = lastOf(said, 'ack', 0)
      await until('strace to have written all', () => !isBeingWritten(log))
      power.take(await readFile(log, 'latin1'))
      assert.deepEqual(power.differences(), [])
      logs = (await readdir(directory)).filter((name) => name.endsWith('.log')).length
      for (let seed = 0; seed < 6; seed++) {
        power.lose(new Seeded(seed, 'power'))
        const store = await openLevelStore(directory)
        // It may be told to be damaged where its list names a table whose name is gone: then it was put together again.
        const found = (await contentOf(store, () => undefined)).length
        await store.close()
        assert.ok(found >= acknowledged, `of ${acknowledged} acknowledged ${found} are there`)
      }
    }
    assert.equal(logs, 2, 'no kill came when there were two logs')
  })

  describe('on releaseMemory()', () => {
    beforeEach(async () => {
      const store = await openLevelStore(directory)
      for (let i = 0; i < 10; i++) {
        const puts = Array.from({ length: 256 }, (_, n) => ({
          key: textKey(`${i} ${n}`),
          value: randomBytes(4096),
        }))
        await store.commit({ puts, deletes: [] }, { sync: true })
      }
      await store.close()
    })

    it('drops its tables from memory, stays locked, and still accepts commits', async function () {
      if (process.platform !== 'linux') this.skip()
      const store = await openLevelStore(directory)
      await contentOf(store)
      assert.ok((await tablesResidentKiB(directory)) > 4096, 'there is nothing to release')
      await store.releaseMemory()
      const kept = await tablesResidentKiB(directory)
      assert.ok(kept < 1024, `${kept} KiB`)
      const child = spawnSync(process.execPath, [CHILD, 'write', directory], { encoding: 'utf8' })
      assert.match(child.stderr, /DATA_DIR_LOCKED/)
      await store.commit(put(['x', 'y']), { sync: true })
      await store.close()
      const again = await openLevelStore(directory)
      assert.equal((await contentOf(again)).length, 2561)
      await again.close()
    })

    it('fails with DATA_DIR_LOCKED if another process has written to its files', async () => {
      const copy = path.join(parent, 'copy')
      await cp(directory, copy, { recursive: true })
      const store = await openLevelStore(copy)
      const other = await openLevelStore(directory)
      await other.commit(put(['x', 'y']), { sync: true })
      await other.close()
      await rm(copy, { recursive: true })
      await cp(directory, copy, { recursive: true })
      await assert.rejects(store.releaseMemory(), isCode('DATA_DIR_LOCKED', 'another process'))
      await store.close()
    })
  })

  it('cannot be opened twice in one process, even through a symlink', async () => {
    const store = await openLevelStore(directory)
    const other = path.join(parent, 'link')
    await symlink(directory, other)
    await assert.rejects(openLevelStore(directory), isCode('DATA_DIR_LOCKED', 'this process'))
    await assert.rejects(openLevelStore(other), isCode('DATA_DIR_LOCKED', 'this process'))
    // The refused attempts must not have lifted the lock that keeps out other processes.
    const child = spawnSync(process.execPath, [CHILD, 'write', directory], { encoding: 'utf8' })
    assert.match(child.stderr, /DATA_DIR_LOCKED/)
    await store.close()
    await (await openLevelStore(other)).close()
  })
})

type Child = ChildProcessByStdio<null, Readable, null>

/** Runs a writing process and kills it after some acknowledgements; what it said until then. */
async function writeUntilKilled(
  directory: string,
  first: number,
  acknowledgements: number,
): Promise<{ asked: number; acknowledged: number }> {
  const args = [CHILD, 'write', directory, String(SEED), String(first)]
  const child: Child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const enough = first + acknowledgements
  const said = await killedWhen(child, (text) => lastOf(text, 'ack', first) >= enough)
  return { asked: lastOf(said, 'ask', first), acknowledged: lastOf(said, 'ack', first) }
}

/** Kills it when it has said enough; what it said. */
async function killedWhen(child: Child, isEnough: (said: string) => boolean): Promise<string> {
  let said = ''
  child.stdout.setEncoding('utf8')
  child.stdout.on('data', (text: string) => {
    said += text
    if (isEnough(said)) child.kill('SIGKILL')
  })
  const [, signal] = (await once(child, 'close')) as [number | null, string | null]
  assert.equal(signal, 'SIGKILL', 'it ended by itself')
  return said
}

function lastOf(said: string, word: string, otherwise: number): number {
  const all = [...said.matchAll(new RegExp(`^${word} (\\d+)\\n`, 'gm'))]
  return Number(all.at(-1)?.[1] ?? otherwise)
}
