/**
 * The reports that travel on links with channels, as JSON. A receiver ignores unknown fields, and a
 * report that it cannot read, so a later release can add both.
 */
import * as z from 'zod'

const TEXT_MAX = 256
export const PROBLEMS_MAX = 32
const text = z.string().max(TEXT_MAX)
const count = z.int().min(0)
const problems = z.array(z.object({ kind: text, detail: text.exactOptional() })).max(PROBLEMS_MAX)

/** From a leaf to its member: on each new link, and when a problem or its clock has changed. */
export const LeafReport = z.object({ release: text, clock: z.int(), problems })
export type LeafReport = z.infer<typeof LeafReport>

/** What the member of a leaf knows of it. `leaf-records.ts` says which of two records wins. */
export const LeafRecord = z.object({
  peer: text,
  /** Absent if no member has seen the leaf. `seenAt` is then when it was first listed. */
  member: text.optional(),
  epoch: count,
  sequence: count,
  isConnected: z.boolean(),
  seenAt: z.number(),
  address: text.optional(),
  run: z.object({ id: text, startedAt: z.number() }).optional(),
  release: text.optional(),
  /** The label of the admin key that it obeys. */
  admin: text.optional(),
  clockOffsetMs: z.number().optional(),
  backlog: z.object({ up: count, down: count }).optional(),
  arrivedExpired: count.optional(),
  problems,
  /** The latest process that was expelled as a duplicate. */
  clone: z.object({ address: text, at: z.number() }).optional(),
})
export type LeafRecord = z.infer<typeof LeafRecord>

const LeafSyncState = z.object({
  peer: text,
  standing: text,
  lacking: count.exactOptional(),
  missingMs: count.exactOptional(),
})

export const MemberMessage = z.discriminatedUnion('type', [
  z.object({ type: z.literal('records'), records: z.array(LeafRecord) }),
  /**
   * An older process of this leaf has answered the sender after this one had connected
   * (L11 younger-leaf-stops).
   */
  z.object({ type: z.literal('duplicate'), peer: text, run: text }),
  z.object({
    type: z.literal('convergeAsk'),
    id: text,
    map: text,
    withinMs: count,
    /** The members that have been sent this request. */
    asked: z.array(text),
  }),
  z.object({ type: z.literal('convergeAnswer'), id: text, leaves: z.array(LeafSyncState) }),
])
export type MemberMessage = z.infer<typeof MemberMessage>

export function truncateText(long: string): string {
  return long.length <= TEXT_MAX ? long : `${long.slice(0, TEXT_MAX - 1)}…`
}

export function encode(message: LeafReport | MemberMessage): Uint8Array {
  return Buffer.from(JSON.stringify(message))
}

export function decode<T>(schema: z.ZodType<T>, bytes: Uint8Array): T | undefined {
  try {
    return schema.parse(JSON.parse(Buffer.from(bytes).toString()))
  } catch {
    return undefined
  }
}
