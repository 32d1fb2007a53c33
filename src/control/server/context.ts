/** What the routes share: the daemon, the limit for unfinished input, and the streams that end when the server closes. */
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Daemon, DaemonMap, MapReader } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import {
  ARRIVED_COPIES,
  ByteQuota,
  LARGE_VALUE_BYTES,
  outOfMemoryMessage,
  RequestMemoryBudget,
  MemoryReservation,
  TRANSIT_COPIES,
} from '../../core/memory/request-memory.ts'
import { HearsayError } from '../../errors.ts'
import { reserveSocketBuffers } from '../../memory/unread-memory.ts'
import type { Log } from '../../log.ts'
import { ThrottledLog } from '../../util/throttled-log.ts'
import { isLarge, ValueHolder } from './held-values.ts'
import type { ReadStored, Values } from './held-values.ts'
import { MapScopedStatus } from './map-scoped-status.ts'
import { onlyPermittedMapOf, mapInPath } from './map-choice.ts'
import { PeerWaits } from './peer-waits.ts'
import { onRequestEnd } from './request-end.ts'
import { buildReplicaStateHeaders } from '../format/headers.ts'
import { INPUT_BYTES_RESERVED_MAX } from '../format/limits.ts'

const SLOW_READER = {
  value:
    'it was still reading a large value that has been overwritten or deleted, and there is no memory to keep that. Read faster, or raise limits.memory',
  stalled: 'it has stopped reading, and this machine needs the memory of its buffers',
}

/** The default reason of an abort. One for each request would cost a short listing a twentieth of its time. */
const REQUEST_ENDED: unknown = AbortSignal.abort().reason

export class ControlContext {
  readonly daemon: Daemon
  /** The map of requests that name none. */
  readonly mapName: string
  readonly version: string
  readonly watchHeartbeatMs: number
  readonly snapshotReadTimeoutMs: number
  /** The bodies and lines that have arrived in part. Each listener has its own cap, so that none locks out another. */
  readonly input: ByteQuota
  readonly peerWaits = new PeerWaits()
  readonly #streams = new Set<AbortController>()
  readonly #memory: RequestMemoryBudget
  readonly #disconnects: ThrottledLog
  closing = false

  constructor(
    options: Pick<
      ControlContext,
      'daemon' | 'mapName' | 'version' | 'watchHeartbeatMs' | 'snapshotReadTimeoutMs'
    > & { log: Pick<Log, 'warn'> },
    memory = new RequestMemoryBudget(),
    inputBytesMax = INPUT_BYTES_RESERVED_MAX,
  ) {
    this.input = new ByteQuota(inputBytesMax)
    this.#memory = memory
    this.#disconnects = new ThrottledLog(options.log)
    this.daemon = options.daemon
    this.mapName = options.mapName
    this.version = options.version
    this.watchHeartbeatMs = options.watchHeartbeatMs
    this.snapshotReadTimeoutMs = options.snapshotReadTimeoutMs
  }

  mapNameOf(request: FastifyRequest): string {
    return mapInPath(request) ?? onlyPermittedMapOf(request) ?? this.mapName
  }

  /** Throws NO_SUCH_MAP, BAD_REQUEST. */
  mapOf(request: FastifyRequest): DaemonMap {
    const name = this.mapNameOf(request)
    if (name === DEFAULT_MAP) return this.daemon
    if (!name.endsWith('*')) return this.daemon.map(name)
    const message = `${name} is a pattern, which only a listing and a watch take: name one map`
    throw new HearsayError('BAD_REQUEST', message)
  }

  /** The map of a read, or its view. The headers then describe that. Also throws VIEW_ENDED. */
  resolveMapToRead(reply: FastifyReply, readViewId: string | undefined): MapReader {
    const map = this.mapOf(reply.request)
    const reader = readViewId === undefined ? map : map.views.get(readViewId)
    void reply.headers(buildReplicaStateHeaders(reader))
    return reader
  }

  /** Undefined unless the token or the socket of the request is for one map. */
  mapScopedStatusFor(request: FastifyRequest): MapScopedStatus | undefined {
    const map = onlyPermittedMapOf(request)
    return map === undefined ? undefined : new MapScopedStatus(this.daemon, map)
  }

