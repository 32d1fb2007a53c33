/** Stores a batch of values under new keys. Its receipt, and the deletes that make room for it, are in the same atomic write. */
import type {
  Daemon,
  DaemonMap,
  EntryView,
  Operation,
  WriteOptions,
  Written,
} from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { isDeferred, valueBytesOf } from '../../util/deferred-value.ts'
import { producerDeduplicationKey } from '../format/append.ts'
import type { Appended } from '../format/append.ts'
import { badRequest } from '../format/json.ts'
import { SCAN_KEYS_MAX } from '../format/limits.ts'
import {
  appendedKeyRange,
  nextKeyTimestamp,
  parseKeyTimestamp,
  parseSuffixTimestamp,
  generateKeySuffixes,
} from './append-keys.ts'
import type { KeyTimestamp } from './append-keys.ts'
import {
  assertPrefixNotReserved,
  digestBatch,
  readIdempotencyReceipt,
  receiptOperations,
  surveyReceipts,
} from './idempotency-receipts.ts'
import type { ProducerState } from './idempotency-receipts.ts'

/** What an appended key takes in a map besides its prefix and its value. An estimate: the write decides what fits. */
const KEY_OVERHEAD_BYTES = 300
/** What is dropped in addition after the estimate was too low. It doubles with each attempt. */
const SLACK_BYTES = 512

export interface Batch {
  map: DaemonMap
  mapName: string
  prefix: Uint8Array
  values: readonly Uint8Array[]
  expiry: Pick<WriteOptions, 'expiresAt' | 'fixed'>
  dropsOldest: boolean
  producer: ProducerState | undefined
  /** Gets a write of the batch's commit, by which peers can confirm it. After a retry, that is the receipt. */
  onStored?: (key: Uint8Array, written: Written) => void
}

/** What the write of a batch does for its producer. */
interface Bookkeeping {
  /** The producer's last key without the prefix, or empty. A consumer may have deleted it. */
  last: string
  evictable: readonly EntryView[]
  receipt: (answer: Required<Pick<Appended, 'stored' | 'dropped' | 'last'>>) => Operation[]
}

const NOTHING: Appended = { stored: 0, dropped: 0 }
const NO_PRODUCER: Bookkeeping = { last: '', evictable: [], receipt: () => [] }

/** Writes the batch, and deletes these keys. */
type Write = (oldest: readonly EntryView[]) => Promise<Appended>

const byDaemon = new WeakMap<Daemon, BatchAppender>()

export class BatchAppender {
  readonly #daemon: Daemon
  /** By map and prefix: the timestamp after those of uncommitted batches, which no scan shows yet. */
  readonly #reserved = new Map<string, KeyTimestamp>()
  /** By map: the greatest serial of a receipt that this daemon has seen. */
  readonly #serials = new Map<string, number>()
  /** A retry must wait for the receipt of an attempt that is still in progress. */
  readonly #byProducer = new KeyedTaskQueue()
  /** Concurrent batches would choose the same keys to drop. */
  readonly #dropsByMap = new KeyedTaskQueue()

  private constructor(daemon: Daemon) {
    this.#daemon = daemon
  }

  /** All sockets and ports of a daemon share one. */
  static forDaemon(daemon: Daemon): BatchAppender {
    if (!byDaemon.has(daemon)) byDaemon.set(daemon, new BatchAppender(daemon))
    return byDaemon.get(daemon)!
  }

  /** Resolves when the batch is on disk. Throws what a write throws. */
  async append(batch: Batch): Promise<Appended> {
    const { mapName, producer } = batch
    assertPrefixNotReserved(batch.prefix)
    const isEmpty = batch.values.length === 0 && producer?.position === undefined
    if (producer === undefined) return isEmpty ? NOTHING : this.#writeBatch(batch, NO_PRODUCER)
    const answer = isEmpty
      ? NOTHING
      : await this.#byProducer.runSerially(`${mapName}/${producer.id}`, () =>
          this.#writeOnce(batch, producer),
        )
    // An empty batch is a heartbeat.
    if (isEmpty || producer.position !== undefined) batch.map.noteAppendProgress(producer.id)
    return answer
  }

  async #writeOnce(batch: Batch, producer: ProducerState): Promise<Appended> {
    const { map, mapName, prefix, values } = batch
    const { id, sequence } = producer
    const digest = digestBatch(prefix, values, producer)
    const latest = readIdempotencyReceipt(map, producer)
    if (latest !== undefined && sequence <= latest.sequence) {
      const { stored, dropped, last } = latest
      if (sequence === latest.sequence && (latest.digest ?? digest) === digest) {
        reportReceipt(batch, id)
        return { stored, dropped, ...(stored > 0 && { last }) }
      }
      const fault =
        sequence === latest.sequence ? ' with another body' : `, so ${sequence} is out of order`
      throw badRequest(
        `producer ${id} has already stored batch ${latest.sequence}${fault}: continue with ${latest.sequence + 1}, or use a new id`,
      )
    }
    const known = this.#serials.get(mapName)
    const survey = latest === undefined || known === undefined ? surveyReceipts(map) : undefined
    const serial = Math.max(known ?? 0, survey?.serial ?? 0) + 1
    this.#serials.set(mapName, serial)
    return this.#writeBatch(batch, {
      last: latest?.last ?? '',
      evictable: latest === undefined ? survey!.evictable : [],
      receipt: (answer) =>
        receiptOperations(map, producer, { sequence, ...answer, digest, serial }),
    })
  }

  async #writeBatch(batch: Batch, bookkeeping: Bookkeeping): Promise<Appended> {
    const { map, mapName, prefix, values } = batch
    checkSizes(batch)
    const lane = `${mapName}/${Buffer.from(prefix).toString('latin1')}`
    const first = [
      nextKeyTimestamp(map, prefix, this.#daemon.peerId, Date.now()),
      this.#reserved.get(lane) ?? 0n,
      (parseSuffixTimestamp(bookkeeping.last) ?? -1n) + 1n,
    ].reduce((a, b) => (a > b ? a : b))
    const end = first + BigInt(values.length)
    this.#reserved.set(lane, end)
    const write = buildAppendWrite(batch, generateKeySuffixes(first, values.length), bookkeeping)
    try {
      return await write([])
    } catch (error) {
      if (!batch.dropsOldest || !isFullError(error, map)) throw error
      return await this.#dropsByMap.runSerially(mapName, () => writeEvictingOldest(batch, write))
    } finally {
      if (this.#reserved.get(lane) === end) this.#reserved.delete(lane)
    }
  }
}

