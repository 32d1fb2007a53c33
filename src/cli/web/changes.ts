/** The changes under a prefix, for the web UI: only which keys, and a few times a second, however much is written. */
import type { ControlClient, ReconnectingWatchEvent } from '../../control/client/client.ts'
import { percentEncode } from '../../control/format/percent.ts'
import type { Changes } from '../../api/web-ui.ts'
import { pause } from '../../util/pause.ts'

const EVERY_MS = 250
const KEYS_MAX = 200
/** Finds out whether the page is still there when nothing changes. */
const HEARTBEAT_MS = 5_000

export async function* streamChanges(
  client: ControlClient,
  prefix: Uint8Array,
  signal: AbortSignal,
): AsyncGenerator<string> {
  const ended = new AbortController()
  const either = AbortSignal.any([signal, ended.signal])
  const events = await client.follow(prefix, { signal: either })
  const pending = new PendingChanges()
  const reading = (async () => {
    for await (const event of events) pending.add(event)
  })().finally(() => ended.abort())
  // It is thrown below, after the last changes.
  reading.catch(() => undefined)
  // The first line goes out at once: the page then reads what changed before the watch began.
  let sentAt = -Infinity
  try {
    while (!either.aborted) {
      if (!pending.isEmpty || performance.now() - sentAt > HEARTBEAT_MS) {
        sentAt = performance.now()
        yield `${JSON.stringify(pending.take())}\n`
      }
      await pause(EVERY_MS, either)
    }
    await reading
  } finally {
    ended.abort()
  }
}

/** What has changed since the last report. */
class PendingChanges {
  #keys = new Set<string>()
  #more = false
  #notice: Changes['notice']
  #isWaiting = false

  get isEmpty(): boolean {
    return this.#keys.size === 0 && this.#notice === undefined
  }

  add({ key, notice }: ReconnectingWatchEvent): void {
    if (notice === 'waiting') {
      this.#isWaiting = true
      this.#notice = notice
    } else if (notice !== undefined) {
      // The same notice also comes while other keys change.
      if (this.#isWaiting) this.#notice = 'back'
      this.#isWaiting = false
    } else if (this.#keys.size < KEYS_MAX) this.#keys.add(percentEncode(key))
    else this.#more = true
  }

  take(): Changes {
    const changes: Changes = {
      keys: [...this.#keys],
      ...(this.#more ? { more: true } : {}),
      ...(this.#notice === undefined ? {} : { notice: this.#notice }),
    }
    this.#keys.clear()
    this.#more = false
    this.#notice = undefined
    return changes
  }
}
