/**
 * Defers the fsync for commits that contain only received gossip (R18 sync-before-send). Reads may
 * see such a commit before it is on disk, because the daemon that wrote the data already has it on
 * disk. The next fsync makes all deferred commits durable. An fsync is requested when the backlog
 * gets too old or too large, or when an outgoing message waits for it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from '../map/change.ts'
import { estimateItemBytes } from '../items/item.ts'
import type { Now } from '../base/now.ts'
import { MUTATION_OVERHEAD_BYTES } from './work.ts'
import type { CommitWork } from './work.ts'

const UNSYNCED_MS_MAX = 200
const UNSYNCED_BYTES_MAX = 1024 * 1024

export class UnsyncedCommits {
  readonly #submit: (work: CommitWork) => void
  #hasUnsyncedCommits = false
  #bytes = 0
  /** Monotonic time when a sync is due. Infinity if none is needed, or one is already pending. */
  #fsyncDueAt = Infinity
  /** Whether the commit in progress will be fsynced. */
  #isSyncing = false

  constructor(submit: (work: CommitWork) => void) {
    this.#submit = submit
  }

  /** Whether memory is ahead of the disk. */
  get hasUnsyncedCommits(): boolean {
    return this.#hasUnsyncedCommits
  }

  nextWakeupAt(): number {
    return this.#fsyncDueAt
  }

  onTick({ mono }: Now): void {
    if (mono >= this.#fsyncDueAt) this.requestFsync()
  }

  /**
   * Registers the start of a commit, and returns whether to fsync it. If that fsync must flush
   * earlier commits, forces the commit to be written even if it is empty.
   */
  beginCommit(change: Change, needsSync: boolean, mono: number): boolean {
    const bytes = needsSync ? Infinity : this.#bytes + estimateChangeBytes(change)
    const sync = bytes > UNSYNCED_BYTES_MAX
    if (sync && this.#hasUnsyncedCommits) change.forceCommit()
    if (change.isEmpty) return sync
    this.#isSyncing = sync
    if (sync) this.#fsyncDueAt = Infinity
    else {
      if (!this.#hasUnsyncedCommits) this.#fsyncDueAt = mono + UNSYNCED_MS_MAX
      this.#hasUnsyncedCommits = true
      this.#bytes = bytes
    }
    return sync
  }

  /**
   * Called when the store has written the current commit. If that write included an fsync, all
   * earlier commits are now durable too.
   */
  onCommitted(): void {
    if (this.#isSyncing) this.reset()
  }

  /** Resets the state: the commits are durable, or the store has failed and no sync will follow. */
  reset(): void {
    this.#hasUnsyncedCommits = false
    this.#bytes = 0
    this.#fsyncDueAt = Infinity
    this.#isSyncing = false
  }

  /** Requests a synced commit, unless none is needed or one is already pending. */
  requestFsync(): void {
    if (this.#fsyncDueAt === Infinity) return
    this.#fsyncDueAt = Infinity
    this.#submit({ bytes: 0, needsSync: true, run: () => undefined, done: () => undefined })
  }
}

function estimateChangeBytes({ added, removed }: Change): number {
  let bytes = removed.size * MUTATION_OVERHEAD_BYTES
  for (const item of added) bytes += estimateItemBytes(item)
  return bytes
}
