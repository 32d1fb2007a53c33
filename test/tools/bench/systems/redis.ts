/** redis: one primary accepts all writes, and the other nodes are its replicas. */
import path from 'node:path'
import { createClient } from '@redis/client'
import { freePort } from '../../../harness/daemons.ts'
import { Server, versionOf } from './server.ts'
import { clusterOf, LOOPBACK, onLoopback, waitFor } from './system.ts'
import type { Cluster, Host, Node, System, Writer } from './system.ts'

const SOCKET = 's'

type Client = ReturnType<typeof connect>

/** Over the unix socket, so that the loopback device counts only the traffic between the nodes. */
export function connect(at: string) {
  const client = createClient({ socket: { path: at, tls: false, reconnectStrategy: false } })
  // The caller of a command gets its error.
  client.on('error', () => undefined)
  return client
}

class RedisNode implements Node {
  readonly name: string
  readonly writable: boolean
  readonly #server: Server
  #asking: Client | undefined

  constructor(name: string, host: Host, port: number, primary: string | undefined, fsync: string) {
    this.name = name
    this.writable = primary === undefined
    const replica = primary === undefined ? {} : { '--replicaof': primary }
    this.#server = new Server(
      'redis-server',
      (data) => ({
        '--port': String(port),
        '--unixsocket': path.join(data, SOCKET),
        '--bind': host.address,
        '--protected-mode': 'no',
        '--dir': data,
        '--save': '',
        '--appendonly': 'yes',
        '--appendfsync': fsync,
        '--repl-diskless-sync-delay': '0',
        '--notify-keyspace-events': 'K$',
        ...replica,
      }),
      host.wrap,
    )
  }

  get pid(): number {
    return this.#server.pid
  }

  get redisSocket(): string {
    return path.join(this.data, SOCKET)
  }

  get data(): string {
    return this.#server.data
  }

  async writer(): Promise<Writer> {
    const client = await connect(this.redisSocket).connect()
    return {
      async put({ key, value }) {
        await client.set(key, Buffer.from(value.buffer, value.byteOffset, value.byteLength))
      },
      async close() {
        await client.close()
      },
    }
  }

  async watch(changed: (key: string) => void): Promise<() => void> {
    const client = await connect(this.redisSocket).connect()
    const channel = '__keyspace@0__:'
    await client.pSubscribe(`${channel}*`, (_event, from) => changed(from.slice(channel.length)))
    return () => client.destroy()
  }

  async keys(): Promise<number | undefined> {
    try {
      this.#asking ??= await connect(this.redisSocket).connect()
      return await this.#asking.dbSize()
    } catch {
      // It also refuses while it loads its data.
      if (this.#asking?.isOpen === true) this.#asking.destroy()
      this.#asking = undefined
      return undefined
    }
  }

  /** Whether it is connected to the primary, or is the primary itself. */
  async follows(): Promise<boolean> {
    if ((await this.keys()) === undefined) return false
    return this.writable || /master_link_status:up/.test(await this.#asking!.info('replication'))
  }

  /** After a full resynchronisation a replica rewrites its append-only file. */
  async isDurable(): Promise<boolean> {
    const info = await this.#asking!.info('persistence')
    return /aof_rewrite_in_progress:0/.test(info) && /aof_rewrite_scheduled:0/.test(info)
  }

  async stop(): Promise<void> {
    this.#asking?.destroy()
    this.#asking = undefined
    await this.#server.stop()
  }

  launch(): void {
    this.#server.launch()
  }
}

async function openOn([first, ...others]: readonly Host[], fsync: string): Promise<Cluster> {
  const port = await freePort()
  const primary = `${first!.address} ${port}`
  const nodes = [new RedisNode('primary', first!, port, undefined, fsync)]
  for (const host of others) {
    nodes.push(new RedisNode(`replica ${nodes.length}`, host, await freePort(), primary, fsync))
  }
  const cluster = await clusterOf(nodes, async () => {
    for (const node of nodes) await waitFor('redis', () => node.follows(), 30_000)
  })
  return {
    ...cluster,
    join: async () => new RedisNode('newcomer', LOOPBACK, await freePort(), primary, fsync),
  }
}

export function redis(): System[] {
  const version = versionOf('redis-server', /v=([\d.]+)/)
  if (version === undefined) return []
  return [
    {
      name: 'redis',
      version,
      durability: 'in the memory of the primary; on its disk within a second (everysec)',
      open: (count) => openOn(onLoopback(count), 'everysec'),
      openOn: (hosts) => openOn(hosts, 'everysec'),
    },
    {
      name: 'redis, always',
      version,
      durability: 'on the disk of the primary (fsync)',
      open: (count) => openOn(onLoopback(count), 'always'),
    },
  ]
}
