/** Runs the reads of a task in one read view, and warns where they may still show half a write. */
import { setTimeout } from 'node:timers/promises'

import type { ControlClient, ReadSnapshotHandle } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import { printToStderr } from '../../terminal/output.ts'
import { backoffMs } from '../../core/base/backoff.ts'

const ATTEMPTS_MAX = 5
/** The first pause when the daemon has too many views. It doubles with each attempt. */
const BACKOFF_MS = 200

export class SnapshotReader {
  readonly #client: ControlClient
  /** Why the latest reading may be inconsistent. Each reason is said once. */
  #doubt: string | undefined

  constructor(client: ControlClient) {
    this.#client = client
  }

  /**
   * `task` may run several times. Its last run has no view if none can be had, as through
   * a proxy that passes only GET: the result must still follow the map.
   * `begin` is called before the moment of each run.
   */
  async read<T>(task: (client: ControlClient) => Promise<T>, begin?: () => void): Promise<T> {
    let reason = ''
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      let view: ReadSnapshotHandle | undefined
      try {
        begin?.()
        view = await this.#client.openView()
        const result = await task(view.client)
        this.#logConsistencyChange(
          view.order === 'kept' ? undefined : `the order of writes is not kept (${view.order})`,
        )
        return result
      } catch (error) {
        if (!(error instanceof HearsayError)) throw error
        if (view === undefined ? error.code === 'TIMEOUT' : error.code !== 'VIEW_ENDED') throw error
        reason = error.code
        if (error.code === 'OVERLOADED') await setTimeout(backoffMs(BACKOFF_MS, attempt, Infinity))
      } finally {
        await view?.close()
      }
    }
    begin?.()
    const result = await task(this.#client)
    this.#logConsistencyChange(
      `the daemon gave no read view (${reason}), and the keys were read one by one`,
    )
    return result
  }

  #logConsistencyChange(inconsistencyReason: string | undefined): void {
    if (inconsistencyReason === this.#doubt) return
    this.#doubt = inconsistencyReason
    printToStderr(
      inconsistencyReason === undefined
        ? 'writes are whole and in order again'
        : `warning: ${inconsistencyReason}, so the result may have a part of a write`,
    )
  }
}
