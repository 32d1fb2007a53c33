/**
 * The events that go into the core, and the effects that come out of it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type {
  ConvergenceResult,
  DrainResult,
  FleetConvergenceResult,
  PeerFreshness,
  ReaderConvergence,
  ResyncResult,
  AwaitedWrite,
  SessionOutcome,
  SessionPosition,
} from './query-results.ts'
import type { WatchPosition } from '../map/change-log/missed-changes.ts'
import type { WriteRequest } from '../data-types/write/transaction.ts'
import type { Dot, Item } from '../items/item.ts'
import type { RawBatch } from '../map/records/raw-batch.ts'
import type { RepairResult } from './repair-result.ts'
import type { LocalResult } from '../data-types/write/operation-batch.ts'
import type { LocalMutation } from '../data-types/write/put-delete.ts'
import type { WriteRejection } from '../memory/write-rejection.ts'
import type { Delta } from '../map/delta.ts'
import type { MapRole } from '../../api/maps.ts'

// The compiler leaves internal members of an interface out of the declarations, but not those of a union.
interface UnexportedEvents {
  /** Waits until this replica includes the position of a session. Response: `sessionAwaited`. */
  session: { type: 'session'; id: number; position: SessionPosition; withinMs: number }
}

interface UnexportedEffects {
  sessionAwaited: { type: 'sessionAwaited'; id: number; outcome: SessionOutcome }
}

export type CoreEvent =
  /** The timer that the caller set for the time returned by `Engine.deadline` has fired. */
  | { type: 'tick' }
  /** A list of puts and deletes, applied atomically. Response: `written`. */
  | { type: 'write'; id: number; mutations: LocalMutation[]; stream?: object | undefined }
  /** A client's write of any data type. Response: `commanded`. */
  | ({ type: 'command'; id: number } & WriteRequest)
  /** A client has read. This only affects scheduling priority, so one event per 100 ms is enough. */
  | { type: 'read' }
  | { type: 'committed' }
  | { type: 'commitFailed'; message: string }
  /**
   * `dialled`: this side opened the connection. `role`: the peer's role in this map; `member` if
   * absent.
   */
  | { type: 'linkUp'; peer: string; dialled?: boolean; role?: MapRole }
  /** `silentMs`: if the link timed out, how long the peer had been silent. */
  | { type: 'linkDown'; peer: string; silentMs?: number }
  /** A fragment of a large message from or to the peer was delivered. */
  | { type: 'linkProgress'; peer: string }
  /** Gossip for the peer was dropped because its link was congested. The link has room again. */
  | { type: 'gossipSkipped'; peer: string }
  /** The failure detector suspects the link, or has stopped suspecting it. */
  | { type: 'linkSuspect'; peer: string; isSuspect: boolean }
  | { type: 'message'; peer: string; bytes: Uint8Array }
  | { type: 'gossip'; author: string; deltas: Delta[]; bytes: number }
  /** Waits until a linked peer has sent its hello. Response: `greeted`. */
  | { type: 'greet'; id: number; peer: string }
  | { type: 'repair'; id: number; peer: string }
  /** Checks within the timeout whether all linked peers have converged. Response: `convergence`. */
  | { type: 'converged'; id: number; withinMs: number }
  /**
   * Checks whether all reachable daemons have converged, including those without a direct link.
   * Response: `fleetConvergence`.
   */
  | { type: 'fleetConverged'; id: number; withinMs: number }
  /**
   * Checks whether the linked read-only leaves have all local changes. Response:
   * `readerConvergence`.
   */
  | { type: 'readersConverged'; id: number; withinMs: number }
  /**
   * Makes this read-only replica identical to its upstream again (L8 reader-divergence). Response:
   * `resynced`.
   */
  | { type: 'resync'; id: number; withinMs: number }
  /**
   * The response to the effect `dropping`: the file to which the items were saved, or undefined if
   * saving failed.
   */
  | { type: 'saved'; file: string | undefined }
  /** Waits until a local write is on the disks of `peers` other daemons. Response: `confirmed`. */
  | { type: 'confirm'; id: number; target: AwaitedWrite; peers: number; withinMs: number }
  /** Waits until a write of another replica has arrived here. Response: `awaited`. */
  | { type: 'await'; id: number; target: AwaitedWrite; withinMs: number }
  | UnexportedEvents[keyof UnexportedEvents]
  /**
   * Delays a Pub/Sub message until `dot`, its author's latest write, is applied. Response:
   * `awaited`.
   */
  | { type: 'follow'; id: number; author: string; dot: Dot }
  /**
   * Measures the staleness of this replica, and tries to bring it within `staleMs`. Response:
   * `freshness`.
   */
  | { type: 'fresh'; id: number; staleMs: number; withinMs: number }
  /**
   * The daemon is stopping, and accepts no more writes. Response: `drained`, when peers have its
   * data or at the timeout.
   */
  | { type: 'drain'; id: number; withinMs: number; leaves: boolean }
  /** An operator's decision about removals that are held back (R13 removal-guard). */
  | { type: 'removals'; decision: 'approve' | 'refuse' }
  /**
   * Peer discovery has finished: each address known at startup was dialled once, successfully or
   * not; or the expected members of a new fleet have met.
   */
  | { type: 'searched' }
  /**
   * Marks this replica as the first copy of a newly created map, which needs no initial sync
   * (N1 map-creation). Response: `founded`, once that mark is durable. `isRepeated`: the map exists
   * already, but may have no complete copy.
   */
  | { type: 'found'; id: number; isRepeated?: boolean }
  /** Reports whether this daemon is the only remaining member. */
  | { type: 'last'; isLast: boolean }
  /** An operator is about to connect this daemon to another one. */
  | { type: 'joining' }

