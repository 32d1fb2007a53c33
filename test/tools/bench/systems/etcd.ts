/**
 * etcd: a raft group, used over its HTTP/JSON gateway, which costs it more than gRPC would. Writes go to the first node,
 * which passes them to the leader if it is not the leader itself. `writeEverywhere` writes to all nodes. Counts are those of the asked
 * node alone (serializable reads).
 */
import { Agent, request } from 'node:http'
import type { IncomingMessage } from 'node:http'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { freePort } from '../../../harness/daemons.ts'
import { Server, versionOf } from './server.ts'
import { clusterOf, onLoopback, waitFor } from './system.ts'
import type { Cluster, Host, Node, System, Writer } from './system.ts'

const base64 = (bytes: string | Uint8Array): string => Buffer.from(bytes).toString('base64')
/** As both the start and the end of a range, this means all keys. */
const ALL = base64('\0')

/** etcd creates a socket with the name of host and port in its working directory. */
const SOCKET = 'client:1'

interface Member {
  name: string
  host: Host
  clientUrl: string
  peerUrl: string
}

function post(
  socketPath: string,
  to: string,
  body: object,
  agent?: Agent,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const method = 'POST'
    const options = { socketPath, path: to, method }
    const sent = request(agent === undefined ? options : { ...options, agent }, resolve)
    sent.on('error', reject)
    sent.end(JSON.stringify(body))
  })
}

async function answerOf(answer: IncomingMessage): Promise<Record<string, unknown>> {
  const chunks: Buffer[] = []
  for await (const chunk of answer) chunks.push(chunk as Buffer)
  const text = Buffer.concat(chunks).toString()
  if (answer.statusCode !== 200) throw new Error(`etcd answered ${answer.statusCode}: ${text}`)
  return JSON.parse(text) as Record<string, unknown>
}

class EtcdNode implements Node {
  readonly name: string
  readonly writable = true
  readonly #server: Server
  readonly #agent = new Agent({ keepAlive: true })

  constructor({ name, host, clientUrl: client, peerUrl: peer }: Member, initialCluster: string) {
    this.name = name
    this.#server = new Server(
      'etcd',
      (data) => ({
        '--name': name,
        '--data-dir': data,
        '--log-level': 'error',
        '--listen-client-urls': `${client},unix://${SOCKET}`,
        '--advertise-client-urls': client,
        '--listen-peer-urls': peer,
        '--initial-advertise-peer-urls': peer,
        '--initial-cluster': initialCluster,
        '--initial-cluster-state': 'new',
      }),
      // The default from 3.5 on. Without it, a member that returns forces an election.
      [...host.wrap, 'env', 'ETCD_PRE_VOTE=true'],
    )
  }

  get pid(): number {
    return this.#server.pid
  }

  get #socket(): string {
    return path.join(this.data, SOCKET)
  }

  get data(): string {
    return this.#server.data
  }

  async writer(): Promise<Writer> {
    const agent = new Agent({ keepAlive: true })
    const socket = this.#socket
    return {
      async put({ key, value }) {
        const body = { key: base64(key), value: base64(value) }
        await answerOf(await post(socket, '/v3/kv/put', body, agent))
      },
      async close() {
        agent.destroy()
      },
    }
  }

  async watch(changed: (key: string) => void): Promise<() => void> {
    const asked = { create_request: { key: ALL, range_end: ALL } }
    const answer = await post(this.#socket, '/v3/watch', asked)
    const lines = createInterface({ input: answer })
    await new Promise<void>((created) => {
      lines.on('line', (line) => {
        // When etcd stops, the last line has an error instead.
        const { result = {} } = JSON.parse(line) as {
          result?: { created?: boolean; events?: { kv: { key: string } }[] }
        }
        if (result.created === true) created()
        for (const { kv } of result.events ?? []) changed(Buffer.from(kv.key, 'base64').toString())
      })
      // The caller has ended the watch.
      answer.on('error', () => undefined)
      lines.on('error', () => undefined)
    })
    return () => answer.destroy()
  }

  async keys(): Promise<number | undefined> {
    const asked = { key: ALL, range_end: ALL, count_only: true, serializable: true }
    try {
      const answer = await answerOf(await post(this.#socket, '/v3/kv/range', asked, this.#agent))
      return Number(answer['count'] ?? 0)
    } catch {
      return undefined
    }
  }

  async isLeader(): Promise<boolean> {
    const status = await answerOf(await post(this.#socket, '/v3/maintenance/status', {}))
    return status['leader'] === (status['header'] as Record<string, unknown>)['member_id']
  }

  /** Whether it is in a group that has a leader. */
  async ready(): Promise<boolean> {
    try {
      const status = await answerOf(await post(this.#socket, '/v3/maintenance/status', {}))
      return status['leader'] !== undefined && status['leader'] !== '0'
    } catch {
      return false
    }
  }

  async stop(): Promise<void> {
    await this.#server.stop()
  }

  launch(): void {
    this.#server.launch()
  }
}

async function openOn(hosts: readonly Host[]): Promise<Cluster> {
  const members: Member[] = []
  for (const [i, host] of hosts.entries()) {
    const url = async (): Promise<string> => `http://${host.address}:${await freePort()}`
    members.push({ name: `n${i}`, host, clientUrl: await url(), peerUrl: await url() })
  }
  const peers = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()
  const nodes = members.map((member) => new EtcdNode(member, peers))
  return clusterOf(nodes, async () => {
    for (const node of nodes) await waitFor('etcd', () => node.ready(), 60_000)
  })
}

export function etcd(): System[] {
  const version = versionOf('etcd', /etcd Version: ([\d.]+)/)
  if (version === undefined) return []
  return [
    {
      name: 'etcd',
      version,
      durability: 'on the disks of a majority (fsync)',
      open: (count) => openOn(onLoopback(count)),
      openOn,
    },
  ]
}
