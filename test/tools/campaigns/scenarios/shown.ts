/**
 * A receiver is killed right after it has shown changes that are not on its disk yet (R18).
 *
 * It must still have the write that it had confirmed, before a peer can help. And a watcher that resumes must end with what the
 * daemon has, also in the worst case: it has saved only an older cursor, and the writer deletes the new keys meanwhile.
 */
import assert from 'node:assert/strict'
import { WAIT_MS_MAX } from '../../../../src/api/limits.ts'
import type { ReconnectingWatchEvent } from '../../../../src/control/client/client.ts'
import { bytes, converged, linked } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import type { Ledger } from '../../../harness/ledger.ts'
import { TIMEOUT_MS } from '../timeouts.ts'

export interface Receiver {
  daemon: TestDaemon
  kill(): Promise<void>
  /** Starts it, and runs a check while its peers are paused. */
  startAlone(check: () => Promise<void>): Promise<void>
}

/** The keys of a prefix, as a program keeps them. */
class Copy {
  readonly keys = new Set<string>()
  /** Of the latest `caught-up`. */
  cursor = ''

  /** Reads a watch until `isDone`. */
  async read(
    events: AsyncIterator<ReconnectingWatchEvent>,
    isDone: (event: ReconnectingWatchEvent) => boolean,
  ) {
    for (;;) {
      const next = await events.next()
      assert.ok(next.done !== true, 'the watch has ended')
      const { notice, key, entry, cursor } = next.value
      if (notice === 'anew') this.keys.clear()
      else if (notice === 'caught-up') this.cursor = cursor!
      else if (entry === undefined) this.keys.delete(Buffer.from(key).toString())
      else this.keys.add(Buffer.from(key).toString())
      if (isDone(next.value)) return
    }
  }

  /** Continues from the cursor until it has caught up, and returns the open watch. */
  async resume(
    { client }: TestDaemon,
    prefix: string,
  ): Promise<AsyncIterator<ReconnectingWatchEvent>> {
    const events = await client.watch(bytes(prefix), { after: this.cursor })
    const iterator = events[Symbol.asyncIterator]()
    await this.read(iterator, ({ notice }) => notice === 'caught-up')
    return iterator
  }
}

/** Returns whether the kill has taken back a change that the watcher had seen. */
export async function killWhileShowing(
  ledger: Ledger,
  daemons: readonly TestDaemon[],
  receiver: Receiver,
  prefix: string,
): Promise<boolean> {
  const { daemon } = receiver
  const { client } = daemons.find((one) => one !== daemon)!
  const [confirmed, shown] = [`${prefix}confirmed`, `${prefix}shown`]
  const has = async (key: string): Promise<boolean> => (await daemon.client.get(bytes(key))).found
  await linked(daemons)
  await converged(daemons, { waitMs: TIMEOUT_MS })
  const copy = new Copy()
  const events = await copy.resume(daemon, prefix)
  const everywhere = { wait: daemons.length - 1, timeoutMs: WAIT_MS_MAX }
  assert.ok(await ledger.putOwn(client, confirmed, everywhere), 'a write is not confirmed')
  assert.ok(await ledger.putOwn(client, shown))
  await copy.read(events, () => copy.keys.has(shown))
  await receiver.kill()
  await events.return?.()

  assert.ok(await ledger.replace(client, shown, 'delete'))
  let isTakenBack = false
  await receiver.startAlone(async () => {
    assert.ok(await has(confirmed), `${daemon.name} has lost a write that it had confirmed`)
    isTakenBack = !(await has(shown))
  })
  await linked(daemons)
  await converged(daemons, { waitMs: TIMEOUT_MS })
  await (await copy.resume(daemon, prefix)).return?.()
  assert.deepEqual([...copy.keys], [confirmed], `a resumed watch of ${daemon.name} is wrong`)
  return isTakenBack
}
