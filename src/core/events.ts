/**
 * The events that go into the core, and the effects that come out of it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type {
  Convergence,
  DrainResult,
  FleetConvergence,
  PeerFreshness,
  ReaderConvergence,
  ResyncResult,
  Target,
} from './answers.ts'
import type { WatchPosition } from './map/change-log/missed.ts'
import type { WriteRequest } from './data-types/write/transaction.ts'
import type { Dot, Format, Item } from './map/item.ts'
import type { RawBatch } from './map/records/raw-batch.ts'
import type { Receipt } from './anti-entropy/receipt.ts'
import type { LocalResult } from './data-types/write/operations.ts'
import type { LocalMutation } from './data-types/write/put-delete.ts'
import type { Refusal } from './map/refusal.ts'
import type { Delta } from './map/delta.ts'
import type { MapRole } from '../api/maps.ts'

export type CoreEvent =
  /** A timer that the shell set for `Engine.deadline` has fired. */
  | { type: 'tick' }
  /** Puts and deletes as data, applied atomically; answered by `written`. */
  | { type: 'write'; id: number; mutations: LocalMutation[]; stream?: object | undefined }
  /** Any write of a client; answered by `commanded`. */
  | ({ type: 'command'; id: number } & WriteRequest)
  /** A client reads. It is enough to report this every 100 ms. It only changes who is served first. */
  | { type: 'read' }
  | { type: 'committed' }
  | { type: 'commitFailed'; message: string }
  /** `dialled`: by this side. `role`: what the peer is to this map; if absent, a member. */
  | { type: 'linkUp'; peer: string; dialled?: boolean; role?: MapRole }
  /** `silentMs`: it has ended because nothing came for this long. */
  | { type: 'linkDown'; peer: string; silentMs?: number }
  /** A part of a large message from or to the peer has arrived. */
  | { type: 'linkProgress'; peer: string }
  /** Gossip for the peer was dropped because its link is behind. The link has room now. */
  | { type: 'gossipSkipped'; peer: string }
  /** The failure detector suspects the link, or has stopped suspecting it. */
  | { type: 'linkSuspect'; peer: string; isSuspect: boolean }
  | { type: 'message'; peer: string; bytes: Uint8Array }
  | { type: 'gossip'; author: string; deltas: Delta[]; bytes: number }
  /** Someone waits until a linked peer has said hello; answered by `greeted`. */
  | { type: 'greet'; id: number; peer: string }
  | { type: 'repair'; id: number; peer: string }
  /** An operator asks whether all linked peers have the same; answered by `convergence` within this time. */
  | { type: 'converged'; id: number; withinMs: number }
  /** An operator asks whether all reachable daemons have converged, also those behind others; answered by `fleetConvergence`. */
  | { type: 'fleetConverged'; id: number; withinMs: number }
  /** An operator asks whether the linked readers have all that is here; answered by `readerConvergence`. */
  | { type: 'readersConverged'; id: number; withinMs: number }
  /** An operator makes this reader equal to its member (L8); answered by `resynced`. */
  | { type: 'resync'; id: number; withinMs: number }
  /** The answer to `dropping`: where the items are on disk, or undefined if they could not be saved. */
  | { type: 'saved'; file: string | undefined }
  /** A client waits until this many peers have a write of this replica; answered by `confirmed`. */
  | { type: 'confirm'; id: number; target: Target; peers: number; withinMs: number }
  /** A client waits for a write of another replica; answered by `awaited`. */
  | { type: 'await'; id: number; target: Target; withinMs: number }
  /** A Pub/Sub message of `author` waits for its latest write; answered by `awaited`. */
  | { type: 'follow'; id: number; author: string; dot: Dot }
  /** A client wants to know how old the data here may be, and that it is not older; answered by `freshness`. */
  | { type: 'fresh'; id: number; staleMs: number; withinMs: number }
  /** The daemon stops, and takes no more writes; answered by `drained` when others have its data, or after this time. */
  | { type: 'drain'; id: number; withinMs: number; leaves: boolean }
  /** An operator's decision about removals that are held back (R13). */
  | { type: 'removals'; decision: 'approve' | 'refuse' }
  /** Each address that was known at the start was dialled once, with any result; or the expected fleet has met. */
  | { type: 'searched' }
  /** This copy is the first of a named map, and so complete (N1); answered by `founded` when that is on disk. */
  | { type: 'found'; id: number }
  /** Whether this daemon is the only member that remains. */
  | { type: 'last'; isLast: boolean }
  /** An operator will connect this daemon to another one now. */
  | { type: 'joining' }

export type WriteOutcome =
  | { ok: true; results: LocalResult[] }
  | {
      ok: false
      refusal: Refusal | { code: 'OVERLOADED' | 'STORE_FAILED' | 'READ_ONLY'; message: string }
    }

/** `dots` are those of its mutations, `removed` are the items that these replaced. */
export type CommandOutcome =
  { ok: true; value: unknown; dots: Dot[]; removed: Dot[] } | Extract<WriteOutcome, { ok: false }>

export type CoreEffect =
  /**
   * The store must answer with `committed` or `commitFailed`. There is never a second commit before that. `format`: of the store
   * after it. Without `sync` it may answer before the batch is on disk, if it writes it no later than the next one with `sync`.
   */
  | { type: 'commit'; batch: RawBatch; sync: boolean; format: Format }
  | { type: 'send'; peer: string; lane: 'control' | 'bulk'; bytes: Uint8Array }
  | { type: 'publish'; bytes: Uint8Array }
  | { type: 'disconnect'; peer: string; reason: string; retryMs: number }
  | { type: 'written'; id: number; outcome: WriteOutcome }
  /** Keys whose visible state may have changed. `position`: what watchers know when they know these. */
  | { type: 'changed'; keys: Iterable<string>; position: WatchPosition }
  | { type: 'commanded'; id: number; outcome: CommandOutcome }
  /** `isLinked`: the peer has said hello. Otherwise its link has ended. */
  | { type: 'greeted'; id: number; isLinked: boolean }
  | { type: 'repaired'; id: number; peer: string; receipt: Receipt }
  | { type: 'convergence'; id: number; result: Convergence }
  | { type: 'fleetConvergence'; id: number; result: FleetConvergence }
  | { type: 'readerConvergence'; id: number; result: ReaderConvergence }
  | { type: 'resynced'; id: number; result: ResyncResult }
  /** A resync will drop these items, and no other daemon may have them. It waits for the event `saved`. */
  | { type: 'dropping'; items: readonly Item[] }
  /** The peers that have the write on disk. */
  | { type: 'confirmed'; id: number; peers: string[] }
  /** How much of the write is still missing here. */
  | { type: 'awaited'; id: number; missing: number }
  | { type: 'freshness'; id: number; peers: PeerFreshness[] }
  | { type: 'drained'; id: number; result: DrainResult }
  | { type: 'founded'; id: number; isComplete: boolean }
  /** Of two contents of one dot (R14), the second is not held any more. It must be logged for operators. */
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
