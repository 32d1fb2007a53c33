/** What one leaf can cost its member (N4 map-isolation). */
import type { LinkLimits } from '../link/link.ts'
import { MESSAGE_BYTES_MAX } from '../transport.ts'
import { ENVELOPE_BYTES_MAX } from './messages.ts'

const KiB = 1024
const MiB = 1024 * KiB

/** Room for any question of anti-entropy, and for the envelope of an item. */
const QUESTION_BYTES_MAX = MiB

/** The largest message of a leaf that may write so many bytes. */
export function leafMessageBytesMax(writableBytes: number): number {
  return Math.min(QUESTION_BYTES_MAX + writableBytes, MESSAGE_BYTES_MAX + ENVELOPE_BYTES_MAX)
}

export const LEAF_LIMITS: Readonly<Omit<LinkLimits, 'backlogBytesMax'>> = {
  messageBytesMax: leafMessageBytesMax(0),
  waitingGossipBytesMax: MiB,
  unreadBytesMax: 128 * KiB,
  // Also about 1,000 frames a second.
  readBytesPerSecond: 4 * MiB,
}
