/** The maps that a daemon holds, as programs see them. */
import * as z from 'zod'
import { count, flag, text, texts } from './fields.ts'
import { Completeness } from './status.ts'
import { MAP_PROBLEMS } from './problems.ts'
import { Role } from './map-status.ts'

export const HeldMap = z.strictObject({
  name: text,
  role: Role,
  keys: count,
  bytes: count.describe('Size of the map in memory.'),
  bytesMax: count.describe('Writes may make the map larger up to this size.'),
  completeness: Completeness,
  problems: texts
    .describe(`Of ${MAP_PROBLEMS.join(', ')}. Later releases may add more. Absent without any.`)
    .exactOptional(),
})
export type HeldMap = z.infer<typeof HeldMap>

/** What the resync of a reader has done. */
export const Resynced = z.strictObject({
  changed: flag.describe('False if the reader had not diverged.'),
  itemsDropped: count.describe('Values that its member does not have.'),
  itemsReceived: count,
  isComplete: flag.describe('False if it is still receiving.'),
  file: text.describe('Where the dropped values are saved.').exactOptional(),
})
export type Resynced = z.infer<typeof Resynced>
