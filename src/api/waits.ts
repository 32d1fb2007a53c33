/** Options and answers of `Daemon.waits`: what other daemons have, and what this one has of theirs. */
import * as z from 'zod'
import { count, flag, ms, text, texts, wallClock } from './fields.ts'
import { NamedPeer } from './roster.ts'

export interface WaitOptions {
  /** How long to wait for other daemons, milliseconds. */
  timeoutMs: number
}

export interface Freshness {
  /** Changes that peers made in this time before the question may be missing, milliseconds. */
  ageMs: number
}

/** The result of a drain: who has the last writes of a daemon that stops. */
export const Drained = z.strictObject({
  outcome: z
    .enum(['stored', 'exchanged', 'no-peer', 'timeout'])
    .describe(
      '`stored`: a running peer has everything. `exchanged`: all peers are stopping too, and have everything. `no-peer`, `timeout`: nobody has confirmed it.',
    ),
  peers: texts.describe('Those that have everything; after a timeout, those that were waited for.'),
  unconfirmed: count.describe('At most this many changes are only here.'),
  hasFleet: flag
    .describe(
      'Present, and true, if no peer was connected although the daemon is not the last member of its fleet.',
    )
    .exactOptional(),
  maps: texts
    .describe('With named maps: the first 100 of those for which no peer has confirmed.')
    .exactOptional(),
})
export type Drained = z.infer<typeof Drained>

const lag = {
  lacking: count
    .describe('Changes of the other side that are missing; absent while unknown.')
    .exactOptional(),
  missingMs: ms
    .describe(
      'For how long the first of them has been missing, by the clock of the side that lacks it. Milliseconds.',
    )
    .exactOptional(),
}

/** How much one side has of the other side's changes. */
export const ConvergedSide = z.strictObject({
  standing: text.describe(
    '`has-all`; `behind`: changes are missing; `held-removals`: removals are held back; `unsettled`: one comparison could not repair a difference; `late`, `no-answer`, `not-asked`, `link-lost`, `loss`, `store-failed`, `busy`; `other`: a reason that this version does not know.',
  ),
  ...lag,
})
export type ConvergedSide = z.infer<typeof ConvergedSide>

export const ConvergedPeer = z.strictObject({
  peer: text,
  name: text.exactOptional(),
  here: ConvergedSide.describe("What this daemon has of the peer's changes."),
  there: ConvergedSide.describe("What the peer has of this daemon's changes."),
})
export type ConvergedPeer = z.infer<typeof ConvergedPeer>

const verdict = {
  converged: flag.describe(
    'Whether every change that one of the covered daemons acknowledged before `asOf` has reached all of them: each has the value or a later one, and none has a value that was removed.',
  ),
  asOf: wallClock.describe(
    'Wall clock of this daemon when the question was asked. Milliseconds since 1970.',
  ),
  durationMs: ms,
  absentWriters: z
    .array(NamedPeer)
    .describe('In a named map: the leaves among the daemons that the answer does not include.')
    .exactOptional(),
}

/** Whether this daemon and its connected peers have converged. */
export const Converged = z.strictObject({
  ...verdict,
  peers: z.array(ConvergedPeer).describe('Every connected peer.'),
  unlinked: texts.describe('known but not connected: the answer does not include them'),
  reason: z
    .enum(['alone', 'linked-meanwhile', 'loss', 'store-failed', 'busy'])
    .describe('Why the answer is no although no peer says no.')
    .exactOptional(),
})
export type Converged = z.infer<typeof Converged>

/** A daemon because of which the answer for a whole fleet is no. */
export const FleetLaggard = z.strictObject({
  peer: text,
  name: text.describe('Empty while unknown.'),
  why: text.describe('As `ConvergedSide.standing`, or `linked-meanwhile`.'),
  ...lag,
})
export type FleetLaggard = z.infer<typeof FleetLaggard>

/** Whether the whole fleet has converged: all daemons that can be reached, also through others. */
export const ConvergedFleet = z.strictObject({
  ...verdict,
  count: count.describe('Daemons that the answer covers, this one included.'),
  members: texts.describe('the daemons that the answer includes; a long list is truncated'),
  laggards: z.array(FleetLaggard),
  unreached: texts.describe('known but not reached: the answer does not include them'),
  reason: z.enum(['alone']).exactOptional(),
})
export type ConvergedFleet = z.infer<typeof ConvergedFleet>

/** Whether the leaves that hold a map have it all, too. */
export const ConvergedLeaves = Converged.extend({
  leaves: z.strictObject({
    listed: count.describe('Leaves that hold the map, by the roster.'),
    confirmed: count.describe('Those that have everything.'),
    laggards: z
      .array(FleetLaggard)
      .describe(
        'Connected readers, and leaves of other members, that do not. `why` may be `diverged` or `member-behind`.',
      ),
    absent: z.array(NamedPeer).describe('Offline, or connected to a member that has not answered.'),
  }),
})
export type ConvergedLeaves = z.infer<typeof ConvergedLeaves>

export interface LeavesWaitOptions extends WaitOptions {
  /** Absent leaves are listed, but do not make the answer no. */
  connected?: boolean
}
