/** Opens a map of a backup, and removes what was unpacked of it at the end, also when a person interrupts the command. */
import { rmSync } from 'node:fs'
import { Backup } from '../../store/backup-dir.ts'
import type { BackedUpMap } from '../../store/backup-dir.ts'
import { onInterrupt } from '../interrupt.ts'

export async function withBackup<T>(
  map: BackedUpMap,
  task: (backup: Backup) => Promise<T>,
): Promise<T> {
  const backup = await Backup.open(map)
  const removeHandler = onInterrupt(() =>
    rmSync(backup.scratch, { recursive: true, force: true, maxRetries: 5 }),
  )
  try {
    return await task(backup)
  } finally {
    removeHandler()
    await backup.close()
  }
}
