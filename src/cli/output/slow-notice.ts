/** While a command gets no answer, it says after a second what it is waiting for. */
import type { ControlClient } from '../../control/client/client.ts'

/** Tests that compare the output of a command raise this, so that a busy machine adds no line to it. */
export const SLOW_NOTICE = { afterMs: 1000 }

/** Calls `whenSlow` if the answer takes more than a second. */
export async function notifyIfSlow<T>(answer: Promise<T>, whenSlow: () => void): Promise<T> {
  const timer = setTimeout(whenSlow, SLOW_NOTICE.afterMs)
  try {
    return await answer
  } finally {
    clearTimeout(timer)
  }
}

/** Wraps a client, so that its first slow request calls `whenSlow`. For a stream, only the wait for its beginning counts. */
export function withSlowNotice(client: ControlClient, whenSlow: () => void): ControlClient {
  let isNotified = false
  const sayOnce = (): void => {
    if (!isNotified) whenSlow()
    isNotified = true
  }
  const watched = <T extends object>(asked: T): T =>
    new Proxy(asked, {
      get(target, name) {
        const member: unknown = Reflect.get(target, name)
        if (member === client.kinds) return watched(client.kinds)
        if (typeof member !== 'function') return member
        return (...args: unknown[]): unknown => {
          const answer: unknown = member.apply(target, args)
          return answer instanceof Promise ? notifyIfSlow(answer, sayOnce) : answer
        }
      },
    })
  return watched(client)
}
