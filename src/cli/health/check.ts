/** One thing that `status` and `doctor` look at. */
import type { Status } from '../../api/daemon.ts'

export interface Check {
  name: string
  problem(status: Status, now: number): string | undefined
  /** Good to know, but nothing has to be done yet. */
  note?(status: Status, now: number): string | undefined
  fine(status: Status): string
}
