/**
 * Encoding of a change log entry, which describes one commit. An entry is a binary string. It
 * begins with the map's state ids (hashes) before and after the commit. Length-prefixed fields
 * follow.
 *
 * The first field lists the dots that the commit superseded (`map/watermarks/superseded-log.ts`). It begins
 * with an all-zero actor id. Releases up to 0.3.0 take it for a field of section 1, find no items
 * of that actor, and so ignore it.
 *
 * The remaining fields form sections, separated by an empty field:
 *
 * 1. the added dots, one field per actor;
 * 2. the deleted keys: those that lost values and gained none;
 * 3. the new dots of items that were rewritten without a visible change (no-op rewrites);
 * 4. the old dots of those items;
 * 5. for each key of section 2, how many items the commit had added before that delete. Deletes
 *    after the last added item are omitted.
 *
 * Sections 1 and 2 are each in write order. Section 5 lets a reader merge the two into one
 * sequence. Releases up to 0.4.0 ignore it.
 */
import { bytesOfLatin1 } from '../../../util/latin1.ts'
import { fromBinaryString, toBinaryString } from '../../dots/bytes.ts'
import { groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { decodeIntervals, encodeIntervals } from '../../dots/intervals.ts'
import { isExpiryRecord } from '../../data-types/hooks/item-rules.ts'
import type { Item } from '../../items/item.ts'
import type { KeyMutation } from '../write-order.ts'
import type { DotsByActor, NoOpRewrite } from './no-op-rewrite-index.ts'

export const STATE_ID_BYTES = 8
const LENGTH_BYTES = 3
/** An empty field, which ends a section. */
const SECTION_END = '\0'.repeat(LENGTH_BYTES)
const ZERO_ACTOR = '\0'.repeat(ACTOR_BYTES)

/** The parts of a `Change` that a log entry records. */
export interface LoggedChange {
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
  readonly mutations: readonly KeyMutation[]
  /** The internal keys whose items were rewritten without a visible change. */
  readonly noOpRewrittenKeys?: ReadonlySet<string>
  readonly watermarks: { readonly logEntryOfSupersededDots: Uint8Array }
}

export function mapStateIdBeforeCommit(logEntry: string): string {
  return logEntry.slice(0, STATE_ID_BYTES)
}

export function mapStateIdAfterCommit(logEntry: string): string {
  return logEntry.slice(STATE_ID_BYTES, 2 * STATE_ID_BYTES)
}

export function encodeChangeLogEntry(
  change: LoggedChange,
  oldStateId: string,
  newStateId: string,
): string {
  const { noOpRewrittenKeys } = change
  const start =
    oldStateId +
    newStateId +
    encodeLogEntrySections([
      [ZERO_ACTOR + toBinaryString(change.watermarks.logEntryOfSupersededDots)],
    ])
  const { added, gone } = listChangesInWriteOrder(change)
  const encodeRewrittenDots = (items: ReadonlySet<Item>): string[] =>
    noOpRewrittenKeys?.size
      ? encodeDotsPerActor([...items].filter(({ key }) => noOpRewrittenKeys.has(key)))
      : []
  const deletePositions = [...gone.values()].filter((place) => place < added.length)
  const sections = [
    encodeDotsPerActor(added),
    [...gone.keys()],
    encodeRewrittenDots(change.added),
    encodeRewrittenDots(change.removed),
    deletePositions.length === 0 ? [] : [deletePositions.map(encodeLength).join('')],
  ]
  while (sections.at(-1)?.length === 0) sections.pop()
  return start + encodeLogEntrySections(sections)
}

/**
 * Lists a commit's added items and deleted keys, both in write order. Each deleted key maps to the
 * number of items that the commit added before the delete.
 */
function listChangesInWriteOrder(change: LoggedChange): {
  added: KeyMutation[]
  gone: Map<string, number>
} {
  const { noOpRewrittenKeys } = change
  const deletedKeys = new Set<string>()
  // An expiry record (the item that EXPIRE or PERSIST writes) is garbage-collected only after the
  // key's values. Its removal changes nothing for clients, so do not log it.
  for (const item of change.removed) {
    if (!isExpiryRecord(item) && noOpRewrittenKeys?.has(item.key) !== true)
      deletedKeys.add(item.key)
  }
  if (deletedKeys.size > 0) for (const { key } of change.added) deletedKeys.delete(key)
  const added: KeyMutation[] = []
  const gone = new Map<string, number>()
  for (const mutation of change.mutations) {
    const { key, ms } = mutation
    if (deletedKeys.has(key)) {
      gone.delete(key)
      gone.set(key, added.length)
    } else if (ms !== undefined && noOpRewrittenKeys?.has(key) !== true) added.push(mutation)
  }
  for (const key of deletedKeys) if (!gone.has(key)) gone.set(key, added.length)
  return { added, gone }
}

/**
 * How many items a commit added before it deleted its key number `deleteIndex`. `encodedCounts` is
 * section 5 of the log entry (see the file header). Returns Infinity if the delete came after all
 * added items.
 */
export function countItemsAddedBeforeDelete(encodedCounts: string, deleteIndex: number): number {
  const at = deleteIndex * LENGTH_BYTES
  return at < encodedCounts.length ? decodeLength(encodedCounts, at) : Infinity
}

function encodeDotsPerActor(items: readonly KeyMutation[]): string[] {
  const ranges = coalesceDots(items)
  // Fast path: nearly every commit has a single range.
  if (ranges.length === 1) {
    const { actor, from, to } = ranges[0]!
    return [actor + toBinaryString(encodeIntervals([from, to]))]
  }
  return Array.from(
    groupRangesByActor(ranges),
    ([actor, dots]) => actor + toBinaryString(encodeIntervals(dots)),
  )
}

function encodeLogEntrySections(sections: readonly (readonly string[])[]): string {
  const parts: string[] = []
  for (const [index, fields] of sections.entries()) {
    if (index > 0) parts.push(SECTION_END)
    for (const field of fields) parts.push(encodeLength(field.length), field)
  }
  return parts.join('')
}

/** Coalesces dots into ranges. A writer's dots are usually consecutive. */
function coalesceDots(added: readonly KeyMutation[]): DotRange[] {
  const ranges: DotRange[] = []
  let last: DotRange | undefined
  for (const { actor, counter } of added) {
    if (last?.actor === actor && last.to + 1 === counter) last.to = counter
    else ranges.push((last = { actor, from: counter, to: counter }))
  }
  return ranges
}

export function parseLogEntrySections(entry: string): string[][] {
  const sections: string[][] = [[]]
  for (let at = 2 * STATE_ID_BYTES; at < entry.length;) {
    const field = fieldAt(entry, at)
    at += LENGTH_BYTES + field.length
    if (field === '') sections.push([])
    else if (sections.length > 1 || !field.startsWith(ZERO_ACTOR)) sections.at(-1)!.push(field)
  }
  return sections
}

/**
 * Extracts the dots that a commit superseded, still encoded (`map/watermarks/superseded-log.ts`). Undefined
 * if the entry is from a release without write ordering.
 */
export function extractSupersededDots(entry: string): Uint8Array | undefined {
  const first = fieldAt(entry, 2 * STATE_ID_BYTES)
  return first.startsWith(ZERO_ACTOR) ? bytesOfLatin1(first.slice(ACTOR_BYTES)) : undefined
}

export function parseNoOpRewrites(logEntry: string): NoOpRewrite[] {
  const [, , newDotFields, oldDotFields] = parseLogEntrySections(logEntry)
  return newDotFields === undefined || oldDotFields === undefined || oldDotFields.length === 0
    ? []
    : [
        {
          logEntry,
          oldDots: decodeDotsPerActor(oldDotFields),
          newDots: decodeDotsPerActor(newDotFields),
        },
      ]
}

export function decodeDotsPerActor(fields: readonly string[]): DotsByActor {
  return new Map(
    fields.map((field) => {
      const dots = decodeIntervals(fromBinaryString(field.slice(ACTOR_BYTES))) ?? []
      return [field.slice(0, ACTOR_BYTES), dots]
    }),
  )
}

function fieldAt(entry: string, at: number): string {
  return entry.slice(at + LENGTH_BYTES, at + LENGTH_BYTES + decodeLength(entry, at))
}

function decodeLength(text: string, at: number): number {
  return (text.charCodeAt(at) << 16) | (text.charCodeAt(at + 1) << 8) | text.charCodeAt(at + 2)
}

function encodeLength(length: number): string {
  return String.fromCharCode(length >>> 16, (length >>> 8) & 255, length & 255)
}
