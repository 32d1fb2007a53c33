/** What an anti-entropy session needs of the daemon that runs it. */
import type { ActorId } from '../dots/bytes.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Hash } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'
import type { TrustInPeer } from '../trust/trust.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import type { Work } from '../work.ts'
import type { Comparison, Digest, Self } from './digest.ts'
import type { Receipt } from './receipt.ts'
import type { RepairSizes } from './sizes.ts'
import type { Staging } from '../order/staging.ts'
import type { ContextPart } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'

/** What to do after a comparison. This depends on the history of the peer, not on the session. */
export interface Plan {
  pull: boolean
  ranges: 'none' | 'settled' | 'all'
  /** This replica has no room for what the peer has, so not even its watermarks are of use. */
  isFutile?: boolean
}

/** What the sessions of a reader find that its member will never pull (L8). */
export interface ReaderFindings {
  /** A pull has ended. The member lacks these dots. */
  pulled(ahead: ContextPart): void
  /** A range step has ended; see `Candidates.unmatched`. `isWhole`: it has compared everything. */
  searched(unmatched: readonly Dot[], isWhole: boolean): void
}

export interface SessionHost extends TrustInPeer {
  replica: Replica
  sizes: RepairSizes
  hash: Hash
  /** The hash of this daemon's peer id, as in its actors. */
  peerHash: string
  staging: Staging
  /** For how long an atomic pull may stage its chunks. Below 0, it commits them as they come. */
  stagingMs: number
  /** Absent unless this replica is a reader, and the peer is complete. */
  readonly reader: ReaderFindings | undefined
  self(): Self
  mono(): number
  send<T extends LinkType>(type: T, body: LinkBodies[T]): number
  submit(work: Work): void
  compared(theirs: Digest, comparison: Comparison): Plan
  /** Whether a pull may begin (`peers/parallel-pulls.ts`). `isUrgent`: a proof waits for it, and it is small. */
  pullStart(isUrgent: boolean): 'now' | 'probe' | 'later'
  /** Whether a probe may go on, now that its opening has arrived. */
  mayContinue(): boolean
  /** A pull has opened. `part` is what this replica lacks, of the answerer's whole context or of some buckets. */
  onOpened(part: Map<ActorId, Intervals>, wholeContext: boolean): void
  /** A pull has ended, and is committed. `complete`: whether the answerer's replica is complete. */
  onPulled(complete: boolean): void
  /** The answerer has sent its watermarks. It has more of these actors than this replica. */
  onWatermarks(isVerified: boolean, offered: Iterable<ActorId>): void
  /** Whether a proof against this peer would make an unverified replica verified. */
  mayVerify(): boolean
  /** A proof against this peer has made the replica verified. */
  onVerified(): void
  /** Whether a range step that was not planned may run. */
  maySearch(): boolean
  rangesBegin(): void
  itemsRefused(count: number): void
  onFinished(receipt: Receipt): void
}
