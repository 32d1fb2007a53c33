/** What an EXPIRE or PERSIST of several commits remembers about a key of format 1. */
export interface Format1Progress {
  /** The expiry with which cells are written again. */
  expiry?: number
  /** The last cell that was written again. */
  cell?: string | undefined
  /** The expiries that those cells had before. */
  generations?: Set<number>
  /** How many of `generations` the new TTL of the key names; absent while the key has its old TTL. */
  generationsNamed?: number
  /** Whether all cells that the key had at the start are written again. */
  isRenewed?: boolean

  /** Wall clock at the start of a conversion to format 2. What was visible then is copied, even if its old TTL ends meanwhile. */
  convertsAt?: number
  /** The last cell that was converted. */
  converted?: string
}
