/** What the routes share: the daemon, the limit for unfinished input, and the streams that end when the server closes. */
import type { FastifyReply } from 'fastify'
import type { Daemon } from '../../api/daemon.ts'
import { noMemoryFor, RequestMemory, Reservation } from '../../core/map/request-memory.ts'
import { HearsayError } from '../../errors.ts'
import { onRequestEnd } from './request-end.ts'
import { INPUT_BYTES_RESERVED_MAX } from '../format/limits.ts'

/** Bytes of bodies and lines that have not arrived completely, for all requests together. */
export class InputBudget {
  readonly #bytesMax: number
  #reserved = 0

  constructor(bytesMax = INPUT_BYTES_RESERVED_MAX) {
    this.#bytesMax = bytesMax
  }

  /**
   * Reserves bytes. False, and nothing is reserved, if there is no room. A negative number gives bytes back and always
   * succeeds.
   */
  reserve(bytes: number): boolean {
    if (bytes > 0 && this.#reserved + bytes > this.#bytesMax) return false
    this.#reserved += bytes
    return true
  }
}

export class ControlContext {
  readonly daemon: Daemon
  readonly version: string
  readonly watchHeartbeatMs: number
  readonly snapshotReadTimeoutMs: number
  readonly input: InputBudget
  readonly #streams = new Set<AbortController>()
  readonly #memory: () => RequestMemory
  closing = false

  constructor(
    options: Pick<
      ControlContext,
      'daemon' | 'version' | 'watchHeartbeatMs' | 'snapshotReadTimeoutMs'
    >,
    memory = (): RequestMemory => new RequestMemory(),
    inputBytesMax?: number,
  ) {
    this.input = new InputBudget(inputBytesMax)
    this.#memory = memory
    this.daemon = options.daemon
    this.version = options.version
    this.watchHeartbeatMs = options.watchHeartbeatMs
    this.snapshotReadTimeoutMs = options.snapshotReadTimeoutMs
  }

  /** Memory of one request, until its response is over. */
  reservation(reply: FastifyReply): Reservation {
    const reservation = new Reservation(this.#memory)
    onRequestEnd(reply, () => reservation.release())
    return reservation
  }

  /** Aborts when the caller has disconnected, without a reason, or when the server closes, with STOPPING. */
  streamSignal(reply: FastifyReply): AbortSignal {
    const controller = new AbortController()
    this.#streams.add(controller)
    onRequestEnd(reply, () => {
      this.#streams.delete(controller)
      controller.abort()
    })
    return controller.signal
  }

  endStreams(): void {
    for (const controller of this.#streams) controller.abort(stopping())
  }
}

export function stopping(): HearsayError {
  return new HearsayError('STOPPING', 'the daemon is stopping; ask again when it is up')
}

export function noMemory(what: string, advice: string): HearsayError {
  return new HearsayError('MEMORY_FULL', noMemoryFor(what, advice))
}

export function overloaded(what: string): HearsayError {
  return new HearsayError('OVERLOADED', `${what}; ask again in a moment`)
}
