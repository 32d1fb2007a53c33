/**
 * Dials members of which only the roster knows, at the addresses in their receipts. A daemon that joined with a ticket has no
 * bootstrap address, and its address book forgets peers after a long partition.
 */
import { isLoopback, isUsable } from '../net/address/addresses.ts'
import type { FleetTransport } from '../net/fleet-transport.ts'
import type { PeerId } from '../net/transport.ts'
import type { Roster } from './roster.ts'

const ALONE_EVERY_MS = 2_000
const LINKED_EVERY_MS = 10 * 60_000

export interface ReconnectHost {
  transport: Pick<FleetTransport, 'self' | 'addresses' | 'neighbours' | 'known' | 'connect'>
  roster: () => Roster | undefined
  /** Whether the member list reaches it, or knows that it has left. */
  isAccountedFor: (peer: PeerId) => boolean
}

/** One dial at a time. Returns the function that ends it. */
export function reconnect(host: ReconnectHost): () => void {
  const { transport } = host
  let dialledAt = performance.now()
  let isDialling = false
  const timer = setInterval(() => {
    const isDue =
      transport.neighbours().length === 0 || performance.now() - dialledAt > LINKED_EVERY_MS
    if (isDialling || !isDue) return
    dialledAt = performance.now()
    const all = strayAddresses(host)
    const address = all[Math.floor(Math.random() * all.length)]
    if (address === undefined) return
    isDialling = true
    const ended = (): void => void (isDialling = false)
    transport.connect(address).then(ended, ended)
  }, ALONE_EVERY_MS)
  return () => clearInterval(timer)
}

function strayAddresses({ transport, roster, isAccountedFor }: ReconnectHost): string[] {
  const dialled = transport.known().filter(({ addresses }) => addresses.length > 0)
  const known = new Set([transport.self, ...dialled.map(({ peer }) => peer)])
  const isLocal = transport.addresses().some(isLoopback) && transport.addresses().every(isLoopback)
  return (roster()?.members() ?? [])
    .filter(({ peer }) => !known.has(peer) && !isAccountedFor(peer))
    .flatMap(({ peer }) =>
      (roster()?.receiptOf(peer)?.addresses ?? [])
        .filter((address) => isUsable(address) && (isLocal || !isLoopback(address)))
        .map((address) => `${address}/p2p/${peer}`),
    )
}
