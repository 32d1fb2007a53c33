/**
 * The snapshot file (`image`) of a data directory: blocks of bytes, each after its length and its
 * CRC-32 (4 bytes each, big-endian).
 *
 * It is a cache (`core/map/records/snapshot-file.ts`), so it is never synced. Its reader must notice blocks that are missing at the end.
 */
import { open, rename, rm } from 'node:fs/promises'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { FREE_IMAGES_MIN } from './disk-plan.ts'
import { unlessMissing } from './durable-files.ts'
import { measureVolume } from './volume.ts'

const IMAGE_FILE = 'image'
/** A file of such a name is removed at the start (`sweepTemporaryFiles`). */
const UNFINISHED_FILE = 'image.tmp-0'
const HEADER_BYTES = 8
/** More than a block with the largest item has. */
const BLOCK_BYTES_MAX = 32 * 1024 * 1024

export interface SnapshotFileLimits {
  /** How large the image will be at most. */
  bytes: number
  /** Monotonic time at which the writing is given up. */
  deadline: number
}

/** Writes all of the image or nothing. Throws if the disk has too little room, or the time is over. */
export async function writeSnapshotFile(
  directory: string,
  blocks: Iterable<Uint8Array>,
  { bytes, deadline }: SnapshotFileLimits,
): Promise<void> {
  await removeSnapshotFile(directory)
  const temporary = path.join(directory, UNFINISHED_FILE)
  let needed = (1 + FREE_IMAGES_MIN) * bytes
  try {
    const handle = await open(temporary, 'wx', 0o600)
    try {
      const header = Buffer.alloc(HEADER_BYTES)
      for (const block of blocks) {
        if (performance.now() >= deadline) throw new Error('the time for the stop is over')
        // Asked each time, because other maps write their images meanwhile.
        const { freeBytes } = await measureVolume(directory)
        if (freeBytes < needed) throw new Error('the disk has too little room')
        needed -= block.length
        header.writeUInt32BE(block.length, 0)
        header.writeUInt32BE(crc32(block), 4)
        const { bytesWritten } = await handle.writev([header, block])
        if (bytesWritten < HEADER_BYTES + block.length) throw new Error('the disk is full')
      }
    } finally {
      await handle.close()
    }
    await rename(temporary, path.join(directory, IMAGE_FILE))
  } finally {
    await rm(temporary, { force: true })
  }
}

/** The blocks of the image; none if there is no image. Each is valid until the next is taken. Throws if the file is damaged. */
export async function* readSnapshotFile(directory: string): AsyncGenerator<Uint8Array, undefined> {
  const handle = await unlessMissing(open(path.join(directory, IMAGE_FILE)))
  if (handle === undefined) return
  try {
    const header = Buffer.alloc(HEADER_BYTES)
    let buffer = new Uint8Array(0)
    let { bytesRead: headerBytes } = await handle.readv([header])
    if (headerBytes < HEADER_BYTES) throw new Error('it is empty')
    while (headerBytes === HEADER_BYTES) {
      const [length, checksum] = [header.readUInt32BE(0), header.readUInt32BE(4)]
      if (length > BLOCK_BYTES_MAX) throw new Error('the length of a block is wrong')
      if (length > buffer.length) buffer = new Uint8Array(2 * length)
      const block = buffer.subarray(0, length)
      // The header of the next block comes with this one.
      headerBytes = (await handle.readv([block, header])).bytesRead - length
      if (headerBytes < 0 || crc32(block) !== checksum) {
        throw new Error('the checksum of a block is wrong')
      }
      yield block
    }
  } finally {
    await handle.close()
  }
}

export async function removeSnapshotFile(directory: string): Promise<void> {
  for (const name of [IMAGE_FILE, UNFINISHED_FILE]) {
    await rm(path.join(directory, name), { force: true })
  }
}
