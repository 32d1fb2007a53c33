/** A client that measures how other work delays it: it puts and gets in turn, with a pause. */
import { setTimeout as pause } from 'node:timers/promises'

const PAUSE_MS = 4

/** Each gets the sequence number of the request. */
type Requests = Record<'get' | 'put', (i: number) => Promise<unknown>>

/** The latency of each request, in milliseconds. */
export interface Waits {
  get: number[]
  put: number[]
}

async function probe(requests: Requests, over: AbortSignal): Promise<Waits> {
  const waits: Waits = { get: [], put: [] }
  for (let i = 0; !over.aborted; i++) {
    const kind = i % 2 === 0 ? 'put' : 'get'
    const from = performance.now()
    await requests[kind](i)
    waits[kind].push(performance.now() - from)
    await pause(PAUSE_MS)
  }
  return waits
}

export function probeDuring<T>(requests: Requests, work: () => Promise<T>): Promise<[Waits, T]> {
  const over = new AbortController()
  return Promise.all([probe(requests, over.signal), work().finally(() => over.abort())])
}
