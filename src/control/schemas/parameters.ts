/** Parameters that several routes take. */
import * as z from 'zod'
import { count, text } from '../../api/fields.ts'
import { PEERS_WAITED_FOR_MAX, WAIT_MS_MAX } from '../../api/limits.ts'

export const KeyPath = z.object({
  key: text.describe('the key, percent-encoded bytes').exactOptional(),
})

export const WaitQuery = z.strictObject({
  wait: z
    .int()
    .min(1)
    .max(PEERS_WAITED_FOR_MAX)
    .describe('answer when this many peers have it on disk')
    .exactOptional(),
  timeout: count
    .max(WAIT_MS_MAX)
    .describe('how long to wait for other daemons, milliseconds')
    .exactOptional(),
})
export type WaitQuery = z.infer<typeof WaitQuery>

export const ViewId = text
  .describe('read at the moment of this view, from POST /v1/views')
  .exactOptional()
