/** What a shell shows of the core: copies, so that nothing outside reads what the engine works with. */
import type { ActorId } from './dots/bytes.ts'
import type { Context } from './dots/context.ts'
import type { GarbageState } from './expiry/gc/collector.ts'
import type { FormatState } from './self/format.ts'
import type { Hello, Peer } from './peers/peer.ts'
import type { Digest } from './anti-entropy/digest.ts'
import type { Receipt } from './anti-entropy/receipt.ts'
import type { ClockState } from './self/clock.ts'
import type { Completeness } from './self/completeness.ts'
import type { RolledBack } from './self/rollback.ts'
import type { Doubts } from './trust/trust.ts'
import type { OrderStatus } from './order/order-keeper.ts'
import type { DivergenceState } from './readers/divergence.ts'

export interface CoreStatus {
  /** The actor of this run; absent until its first write. */
  actor: ActorId | undefined
  completeness: Completeness
  clock: ClockState
  keys: number
  itemsExpired: number
  garbage: GarbageState
  tombstones: { items: number; bytes: number }
  format: FormatState
  digest: Digest
  context: {
    actors: number
    dots: number
    gaps: number
    /** Dots in gaps that no peer has. */
    dotsLost: number
    /** Peers reported changes which are not here yet. After two minutes a change that no peer has is no longer counted. */
    catchingUp: boolean
  }
  /** `waitingWrites` counts the writes in the hold-back queue. `waitingBytes` is their memory and that of staged pulls. */
  order: OrderStatus & { waitingWrites: number; waitingBytes: number }
  /** Wall clock when lost records were found that are not all back yet; 0 if there are none. */
  lossAt: number
  rolledBack: RolledBack | undefined
  /** Present on a reader that has diverged (L8). */
  divergence?: DivergenceState
  doubts: Doubts
  counters: Record<string, number>
}

/** A linked peer. */
export interface PeerState {
  /** The peer's hello; absent until it has arrived. */
  hello: Hello | undefined
  complete: boolean
  repairing: boolean
  lastDigest: { at: number; agreed: boolean } | undefined
  /** How many dots it had at the last comparison, and by how many this was less than this replica had. */
  dots: { seen: number; behind: number } | undefined
  /** Dots of the peer that are still missing here; absent while unknown. */
  dotsBehind: number | undefined
  clockOffsetMs: number | undefined
  /** For how long the peer has not answered; absent if no answer is due. */
  unansweredMs: number | undefined
  lastReceipt: Receipt | undefined
}

/** A linked reader, by its hello and its latest digest. */
export interface ReaderState {
  peer: string
  /** Empty before its hello. */
  name: string
  release: string | undefined
  /** Wall clock of that digest. */
  comparedAt: number | undefined
  /** How many dots fewer it had then. */
  dotsBehind: number | undefined
  isDiverged: boolean
}

export function stateOfPeer(peer: Peer, context: Context, mono: number): PeerState {
  const { hello, complete, lastDigest, dots, unansweredSince, lastReceipt } = peer
  const waited = unansweredSince === undefined ? undefined : Math.round(mono - unansweredSince)
  return {
    hello: hello && { ...hello },
    complete,
    repairing: peer.session !== undefined,
    lastDigest: lastDigest && { ...lastDigest },
    dots: dots && { ...dots },
    dotsBehind: peer.dotsBehind(context),
    clockOffsetMs: peer.clockOffset,
    unansweredMs: waited && Math.max(0, waited),
    lastReceipt: lastReceipt && { ...lastReceipt },
  }
}
