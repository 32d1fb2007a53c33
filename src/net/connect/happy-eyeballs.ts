/**
 * Happy Eyeballs (RFC 8305): tries the addresses of one peer until one of them works.
 *
 * A machine has many addresses, and most of them cannot be reached from elsewhere: those of its containers, or of a network
 * that it has left. Such an address does not refuse, it does not answer at all. So the next address is tried while the
 * earlier ones are still waiting, and the first connection wins.
 */
import type { LookupAddress } from 'node:dns'
import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { isWebSocket } from '../../text/addresses.ts'
import { hostOf } from '../address/addresses.ts'
import type { RawTransport } from '../libp2p/raw-transport.ts'
import type { DialStep } from '../policy/targets.ts'
import { isRefusal } from './connect-errors.ts'
import { resolveName } from './lookup.ts'
import type { Resolve } from './lookup.ts'

/** If an address does not answer within this time, the next one is tried, too. */
const NEXT_AFTER_MS = 250
/** If an address answers, the peer is there, but perhaps busy. Another handshake with it would only make more work. */
const NEXT_AFTER_ANSWER_MS = 2_000

/** Connects to one address. Calls `answered` when something is there. Must end when the signal is aborted. */
export type Attempt<T> = (address: string, signal: AbortSignal, answered: () => void) => Promise<T>

/** Rejects with an AggregateError of all reasons when no address is left, or when `signal` is aborted. */
export async function happyEyeballs<T>(
  addresses: readonly string[],
  attempt: Attempt<T>,
  signal: AbortSignal,
  answered: () => void = () => {},
): Promise<T> {
  const reasons: unknown[] = []
  const running = new Set<AbortController>()
  const left = [...addresses]
  let timer: NodeJS.Timeout | undefined
  let abort = (): void => {}
  try {
    return await new Promise<T>((resolve, reject) => {
      const fail = (): void => reject(new AggregateError(reasons, 'no address leads to the peer'))
      const tryNext = (): void => {
        clearTimeout(timer)
        const address = left.shift()
        if (address === undefined) {
          if (running.size === 0) fail()
          return
        }
        const own = new AbortController()
        running.add(own)
        const onAnswer = (): void => {
          if (!running.has(own)) return
          answered()
          clearTimeout(timer)
          timer = setTimeout(tryNext, NEXT_AFTER_ANSWER_MS)
        }
        timer = setTimeout(tryNext, NEXT_AFTER_MS)
        attempt(address, own.signal, onAnswer).then(
          (reached) => {
            // The signal of the winner is never aborted, because its socket may listen to it until it closes.
            running.delete(own)
            resolve(reached)
          },
          (reason: unknown) => {
            running.delete(own)
            reasons.push(reason)
            tryNext()
          },
        )
      }
      abort = () => {
        reasons.push(signal.reason)
        fail()
      }
      signal.addEventListener('abort', abort, { once: true })
      if (signal.aborted) abort()
      else tryNext()
    })
  } finally {
    signal.removeEventListener('abort', abort)
    clearTimeout(timer)
    left.length = 0
    const losers = [...running]
    running.clear()
    for (const loser of losers) loser.abort(new Error('the peer was reached elsewhere'))
  }
}

export interface Reached {
  connection: Connection
  /** The requested address that worked. */
  address: string
}

/** `tookMs`: of a connect that has failed. */
export type DialProgress = (address: string, step: DialStep, tookMs?: number) => void

/** What a WebSocket gets with the options of its dial, because it resolves its name and opens its sockets itself. */
export interface SocketHooks {
  resolve?: Resolve | undefined
  onStep?: ((step: DialStep, tookMs?: number) => void) | undefined
}

/** The progress event that the upgrader of libp2p emits when a socket is connected. */
const CONNECTED = 'upgrader:encrypt-outbound-connection'

/**
 * Connects to a peer at any of its addresses. A name stands for all addresses that it has.
 *
 * The names are resolved here, not by the sockets of Node. Those give each address except the last a quarter of a second,
 * which is too short for a machine on the other side of the world, and then report a failure without a reason.
 *
 * All addresses must belong to one peer. Rejects with an AggregateError of all reasons.
 */
export function dialAny(
  dial: RawTransport['dial'],
  addresses: readonly string[],
  signal: AbortSignal,
  resolve = resolveName,
  progress?: DialProgress,
): Promise<Reached> {
  const toAddress: Attempt<Reached> = async (address, until, answered) => {
    const onStep = (step: DialStep, tookMs?: number): void => progress?.(address, step, tookMs)
    const isTcp = !isWebSocket(address)
    const to: Attempt<Connection> = (host, own, connected) => {
      let isConnected = false
      const onProgress = ({ type }: { type: string }): void => {
        if (type !== CONNECTED) return
        isConnected = true
        connected()
        if (isTcp) onStep('accepted')
        onStep('handshake')
      }
      const beganAt = performance.now()
      const hooks: SocketHooks = isTcp ? {} : { resolve, onStep }
      const dialled = dial(multiaddr(address), { signal: own, onProgress, host, ...hooks })
      dialled.catch((error: unknown) => {
        if (isTcp && !isConnected)
          onStep(isRefusal(error) ? 'refused' : 'silent', performance.now() - beganAt)
      })
      return dialled
    }
    // A WebSocket may go through a proxy, which resolves the name.
    const hosts = isTcp ? await resolveHosts(address, resolve) : [hostOf(address)]
    const connection = happyEyeballs(hosts, to, until, answered)
    connection.catch(() => onStep('failed'))
    return { address, connection: await connection }
  }
  return happyEyeballs(addresses, toAddress, signal)
}

/** The IP addresses of a multiaddr. IPv4 first for `/dns4`, and IPv6 first for `/dns6`. But the others, too, because some names have only those. */
export async function resolveHosts(address: string, resolve: Resolve): Promise<string[]> {
  const [, protocol = '', name = ''] = address.split('/')
  if (!protocol.startsWith('dns')) return [name]
  const found = await resolve(name)
  const isFirst = ({ family }: LookupAddress): boolean => protocol === `dns${family}`
  return [...found.filter(isFirst), ...found.filter((one) => !isFirst(one))].map(
    (one) => one.address,
  )
}
