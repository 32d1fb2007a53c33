/** @libp2p/mdns sends on one interface only, and has no option for that. So its packets are sent by `discovery/multicast.ts`. */
import type { Packet } from 'dns-packet'
import { assertHasProperties } from './private-members.ts'

/** The announcer at run time, once it is started. All its queries and responses go through `send`. */
interface Internals {
  mdns: { send(packet: Packet): void; query(question: string, type: 'PTR'): void }
}

/** Throws INCOMPATIBLE_DEPENDENCY. */
export function overrideMdnsSend(
  announcer: object,
  serviceTag: string,
  send: (packet: Packet) => void,
): void {
  assertHasProperties('@libp2p/mdns', announcer, {
    'mdns.send': 'function',
    'mdns.query': 'function',
  })
  const { mdns } = announcer as Internals
  mdns.send = send
  // It has asked already, but on one interface only.
  mdns.query(serviceTag, 'PTR')
}
