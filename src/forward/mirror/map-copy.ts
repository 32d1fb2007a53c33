/**
 * One transaction that brings the rows of a map up to date.
 *
 * A watch names the keys that have changed since the stored cursor, and a read view gives their values, so the commit shows
 * the map of one moment. The next cursor is taken before the view opens: a key may be copied twice, but none is missed.
 */
import type { WatchEvent } from '../../api/daemon.ts'
import type { ControlClient, ReadSnapshotHandle } from '../../control/client/client.ts'
import { hasCode } from '../../control/client/retries.ts'
import { HearsayError } from '../../errors.ts'
import { latin1Of } from '../../util/latin1.ts'
import { BATCH, watchEndedError } from '../outbox.ts'
import { sizeOf, toRows } from './rows.ts'
import type { Row } from './rows.ts'
import type { Rejection, Table } from './table.ts'

/** The memory for changed keys. If more have changed, the whole map is compared. */
const CHANGED = { bytes: 32 * 2 ** 20, bytesPerKey: 64 }
const PAGE_KEYS = 5000
const RETRIED_KEYS = 100

export interface CopyOptions {
  map: string
  prefix: Uint8Array
  onRejected(rejection: Rejection): void
}

export class MapCopy {
  /** Keys whose rows were written, deleted, or found equal. */
  copied = 0
  readonly #client: ControlClient
  readonly #table: Table
  readonly #options: CopyOptions
  #view: ReadSnapshotHandle | undefined
  #rejections = 0
  /** The table stores one batch while the next is read. */
  #writing = Promise.resolve()

  constructor(client: ControlClient, table: Table, options: CopyOptions) {
    this.#client = client
    this.#table = table
    this.#options = options
  }

  /** Throws TargetError, and after a rollback HearsayError: NOT_READY if the daemon may lack keys, or show half a write. */
  async run(retriesRejected: boolean): Promise<void> {
    const { map } = this.#options
    let cursors = await this.#table.begin(map)
    try {
      // A view may end during a long copy, which goes on in another. Then a further pass copies what has changed meanwhile.
      for (let view; view === undefined || view !== this.#view;) {
        const before = await this.#cursorNow()
        view = await this.#renewView()
        const after = await this.#cursorNow()
        const changed = cursors && (await this.#keysChangedSince(cursors))
        await (changed === undefined ? this.#compare() : this.#copyAll(changed))
        if (retriesRejected) await this.#retryRejected()
        cursors = [before, after]
      }
      await this.#table.commit(map, cursors!)
    } catch (error) {
      if (error instanceof HearsayError) await this.#table.rollBack()
      throw error
    } finally {
      await this.#view?.close()
    }
  }

  async #renewView(): Promise<ReadSnapshotHandle> {
    await this.#view?.close()
    this.#view = await this.#client.openView()
    if (this.#view.order !== 'kept') throw catchingUpError()
    return this.#view
  }

  async #inView<T>(read: (client: ControlClient) => Promise<T>): Promise<T> {
    try {
      return await read(this.#view!.client)
    } catch (error) {
      if (!hasCode(error, 'VIEW_ENDED')) throw error
      return read((await this.#renewView()).client)
    }
  }

  async #firstEvent(after: string): Promise<WatchEvent> {
    const events = await this.#client.watch(this.#options.prefix, { after, keysOnly: true })
    for await (const event of events) {
      if (events.completeness.state === 'syncing') throw catchingUpError()
      return event
    }
    throw watchEndedError()
  }

  async #cursorNow(): Promise<string> {
    return (await this.#firstEvent('now')).cursor ?? ''
  }

  /** Undefined if the daemon cannot tell, or if they are too many. */
  async #keysChangedSince([before = '', after = '']: string[]): Promise<string[] | undefined> {
    // After a power loss, a daemon may know the state before the view, and have lost writes that the table got from it.
    if (after !== before && (await this.#firstEvent(after)).notice === 'anew') return undefined
    const keys = new Set<string>()
    let bytes = 0
    const events = await this.#client.watch(this.#options.prefix, { after: before, keysOnly: true })
    for await (const { key, notice } of events) {
      if (notice === 'caught-up') return [...keys].sort()
      bytes += key.length + CHANGED.bytesPerKey
      if (notice === 'anew' || bytes > CHANGED.bytes) return undefined
      keys.add(latin1Of(key))
    }
    throw watchEndedError()
  }

  async #copyAll(keys: string[]): Promise<void> {
    try {
      for (let at = 0; at < keys.length; at += BATCH.values)
        await this.#copy(keys.slice(at, at + BATCH.values).map((key) => Buffer.from(key, 'latin1')))
    } finally {
      await this.#writing
    }
  }

  /** Copies the keys of the map and those of the table, a page at a time. */
  async #compare(): Promise<void> {
    const { map, prefix } = this.#options
    for (let after: Buffer | undefined; ;) {
      const listed = await this.#inView((client) => listKeys(client, prefix, after))
      const stored = await this.#table.keysAfter(map, after, PAGE_KEYS)
      const all = [...new Set([...listed, ...stored].map(latin1Of))].sort().slice(0, PAGE_KEYS)
      await this.#copyAll(all)
      if (all.length < PAGE_KEYS) return
      after = Buffer.from(all.at(-1)!, 'latin1')
    }
  }

  /** It goes on for as long as the table takes them all. */
  async #retryRejected(): Promise<void> {
    for (const before = this.#rejections; this.#rejections === before;) {
      const keys = await this.#table.rejectedKeys(this.#options.map, RETRIED_KEYS)
      if (keys.length === 0) return
      await this.#copyAll(keys.map(latin1Of))
    }
  }

  async #copy(keys: Buffer[]): Promise<void> {
    await this.#inView(async (client) => {
      let rows: Row[] = []
      let bytes = 0
      for await (const row of toRows(keys, await client.exportKeys(keys), this.#table.rule)) {
        rows.push(row)
        bytes += sizeOf(row)
        if (bytes < BATCH.bytes) continue
        await this.#write(rows)
        ;[rows, bytes] = [[], 0]
      }
      if (rows.length > 0) await this.#write(rows)
    })
  }

  async #write(rows: Row[]): Promise<void> {
    await this.#writing
    this.#writing = this.#store(rows)
    // A failure is thrown where the promise is awaited, which may be later.
    this.#writing.catch(() => undefined)
  }

  async #store(rows: Row[]): Promise<void> {
    const rejections = await this.#table.write(this.#options.map, rows)
    this.#rejections += rejections.length
    this.copied += rows.length - rejections.length
    for (const one of rejections) if (one.isNew) this.#options.onRejected(one)
  }
}

function catchingUpError(): HearsayError {
  const message = 'the daemon is catching up, so it may lack keys or show a part of a write'
  return new HearsayError('NOT_READY', `${message}; "hearsay status" says why`)
}

/** One page. */
export async function listKeys(client: ControlClient, prefix: Uint8Array, after?: Buffer) {
  const keys: Buffer[] = []
  for await (const { key } of await client.list({ prefix, after, limit: PAGE_KEYS }))
    keys.push(Buffer.from(key))
  return keys
}
