/** Measures the volume, so that a daemon's word alone does not excuse a refusal. */
import { statfsSync } from 'node:fs'
import type { HearsayError } from '../../../../src/errors.ts'

const MiB = 1024 * 1024
const SAMPLE_MS = 20
/** More than the value file leaves to the store when it takes all that it may. */
const NEARLY_FULL = { bytes: 32 * MiB, share: 1 / 6 }

export interface Space {
  freeBytes: number
  totalBytes: number
}

/** A compaction can free much at any time, so the end of the work says too little. */
export async function leastFreeDuring<T>(volume: string, work: Promise<T>): Promise<[T, Space]> {
  const space = { freeBytes: Infinity, totalBytes: 0 }
  const sample = (): void => {
    const { bavail, blocks, bsize } = statfsSync(volume)
    space.freeBytes = Math.min(space.freeBytes, bavail * bsize)
    space.totalBytes = blocks * bsize
  }
  sample()
  const timer = setInterval(sample, SAMPLE_MS)
  try {
    return [await work, space]
  } finally {
    clearInterval(timer)
  }
}

/** A known limit: a start with less memory, or a neighbour, can leave the value file no room for overwrites. */
export function exceptOfFullValueFile(refusals: HearsayError[], space: Space): HearsayError[] {
  if (space.freeBytes > NEARLY_FULL.bytes + NEARLY_FULL.share * space.totalBytes) return refusals
  return refusals.filter(
    ({ message }) => !message.includes('The disk has no room for the values that have left memory'),
  )
}
