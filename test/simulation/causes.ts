/** What the faults of a run have done so far. Checkers excuse a loss or an alarm only by an entry here. */
import type { Excuses } from '../harness/checks/audit.ts'
import type { SimNode } from '../harness/sim-node.ts'

export class Causes {
  /** Nodes that have lost durable data: by damage, a restore, an empty disk or their departure. */
  readonly lostDisks = new Set<SimNode>()
  /** Nodes whose disk was copied to another node, which may hold commits that they have lost since. */
  readonly cloned = new Set<SimNode>()
  /** A replica has lost data and runs on, so it no longer knows all that it has known. */
  hasAmnesia = false
  /** A replica has lost items from its memory, or claimed dots that nobody made. */
  hasBadMemory = false
  /** A process was put back, so a dot may have two contents. */
  hasReusedDots = false
  /** A node has been unverified: without its logs, beside an older release, or after a revocation. */
  wasUnverified = false
  /** Nodes that have started on a store that an older release had written, and have not been in order since. */
  readonly lostWatermarks = new Set<SimNode>()
  /** A full node has logged that it has deleted the tombstones of others (K18). */
  hasLostResets = false
  /** A bound on the error of any wall clock so far. */
  clockErrorMs = 0
  /** The earliest deadline of a register. From then on one may be freed without some member. */
  firstLeaseEnd = Infinity
  /** Nodes that have had a memory limit. What they began under it may end later. */
  readonly shortOfMemory = new Set<SimNode>()
  /** Nodes that have stopped expecting a member that is not gone. */
  readonly forgetting = new Set<SimNode>()
  /** Members that an operator has told some node to forget. */
  readonly forgotten = new Set<SimNode>()

  /** For a check that cannot tell which items a false claim has touched. */
  get falseClaims(): Excuses {
    return { 'bad-memory': this.hasBadMemory, 'reused-dots': this.hasReusedDots }
  }

  get hadWrongClock(): boolean {
    return this.clockErrorMs > 0
  }
}
