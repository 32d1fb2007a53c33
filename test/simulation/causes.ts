/** What the faults of a run have done. Checkers excuse a loss or an alarm only by an entry here. */
import { GARBAGE_HIGH_FRACTION } from '../../src/core/expiry/gc/deletion-rules.ts'
import type { Observer } from '../harness/fleet-options.ts'
import type { SimCluster } from '../harness/fleet.ts'
import { holdTheSame } from '../harness/redis-fleet.ts'
import type { SimNode } from '../harness/sim-node.ts'
import { MINUTE_MS } from './scenario.ts'

const HEALTH_CHECK_MS = 5_000
/** Longer than gossip waits on a throttled line. */
const HEALED_MS = 5 * MINUTE_MS

/** What faults have done since the fleet last healed. */
class Incident {
  /** Nodes that have lost data, or claim dots that nobody made, and run on. */
  readonly amnesic = new Set<SimNode>()
  /** When the fleet was first healthy after the latest fault. */
  healthyAt = Infinity
}

export class Causes implements Observer {
  /** Nodes that have lost durable data: by damage, a restore, an empty disk or their departure. */
  readonly lostDisks = new Set<SimNode>()
  /** Nodes whose disk was copied to another node, which may hold commits that they have lost since. */
  readonly cloned = new Set<SimNode>()
  /** A replica has lost data and runs on, so it no longer knows all that it has known. */
  hasAmnesia = false
  /** The latest run in which a node has lost items from its memory, or claimed dots that nobody made. */
  readonly badMemory = new Map<SimNode, number>()
  /** A process was put back, so a dot may have two contents. */
  hasReusedDots = false
  /** A bound on the error of any wall clock so far. */
  clockErrorMs = 0
  /** The earliest deadline of a register. From then on one may be freed without some member. */
  firstLeaseEnd = Infinity
  /** Nodes that have had a memory limit. What they began under it may end later. */
  readonly shortOfMemory = new Set<SimNode>()
  /** Those of them whose map has been large enough for garbage to matter, or that have lacked room for something. */
  readonly underPressure = new Set<SimNode>()
  /** Nodes that have stopped expecting a member that is not gone. */
  readonly forgetting = new Set<SimNode>()
  /** Members that an operator has told some node to forget. */
  readonly forgotten = new Set<SimNode>()
  readonly #fleet: SimCluster
  #incident: Incident | undefined
  #checkedAt = -Infinity

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
  }

  get hadWrongClock(): boolean {
    return this.clockErrorMs > 0
  }

  /** Undefined once all nodes have been healthy twice, `HEALED_MS` apart, without a fault between. */
  get incident(): Incident | undefined {
    return this.#incident
  }

  /** Whether a node has lost data in the incident that lasts. */
  get hasRecentAmnesia(): boolean {
    return this.#incident !== undefined && this.#incident.amnesic.size > 0
  }

  /** Opens an incident, or prolongs it: a node has lost data or its watermarks. */
  strike(): Incident {
    this.#incident ??= new Incident()
    this.#incident.healthyAt = Infinity
    return this.#incident
  }

  before(node: SimNode): void {
    this.#notePressure(node)
  }

  #notePressure(node: SimNode): void {
    if (!this.shortOfMemory.has(node)) return
    const { bytes, memory } = node.live.replica
    if (
      bytes >= GARBAGE_HIGH_FRACTION * memory.capacity ||
      memory.itemsLeftOut + memory.writesRefused > 0
    )
      this.underPressure.add(node)
  }

  after(node: SimNode): void {
    this.#notePressure(node)
    const { time } = this.#fleet
    const incident = this.#incident
    if (incident === undefined || time < this.#checkedAt + HEALTH_CHECK_MS) return
    this.#checkedAt = time
    if (!this.#isHealthy) return
    incident.healthyAt = Math.min(incident.healthyAt, time)
    if (time > incident.healthyAt + HEALED_MS) this.#incident = undefined
  }

  get #isHealthy(): boolean {
    const nodes = this.#fleet.nodes.filter(({ run, gone }) => run > 0 && !gone)
    return nodes.every(
      (node) =>
        node.awake &&
        !node.broken &&
        node.live.replica.watermarks.state.isVerified &&
        holdTheSame(node, nodes[0]!),
    )
  }
}
