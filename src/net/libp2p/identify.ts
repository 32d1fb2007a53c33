/**
 * The identify protocol, with retries. Every peer that connects is asked where it listens and which protocols it speaks. Before
 * it has answered, it cannot be advertised to other peers, and it gets no gossip.
 *
 * libp2p asks once, and waits for five seconds. A peer that was busy at that moment would stay unknown for the whole
 * connection.
 */
import type { Identify } from '@libp2p/identify'
import type { Connection, IdentifyResult, Libp2p } from '@libp2p/interface'
import pRetry from 'p-retry'
import {
  addressWithoutPeerId,
  hostOf,
  isLoopback,
  isSameMachine,
  isDialable,
} from '../address/addresses.ts'
import { timeoutSignal } from '../deadlines.ts'

type IdentifyingNode = Libp2p<{ identify: Identify }>

const ANSWER_MS = 10_000
/** Backoff before the peer is asked again; doubles each time. */
const BACKOFF = { minTimeout: 500, maxTimeout: 30_000 }

export function identifyPeers(node: IdentifyingNode): void {
  node.addEventListener('connection:open', ({ detail }) => {
    identifyWithRetries(node, detail).catch(() => {})
  })
}

/** Where a peer that has answered can be dialled. `met` is the address in the network on which the two are connected. */
export function dialableAddressesOf({ listenAddrs, connection }: IdentifyResult): {
  met: string[]
  reported: string[]
} {
  const from = String(connection.remoteAddr)
  const reported = listenAddrs
    .map((address) => addressWithoutPeerId(String(address)))
    .filter((address) => isDialable(address) && (isSameMachine(from) || !isLoopback(address)))
  return { met: reported.filter((address) => hostOf(address) === hostOf(from)), reported }
}

async function identifyWithRetries(node: IdentifyingNode, connection: Connection): Promise<void> {
  const closed = new AbortController()
  const onClose = (): void => closed.abort()
  connection.addEventListener('close', onClose)
  const ask = async (): Promise<void> => {
    if (connection.status !== 'open') return
    const { signal, clear } = timeoutSignal(ANSWER_MS)
    await node.services.identify.identify(connection, { signal }).finally(clear)
  }
  await pRetry(ask, { ...BACKOFF, retries: Infinity, signal: closed.signal }).finally(() =>
    connection.removeEventListener('close', onClose),
  )
}
