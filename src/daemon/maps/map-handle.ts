/**
 * A map as programs get it. A leaf may lose a map and get it again, in another role and with another engine. So a handle looks
 * its map up at each call, and never answers from one that was closed.
 */
import type {
  BlockOperation,
  BlockWritten,
  Candidates,
  Completeness,
  CountOptions,
  DaemonMap,
  EntryView,
  HeldRemovals,
  Kinds,
  Operation,
  OrderState,
  PeerStatus,
  RemovalDecision,
  RepairReceipt,
  Resynced,
  ScanOptions,
  SelectOptions,
  SnapshotPart,
  Status,
  StoreCheck,
  WatchEvent,
  WatchNotices,
  WriteOptions,
  Written,
} from '../../api/daemon.ts'
import type { IndexQuery } from '../../api/indexes.ts'
import type { PeerId } from '../../net/transport.ts'

export abstract class MapHandle implements DaemonMap {
  /** Throws NO_SUCH_MAP. */
  protected abstract readonly resolveMap: () => DaemonMap

  get waits(): DaemonMap['waits'] {
    return this.resolveMap().waits
  }

  get views(): DaemonMap['views'] {
    return this.resolveMap().views
  }

  get kinds(): Kinds {
    return this.resolveMap().kinds
  }

  async write(operations: readonly Operation[], stream?: object): Promise<Written[]> {
    return this.resolveMap().write(operations, stream)
  }

  async writeBlock(operations: readonly BlockOperation[], stream?: object): Promise<BlockWritten> {
    return this.resolveMap().writeBlock(operations, stream)
  }

  async put(key: Uint8Array, value: Uint8Array, options?: WriteOptions): Promise<Written> {
    return this.resolveMap().put(key, value, options)
  }

  async delete(key: Uint8Array, options?: { token?: string }): Promise<Written> {
    return this.resolveMap().delete(key, options)
  }

  get(key: Uint8Array): EntryView | undefined {
    return this.resolveMap().get(key)
  }

  scan(options: ScanOptions): EntryView[] {
    return this.resolveMap().scan(options)
  }

  select(options: SelectOptions, query: IndexQuery): Candidates {
    return this.resolveMap().select!(options, query)
  }

  noteAppendProgress(producerId: string): void {
    this.resolveMap().noteAppendProgress(producerId)
  }

  quickCount(options: CountOptions): number | undefined {
    return this.resolveMap().quickCount?.(options)
  }

  watch(
    prefix: Uint8Array,
    signal: AbortSignal,
    after?: string,
    notices?: WatchNotices,
  ): AsyncIterable<WatchEvent> {
    return this.resolveMap().watch(prefix, signal, after, notices)
  }

  completeness(): Completeness {
    return this.resolveMap().completeness()
  }

  order(): OrderState {
    return this.resolveMap().order()
  }

  ttlStart(): number {
    return this.resolveMap().ttlStart()
  }

  room(): ReturnType<DaemonMap['room']> {
    return this.resolveMap().room()
  }

  async status(): Promise<Status> {
    return this.resolveMap().status()
  }

  peers(): PeerStatus[] {
    return this.resolveMap().peers()
  }

  async repair(peer?: PeerId): Promise<RepairReceipt[]> {
    return this.resolveMap().repair(peer)
  }

  removals(): HeldRemovals {
    return this.resolveMap().removals()
  }

  decideRemovals(decision: RemovalDecision): number {
    return this.resolveMap().decideRemovals(decision)
  }

  async resync(): Promise<Resynced> {
    return this.resolveMap().resync()
  }

  async verify(): Promise<StoreCheck> {
    return this.resolveMap().verify()
  }

  snapshot(): AsyncIterable<SnapshotPart> {
    return this.resolveMap().snapshot()
  }
}

export class NamedMapHandle extends MapHandle {
  protected readonly resolveMap: () => DaemonMap

  constructor(resolveMap: () => DaemonMap) {
    super()
    this.resolveMap = resolveMap
  }
}
