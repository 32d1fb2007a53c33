/** The warning after a write of a value that expires, if the clock may be wrong. */

/** @param reason as `Written.clockDoubt` */
export function formatClockWarning(reason: string): string {
  return (
    `The clock of this machine may be wrong (${reason}). On other machines the value may expire earlier or later, or may have ` +
    'expired already. Compare the clocks with "hearsay peers", and set the wrong one'
  )
}
