/** Waits until a daemon has copied the map. Meanwhile it may be absent, or be restarted. */
import { setTimeout } from 'node:timers/promises'
import type { ControlClient } from './client.ts'
import { isOutage } from './reconnecting-watch.ts'

const POLL_MS = 100

/** The first answer that says ready or removed, or the last one. If the last question got no answer, it throws the reason. */
export async function awaitReady(
  control: Pick<ControlClient, 'ready'>,
  withinMs: number,
  signal?: AbortSignal,
): ReturnType<ControlClient['ready']> {
  const until = performance.now() + withinMs
  for (;;) {
    signal?.throwIfAborted()
    try {
      const answer = await control.ready()
      if (answer.ready || answer.wasRemoved || performance.now() >= until) return answer
    } catch (error) {
      if (!isOutage(error) || performance.now() >= until) throw error
    }
    await setTimeout(POLL_MS)
  }
}
