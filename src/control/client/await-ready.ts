/** Waits until a daemon has copied the map. Meanwhile it may be absent, or be restarted. */
import { setTimeout } from 'node:timers/promises'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import type { ControlClient } from './client.ts'

const POLL_MS = 100
const OUTAGES = new Set<ErrorCode>([
  'NO_DAEMON',
  'STOPPING',
  'DAEMON_FAILED',
  'TIMEOUT',
  'OVERLOADED',
])

/** The first answer that says ready, or the last one. If the last question got no answer, it throws the reason. */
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
      if (answer.ready || performance.now() >= until) return answer
    } catch (error) {
      const isOutage = error instanceof HearsayError && OUTAGES.has(error.code)
      if (!isOutage || performance.now() >= until) throw error
    }
    await setTimeout(POLL_MS)
  }
}
