/** What the campaign `disk` and the tests of a full disk do to the store of a daemon. */
import assert from 'node:assert/strict'
import { closeSync, openSync, readdirSync, readSync, rmSync, statSync, writeSync } from 'node:fs'
import path from 'node:path'
import { restoreDataDirectory } from '../../../../src/cli/restore/rejoin.ts'
import { Backup, readBackupMaps } from '../../../../src/store/backup-dir.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { typingAt } from '../../../harness/typing.ts'

/** Inverts the byte in the middle of the largest table. Returns false if the store has no table. */
export function damageOneByte(directory: string): boolean {
  const store = path.join(directory, 'store')
  const [table] = readdirSync(store)
    .filter((name) => name.endsWith('.ldb'))
    .map((name) => ({ file: path.join(store, name), size: statSync(path.join(store, name)).size }))
    .sort((a, b) => b.size - a.size)
  if (table === undefined) return false
  const [fd, byte] = [openSync(table.file, 'r+'), Buffer.alloc(1)]
  readSync(fd, byte, 0, 1, table.size >> 1)
  writeSync(fd, Buffer.of(byte[0]! ^ 0xff), 0, 1, table.size >> 1)
  closeSync(fd)
  return true
}

/** Makes a backup and reads all of it. Returns the number of its values. */
export async function backUp(daemon: TestDaemon, to: string, ...flags: string[]): Promise<number> {
  rmSync(to, { recursive: true, force: true })
  const { code, err } = await typingAt(daemon.socket)([
    ...flags,
    'backup',
    to,
    '--allow-incomplete',
  ])
  assert.equal(code, 0, err)
  let items = 0
  for (const map of await readBackupMaps(to)) {
    const backup = await Backup.open(map)
    try {
      for await (const _records of backup.records()) continue
    } finally {
      await backup.close()
    }
    items += map.manifest.items
  }
  return items
}

/** The way out that a daemon names if the repair of `default` lacks room. */
export async function replaceStoreByBackup(daemon: TestDaemon, via: string): Promise<void> {
  await backUp(daemon, via, '--map', 'default')
  await daemon.stop()
  rmSync(path.join(daemon.data, 'store'), { recursive: true })
  await restoreDataDirectory(await readBackupMaps(via), daemon.data, false)
  await daemon.start()
}
