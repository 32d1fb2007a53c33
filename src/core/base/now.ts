/** The time, given with every event. The core reads no clock. */
export interface Now {
  /** Wall clock, milliseconds since 1970: for display, timestamps and expiry. It may jump. */
  wall: number
  /** Monotonic clock, milliseconds from any origin: for timers and durations. It never jumps. */
  mono: number
}
