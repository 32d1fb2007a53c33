/** Moments by the clock of this machine. */
import { formatTimeSpan } from '../text/quantities.ts'

const DAY_MS = 86_400_000
/** Later moments have no date in JavaScript, and an expiry may be later. */
const LATEST_MS = 8.64e15

const CLOCK = new Intl.DateTimeFormat([], { timeStyle: 'medium', hourCycle: 'h23' })
const DATE = new Intl.DateTimeFormat([], {
  dateStyle: 'medium',
  timeStyle: 'medium',
  hourCycle: 'h23',
})

/** The time of day, with the date if it is not within a day. */
export function moment(at: number, now: number): string {
  return (Math.abs(now - at) < DAY_MS ? CLOCK : DATE).format(Math.min(at, LATEST_MS))
}

export function Time({ at, now }: { at: number; now: number }) {
  const exact = new Date(Math.min(at, LATEST_MS)).toISOString()
  return (
    <time dateTime={exact} title={exact}>
      {moment(at, now)} ({formatTimeSpan(Math.max(0, now - at))} ago)
    </time>
  )
}
