/** Stores a batch of values under new keys. Its receipt, and the deletes that make room for it, are in the same atomic write. */
import type { Daemon, DaemonMap, EntryView, Operation, WriteOptions } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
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
  receiptToPutOperation,
  readIdempotencyReceipt,
  findEvictableReceipts,
} from './idempotency-receipts.ts'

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
  producer: { id: string; sequence: number } | undefined
}

/** Writes the batch, and deletes these keys. */
type Write = (oldest: readonly EntryView[]) => Promise<Appended>

const byDaemon = new WeakMap<Daemon, BatchAppender>()

export class BatchAppender {
  readonly #daemon: Daemon
  /** By map and prefix: the timestamp after those of uncommitted batches, which no scan shows yet. */
  readonly #reserved = new Map<string, KeyTimestamp>()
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
    const { map, mapName, producer } = batch
    assertPrefixNotReserved(batch.prefix)
    if (batch.values.length === 0) return { stored: 0, dropped: 0 }
    if (producer === undefined) return this.#writeBatch(batch, [])
    const { id, sequence } = producer
    return this.#byProducer.runSerially(`${mapName}/${id}`, async () => {
      const receipt = readIdempotencyReceipt(map, id)
      if (receipt === undefined)
        return this.#writeBatch(batch, findEvictableReceipts(map, Date.now()))
      const { sequence: latest, ...answer } = receipt
      if (sequence === latest) return answer
      if (sequence > latest) return this.#writeBatch(batch, [], parseSuffixTimestamp(answer.last))
      throw badRequest(
        `producer ${id} has already stored batch ${latest}, so ${sequence} is out of order: continue with ${latest + 1}, or use a new id`,
      )
    })
  }

  /** `lastKeyTimestamp` is that of the producer's last key, which a consumer may have deleted. */
  async #writeBatch(
    batch: Batch,
    receiptsToEvict: EntryView[],
    lastKeyTimestamp: KeyTimestamp = -1n,
  ): Promise<Appended> {
    const { map, mapName, prefix, values } = batch
    checkSizes(batch)
    const lane = `${mapName}/${Buffer.from(prefix).toString('latin1')}`
    const first = [
      nextKeyTimestamp(map, prefix, this.#daemon.peerId, Date.now()),
      this.#reserved.get(lane) ?? 0n,
      lastKeyTimestamp + 1n,
    ].reduce((a, b) => (a > b ? a : b))
    const end = first + BigInt(values.length)
    this.#reserved.set(lane, end)
    const write = buildAppendWrite(
      batch,
      generateKeySuffixes(first, values.length),
      receiptsToEvict,
    )
    try {
      return await write([])
    } catch (error) {
      if (!batch.dropsOldest || !isMemoryFullError(error)) throw error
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

/** A producer would wait for ever with a value for which the map never has room. */
function checkSizes({ map, values }: Batch): void {
  const { size = Infinity } = map.room()
  const value = values.find(({ length }) => length > size / 2)
  if (value === undefined) return
  const message = `a value has ${value.length} bytes, which is more than half of the map's size (${size} bytes)`
  throw new HearsayError('VALUE_TOO_LARGE', message)
}

function buildAppendWrite(batch: Batch, suffixes: string[], receiptsToEvict: EntryView[]): Write {
  const { map, prefix, values, expiry, producer } = batch
  const puts = values.map((value, at): Operation => {
    const key = Buffer.concat([prefix, Buffer.from(suffixes[at]!)])
    return { op: 'put', key, value, ...expiry }
  })
  return async (oldest) => {
    const answer = { stored: values.length, dropped: oldest.length, last: suffixes.at(-1)! }
    const deletes = [...oldest, ...receiptsToEvict].map(({ key, token }): Operation => {
      return { op: 'delete', key, token }
    })
    const receipt =
      producer && receiptToPutOperation(producer.id, { sequence: producer.sequence, ...answer })
    const written = await map.write([...deletes, ...puts, ...(receipt ? [receipt] : [])])
    // A consumer may have deleted some of them first.
    const dropped = written.slice(0, oldest.length).filter(({ dot }) => dot !== undefined).length
    const { clockDoubt } = written[deletes.length]!
    return { ...answer, dropped, ...(clockDoubt !== undefined && { clockDoubt }) }
  }
}

/** A batch that does not fit anyway drops nothing. */
async function writeEvictingOldest(
  { map, prefix, values }: Batch,
  write: Write,
): Promise<Appended> {
  const batchBytes = values.reduce((bytes, value) => bytes + estimateEntryBytes(prefix, value), 0)
  for (let slack = 0; ; slack = Math.max(2 * slack, SLACK_BYTES)) {
    const wanted = batchBytes + slack - map.room().free
    const oldest: EntryView[] = []
    let freed = 0
    for (const entry of appendedEntriesOldestFirst(map, prefix)) {
      if (freed >= wanted) break
      oldest.push(entry)
      freed += estimateEntryBytes(prefix, entry.siblings[0]!.value)
    }
    try {
      return await write(oldest)
    } catch (error) {
      // Beyond this slack, the cause is the memory for the request, and no drop helps.
      if (!isMemoryFullError(error) || freed < wanted || slack > batchBytes + 2 * SLACK_BYTES)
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

function estimateEntryBytes(prefix: Uint8Array, value: Uint8Array): number {
  return KEY_OVERHEAD_BYTES + prefix.length + value.length
}

function isString({ siblings }: EntryView): boolean {
  return siblings.every(({ kind }) => kind === 'register')
}

function isMemoryFullError(error: unknown): boolean {
  return error instanceof HearsayError && error.code === 'MEMORY_FULL'
}
