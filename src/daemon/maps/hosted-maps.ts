/**
 * The maps of a running daemon. It opens and closes named maps until it has those that the roster gives it.
 *
 * A named map that cannot be opened stops neither the daemon nor another map (N4 map-isolation).
 * Its clients get the reason, and it is tried again.
 */
import { DEFAULT_MAP, OWN_MAP } from '../../api/maps.ts'
import type { MapRole } from '../../api/maps.ts'
import type { SpillPlan } from '../../core/items/value-disk.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import type { DiskReserve } from '../../store/disk-reserve.ts'
import { stoppingError } from '../engine/core-driver.ts'
import { HostedMap } from './hosted-map.ts'
import type { MapHost, MapParts } from './hosted-map.ts'
import { ALL_MAPS, MapOpenWaiters } from './map-open-waiters.ts'

const RETRY_MS = 60_000
/** Maps that are opened or closed at a time. Each step waits for the disk several times. */
const PARALLEL_MAX = 8

/** Which maps a daemon must hold, and how to open them. */
export interface MapSource {
  /** The maps that it must hold, with `default` if it is one of them. */
  wantedMaps(): ReadonlyMap<string, { role: MapRole }>
  /** The own map of a leaf. */
  mapOwnedByThisLeaf(): string | undefined
  /** Why the daemon does not hold a map. */
  explainMissingMap(name: string): string
  /** Reads a named map from its store, or creates it empty. */
  open(name: string, role: MapRole, spillPlan?: SpillPlan): Promise<MapParts>
  /** Deletes the stores of dropped maps, and finds the others that it must not hold. They are closed. */
  sweepUnlistedMaps(): Promise<void>
  /** The maps of which it has a store, perhaps with the only copy of some writes, and which it must not hold. */
  unlistedMaps(): readonly string[]
}

export class HostedMaps {
  /** It always runs, also on a leaf that does not hold it: it then has no link, and answers no client. */
  readonly default: HostedMap
  readonly #host: MapHost
  readonly #source: MapSource
  readonly #log: Log
  readonly #reserve: Pick<DiskReserve, 'lend'>
  readonly #named = new Map<string, HostedMap>()
  readonly #failures = new Map<string, HearsayError>()
  readonly #listeners = new Set<(name: string) => void>()
  readonly #waits = new MapOpenWaiters()
  /** Whether each map of the start was opened, or has failed. */
  #hasStarted = false
  #holdsDefault: boolean
  /** Settles when all steps that were asked for have ended. It never rejects. */
  #steps: Promise<unknown> = Promise.resolve()
  /** The update that has not begun yet. Changes of the roster share it. */
  #nextUpdate: Promise<void> | undefined
  #retry: NodeJS.Timeout | undefined
  #isFrozen = false

  constructor(
    defaultMap: HostedMap,
    source: MapSource,
    host: MapHost,
    log: Log,
    reserve: Pick<DiskReserve, 'lend'>,
  ) {
    this.#reserve = reserve
    this.default = defaultMap
    this.#source = source
    this.#host = host
    this.#log = log
    this.#holdsDefault = source.wantedMaps().has(DEFAULT_MAP)
  }

