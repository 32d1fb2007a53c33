/**
 * The loop of `hearsay mirror`. One watch tells which maps have changed, and these are copied in turn. After a failure of the
 * daemon or the database it closes its connection, which frees the lock for another hub, and begins again.
 */
import { setTimeout as sleep } from 'node:timers/promises'

import { matchesMapPattern } from '../../api/maps.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { isOutage } from '../../control/client/reconnecting-watch.ts'
import { hasCode } from '../../control/client/retries.ts'
import { HearsayError, REMOVED_FROM_FLEET } from '../../errors.ts'
import { formatErrorLine } from '../../terminal/exit.ts'
import { sum } from '../../util/sum.ts'
import { Backoff } from '../backoff.ts'
import type { BackoffOptions } from '../backoff.ts'
import type { Progress } from '../forwarder.ts'
import { formatKeyAndMapName, nameOfMap, watchEndedError } from '../outbox.ts'
import { formatDatabase } from '../postgres/sql.ts'
import { TargetError } from '../target.ts'
import { MapCopy } from './map-copy.ts'
import { Table } from './table.ts'
import type { TableOptions } from './table.ts'

/** The changes of this time share a transaction, so a busy hash does not rewrite its row for each. */
const MERGE_MS = 200
/** For the lock, and for a map that has failed. */
const RETRY_MS = 1000
/** Maps without changes also get a turn: it retries their rejected keys, and keeps their cursors within the change log. */
const REFRESH = { ms: 5000, maps: 20 }

export interface MirrorOptions extends TableOptions, BackoffOptions {
  /** Absent unless the client is one of a pattern of maps. */
  pattern: string | undefined
  /** Ends after one copy of each map, and throws at an outage. */
  once: boolean
}

export class Mirror {
  readonly name: string
  readonly #client: ControlClient
  readonly #options: MirrorOptions
  readonly #backoff: Backoff
  /** The maps that are due. */
  readonly #due = new Map<string, { since: number; notBefore: number; retries?: true }>()
  /** What was last said about each map that is not being copied. */
  readonly #problems = new Map<string, string>()
  #table: Table
  #delivered = 0
  #rejected = 0
  /** Since when the mirror has failed or started, keys were rejected, and the map in progress was due. */
  readonly #since = { failing: performance.now(), rejecting: Infinity, copying: Infinity }
  #refreshed = 0

  /** Throws BAD_ARGUMENT. */
  constructor(client: ControlClient, options: MirrorOptions) {
    this.name = `the table ${options.table} in ${formatDatabase(options.settings)}`
    this.#client = client
    this.#options = options
    this.#table = new Table(options)
    this.#backoff = new Backoff(`the mirror to ${this.name}`, options)
  }

