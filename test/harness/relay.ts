/** A TCP relay on loopback in front of a daemon, which counts what the daemon sends and can break its connections. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import type { ProcessCluster, TestDaemon } from './daemons.ts'

export interface Relay {
  address: string
  /** What the daemon has sent on each connection, the first first. */
  bytesOfConnections(): number[]
}

/** Each connection is reset once the daemon has sent more than `bytesMax` on it. */
export async function startRelay(
  fleet: ProcessCluster,
  daemon: TestDaemon,
  bytesMax = Infinity,
): Promise<Relay> {
  const upstreams: Socket[] = []
  const server = createServer((client) => {
    const upstream = connect(Number(daemon.address.split('/').at(-1)), '127.0.0.1')
    upstreams.push(upstream)
    const end = (): void => [client, upstream].forEach((socket) => socket.destroy())
    for (const socket of [client, upstream]) socket.on('error', end).on('close', end)
    client.pipe(upstream).pipe(client)
    upstream.on('data', () => upstream.bytesRead > bytesMax && end())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  fleet.onClose(() => {
    server.close()
    for (const upstream of upstreams) upstream.destroy()
  })
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    bytesOfConnections: () => upstreams.map(({ bytesRead }) => bytesRead),
  }
}