/** Runs the tasks of one queue key one after the other. */
class KeyedTaskQueue {
  readonly #last = new Map<string, Promise<unknown>>()

  async runSerially<T>(queueKey: string, task: () => Promise<T>): Promise<T> {
    const done = this.#last.get(queueKey)?.then(task, task) ?? task()
    this.#last.set(queueKey, done)
    try {
      return await done
    } finally {
      if (this.#last.get(queueKey) === done) this.#last.delete(queueKey)
    }
  }
}

function reportReceipt({ map, onStored }: Batch, producerId: string): void {
  const entry = map.get(producerDeduplicationKey(producerId))
  if (entry !== undefined)
    onStored?.(entry.key, { dot: entry.siblings[0]!.dot, token: entry.token, superseded: 0 })
}

/** A producer would wait for ever with a value for which the map never has room. */
function checkSizes({ map, values }: Batch): void {
  const { size = Infinity } = map.room()
  const value = values.find(({ length }) => length > size / 2)
  if (value === undefined) return
  const message = `a value has ${value.length} bytes, which is more than half of the map's size (${size} bytes)`
  throw new HearsayError('VALUE_TOO_LARGE', message)
}

function buildAppendWrite(batch: Batch, suffixes: string[], bookkeeping: Bookkeeping): Write {
  const { map, prefix, values, expiry } = batch
  const puts = values.map((value, at): Operation => {
    const key = Buffer.concat([prefix, Buffer.from(suffixes[at]!)])
    return { op: 'put', key, value, ...expiry }
  })
  return async (oldest) => {
    const [stored, last] = [values.length, suffixes.at(-1) ?? bookkeeping.last]
    const deletes = [...oldest, ...bookkeeping.evictable].map(({ key, token }): Operation => {
      return { op: 'delete', key, token }
    })
    const receipt = bookkeeping.receipt({ stored, dropped: oldest.length, last })
    const written = await map.write([...deletes, ...puts, ...receipt])
    if (stored > 0) batch.onStored?.(puts[0]!.key, written[deletes.length]!)
    // A consumer may have deleted some of them first.
    const dropped = written.slice(0, oldest.length).filter(({ dot }) => dot !== undefined).length
    const { clockDoubt } = written[deletes.length]!
    return {
      stored,
      dropped,
      ...(stored > 0 && { last }),
      ...(clockDoubt !== undefined && { clockDoubt }),
    }
  }
}

/** A batch that does not fit anyway drops nothing. */
async function writeEvictingOldest(
  { map, prefix, values }: Batch,
  write: Write,
): Promise<Appended> {
  const batchBytes = values.reduce(
    (bytes, value) => bytes + estimateEntryBytes(prefix, value.length),
    0,
  )
  // If memory is the limit, a value on disk makes room for one other, however large it is.
  const onDiskBytesMax =
    map.room().size === undefined && !map.room().isOnDisk
      ? values.reduce((bytes, { length }) => bytes + length, 0) / values.length
      : Infinity
  for (let slack = 0; ; slack = Math.max(2 * slack, SLACK_BYTES)) {
    const wanted = batchBytes + slack - map.room().free
    const oldest: EntryView[] = []
    let freed = 0
    for (const entry of appendedEntriesOldestFirst(map, prefix)) {
      if (freed >= wanted) break
      oldest.push(entry)
      const winner = entry.siblings[0]!
      const bytesMax = isDeferred(winner) ? onDiskBytesMax : Infinity
      freed += estimateEntryBytes(prefix, Math.min(valueBytesOf(winner), bytesMax))
    }
    try {
      return await write(oldest)
    } catch (error) {
      // Beyond this slack, the cause is the memory for the request, and no drop helps.
      if (!isFullError(error, map) || freed < wanted || slack > batchBytes + 2 * SLACK_BYTES)
        throw error
    }
  }
}

/** The keys of the prefix that an append has made. */
function* appendedEntriesOldestFirst(map: DaemonMap, prefix: Uint8Array): Generator<EntryView> {
  for (let after: Uint8Array | undefined; ;) {
    const page = map.scan({ ...appendedKeyRange(prefix), after, limit: SCAN_KEYS_MAX })
    yield* page.filter((entry) => isString(entry) && parseKeyTimestamp(entry, prefix) !== undefined)
    if (page.length < SCAN_KEYS_MAX) return
    after = page.at(-1)!.key
  }
}

function estimateEntryBytes(prefix: Uint8Array, valueBytes: number): number {
  return KEY_OVERHEAD_BYTES + prefix.length + valueBytes
}

function isString({ siblings }: EntryView): boolean {
  return siblings.every(({ kind }) => kind === 'register')
}

function isFullError(error: unknown, map: DaemonMap): boolean {
  if (!(error instanceof HearsayError)) return false
  return error.code === 'MEMORY_FULL' || (error.code === 'STORE_FAILED' && 'isOnDisk' in map.room())
}
