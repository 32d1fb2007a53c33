/**
 * A daemon that may use any free port takes the same port as last time.
 *
 * The others know it by that port. If all daemons of a fleet restarted with new ports, none would find another.
 */
import type { Transport } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import type { Multiaddr } from '@multiformats/multiaddr'

/** The ports of the last run, by the listen address with port 0. */
export interface LastPorts {
  lastListenPort(address: string): number | undefined
  rememberListenPort(address: string, port: number): void
}

const ANY_PORT = /\/tcp\/0(?=$|\/)/

export function withStableListenPorts<Components>(
  make: (components: Components) => Transport,
  ports: LastPorts,
): typeof make {
  return (components) => {
    const transport = make(components)
    const create = transport.createListener.bind(transport)
    transport.createListener = (options) => {
      const listener = create(options)
      const listen = listener.listen.bind(listener)
      listener.listen = async (address) => {
        const text = String(address)
        if (!ANY_PORT.test(text)) return listen(address)
        await listenPreferringLastPort(listen, address, ports.lastListenPort(text))
        const port = portOf(listener.getAddrs()[0])
        if (port !== undefined) ports.rememberListenPort(text, port)
      }
      return listener
    }
    return transport
  }
}

async function listenPreferringLastPort(
  listen: (address: Multiaddr) => Promise<void>,
  address: Multiaddr,
  last: number | undefined,
): Promise<void> {
  if (last !== undefined) {
    try {
      return await listen(multiaddr(String(address).replace(ANY_PORT, `/tcp/${last}`)))
    } catch {
      // Another program uses the port now.
    }
  }
  await listen(address)
}

function portOf(address: Multiaddr | undefined): number | undefined {
  const port = address?.getComponents().find(({ name }) => name === 'tcp')?.value
  return port === undefined ? undefined : Number(port)
}
