/** The maps that a daemon holds, as programs see them. */
import * as z from 'zod'
import { count, text } from './fields.ts'
import { Completeness } from './status.ts'

export const HeldMap = z.strictObject({
  name: text,
  role: z
    .enum(['member', 'writer', 'reader'])
    .describe('What this daemon is to the map: a member, or a leaf that writes or only reads it.'),
  keys: count,
  bytes: count.describe('Size of the map in memory.'),
  bytesMax: count.describe('Writes may make the map larger up to this size.'),
  completeness: Completeness,
})
export type HeldMap = z.infer<typeof HeldMap>
