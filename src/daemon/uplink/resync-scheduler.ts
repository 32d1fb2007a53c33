/**
 * A reader resyncs once for each record of the roster that says so (L8 reader-divergence), and once
 * after it has ceased to be a writer (L9 fixed-role).
 */
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { readMapMetadata, writeMapMetadata } from '../../store/map-directory.ts'
import type { HostedMap } from '../maps/hosted-map.ts'
import type { HostedMaps } from '../maps/hosted-maps.ts'

/** A resync needs a complete member. An offline leaf looks for one this often. */
const RETRY_MS = 30_000

export class ResyncScheduler {
  readonly #maps: HostedMaps
  readonly #wanted: (map: string) => number
  readonly #log: Log
  readonly #running = new Set<HostedMap>()
  #retry: NodeJS.Timeout | undefined
  #isStopped = false

  /** @param wanted how many resync records the roster has for a map */
  constructor(maps: HostedMaps, wanted: (map: string) => number, log: Log) {
    this.#maps = maps
    this.#wanted = wanted
    this.#log = log
    maps.onChange(() => this.startDueResyncs())
  }

  /** Begins the resyncs that are due. */
  startDueResyncs(): void {
    if (this.#isStopped) return
    for (const map of this.#maps.servedMaps()) {
      if (map.role !== 'reader' || this.#running.has(map)) continue
      this.#running.add(map)
      void this.#runRequestedResyncs(map)
        .catch((err: unknown) => this.#onFailure(map, err))
        .finally(() => this.#running.delete(map))
    }
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#retry)
  }

  async #runRequestedResyncs(map: HostedMap): Promise<void> {
    let note = await readMapMetadata(map.path)
    while (note !== undefined && note.resyncs !== this.#wanted(map.name)) {
      // A recovery may have lost records that were obeyed. The count follows it down, or the next records would be ignored.
      const isDue = note.resyncs < this.#wanted(map.name)
      note = { ...note, resyncs: this.#wanted(map.name) }
      if (isDue) await map.resync()
      const done = note
      // The map may have been opened in another role meanwhile.
      await this.#maps.runExclusively(async () => {
        if (!this.#isStopped && this.#maps.runningMaps().includes(map))
          await writeMapMetadata(map.path, done)
      })
    }
  }

  #onFailure({ name }: HostedMap, err: unknown): void {
    if (this.#isStopped) return
    const isExpected =
      err instanceof HearsayError && err.code !== 'STORE_FAILED' && err.code !== 'MEMORY_FULL'
    this.#log[isExpected ? 'debug' : 'warn']({ map: name, err }, 'the resync must wait')
    clearTimeout(this.#retry)
    this.#retry = setTimeout(() => this.startDueResyncs(), RETRY_MS)
  }
}
