/** LevelDB with the options of the durable store (`level-store.ts`). */
import { ClassicLevel } from 'classic-level'
import { MEMTABLE_BYTES_MAX, tableBytesOn } from './disk-plan.ts'
import { measureVolume } from './volume.ts'

export type Level = ClassicLevel<Uint8Array, Uint8Array>

const KiB = 1024

export const LEVEL_OPTIONS = {
  /** Snappy: needs a third less disk, and a damaged block is noticed because it cannot be decompressed. */
  compression: true,
  /** Writes in bulk are twice as fast as with the default, 4 MiB. Two may be in memory, and an opening reads at most one. */
  writeBufferSize: MEMTABLE_BYTES_MAX,
  /** Loads a tenth faster than 4 KiB. Smaller blocks only help when single records are read, which does not happen. */
  blockSize: 16 * KiB,
  /** Nothing is read twice. */
  cacheSize: 64 * KiB,
}

export async function openLevel(
  directory: string,
  writeBufferSize = LEVEL_OPTIONS.writeBufferSize,
): Promise<Level> {
  const volume = await measureVolume(directory).catch(() => ({ totalBytes: Infinity }))
  const level: Level = new ClassicLevel<Uint8Array, Uint8Array>(directory, {
    keyEncoding: 'view',
    valueEncoding: 'view',
    ...LEVEL_OPTIONS,
    writeBufferSize,
    maxFileSize: tableBytesOn(volume),
  })
  await level.open()
  return level
}
