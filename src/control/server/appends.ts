/**
 * Stores a batch of values under new keys, in one atomic write.
 *
 * A producer numbers its batches. The same write stores a receipt with that number, outside of the
 * prefix. So a retry is recognised after a crash, even if a consumer has deleted the values.
 */
import * as z from 'zod'
import type { Daemon, DaemonMap, EntryView, Operation, WriteOptions } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { APPEND_VALUES_MAX, RECEIPT_PREFIX, receiptKey } from '../format/append.ts'
import type { Appended } from '../format/append.ts'
import { SCAN_KEYS_MAX } from '../format/limits.ts'
import { appendedRange, nextStamp, stampOf, suffixesFrom } from './append-keys.ts'
import type { Stamp } from './append-keys.ts'

/** A killed producer leaves its receipt. A daemon keeps this many of its own, and all recent ones. */
const RECEIPTS_KEPT = 32
const RECEIPT_KEPT_MS = 3_600_000
/** The first attempt to make room drops this share of the batch's length; each further one doubles it. */
const FIRST_DROP_SHARE = 1 / 4

const Receipt = z.object({
  sequence: z.int(),
  stored: z.int(),
  dropped: z.int(),
  last: z.string(),
})
type Receipt = z.infer<typeof Receipt>

export interface Batch {
  map: DaemonMap
  mapName: string
  prefix: Uint8Array
  values: readonly Uint8Array[]
  expiry: Pick<WriteOptions, 'expiresAt' | 'fixed'>
  dropsOldest: boolean
  producer: { id: string; sequence: number } | undefined
}

const byDaemon = new WeakMap<Daemon, Appends>()

export class Appends {
  readonly #daemon: Daemon
  /** By map and prefix: the stamp after those of uncommitted batches, which no scan shows yet. */
  readonly #reserved = new Map<string, Stamp>()
  /** By producer: its latest batch in progress. A retry must wait for the receipt of that. */
  readonly #inProgress = new Map<string, Promise<unknown>>()

  private constructor(daemon: Daemon) {
    this.#daemon = daemon
  }

  /** All sockets and ports of a daemon share one. */
  static of(daemon: Daemon): Appends {
    if (!byDaemon.has(daemon)) byDaemon.set(daemon, new Appends(daemon))
    return byDaemon.get(daemon)!
  }

  /** Resolves when the batch is on disk. Throws what a write throws. */
  async append(batch: Batch): Promise<Appended> {
    checkPrefix(batch.prefix)
    if (batch.values.length === 0) return { stored: 0, dropped: 0 }
    if (batch.producer === undefined) return this.#store(batch, [])
    const { id, sequence } = batch.producer
    const run = (): Promise<Appended> => this.#storeOnce(batch, id, sequence)
    const done = this.#inProgress.get(id)?.then(run, run) ?? run()
    this.#inProgress.set(id, done)
    try {
      return await done
    } finally {
      if (this.#inProgress.get(id) === done) this.#inProgress.delete(id)
    }
  }

  async #storeOnce(batch: Batch, id: string, sequence: number): Promise<Appended> {
    const entry = batch.map.get(receiptKey(id))
    if (entry === undefined) return this.#store(batch, this.#staleReceipts(batch.map))
    const { sequence: latest, ...answer } = receiptOf(entry, id)
    if (sequence === latest) return answer
    if (sequence > latest) return this.#store(batch, [])
    const message = `producer ${id} has already stored batch ${latest}, so ${sequence} is out of order: continue with ${latest + 1}, or use a new id`
    throw new HearsayError('BAD_REQUEST', message)
  }

  #staleReceipts(map: DaemonMap): EntryView[] {
    const timeOf = ({ siblings }: EntryView): number => siblings[0]!.time.ms
    return map
      .scan({ prefix: Buffer.from(RECEIPT_PREFIX), limit: SCAN_KEYS_MAX })
      .filter((entry) => isString(entry) && entry.siblings[0]!.writer === this.#daemon.peerId)
      .sort((a, b) => timeOf(b) - timeOf(a))
      .slice(RECEIPTS_KEPT)
      .filter((entry) => timeOf(entry) < Date.now() - RECEIPT_KEPT_MS)
  }

