/** What any member knows of all leaves of the fleet. */
import * as z from 'zod'
import { count, flag, ms, text, texts, wallClock } from './fields.ts'
import { LEAF_PROBLEMS } from './problems.ts'
import { NamedPeer } from './roster.ts'

export const LeafProblem = z.strictObject({
  kind: text.describe(`One of ${LEAF_PROBLEMS.join(', ')}. Later releases may add more.`),
  detail: text.describe('For people: the maps that have it, or the reason.').exactOptional(),
})
export type LeafProblem = z.infer<typeof LeafProblem>

/** For a leaf that is offline, all figures and problems are as of `lastSeen`. */
export const Leaf = NamedPeer.extend({
  connected: flag.describe('To any member.'),
  member: NamedPeer.describe('The member that it is connected to, or was last.').exactOptional(),
  address: text.describe('Its address, as that member sees it.').exactOptional(),
  lastSeen: wallClock.describe('Absent if no member has seen it.').exactOptional(),
  silentMs: ms.describe(
    'Time since `lastSeen`, or else since this member has listed it. 0 while it is connected.',
  ),
  release: text.exactOptional(),
  clockOffsetMs: z.number().describe("Its clock minus its member's.").exactOptional(),
  backlog: z
    .strictObject({ up: count, down: count })
    .describe(
      'Changes that its member lacks, and that it lacks, by their last comparison. Absent while it is offline, and until the first comparison.',
    )
    .exactOptional(),
  ownMap: z
    .strictObject({ bytes: count, bytesMax: count })
    .describe('The used memory and the size of its own map, on this member.')
    .exactOptional(),
  arrivedExpired: count
    .describe('Its values that had expired when they reached its member, if that was lately.')
    .exactOptional(),
  problems: z.array(LeafProblem).describe('The most serious first.'),
})
export type Leaf = z.infer<typeof Leaf>

export const LeafList = z.strictObject({
  listed: count.describe('All leaves of the roster, before the filters.'),
  connected: count.describe('Those that are connected to any member.'),
  leaves: z.array(Leaf).describe('In the order of their names.'),
  unheard: texts.describe(
    'Names of members that are away. A leaf that is connected to one of them looks offline.',
  ),
})
export type LeafList = z.infer<typeof LeafList>

export interface LeafFilter {
  /** A leaf is `silent` after this time; by default after a day. Without `problems`, only those are listed. */
  silentMs?: number | undefined
  /** Lists only the leaves with a problem, `silent` included. */
  problems?: boolean | undefined
}
