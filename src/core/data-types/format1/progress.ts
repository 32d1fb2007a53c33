/** The progress of an EXPIRE or PERSIST of a format 1 key that spans several commits. */
export interface Format1Progress {
  /** The new expiry of the rewritten cells. */
  expiry?: number
  /** The last cell that was rewritten. */
  cell?: string | undefined
  /** The expiries that those cells had before. */
  generations?: Set<number>
  /** How many of `generations` the new TTL cell lists; absent while the key has its old TTL. */
  generationsNamed?: number
  /** Whether all cells that existed at the start have been rewritten. */
  isRenewed?: boolean

  /**
   * The wall clock when the conversion to format 2 began. Items visible then are converted even if
   * their old TTL ends meanwhile.
   */
  convertsAt?: number
  /** The last cell that was converted. */
  converted?: string
}