  async #store(batch: Batch, stale: EntryView[]): Promise<Appended> {
    const { map, prefix, values } = batch
    const lane = `${batch.mapName}/${Buffer.from(prefix).toString('latin1')}`
    const least = nextStamp(map, prefix, this.#daemon.peerId, Date.now())
    const reserved = this.#reserved.get(lane) ?? least
    const first = reserved > least ? reserved : least
    const end = first + BigInt(values.length)
    this.#reserved.set(lane, end)
    try {
      return await writeMakingRoom(batch, suffixesFrom(first, values.length), stale)
    } finally {
      if (this.#reserved.get(lane) === end) this.#reserved.delete(lane)
    }
  }
}

/** Old keys are dropped in the same write, so a batch that does not fit anyway drops none. */
async function writeMakingRoom(
  batch: Batch,
  suffixes: string[],
  stale: EntryView[],
): Promise<Appended> {
  const { map, prefix, values, expiry, producer } = batch
  const puts = values.map((value, at): Operation => {
    const key = Buffer.concat([prefix, Buffer.from(suffixes[at]!)])
    return { op: 'put', key, value, ...expiry }
  })
  let oldest: EntryView[] = []
  for (let limit = Math.ceil(FIRST_DROP_SHARE * values.length); ; limit *= 2) {
    const answer = { stored: values.length, dropped: oldest.length, last: suffixes.at(-1)! }
    const deletes = [...oldest, ...stale].map(({ key, token }): Operation => {
      return { op: 'delete', key, token }
    })
    const receipt = producer === undefined ? [] : [putReceipt(producer, answer)]
    try {
      const written = await map.write([...deletes, ...puts, ...receipt])
      // A consumer or another producer may have deleted some of them first.
      const dropped = written.slice(0, oldest.length).filter(({ dot }) => dot !== undefined).length
      const { clockDoubt } = written[deletes.length]!
      return { ...answer, dropped, ...(clockDoubt !== undefined && { clockDoubt }) }
    } catch (error) {
      const isFull = error instanceof HearsayError && error.code === 'MEMORY_FULL'
      if (!isFull || !batch.dropsOldest || limit > APPEND_VALUES_MAX) throw error
      const more = map
        .scan({ ...appendedRange(prefix), limit: limit + SCAN_KEYS_MAX })
        .filter((entry) => isString(entry) && stampOf(entry, prefix) !== undefined)
        .slice(0, limit)
      if (more.length <= oldest.length) throw error
      oldest = more
    }
  }
}

function putReceipt({ id, sequence }: NonNullable<Batch['producer']>, answer: Appended): Operation {
  const value = Buffer.from(JSON.stringify({ sequence, ...answer }))
  return { op: 'put', key: receiptKey(id), value }
}

function receiptOf({ siblings }: EntryView, id: string): Receipt {
  try {
    return Receipt.parse(JSON.parse(Buffer.from(siblings[0]!.value).toString()))
  } catch (cause) {
    const message = `the key ${RECEIPT_PREFIX}${id} holds no receipt: delete it, or use another producer id`
    throw new HearsayError('BAD_REQUEST', message, { cause })
  }
}

function isString({ siblings }: EntryView): boolean {
  return siblings.every(({ kind }) => kind === 'register')
}

/** A consumer of the prefix must not see the receipts, because it would delete them. */
function checkPrefix(prefix: Uint8Array): void {
  const text = Buffer.from(prefix).toString('latin1')
  if (!RECEIPT_PREFIX.startsWith(text) && !text.startsWith(RECEIPT_PREFIX)) return
  const fault = text === '' ? 'is empty' : `overlaps ${RECEIPT_PREFIX}, which holds the receipts`
  throw new HearsayError('BAD_REQUEST', `the prefix ${fault}: use one such as out/`)
}
