/**
 * Receipts make the retry of an append idempotent.
 *
 * A producer numbers its batches. The write of a batch also stores that number under the producer's
 * key, outside of the prefix. So a retry is recognised after a crash, even if a consumer has deleted
 * the values. A receipt is needed only from that write until the producer has its response.
 */
import * as z from 'zod'
import type { DaemonMap, EntryView, Operation } from '../../api/daemon.ts'
import { RECEIPT_PREFIX, producerDeduplicationKey } from '../format/append.ts'
import { badRequest } from '../format/json.ts'

/** The newest receipts stay whatever their age, so a step of the clock deletes none that is in use. */
const RECEIPTS_MIN = 16
/** Twice the requests that a socket serves at once. */
const RECEIPTS_MAX = 1024
/** A named map has one receipt for this much of its size, so they take a twentieth at most. */
const MAP_BYTES_PER_RECEIPT = 8 * 1024
const RECEIPT_KEPT_MS = 3_600_000

const IdempotencyReceipt = z.object({
  sequence: z.int(),
  stored: z.int(),
  dropped: z.int(),
  last: z.string(),
})
export type IdempotencyReceipt = z.infer<typeof IdempotencyReceipt>

/** Throws BAD_REQUEST if the key holds something else. */
export function readIdempotencyReceipt(
  map: DaemonMap,
  producerId: string,
): IdempotencyReceipt | undefined {
  const entry = map.get(producerDeduplicationKey(producerId))
  if (entry === undefined) return undefined
  // A producer that has changed daemons may leave siblings.
  const receipt = parseStoredReceipts(entry).sort((a, b) => b.sequence - a.sequence)[0]
  if (receipt !== undefined) return receipt
  throw badRequest(
    `the key ${RECEIPT_PREFIX}${producerId} holds no receipt: delete it, or use another producer id`,
  )
}

export function receiptToPutOperation(producerId: string, receipt: IdempotencyReceipt): Operation {
  return {
    op: 'put',
    key: producerDeduplicationKey(producerId),
    value: Buffer.from(JSON.stringify(receipt)),
  }
}

/**
 * The receipts that a new one displaces; killed producers leave them. A TTL would not do: with a
 * clock in 1970, receipts would arrive expired on the hubs and raise an alarm.
 */
export function findEvictableReceipts(map: DaemonMap, now: number): EntryView[] {
  const bySize = Math.floor((map.room().size ?? Infinity) / MAP_BYTES_PER_RECEIPT)
  const countMax = Math.min(bySize, RECEIPTS_MAX)
  return map
    .scan({ prefix: Buffer.from(RECEIPT_PREFIX), limit: 2 * RECEIPTS_MAX })
    .sort(
      (a, b) =>
        entryWriteTime(b).ms - entryWriteTime(a).ms ||
        entryWriteTime(b).tick - entryWriteTime(a).tick,
    )
    .filter((entry, newer) => {
      // The new receipt is the first.
      const rank = newer + 2
      return (
        rank > RECEIPTS_MIN && (rank > countMax || entryWriteTime(entry).ms < now - RECEIPT_KEPT_MS)
      )
    })
    .filter((entry) => parseStoredReceipts(entry).length === entry.siblings.length)
}

/** A consumer of the prefix must not see the receipts, because it would delete them. */
export function assertPrefixNotReserved(prefix: Uint8Array): void {
  const text = Buffer.from(prefix).toString('latin1')
  if (!RECEIPT_PREFIX.startsWith(text) && !text.startsWith(RECEIPT_PREFIX)) return
  const fault = text === '' ? 'is empty' : `overlaps ${RECEIPT_PREFIX}, which holds the receipts`
  throw badRequest(`the prefix ${fault}: use one such as out/`)
}

function entryWriteTime({ siblings }: EntryView): { ms: number; tick: number } {
  return siblings[0]!.time
}

function parseStoredReceipts({ siblings }: EntryView): IdempotencyReceipt[] {
  return siblings.flatMap(({ value }) => {
    try {
      return [IdempotencyReceipt.parse(JSON.parse(Buffer.from(value).toString()))]
    } catch {
      return []
    }
  })
}