export type WriteOutcome =
  | { ok: true; results: LocalResult[] }
  | {
      ok: false
      refusal:
        WriteRejection | { code: 'OVERLOADED' | 'STORE_FAILED' | 'READ_ONLY'; message: string }
    }

/** `dots`: the dots of the command's mutations. `removed`: the dots of the superseded items. */
export type CommandOutcome =
  { ok: true; value: unknown; dots: Dot[]; removed: Dot[] } | Extract<WriteOutcome, { ok: false }>

export type CoreEffect =
  /**
   * Writes a batch. The store must respond with `committed` or `commitFailed`; no other commit is
   * emitted until then. Without `sync`, the store may respond before the batch is durable, but must
   * write it no later than the next batch with `sync`.
   */
  | { type: 'commit'; batch: RawBatch; sync: boolean }
  | { type: 'send'; peer: string; lane: 'control' | 'bulk'; bytes: Uint8Array }
  | { type: 'publish'; bytes: Uint8Array }
  | { type: 'disconnect'; peer: string; reason: string; retryMs: number }
  | { type: 'written'; id: number; outcome: WriteOutcome }
  /** Keys whose visible state may have changed. `position`: the watch cursor after these changes. */
  | { type: 'changed'; keys: Iterable<string>; position: WatchPosition }
  | { type: 'commanded'; id: number; outcome: CommandOutcome }
  /** `isLinked`: true if the peer has sent its hello, false if its link has closed. */
  | { type: 'greeted'; id: number; isLinked: boolean }
  | { type: 'repaired'; id: number; peer: string; receipt: RepairResult }
  | { type: 'convergence'; id: number; result: ConvergenceResult }
  | { type: 'fleetConvergence'; id: number; result: FleetConvergenceResult }
  | { type: 'readerConvergence'; id: number; result: ReaderConvergence }
  | { type: 'resynced'; id: number; result: ResyncResult }
  /**
   * A resync is about to drop these items, which may be the last copies. It continues after the
   * event `saved`.
   */
  | { type: 'dropping'; items: readonly Item[] }
  /** The peers that have the write on disk. */
  | { type: 'confirmed'; id: number; peers: string[] }
  /** `missing`: how many of the awaited write's dots and removals are not applied here yet. */
  | { type: 'awaited'; id: number; missing: number }
  | UnexportedEffects[keyof UnexportedEffects]
  | { type: 'freshness'; id: number; peers: PeerFreshness[] }
  | { type: 'drained'; id: number; result: DrainResult }
  | { type: 'founded'; id: number; isComplete: boolean }
  /**
   * A dot conflict (R14 dot-conflict): two items had the same dot, and `lost` was discarded. The
   * daemon must log the conflict for operators.
   */
  | { type: 'twin'; peer: string; kept: Item; lost: Item }
  /** This process must exit. */
  | { type: 'fatal'; code: 'DUPLICATE_IDENTITY'; message: string }
  | {
      type: 'log'
      level: 'debug' | 'info' | 'warn'
      message: string
      fields: Record<string, unknown>
    }
  | {
      type: 'log'
      level: 'error'
      message: string
      fields: Record<string, unknown> & { code: string }
    }
