/** Reads only from a daemon that has the whole map, and waits for one that is syncing or restarting. */
import { setTimeout } from 'node:timers/promises'

import type { ControlClient } from '../../control/client/client.ts'
import { isOutage } from '../../control/client/reconnecting-watch.ts'
import { HearsayError } from '../../errors.ts'
import { printToStderr, warnIfNotFullySynced } from '../../terminal/output.ts'
import { formatTimeSpan } from '../../text/quantities.ts'
import { SnapshotReader } from './one-moment.ts'
import { throwIfSyncing, TrackedMapView } from './tracked-map-view.ts'

const POLL_MS = 200
/**
 * The leases of other machines expire in a daemon that is down. After its start it shows none of them until it has caught
 * up with a peer. The wait for that is limited, because a partitioned machine must continue working.
 */
const CATCH_UP_MS = 10_000

export class SyncedMapReader {
  readonly #client: ControlClient
  readonly #snapshotReader: SnapshotReader
  readonly #timeoutMs: number
  /** If no daemon answers at the start, the socket is probably the wrong one. */
  #hasAnswered = false
  #mayHaveRestarted = true
  #lastWaitNotice: string | undefined

  /** `timeoutMs`: how long each read waits. */
  constructor(client: ControlClient, timeoutMs: number) {
    this.#client = client
    this.#snapshotReader = new SnapshotReader(client)
    this.#timeoutMs = timeoutMs
  }

  /** Notes that the connection broke: the daemon may have restarted. */
  onConnectionLost(): void {
    this.#mayHaveRestarted = true
  }

  /** `task` may run several times, so it must only read. `onReadStart` runs before each snapshot is taken. */
  async readWhenSynced<T>(
    task: (view: TrackedMapView) => Promise<T>,
    onReadStart?: () => void,
  ): Promise<T> {
    const deadline = performance.now() + this.#timeoutMs
    for (;;) {
      try {
        await this.#waitUntilSynced(Math.min(deadline, performance.now() + CATCH_UP_MS))
        const result = await this.#snapshotReader.read(
          (client) => task(new TrackedMapView(client)),
          onReadStart,
        )
        if (this.#lastWaitNotice !== undefined) printToStderr('the daemon is ready')
        this.#lastWaitNotice = undefined
        return result
      } catch (error) {
        const isSyncing = error instanceof HearsayError && error.code === 'NOT_HERE_YET'
        if (!this.#hasAnswered || !(isSyncing || isOutage(error))) throw error
        if (performance.now() >= deadline) throw isSyncing ? this.#syncTimeoutError() : error
        this.onConnectionLost()
        this.#printWaitNotice(isSyncing ? 'to finish syncing' : 'to return')
      }
      await setTimeout(POLL_MS)
    }
  }

  async #waitUntilSynced(deadline: number): Promise<void> {
    for (;;) {
      const { completeness } = await this.#client.ready()
      this.#hasAnswered = true
      // Status 503 may also carry an error.
      if (completeness === undefined) throw new HearsayError('STOPPING', 'the daemon is stopping')
      throwIfSyncing(completeness)
      if (!this.#mayHaveRestarted) return
      if (completeness.state === 'complete' || performance.now() >= deadline) {
        warnIfNotFullySynced(completeness)
        this.#mayHaveRestarted = false
        return
      }
      this.#printWaitNotice('to catch up with a peer')
      await setTimeout(POLL_MS)
    }
  }

  #printWaitNotice(waitingFor: string): void {
    if (waitingFor !== this.#lastWaitNotice) printToStderr(`waiting for the daemon ${waitingFor}`)
    this.#lastWaitNotice = waitingFor
  }

  #syncTimeoutError(): HearsayError {
    return new HearsayError(
      'NOT_HERE_YET',
      `the daemon is still syncing after ${formatTimeSpan(this.#timeoutMs)}, so keys may be missing; "hearsay status" says why`,
    )
  }
}
