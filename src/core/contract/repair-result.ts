/** The result of an anti-entropy session. */
export interface RepairResult {
  /**
   * `postponed`: this daemon is pulling from another peer, or cannot commit now. `busy`: the peer
   * is serving too many other pulls.
   */
  outcome: 'equal' | 'repaired' | 'postponed' | 'busy' | 'failed'
  /** Why the session ended early. Present if it failed, was postponed, or the peer was busy. */
  reason?: string
  keysChanged: number
  itemsReceived: number
  itemsRemoved: number
  /** Size of the messages in both directions. */
  messageBytes: number
  /** The number of round trips. */
  rounds: number
  durationMs: number
  /** The number of keys that range reconciliation found as possibly different. */
  keysByRangeStep: number
}

/** The initial result of a session, with all counters at zero. */
export function emptyRepairResult(): RepairResult {
  return {
    outcome: 'equal',
    keysChanged: 0,
    itemsReceived: 0,
    itemsRemoved: 0,
    messageBytes: 0,
    rounds: 0,
    durationMs: 0,
    keysByRangeStep: 0,
  }
}