  find(nameOrAlias: string): HostedMap | undefined {
    if (nameOrAlias === DEFAULT_MAP && this.#holdsDefault) return this.default
    return this.#named.get(this.#resolveName(nameOrAlias))
  }

  #resolveName(nameOrAlias: string): string {
    return nameOrAlias === OWN_MAP
      ? (this.#source.mapOwnedByThisLeaf() ?? nameOrAlias)
      : nameOrAlias
  }

  /** Throws NO_SUCH_MAP, or the reason why the map could not be opened. */
  get(nameOrAlias: string): HostedMap {
    const map = this.find(nameOrAlias)
    if (map !== undefined) return map
    throw this.#mapUnavailableError(this.#resolveName(nameOrAlias))
  }

  /** `default` first if it is held, the others in the order of their names. */
  servedMaps(): HostedMap[] {
    const named = [...this.#named.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    return this.#holdsDefault ? [this.default, ...named] : named
  }

  get holdsDefaultMap(): boolean {
    return this.#holdsDefault
  }

  /** Every map that runs, `default` first. */
  runningMaps(): HostedMap[] {
    return [this.default, ...this.#named.values()]
  }

  /** The named maps that are being opened, or could not be. */
  unopenedNames(): string[] {
    const wanted = [...this.#source.wantedMaps().keys()]
    return wanted.filter((name) => name !== DEFAULT_MAP && !this.#named.has(name))
  }

  /**
   * Resolves when a map was opened, or has failed; that map is opened next. Without a name, it
   * waits for all maps of the start. Undefined if there is nothing to wait for. Rejects with
   * STOPPING.
   */
  waitWhileOpening(nameOrAlias = ALL_MAPS): Promise<void> | undefined {
    const name = this.#resolveName(nameOrAlias)
    if (!this.#isOpening(name)) return undefined
    return this.#isFrozen ? Promise.reject(stoppingError()) : this.#waits.waitUntilOpen(name)
  }

  #isOpening(name: string): boolean {
    if (name === ALL_MAPS) return !this.#hasStarted
    if (name === DEFAULT_MAP || this.#named.has(name) || this.#failures.has(name)) return false
    return this.#source.wantedMaps().has(name)
  }

  unlistedNames(): readonly string[] {
    return this.#source.unlistedMaps()
  }

  /** The maps that could not be opened, with the reasons. */
  get failures(): ReadonlyMap<string, HearsayError> {
    return this.#failures
  }

  /** Calls the listener when a map was opened or closed. Returns a function that ends that. */
  onChange(listener: (name: string) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Resolves when the daemon holds what the source gives now. */
  reconcileWithRoster(): Promise<void> {
    return (this.#nextUpdate ??= this.runExclusively(() => {
      this.#nextUpdate = undefined
      return this.#openAndCloseMaps()
    }))
  }

  /** Runs a task while no map is opened or closed. */
  runExclusively<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#steps.then(task)
    this.#steps = result.catch(() => undefined)
    return result
  }

  /** The daemon stops: from now on the same maps run. */
  async stopFollowingRoster(): Promise<void> {
    this.#isFrozen = true
    clearTimeout(this.#retry)
    for (const name of this.#waits.awaitedMapNames()) this.#waits.wakeWaiters(name, stoppingError())
    await this.#steps
  }

  /** Call it after `stopFollowingRoster`. */
  async closeNamedMaps(snapshotDeadline?: number): Promise<void> {
    await Promise.all(
      [...this.#named.values()].map((map) => this.#closeOrLogError(map, snapshotDeadline)),
    )
  }

  /**
   * Makes this member's copy of a map complete, on disk. Its record is signed afterwards
   * (N1 map-creation).
   */
  bootstrapNewMap(name: string): Promise<void> {
    return this.runExclusively(async () => {
      if (this.#isFrozen) throw stoppingError()
      const running = this.#named.get(name)
      const map = running ?? this.#createHostedMap(await this.#load(name, 'member'))
      try {
        const isRepeated = running !== undefined
        if ((await map.driver.submitQuery({ type: 'found', isRepeated })).isComplete) return
        const message = `the map ${name} is still being copied, or its disk has failed: see "hearsay --map ${name} status"`
        throw new HearsayError('NOT_READY', message)
      } finally {
        if (running === undefined) await map.close()
      }
    })
  }

  async #openAndCloseMaps(): Promise<void> {
    const wanted = this.#source.wantedMaps()
    this.#host.memory.applyMapSizeLimits()
    if (wanted.has(DEFAULT_MAP) !== this.#holdsDefault) {
      this.#holdsDefault = !this.#holdsDefault
      if (!this.#holdsDefault) this.default.endWatches(this.#mapUnavailableError(DEFAULT_MAP))
      this.#notifyChanged(DEFAULT_MAP)
    }
    for (const name of this.#failures.keys()) if (!wanted.has(name)) this.#failures.delete(name)
    const outdated = [...this.#named.values()].filter(
      ({ name, role }) => wanted.get(name)?.role !== role,
    )
    await this.#runInParallel(outdated.values(), (map) => this.#close(map))
    const missing = [...wanted].filter(([name]) => name !== DEFAULT_MAP && !this.#named.has(name))
    await this.#openAll(new Map(missing))
    this.#hasStarted ||= !this.#isFrozen
    for (const name of this.#waits.awaitedMapNames())
      if (!this.#isOpening(name)) this.#waits.wakeWaiters(name)
    await this.#source.sweepUnlistedMaps().catch((err: unknown) => {
      this.#log.warn({ err }, 'the store of a dropped map could not be deleted')
    })
    this.#retryLater()
  }

  /**
   * A store needs room to open, and frees about as much, so on a full disk they open one at a time.
   * One that failed may hold that room in an orphan table until it opens: each success earns the
   * others another try.
   */
  async #openAll(missing: Map<string, { role: MapRole }>): Promise<void> {
    let failed = await this.#tryToOpen(missing, PARALLEL_MAX)
    if (failed.size === 0) return
    await this.#reserve.lend(async () => {
      let tried: number
      do {
        tried = failed.size
        failed = await this.#tryToOpen(failed, 1)
      } while (failed.size < tried)
    })
    for (const [name, { cause }] of failed) this.#noteFailure(name, cause)
  }

  /** Empties `maps`, and returns those that failed. */
  async #tryToOpen(maps: Map<string, { role: MapRole }>, concurrency: number) {
    const failed = new Map<string, { role: MapRole; cause: unknown }>()
    const open = ([name, { role }]: [string, { role: MapRole }]): Promise<void> =>
      this.#open(name, role).catch((cause: unknown) => void failed.set(name, { role, cause }))
    await this.#runInParallel(this.#prioritiseRequestedMaps(maps), open, concurrency)
    return failed
  }

  /** Takes the maps out of `mapsToOpen` one by one. Those that a request waits for come first. */
  *#prioritiseRequestedMaps<T>(mapsToOpen: Map<string, T>): Generator<[string, T]> {
    while (mapsToOpen.size > 0) {
      const [first] = mapsToOpen.keys()
      const name =
        this.#waits.awaitedMapNames().find((awaited) => mapsToOpen.has(awaited)) ?? first!
      const wanted = mapsToOpen.get(name)!
      mapsToOpen.delete(name)
      yield [name, wanted]
    }
  }

  async #runInParallel<T>(
    todo: IterableIterator<T>,
    step: (one: T) => Promise<void>,
    concurrency = PARALLEL_MAX,
  ): Promise<void> {
    const work = async (): Promise<void> => {
      for (const one of todo) if (!this.#isFrozen) await step(one)
    }
    await Promise.all(Array.from({ length: concurrency }, work))
  }

  #load(name: string, role: MapRole): Promise<MapParts> {
    return this.#host.memory.withSpillPlan((plan) => this.#source.open(name, role, plan))
  }

  async #open(name: string, role: MapRole): Promise<void> {
    const map = this.#createHostedMap(await this.#load(name, role))
    this.#named.set(name, map)
    this.#failures.delete(name)
    try {
      await map.start()
    } catch (error) {
      this.#named.delete(name)
      await this.#closeOrLogError(map)
      throw error
    }
    this.#notifyChanged(name)
    this.#waits.wakeWaiters(name)
  }

  #noteFailure(name: string, cause: unknown): void {
    const code = cause instanceof HearsayError ? cause.code : 'STORE_FAILED'
    const message = `the map ${name} cannot be opened: ${(cause as Error).message}`
    if (this.#failures.get(name)?.message !== message) this.#log.error({ code, map: name }, message)
    this.#failures.set(name, new HearsayError('STORE_FAILED', message, { cause }))
    this.#waits.wakeWaiters(name)
  }

  async #close(map: HostedMap): Promise<void> {
    this.#named.delete(map.name)
    map.endWatches(this.#mapUnavailableError(map.name))
    this.#notifyChanged(map.name)
    await this.#closeOrLogError(map)
  }

  #closeOrLogError(map: HostedMap, snapshotDeadline?: number): Promise<void> {
    return map.close(snapshotDeadline).catch((err: unknown) => {
      this.#log.error({ err, map: map.name }, 'the map could not be closed')
    })
  }

  /** Nothing in a named map ends the daemon. */
  #createHostedMap(parts: MapParts): HostedMap {
    const map: HostedMap = new HostedMap(parts, this.#host, {
      fatal: ({ code, message }) => parts.log.error({ code }, message),
      crashed: (err) => {
        parts.log.error({ err }, 'the engine of this map has failed; it is opened again')
        void this.runExclusively(() => this.#closeCrashed(map, err))
      },
    })
    return map
  }

  /** Its store has every acknowledged write. The pause bounds the work if the fault repeats. */
  async #closeCrashed(map: HostedMap, cause: unknown): Promise<void> {
    if (this.#named.get(map.name) !== map || this.#isFrozen) return
    const message = `the map ${map.name} has failed, and is opened again within a minute`
    this.#failures.set(map.name, new HearsayError('STORE_FAILED', message, { cause }))
    await this.#close(map)
    this.#retryLater()
  }

  #retryLater(): void {
    clearTimeout(this.#retry)
    if (this.#failures.size > 0 && !this.#isFrozen)
      this.#retry = setTimeout(() => void this.reconcileWithRoster(), RETRY_MS)
  }

  #mapUnavailableError(name: string): HearsayError {
    return (
      this.#failures.get(name) ??
      new HearsayError('NO_SUCH_MAP', this.#source.explainMissingMap(name))
    )
  }

  #notifyChanged(name: string): void {
    for (const listener of this.#listeners) listener(name)
  }
}
