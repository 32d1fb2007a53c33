/**
 * libp2p over WebSockets, for networks that allow only HTTPS. The other files of this folder are loaded when they are used.
 *
 * The addresses and the bytes on the wire are those of @libp2p/websockets. docs/internals/dependencies.md says why the package
 * itself is not used.
 */
import { transportSymbol } from '@libp2p/interface'
import type { ComponentLogger, Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { isWebSocket } from '../../text/addresses.ts'
import type { DialSettings, ListenSettings } from './settings.ts'

export type TransportFactory = (components: { logger: ComponentLogger }) => Transport

const onlyWebSockets = (addresses: Multiaddr[]): Multiaddr[] =>
  addresses.filter((address) => isWebSocket(String(address)))

export async function webSockets(
  settings: DialSettings,
  listen?: ListenSettings & { addresses: readonly string[] },
): Promise<TransportFactory> {
  const listener = listen?.addresses.some(isWebSocket) ? await import('./listener.ts') : undefined
  return ({ logger }) => {
    const log = logger.forComponent('hearsay:websocket')
    return {
      [transportSymbol]: true,
      [Symbol.toStringTag]: 'hearsay/websocket',
      dialFilter: onlyWebSockets,
      listenFilter: onlyWebSockets,
      dial: async (address, options) =>
        (await import('./dial.ts')).dial(address, options, settings, log),
      createListener: ({ upgrader }) => new listener!.WebSocketListener(upgrader, listen!, log),
    }
  }
}
