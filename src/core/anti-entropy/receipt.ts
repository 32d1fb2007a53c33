/** The result of an anti-entropy session. */
export interface Receipt {
  /**
   * `postponed`: this daemon is pulling from another peer, or cannot store anything now. `busy`: the peer answers too many
   * others.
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
  /** Keys that were found by comparing fingerprints: both sides had seen the same changes, but had different values. */
  keysByRangeStep: number
}

/** For a session that has done nothing yet. */
export function emptyReceipt(): Receipt {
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
