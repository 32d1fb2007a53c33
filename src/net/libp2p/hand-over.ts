/**
 * Takes an incoming connection away from libp2p, once its two ends have chosen the encrypter.
 *
 * To libp2p the upgrade has failed: it has no connection, muxer or peer, so none of its services can reach the other end, and none
 * of its limits counts it. To the listener the upgrade has succeeded, so it leaves the socket open.
 */
import type { MessageStream, Transport, Upgrader } from '@libp2p/interface'
import { isProbe } from './probes.ts'

const taken = new WeakSet<MessageStream>()

/** An encrypter rejects with the result, and must close the connection itself. */
export function markTakenOverAndCreateError(connection: MessageStream): Error {
  taken.add(connection)
  return new Error('the connection was handed over')
}

export function letEncryptersTakeOverConnections<Components>(
  createTransport: (components: Components) => Transport,
): typeof createTransport {
  return (components) => {
    const transport = createTransport(components)
    const create = transport.createListener.bind(transport)
    transport.createListener = ({ upgrader, ...options }) => {
      const upgradeInbound: Upgrader['upgradeInbound'] = async (connection, upgradeOptions) => {
        if (await isProbe(connection)) throw new Error('it was a probe')
        await upgrader.upgradeInbound(connection, upgradeOptions).catch((error: unknown) => {
          if (!taken.has(connection)) throw error
        })
      }
      const lenient = Object.assign(Object.create(upgrader) as Upgrader, { upgradeInbound })
      return create({ ...options, upgrader: lenient })
    }
    return transport
  }
}
