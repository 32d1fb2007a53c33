/**
 * The disk that a shell lends to a replica, for values that leave memory (V8 lent-disk). It extends
 * memory, and is no part of the store: only what an image refers to outlasts the process (V10 kept-logs).
 *
 * Rules: docs/internals/store.md#values-on-disk
 */

/** The most that a log adds to the bytes of one `append`. */
export const ENTRY_OVERHEAD_BYTES_MAX = 4

export interface ValueDisk {
  /** The smallest value that may leave memory, with the fields of its item that are stored beside it. */
  readonly valueBytesMin: number
  /** How many more bytes the disk accepts from a map that grows. */
  readonly roomBytes: number
  /** `roomBytes`, and most of the store's reserve. Only a load may use that, and compaction, which frees it again. */
  readonly freeBytes: number
  /** The bytes of all logs, including those that V8 has not collected yet. */
  readonly usedBytes: number
  createLog(): ValueLog
  /** A sealed log that the previous process has kept. Undefined if there is none, or if it was taken before. */
  takeKeptLog(id: number): ValueLog | undefined
}

/** Append-only bytes, which stay readable for as long as anything refers to this object (V4 collected-logs). */
export interface ValueLog {
  readonly disk: ValueDisk
  readonly length: number
  /** Returns the position of the bytes, which is never 0. It cannot fail: what the disk refuses stays in memory. */
  append(bytes: Uint8Array): number
  /** Returns a copy of the bytes of one `append`. If the disk fails, the call does not return (V7 checked-reads). */
  read(from: number, to: number): Uint8Array
  /** Nothing more will be appended. */
  seal(): void
  /** Makes the log outlast a clean stop. Returns an id that no other log has had. */
  keep(): number
}

/** What a replica that is being loaded may keep in memory, and where the other values go. */
export interface SpillPlan {
  disk: ValueDisk
  /** By how much the replica, with this much memory, exceeds its share. Negative while it has room. */
  excessBytes(memoryBytes: number): number
}