  /** The pattern in the path of a request, which stands for several maps. */
  mapPatternOf(request: FastifyRequest): string | undefined {
    const name = mapInPath(request)
    return name?.endsWith('*') === true ? name : undefined
  }

  /** Memory of one request, until its response is over. */
  createMemoryReservation(reply: FastifyReply): MemoryReservation {
    const reservation = new MemoryReservation(this.#memory)
    onRequestEnd(reply, () => reservation.release())
    return reservation
  }

  /**
   * Why a body may not arrive beside the large ones in progress, of which one is being written. A
   * lone one only has to fit as it is: its write is refused if the daemon is too small for it.
   * `admitted` is the size with which the same body was admitted before.
   */
  admitBody(reply: FastifyReply, bytes: number, admitted = 0): HearsayError | undefined {
    if (bytes <= LARGE_VALUE_BYTES) return undefined
    const memory = this.#memory
    const { ledger } = memory
    const waiting = ARRIVED_COPIES * (ledger.largeBodyBytes - admitted)
    const fits = memory.fitsOnMachine(ARRIVED_COPIES * bytes)
    if (
      waiting > 0 &&
      (!fits || memory.transitShortfall(bytes, TRANSIT_COPIES.local) + waiting > 0)
    )
      return tooManyBodiesError()
    if (!fits) return outOfMemoryError('a body of this size', 'send smaller ones')
    ledger.largeBodyBytes += bytes - admitted
    onRequestEnd(reply, () => (ledger.largeBodyBytes -= bytes - admitted))
    return undefined
  }

  /** Call before a long response begins. Throws OVERLOADED if the machine has no room for its buffers. */
  admitLongResponse(reply: FastifyReply): void {
    const release = reserveSocketBuffers(this.#memory, reply.request.raw.socket, () =>
      this.#disconnect(reply, 'stalled'),
    )
    if (release === undefined)
      throw overloadedError('the clients that are reading take all the free memory of this machine')
    onRequestEnd(reply, release)
  }

  /** For a response that sends only these values. Throws OVERLOADED. */
  holdLargeValues(reply: FastifyReply, values: Values, readStored: ReadStored): void {
    if (!values.some(isLarge)) return
    this.admitLongResponse(reply)
    this.createValueHolder(reply).hold(values, readStored)
  }

  /** Accounts for the large values of one response, until that is over. */
  createValueHolder(reply: FastifyReply): ValueHolder {
    const holder = new ValueHolder(this.#memory, () => this.#disconnect(reply, 'value'))
    onRequestEnd(reply, () => holder.close())
    return holder
  }

  #disconnect({ request }: FastifyReply, reason: keyof typeof SLOW_READER): void {
    const message = `an HTTP client was disconnected: ${SLOW_READER[reason]}`
    this.#disconnects.warn(reason, { route: request.routeOptions.url }, message)
    request.raw.socket.destroy()
  }

  /** Aborts when the caller has disconnected, without a reason, or when the server closes, with STOPPING. Throws OVERLOADED. */
  createStreamSignal(reply: FastifyReply): AbortSignal {
    this.admitLongResponse(reply)
    const controller = new AbortController()
    this.#streams.add(controller)
    onRequestEnd(reply, () => {
      this.#streams.delete(controller)
      controller.abort(REQUEST_ENDED)
    })
    return controller.signal
  }

  endStreams(): void {
    for (const controller of this.#streams) controller.abort(stoppingError())
  }
}

export function stoppingError(): HearsayError {
  return new HearsayError('STOPPING', 'the daemon is stopping; ask again when it is up')
}

export function outOfMemoryError(what: string, advice: string): HearsayError {
  return new HearsayError('MEMORY_FULL', outOfMemoryMessage(what, advice))
}

export function overloadedError(what: string): HearsayError {
  return new HearsayError('OVERLOADED', `${what}; ask again in a moment`)
}

export function tooManyBodiesError(): HearsayError {
  return overloadedError('too many large values are arriving at once')
}
