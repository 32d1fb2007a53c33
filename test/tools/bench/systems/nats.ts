/** NATS: a JetStream key-value bucket with a replica on every node. Every node accepts writes and sends them to the leader. */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { StorageType, jetstreamManager } from '@nats-io/jetstream'
import { Kvm } from '@nats-io/kv'
import { connect } from '@nats-io/transport-node'
import type { NatsConnection } from '@nats-io/transport-node'
import { freePort } from '../../../harness/daemons.ts'
import { Server, versionOf } from './server.ts'
import { clusterOf, onLoopback, waitFor } from './system.ts'
import type { Cluster, Host, Node, System, Writer } from './system.ts'

const BUCKET = 'bench'

/** Each is `address:port`. */
interface Endpoints {
  client: string
  route: string
  monitor: string
}

interface Jsz {
  account_details?: { stream_detail?: { state: { messages: number } }[] }[]
  meta_cluster?: { leader?: string; cluster_size?: number }
}

class NatsNode implements Node {
  readonly name: string
  readonly writable = true
  readonly #endpoints: Endpoints
  readonly #server: Server

  constructor(name: string, host: Host, endpoints: Endpoints, routes: readonly string[]) {
    this.name = name
    this.#endpoints = endpoints
    const config = path.join(mkdtempSync(path.join(tmpdir(), 'nats-')), 'nats.conf')
    this.#server = new Server(
      'nats-server',
      (data) => {
        const cluster = {
          name: 'bench',
          listen: endpoints.route,
          routes: routes.map((route) => `nats://${route}`),
        }
        const settings = {
          server_name: name,
          listen: endpoints.client,
          http: endpoints.monitor,
          jetstream: { store_dir: data },
          ...(routes.length > 1 ? { cluster } : {}),
        }
        writeFileSync(config, JSON.stringify(settings))
        return { '-c': config }
      },
      host.wrap,
    )
  }

  get pid(): number {
    return this.#server.pid
  }

  get data(): string {
    return this.#server.data
  }

  connection() {
    return connect({
      servers: this.#endpoints.client,
      reconnect: false,
      noAsyncTraces: true,
    })
  }

  async #jsz(): Promise<Jsz | undefined> {
    try {
      const answer = await fetch(`http://${this.#endpoints.monitor}/jsz?streams=true`)
      return (await answer.json()) as Jsz
    } catch {
      return undefined
    }
  }

  async ready(count: number): Promise<boolean> {
    const jsz = await this.#jsz()
    if (jsz === undefined || count === 1) return jsz !== undefined
    return (jsz.meta_cluster?.leader ?? '') !== '' && jsz.meta_cluster?.cluster_size === count
  }

  async writer(): Promise<Writer> {
    const connection = await this.connection()
    const bucket = await new Kvm(connection).open(BUCKET)
    return {
      async put({ key, value }) {
        await bucket.put(key, value)
      },
      close: () => connection.close(),
    }
  }

  async watch(changed: (key: string) => void): Promise<() => void> {
    const connection = await this.connection()
    const bucket = await new Kvm(connection).open(BUCKET)
    const entries = await bucket.watch({ include: 'updates' })
    const read = async (): Promise<void> => {
      for await (const { key } of entries) changed(key)
    }
    // If the watch breaks, its keys are missing in the result.
    read().catch(() => undefined)
    return () => void connection.close()
  }

  /** Each key was written once, so the number of messages is the number of keys. */
  async keys(): Promise<number | undefined> {
    const jsz = await this.#jsz()
    if (jsz === undefined) return undefined
    return jsz.account_details?.[0]?.stream_detail?.[0]?.state.messages ?? 0
  }

  async stop(): Promise<void> {
    await this.#server.stop()
  }

  launch(): void {
    this.#server.launch()
  }
}

async function openOn(hosts: readonly Host[]): Promise<Cluster> {
  const endpoints: Endpoints[] = []
  for (const { address } of hosts) {
    const free = async (): Promise<string> => `${address}:${await freePort()}`
    endpoints.push({ client: await free(), route: await free(), monitor: await free() })
  }
  const routes = endpoints.map(({ route }) => route)
  const nodes = endpoints.map((own, i) => new NatsNode(`n${i}`, hosts[i]!, own, routes))
  return clusterOf(nodes, () => prepare(nodes))
}

/** Creates the bucket with a replica on every node, and waits until all replicas are up to date. */
async function prepare(nodes: readonly NatsNode[]): Promise<void> {
  for (const node of nodes) await waitFor('NATS', () => node.ready(nodes.length), 60_000)
  // The servers may not be able to create streams yet, or to accept clients.
  await waitFor('a bucket', () =>
    withConnection(nodes[0]!, async (connection) => {
      await new Kvm(connection).create(BUCKET, {
        replicas: nodes.length,
        storage: StorageType.File,
      })
      return true
    }),
  )
  await waitFor('a leader', () =>
    withConnection(nodes[0]!, async (connection) => {
      const manager = await jetstreamManager(connection)
      const { cluster } = await manager.streams.info(`KV_${BUCKET}`)
      const current = cluster?.replicas?.filter((one) => one.current) ?? []
      return current.length === nodes.length - 1
    }),
  )
}

/** Returns false if the node refuses. */
async function withConnection(
  node: NatsNode,
  work: (connection: NatsConnection) => Promise<boolean>,
): Promise<boolean> {
  let connection: NatsConnection | undefined
  try {
    connection = await node.connection()
    return await work(connection)
  } catch {
    return false
  } finally {
    await connection?.close()
  }
}

export function nats(): System[] {
  const version = versionOf('nats-server', /v([\d.]+)/)
  if (version === undefined) return []
  return [
    {
      name: 'NATS KV',
      version,
      durability: 'in the memory of a majority, handed to their disks (synced every two minutes)',
      open: (count) => openOn(onLoopback(count)),
      openOn,
    },
  ]
}
