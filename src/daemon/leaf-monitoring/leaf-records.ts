/**
 * One record for each leaf: a last-writer-wins register that members replicate among themselves,
 * and cache in `leaves.json`.
 *
 * The member of a leaf writes it. A new connection takes a greater epoch, and its member counts the
 * sequence up. So a member that notices a dead link late never overwrites the leaf's next member.
 * `clone` is a register of its own: an expelled copy may dial a member that does not know of it yet.
 */
import * as z from 'zod'
import type { Log } from '../../log.ts'
import type { PeerId } from '../../net/transport.ts'
import { CacheFile } from '../../store/state-file.ts'
import { LeafRecord } from './messages.ts'

/** Twice the leaves of a roster: a record may arrive before its leaf is listed, or outlast it. */
const RECORDS_MAX = 8_192
/** Each save writes the whole file. After a crash, the other members have what it lacks. */
const SAVE_CHANGED_MS = 60_000
/** `savedAt` bounds how early `lastSeen` is after a crash, for a leaf that does not return. */
const SAVE_CONNECTED_MS = 10 * 60_000

const Content = z.object({
  version: z.literal(1),
  savedAt: z.number(),
  records: z.array(LeafRecord).max(RECORDS_MAX),
})
type Content = z.infer<typeof Content>

export class LeafStatusRecords {
  /** Grows with each change. */
  revision = 0
  /** Wall clock of the previous run's last save. */
  readonly loadedAsOf: number
  readonly #file: CacheFile<Content>
  /** In the order of their revisions. */
  readonly #entries = new Map<PeerId, { record: LeafRecord; revision: number }>()
  #saved: { revision: number; mono: number }

  private constructor(file: CacheFile<Content>, content: Content | undefined) {
    this.#file = file
    this.loadedAsOf = content?.savedAt ?? 0
    for (const record of content?.records ?? []) this.merge(record)
    this.#saved = { revision: this.revision, mono: -Infinity }
  }

  static async loadFromFile(path: string, log: Log): Promise<LeafStatusRecords> {
    const format = { decode: (json: unknown) => Content.parse(json), encode: JSON.stringify }
    const file = new CacheFile<Content>(path, 'the list of leaves', format, log)
    return new LeafStatusRecords(file, await file.load())
  }

  get(leaf: PeerId): LeafRecord | undefined {
    return this.#entries.get(leaf)?.record
  }

  all(): LeafRecord[] {
    return Array.from(this.#entries.values(), ({ record }) => record)
  }

  /** The records that have changed after a revision, the oldest change first. */
  changedAfter(revision: number): { record: LeafRecord; revision: number }[] {
    if (revision >= this.revision) return []
    return [...this.#entries.values()].filter((entry) => entry.revision > revision)
  }

  /** Takes a record if it is newer, and the later of the two clones. */
  merge(record: LeafRecord): void {
    const held = this.get(record.peer)
    if (held === undefined && this.#entries.size >= RECORDS_MAX) return
    const winner = held === undefined || isNewer(record, held) ? record : held
    const clone = (record.clone?.at ?? 0) > (held?.clone?.at ?? 0) ? record.clone : held?.clone
    if (winner === held && clone === held.clone) return
    const merged = { ...winner, ...(clone && { clone }) }
    this.#entries.delete(record.peer)
    this.#entries.set(record.peer, { record: merged, revision: ++this.revision })
  }

  delete(leaf: PeerId): void {
    this.#entries.delete(leaf)
  }

  saveIfDue(hasConnected: boolean): void {
    const ageMs = performance.now() - this.#saved.mono
    const hasChanged = this.revision !== this.#saved.revision
    if (hasChanged ? ageMs >= SAVE_CHANGED_MS : hasConnected && ageMs >= SAVE_CONNECTED_MS)
      this.#save()
  }

  async close(): Promise<void> {
    if (this.revision !== this.#saved.revision) this.#save()
    await this.#file.flush()
  }

  #save(): void {
    this.#saved = { revision: this.revision, mono: performance.now() }
    this.#file.save({ version: 1, savedAt: Date.now(), records: this.all() })
  }
}

function isNewer(a: LeafRecord, b: LeafRecord): boolean {
  if (a.epoch !== b.epoch) return a.epoch > b.epoch
  return a.member === b.member ? a.sequence > b.sequence : (a.member ?? '') > (b.member ?? '')
}
