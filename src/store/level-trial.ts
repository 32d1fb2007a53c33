/**
 * A program that opens the store in its argument, reads all of it, waits for a merge of tables that the opening may have
 * begun, and closes it. LevelDB aborts the process if it finds keys in the wrong order, and nothing can catch that. So if a
 * table is damaged, a daemon runs this program first.
 *
 * It exits with 0, with 1 if LevelDB reports an error, or by a signal.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { openLevel } from './level-open.ts'
import type { Level } from './level-open.ts'

/** LevelDB merges when it has this many tables that came directly from its log. */
const UNMERGED_TABLES_MAX = 4
/** A merge that fails leaves the tables unchanged, and reports nothing. */
const MERGE_MS_MAX = 5_000
const POLL_MS = 10

/** Closing the store would end a merge before it has seen all keys. The next process to open the store would begin it again. */
async function waitForCompaction(level: Level): Promise<void> {
  const unmerged = (): number => Number(level.getProperty('leveldb.num-files-at-level0'))
  const deadline = performance.now() + MERGE_MS_MAX
  while (unmerged() >= UNMERGED_TABLES_MAX && performance.now() < deadline) await sleep(POLL_MS)
}

const [directory] = process.argv.slice(2)
if (directory === undefined) throw new TypeError('the directory of a store is missing')
// The parent process has exited. An open store here would prevent its next start.
process.on('disconnect', () => process.exit(1))
try {
  const level = await openLevel(directory)
  const iterator = level.iterator({ fillCache: false })
  while ((await iterator.nextv(1000)).length > 0) continue
  await waitForCompaction(level)
  await level.close()
} catch {
  process.exit(1)
}
process.exit(0)
