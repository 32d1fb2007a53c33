/** What a status says of leaves and named maps. A fleet that has neither gets none of these fields. */
import * as z from 'zod'
import { count, flag, text, texts, wallClock } from './fields.ts'
import { LEAF_PROBLEMS, MAP_PROBLEMS } from './problems.ts'
import { NamedPeer } from './roster.ts'

export const Role = z
  .enum(['member', 'writer', 'reader'])
  .describe('What this daemon is to the map: a member, or a leaf that writes or only reads it.')

/** The map that a status is about. */
export const MapStatus = z.strictObject({
  name: text,
  role: Role.describe(
    'Absent on a leaf that does not hold `default`. Then `completeness` is the worst of its maps, and `peers` has its member.',
  ).exactOptional(),
  divergence: z
    .strictObject({ since: wallClock, changesAhead: count, itemsMissing: count })
    .describe('Present on a reader that differs from its member in a way that only a resync cures.')
    .exactOptional(),
  changesAhead: count
    .describe('Present on a reader that has had changes for five seconds which its member lacks.')
    .exactOptional(),
  readers: z
    .strictObject({ connected: count, diverged: z.array(NamedPeer) })
    .describe('On a member: the leaves that read this map from it. They are not among `peers`.')
    .exactOptional(),
})
export type MapStatus = z.infer<typeof MapStatus>

/** The one link of a leaf. */
export const LeafStatus = z.strictObject({
  member: NamedPeer.extend({
    address: text,
    connectedAt: wallClock,
    isCutOff: flag.describe('The member reaches none of the other members.'),
    impairment: text
      .describe(
        'Why the leaf looks for another member: `cut-off`, `behind`, or `store-failing`, which includes a full member.',
      )
      .exactOptional(),
  }).exactOptional(),
  failure: text.describe('Why there is no member; absent during the first dial.').exactOptional(),
})
export type LeafStatus = z.infer<typeof LeafStatus>

export const LeavesStatus = z.strictObject({
  listed: count.describe('In the roster.'),
  connected: count.describe('To this member. The others are offline, or with another member.'),
  connectedMax: count.describe('The setting `connections.leaves`.'),
  olderMembers: z.array(NamedPeer).describe('Always empty. The command line of 0.9.0 reads it.'),
  problems: z
    .array(
      z.strictObject({
        kind: text.describe(`One of ${LEAF_PROBLEMS.join(', ')}. Later releases may add more.`),
        count: count.describe(
          'How many leaves have it: of the whole fleet, or of those that hold a named map.',
        ),
        names: texts.describe('The first few of them.'),
      }),
    )
    .describe('Absent for a client of one map.')
    .exactOptional(),
})
export type LeavesStatus = z.infer<typeof LeavesStatus>

export const MapProblem = z.strictObject({
  kind: text.describe(`One of ${MAP_PROBLEMS.join(', ')}. Later releases may add more.`),
  count: count.describe('How many maps have it.'),
  names: texts.describe('The first few of them.'),
  reason: text.describe('Of the first one.').exactOptional(),
  members: texts.describe('Up to ten members or leaves for which garbage waits.').exactOptional(),
})
export type MapProblem = z.infer<typeof MapProblem>