  get progress(): Progress {
    const now = performance.now()
    const waiting = Array.from(this.#due.values(), ({ since }) => since)
    const backlogMs = now - Math.min(now, ...Object.values(this.#since), ...waiting)
    return { delivered: this.#delivered, rejected: this.#rejected, backlogMs }
  }

  /** Returns whether the table has every key. Throws TargetError, HearsayError. */
  async run(): Promise<boolean> {
    for (; ; this.#table = new Table(this.#options)) {
      const ended = new AbortController()
      try {
        return await this.#runSession(ended)
      } catch (error) {
        const isKnown = error instanceof HearsayError || error instanceof TargetError
        if (this.#options.once || !isKnown) throw error
        this.#since.failing = Math.min(this.#since.failing, performance.now())
        const cause = error instanceof HearsayError ? formatErrorLine(error) : error.message
        this.#backoff.report(hasCode(error, 'NO_SUCH_MAP') ? `${cause}. Any rows stay` : cause)
      } finally {
        ended.abort()
        this.#table.close()
      }
      await this.#backoff.wait()
    }
  }

  async #runSession(ended: AbortController): Promise<boolean> {
    const { once, pattern, signal } = this.#options
    const source = pattern ?? (await nameOfMap(this.#client))
    await this.#table.open(REFRESH.ms)
    await this.#awaitLock(source)
    if (!once) await this.#watch(source, ended)
    const maps = await this.#refresh(source, Infinity)
    for (let refreshAt = performance.now() + REFRESH.ms; ; await sleep(MERGE_MS, 0, { signal })) {
      // A map that changes during its copy is due again at the end, so each has one turn in this list.
      for (const map of once ? maps : [...this.#due.keys()]) await this.#copyIfDue(map)
      if (once) await this.#refresh(source, 0)
      if (once) return this.#due.size + this.#rejected === 0
      ended.signal.throwIfAborted()
      this.#onWorking()
      if (performance.now() < refreshAt) continue
      if (await this.#mustYield(source, await this.#refresh(source, REFRESH.maps)))
        throw new TargetError('outage', 'this daemon has no peers, and that of another mirror has')
      refreshAt = performance.now() + REFRESH.ms
    }
  }

  #onWorking(): void {
    this.#since.failing = Infinity
    this.#backoff.onSuccess()
  }

  /** A mirror whose daemon could copy nothing leaves the lock to others. */
  async #awaitLock(source: string): Promise<void> {
    const { once, signal } = this.#options
    for (let hasWaited = false; ; hasWaited = true) {
      const yields = await this.#mustYield(source, await readMapNames(this.#client, source))
      if (!yields && (await this.#table.tryLock(source))) {
        if (hasWaited) this.#options.say('this mirror takes over')
        return
      }
      if (once) throw new TargetError('outage', 'another mirror has the lock')
      this.#onWorking()
      if (!hasWaited) this.#options.say('another mirror has the lock, so this one stands by')
      this.#due.clear()
      this.#rejected = 0
      this.#since.rejecting = Infinity
      await sleep(RETRY_MS, 0, { signal })
    }
  }

  /** A daemon without a connection to any member or leaf gets no changes of others, so its table would go stale. */
  async #mustYield(source: string, [map]: string[]): Promise<boolean> {
    const { peers, leaves } = await this.#clientOf(map!).status()
    return this.#table.mustYield(source, peers.length + (leaves?.connected ?? 0) > 0)
  }

  #clientOf(map: string): ControlClient {
    return this.#options.pattern === undefined ? this.#client : this.#client.map(map)
  }

  /** Its end aborts `ended`. Checkpoints name a map that is new, or has caught up, also if no key has changed. */
  async #watch(source: string, ended: AbortController): Promise<void> {
    const options = { after: 'now', checkpoints: true, keysOnly: true, signal: ended.signal }
    const events = await this.#client.watch(this.#options.prefix, options)
    const read = async (): Promise<never> => {
      for await (const { map = source } of events) if (!map.endsWith('*')) this.#markDue(map)
      throw watchEndedError()
    }
    read().catch((error: unknown) => ended.abort(error))
  }

  #markDue(map: string) {
    const due = this.#due.get(map) ?? { since: performance.now(), notBefore: 0 }
    this.#due.set(map, due)
    return due
  }

  /** Gives the next `count` maps a turn, and reports dropped ones. Returns all that the daemon holds. */
  async #refresh(source: string, count: number): Promise<string[]> {
    const maps = await readMapNames(this.#client, source)
    const turns = (await this.#table.isReplaced()) ? maps.length : Math.min(count, maps.length)
    for (let turn = 0; turn < turns; turn++)
      this.#markDue(maps[this.#refreshed++ % maps.length]!).retries = true
    const held = new Set(maps)
    const stored = await this.#table.maps()
    for (const { map } of stored.filter((one) => matchesMapPattern(source, one.map)))
      if (!held.has(map)) this.#report(map, 'was dropped, or is not held here. Its rows stay')
    this.#rejected = sum(stored.filter(({ map }) => held.has(map)).map((one) => one.rejected))
    this.#since.rejecting =
      this.#rejected === 0 ? Infinity : Math.min(this.#since.rejecting, performance.now())
    return maps
  }

  /** A map that fails stops no other. */
  async #copyIfDue(map: string): Promise<void> {
    const due = this.#due.get(map)!
    if (due.notBefore > performance.now()) return
    this.#due.delete(map)
    this.#since.copying = due.since
    const copy = new MapCopy(this.#clientOf(map), this.#table, {
      map,
      prefix: this.#options.prefix,
      onRejected: ({ key, reason }) =>
        this.#options.say(`${formatKeyAndMapName({ map, key })} was rejected: ${reason}`),
    })
    try {
      await copy.run(due.retries === true)
      this.#delivered += copy.copied
      if (this.#problems.delete(map)) this.#options.say(`the map ${map} is mirrored again`)
    } catch (error) {
      if (hasCode(error, 'NO_SUCH_MAP')) return
      this.#due.set(map, { ...due, notBefore: performance.now() + RETRY_MS })
      if (!(error instanceof HearsayError) || isOutage(error)) throw error
      this.#report(map, `waits: ${formatErrorLine(error)}`)
    } finally {
      this.#since.copying = Infinity
    }
  }

  #report(map: string, problem: string): void {
    if (this.#problems.get(map) !== problem) this.#options.say(`the map ${map} ${problem}`)
    this.#problems.set(map, problem)
  }
}

/** Throws NO_SUCH_MAP, and NOT_READY if the daemon has synced none of them, or gets no more changes. */
export async function readMapNames(client: ControlClient, source: string): Promise<string[]> {
  const all = source.endsWith('*') ? await client.maps() : undefined
  const maps = all?.filter(({ name }) => matchesMapPattern(source, name))
  if (maps?.length === 0) throw new HearsayError('NO_SUCH_MAP', `no map here matches ${source}`)
  const synced = maps?.find(({ completeness }) => completeness.state !== 'syncing') ?? maps?.[0]
  const { ready, wasRemoved } = await (synced ? client.map(synced.name) : client).ready()
  if (ready) return maps?.map(({ name }) => name) ?? [source]
  throw new HearsayError('NOT_READY', wasRemoved ? REMOVED_FROM_FLEET : 'the daemon is not ready')
}
