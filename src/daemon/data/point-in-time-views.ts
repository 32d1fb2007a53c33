/**
 * The open read views of one map, and their limits. A view never delays or rejects a write: when
 * the old values take too much memory, the view that keeps most of them ends.
 */
import { randomUUID } from 'node:crypto'
import type { Kinds, MapReader, ReadView } from '../../api/daemon.ts'
import { SnapshotView } from '../../core/data-types/index.ts'
import type { ItemChanges, Replica } from '../../core/map/replica.ts'
import { HearsayError } from '../../errors.ts'
import { CollectionReader } from './entry-reader.ts'
import type { EntryReader } from './entry-reader.ts'
import { toBinaryArgument } from './operation-types.ts'

/** Limits the open views, and separately the pinned collections, because each of them inspects every change. */
const VIEWS_MAX = 64
/** A template may take a minute. */
const VIEW_TIMEOUT_MS = 120_000

type Verdicts = Pick<MapReader, 'completeness' | 'order'>

export class PointInTimeViews {
  readonly #entryReader: EntryReader
  readonly #replica: () => Replica
  readonly #map: Verdicts
  /** The only references to old values, so that a stalled reader of an ended view keeps none. */
  readonly #pasts = new Map<string, { past: SnapshotView; timer: NodeJS.Timeout }>()
  readonly #open = new Map<string, ReadView>()

  constructor(entryReader: EntryReader, replica: () => Replica, map: Verdicts) {
    this.#entryReader = entryReader
    this.#replica = replica
    this.#map = map
  }

  open(): ReadView {
    if (this.#open.size >= VIEWS_MAX) {
      throw new HearsayError(
        'OVERLOADED',
        `${VIEWS_MAX} read views are open; ask again in a moment`,
      )
    }
    const id = this.#createSnapshot()
    const [wall, completeness, order] = [Date.now(), this.#map.completeness(), this.#map.order()]
    const past = (): SnapshotView => this.#pasts.get(id)?.past ?? throwReadViewEnded()
    const view: ReadView = {
      id,
      get: (key) => this.#entryReader.getEntry(past(), toBinaryArgument('key', key), wall),
      scan: (options) => [...this.#entryReader.scan(past(), options, wall)],
      kinds: new CollectionReader(this.#entryReader, past, () => wall),
      completeness: () => completeness,
      order: () => order,
      close: () => this.#close(id),
    }
    this.#open.set(id, view)
    return view
  }

  get(id: string): ReadView {
    return this.#open.get(id) ?? throwReadViewEnded()
  }

  /** Beyond the limits it reads the current map: the reader has not asked for a view. */
  pin(key: Uint8Array, signal: AbortSignal): Kinds {
    if (signal.aborted || this.#pasts.size - this.#open.size >= VIEWS_MAX)
      return new CollectionReader(this.#entryReader, this.#replica)
    const id = this.#createSnapshot(toBinaryArgument('key', key))
    const wall = Date.now()
    signal.addEventListener('abort', () => this.#close(id), { once: true })
    return new CollectionReader(
      this.#entryReader,
      () => this.#pasts.get(id)?.past ?? this.#replica(),
      () => (this.#pasts.has(id) ? wall : Date.now()),
    )
  }

  closeAll(): void {
    for (const id of this.#pasts.keys()) this.#close(id)
  }

  #createSnapshot(onlyKey?: string): string {
    const id = randomUUID()
    const replica = this.#replica()
    const timer = setTimeout(() => this.#close(id), VIEW_TIMEOUT_MS).unref()
    this.#pasts.set(id, { past: new SnapshotView(replica, onlyKey), timer })
    replica.beforeChange = (change) =>
      this.#copyOnWriteForViews(change, replica.memory.plan.oldValues)
    return id
  }

  #copyOnWriteForViews(change: ItemChanges, bytesMax: number): void {
    let bytes = 0
    const smallestFirst = [...this.#pasts].sort(([, a], [, b]) => a.past.bytes - b.past.bytes)
    for (const [id, { past }] of smallestFirst) {
      past.copyBeforeWrite(change)
      if (bytes + past.bytes > bytesMax) this.#close(id)
      else bytes += past.bytes
    }
  }

  #close(id: string): void {
    const open = this.#pasts.get(id)
    if (open === undefined) return
    clearTimeout(open.timer)
    this.#pasts.delete(id)
    this.#open.delete(id)
    if (this.#pasts.size === 0) open.past.committed.beforeChange = undefined
  }
}

function throwReadViewEnded(): never {
  throw new HearsayError(
    'VIEW_ENDED',
    'the read view was closed or timed out, or too much has changed since it was opened',
  )
}
