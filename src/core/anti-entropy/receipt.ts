/** The result of an anti-entropy session. */
export interface RepairResult {
  /**
   * `postponed`: this daemon is pulling from another peer, or cannot commit now. `busy`: the peer
   * is serving too many other pulls.
   */
  outcome: 'equal' | 'repaired' | 'postponed' | 'busy' | 'failed'
  /** Present when `failed`. */
  reason?: string
  keysChanged: number
  itemsReceived: number
  itemsRemoved: number
  /** Size of the messages in both directions. */
  messageBytes: number
  rounds: number
  durationMs: number
  /** Keys found by comparing fingerprints: the contexts were equal, but the values differed. */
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
