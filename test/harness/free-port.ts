/** Ports on loopback for daemons and servers of tests. */
import { createServer } from 'node:net'

const portsGiven = new Set<number>()

/** Ports below those that the kernel gives to clients, so that a port is still free after a restart. */
const PORTS = { first: 20_000, count: 12_000 }
/** Test files that run at the same time have different ports, so that a daemon finds its port free after a restart. */
const WORKERS_MAX = 12

function portsOfThisWorker(): typeof PORTS {
  const worker = process.env['MOCHA_WORKER_ID']
  if (worker === undefined) return PORTS
  const count = PORTS.count / WORKERS_MAX
  return { first: PORTS.first + (Number(worker) % WORKERS_MAX) * count, count }
}

export async function freePort(): Promise<number> {
  const { first, count } = portsOfThisWorker()
  for (;;) {
    const port = first + Math.floor(Math.random() * count)
    if (portsGiven.has(port)) continue
    portsGiven.add(port)
    const server = createServer()
    const free = await new Promise<boolean>((resolve) => {
      server.once('error', () => resolve(false))
      server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(true))
    })
    if (!free) continue
    await new Promise((resolve) => server.close(resolve))
    return port
  }
}

/** An address where nothing listens. A fixed port could belong to another program of this machine. */
export async function deadAddress(): Promise<string> {
  return `/ip4/127.0.0.1/tcp/${await freePort()}`
}
