/**
 * Finds half-open connections, whose other end has disappeared, and closes them.
 *
 * A link that is up does that itself (`failure-detector.ts`), and only gets its checks from here. Any other
 * connection is pinged if nothing has arrived for a while. If nothing comes for as long again, it is closed. This ping needs
 * its own stream, some thirty packets. So none is sent while other messages arrive.
 *
 * libp2p has such a monitor, but it closes healthy connections after a stall of this process: its deadline ends before the
 * answer is read (`net/deadlines.ts`).
 */
import { randomBytes } from 'node:crypto'
import type { Connection } from '@libp2p/interface'
import { timeoutSignal } from '../deadlines.ts'
import { read } from '../libp2p/streams.ts'

/** The ping of libp2p: the peer returns the bytes. */
export const PING_PROTOCOL = '/ipfs/ping/1.0.0'
const PING_BYTES = 32

/** How often the connections are checked within the allowed silence. A ping is late by at most one such step. */
export const CHECKS_PER_SILENCE = 3

export class KeepAlive {
  readonly #silent: (forMs: number) => Connection[]
  readonly #silenceMs: number
  readonly #timer: NodeJS.Timeout
  /** Monotonic time before which the connection is not pinged again; infinite during a ping. */
  readonly #notBefore = new WeakMap<Connection, number>()

  /** `silent` returns the connections on which nothing except answers to pings has arrived for this long. */
  constructor(
    silent: (forMs: number) => Connection[],
    silenceMs: number,
    checkLinks: (stepMs: number) => void = () => undefined,
  ) {
    this.#silent = silent
    this.#silenceMs = silenceMs
    this.#timer = setInterval(() => {
      checkLinks(silenceMs / CHECKS_PER_SILENCE)
      this.#checkConnections()
    }, silenceMs / CHECKS_PER_SILENCE)
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  #checkConnections(): void {
    const now = performance.now()
    for (const connection of this.#silent(this.#silenceMs)) {
      const isDue = now >= (this.#notBefore.get(connection) ?? 0)
      if (connection.status !== 'open' || !isDue) continue
      this.#notBefore.set(connection, Infinity)
      ping(connection, this.#silenceMs).then(
        () => this.#notBefore.set(connection, performance.now() + this.#silenceMs),
        (error: unknown) => {
          this.#notBefore.delete(connection)
          // On a slow link the answer may wait behind data that is still arriving.
          if (!this.#silent(this.#silenceMs).includes(connection)) return
          connection.abort(error instanceof Error ? error : new Error(String(error)))
        },
      )
    }
  }
}

/** Rejects if no answer comes in time. */
export async function ping(connection: Connection, withinMs: number): Promise<void> {
  const { signal, clear } = timeoutSignal(withinMs)
  try {
    const stream = await connection.newStream(PING_PROTOCOL, { signal })
    const abort = (): void => stream.abort(signal.reason as Error)
    signal.addEventListener('abort', abort, { once: true })
    const echo = read(stream)
    stream.send(randomBytes(PING_BYTES))
    let missing = PING_BYTES
    for await (const chunk of echo) {
      missing -= chunk.byteLength
      if (missing <= 0) break
    }
    if (missing > 0) throw new Error('the peer ended the ping')
    await stream.close({ signal })
  } finally {
    clear()
  }
}
