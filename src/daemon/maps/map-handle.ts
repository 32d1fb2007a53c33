/**
 * A map as programs get it. A leaf may lose a map and get it again, in another role and with another engine. So a handle looks
 * its map up at each call, and never answers from one that was closed.
 */
import type {
  BlockWritten,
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
  SnapshotPart,
  Status,
  StoreCheck,
  WatchEvent,
  WatchNotices,
  WriteOptions,
  Written,
} from '../../api/daemon.ts'
import type { PeerId } from '../../net/transport.ts'

export abstract class MapHandle implements DaemonMap {
  /** Throws NO_SUCH_MAP. */
  protected abstract readonly held: () => DaemonMap

  get waits(): DaemonMap['waits'] {
    return this.held().waits
  }

  get views(): DaemonMap['views'] {
    return this.held().views
  }

  get kinds(): Kinds {
    return this.held().kinds
  }

  async write(operations: readonly Operation[], stream?: object): Promise<Written[]> {
    return this.held().write(operations, stream)
  }

  async writeBlock(operations: readonly Operation[], stream?: object): Promise<BlockWritten> {
    return this.held().writeBlock(operations, stream)
  }

  async put(key: Uint8Array, value: Uint8Array, options?: WriteOptions): Promise<Written> {
    return this.held().put(key, value, options)
  }

  async delete(key: Uint8Array, options?: { token?: string }): Promise<Written> {
    return this.held().delete(key, options)
  }

  get(key: Uint8Array): EntryView | undefined {
    return this.held().get(key)
  }

  scan(options: ScanOptions): EntryView[] {
    return this.held().scan(options)
  }

  quickCount(options: CountOptions): number | undefined {
    return this.held().quickCount?.(options)
  }

  watch(
    prefix: Uint8Array,
    signal: AbortSignal,
    after?: string,
    notices?: WatchNotices,
  ): AsyncIterable<WatchEvent> {
    return this.held().watch(prefix, signal, after, notices)
  }

  completeness(): Completeness {
    return this.held().completeness()
  }

  order(): OrderState {
    return this.held().order()
  }

  room(): ReturnType<DaemonMap['room']> {
    return this.held().room()
  }

  async status(): Promise<Status> {
    return this.held().status()
  }

  peers(): PeerStatus[] {
    return this.held().peers()
  }

  async repair(peer?: PeerId): Promise<RepairReceipt[]> {
    return this.held().repair(peer)
  }

  removals(): HeldRemovals {
    return this.held().removals()
  }

  decideRemovals(decision: RemovalDecision): number {
    return this.held().decideRemovals(decision)
  }

  async resync(): Promise<Resynced> {
    return this.held().resync()
  }

  async verify(): Promise<StoreCheck> {
    return this.held().verify()
  }

  snapshot(): AsyncIterable<SnapshotPart> {
    return this.held().snapshot()
  }
}

export class NamedMapHandle extends MapHandle {
  protected readonly held: () => DaemonMap

  constructor(held: () => DaemonMap) {
    super()
    this.held = held
  }
}
