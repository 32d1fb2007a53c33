/**
 * MongoDB: a replica set, set up to be as fast as it can be with a write on one disk. Only `sites` and `healing` use it.
 *
 * A secondary passes no write on, so each writer is a process at its node's site (`mongodb-writer.ts`), whose driver finds
 * the primary. A watch tails the oplog of its own node: a change stream would wait until a majority has the write.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { MongoClient } from 'mongodb'
import type { Collection, Timestamp } from 'mongodb'
import { freePort } from '../../../harness/daemons.ts'
import { Server, versionOf } from './server.ts'
import { clusterOf, onLoopback, waitFor } from './system.ts'
import type { Cluster, Host, Node, System, Writer } from './system.ts'

/** Of the replica set, the database and the collection. */
const NAME = 'bench'
const WRITER = fileURLToPath(new URL('./mongodb-writer.js', import.meta.url))

interface Member {
  host: Host
  port: number
}

const addressOf = ({ host, port }: Member): string => `${host.address}:${port}`

class MongoNode implements Node {
  readonly name: string
  readonly writable = true
  readonly #host: Host
  readonly #setUrl: string
  readonly #server: Server
  /** Of this node alone. */
  readonly #client: MongoClient

  constructor(name: string, member: Member, setUrl: string) {
    this.name = name
    this.#host = member.host
    this.#setUrl = setUrl
    this.#server = new Server(
      'mongod',
      (data) => ({
        '--dbpath': data,
        '--unixSocketPrefix': data,
        '--bind_ip': member.host.address,
        '--port': String(member.port),
        '--replSet': NAME,
        '--setParameter': 'shutdownTimeoutMillisForSignaledShutdown=0',
      }),
      member.host.wrap,
    )
    this.#client = new MongoClient(`mongodb://${addressOf(member)}`, { directConnection: true })
  }

  get pid(): number {
    return this.#server.pid
  }

  get data(): string {
    return this.#server.data
  }

  get #collection(): Collection<{ _id: string }> {
    return this.#client.db(NAME).collection(NAME)
  }

  async writer(): Promise<Writer> {
    const [program, ...args] = [...this.#host.wrap, process.execPath, WRITER, this.#setUrl]
    const child = spawn(program, args, {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      serialization: 'advanced',
    })
    const exited = once(child, 'exit')
    const failed = exited.then(() => Promise.reject(new Error('the writer of MongoDB has ended')))
    await Promise.race([once(child, 'message'), failed])
    const pending = new Map<string, (error?: string) => void>()
    child.on('message', ({ key, error }: { key: string; error?: string }) => {
      pending.get(key)!(error)
      pending.delete(key)
    })
    child.on('exit', () => pending.forEach((answer) => answer('the writer has ended')))
    return {
      put: ({ key, value }) =>
        new Promise((resolve, reject) => {
          pending.set(key, (error) => (error === undefined ? resolve() : reject(new Error(error))))
          child.send({ key, value })
        }),
      async close() {
        child.kill()
        await exited
      },
    }
  }

  async watch(changed: (key: string) => void): Promise<() => void> {
    const oplog = this.#client.db('local').collection<OplogEntry>('oplog.rs')
    const latest = await oplog.findOne({}, { sort: { $natural: -1 } })
    const cursor = oplog.find(
      { ts: { $gt: latest!.ts }, ns: `${NAME}.${NAME}`, op: 'i' },
      { tailable: true, awaitData: true },
    )
    const follow = async (): Promise<void> => {
      for await (const { o } of cursor) changed(o._id)
    }
    // It fails when the caller ends the watch. After any other failure, the load misses its events.
    follow().catch(() => undefined)
    return () => void cursor.close().catch(() => undefined)
  }

  keys(): Promise<number | undefined> {
    return this.#collection.countDocuments().catch(() => undefined)
  }

  async lost(keys: readonly string[]): Promise<number> {
    return keys.length - (await this.#collection.countDocuments({ _id: { $in: keys } }))
  }

  async initiate(members: readonly Member[]): Promise<void> {
    const config = {
      _id: NAME,
      members: members.map((one, _id) => ({ _id, host: addressOf(one) })),
    }
    await this.#client.db('admin').command({ replSetInitiate: config })
  }

  async isLeader(): Promise<boolean> {
    return (await this.hello())['isWritablePrimary'] === true
  }

  /** Waits until the server listens. */
  hello(): Promise<Record<string, unknown>> {
    return this.#client.db('admin').command({ hello: 1 })
  }

  async stop(): Promise<void> {
    await this.#client.close()
    await this.#server.stop()
  }

  launch(): void {
    this.#server.launch()
  }
}

interface OplogEntry {
  ts: Timestamp
  o: { _id: string }
}

async function openOn(hosts: readonly Host[]): Promise<Cluster> {
  const members: Member[] = []
  for (const host of hosts) members.push({ host, port: await freePort() })
  const url = `mongodb://${members.map(addressOf).join()}/${NAME}?replicaSet=${NAME}`
  const nodes = members.map((member, i) => new MongoNode(`n${i}`, member, url))
  return clusterOf(nodes, async () => {
    await Promise.all(nodes.map((node) => node.hello()))
    await nodes[0]!.initiate(members)
    for (const node of nodes) {
      const isReady = async (): Promise<boolean> => {
        const { primary, isWritablePrimary, secondary } = await node.hello()
        return primary !== undefined && (isWritablePrimary === true || secondary === true)
      }
      await waitFor('primary of MongoDB', isReady, 60_000)
    }
  })
}

export function mongodb(): System[] {
  const version = versionOf('mongod', /db version v([\d.]+)/)
  if (version === undefined) return []
  return [
    {
      name: 'MongoDB',
      version,
      durability: 'on the disk of the primary (w: 1, j: true); a failover can roll it back',
      open: (count) => openOn(onLoopback(count)),
      openOn,
    },
  ]
}
