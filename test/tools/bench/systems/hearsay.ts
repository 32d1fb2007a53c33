/** hearsay: daemons with the default settings. */
import { execFileSync } from 'node:child_process'
import path from 'node:path'
import type { Mutation, Status } from '../../../../src/api/daemon.ts'
import { redisSocketOf } from '../../../../src/config/config.ts'
import { ProcessCluster } from '../../../harness/daemons.ts'
import type { Settings, TestDaemon } from '../../../harness/daemons.ts'
import { profileSettings } from '../../../harness/default-settings.ts'
import { VERSION } from '../../../../src/version.ts'
import { LOOPBACK, onLoopback } from './system.ts'
import type { Cluster, Host, Node, Put, System, Writer } from './system.ts'

/** Test support uses shorter intervals. The benchmark uses those that users have. */
function defaults(program?: string): Settings {
  const root = program && path.resolve(program, '../..')
  return { ...profileSettings('default', root), log: { level: 'warn', pretty: false } }
}

/** Sends mutations one after the other in a single streaming write request. */
class StreamWriter implements Writer {
  readonly #queue: Mutation[] = []
  readonly #waiting: { resolve: () => void; reject: (error: unknown) => void }[] = []
  readonly #answers: Promise<void>
  #wake: () => void = () => undefined
  #ended = false

  constructor(daemon: TestDaemon) {
    this.#answers = this.#read(daemon)
  }

  put({ key, value }: Put): Promise<void> {
    this.#queue.push({ op: 'put', key: Buffer.from(key), value })
    return this.#asked()
  }

  delete(key: string): Promise<void> {
    this.#queue.push({ op: 'delete', key: Buffer.from(key) })
    return this.#asked()
  }

  #asked(): Promise<void> {
    this.#wake()
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }))
  }

  async close(): Promise<void> {
    this.#ended = true
    this.#wake()
    await this.#answers
  }

  async *#mutations(): AsyncGenerator<Mutation> {
    for (;;) {
      for (let next = this.#queue.shift(); next; next = this.#queue.shift()) yield next
      if (this.#ended) return
      await new Promise<void>((resolve) => (this.#wake = resolve))
    }
  }

  async #read(daemon: TestDaemon): Promise<void> {
    try {
      for await (const answer of daemon.client.write(this.#mutations())) {
        const waiting = this.#waiting.shift()
        if ('error' in answer) waiting?.reject(answer.error)
        else waiting?.resolve()
      }
    } catch (error) {
      for (const { reject } of this.#waiting.splice(0)) reject(error)
    }
  }
}

export class HearsayNode implements Node {
  readonly writable = true
  readonly daemon: TestDaemon

  constructor(daemon: TestDaemon) {
    this.daemon = daemon
  }

  get name(): string {
    return this.daemon.name
  }

  get pid(): number {
    return this.daemon.pid
  }

  get data(): string {
    return this.daemon.data
  }

  get redisSocket(): string {
    return redisSocketOf({ socket: { path: this.daemon.socket, mode: 0 } })
  }

  async writer(): Promise<StreamWriter> {
    return new StreamWriter(this.daemon)
  }

  async watch(changed: (key: string) => void): Promise<() => void> {
    const abort = new AbortController()
    const events = await this.daemon.client.watch(new Uint8Array(0), { signal: abort.signal })
    const read = async (): Promise<void> => {
      for await (const { key } of events) changed(Buffer.from(key).toString())
    }
    // If the watch breaks, its keys are missing in the result.
    read().catch((error: unknown) =>
      process.stderr.write(`watch of ${this.name}: ${String(error)}\n`),
    )
    return () => abort.abort()
  }

  async keys(): Promise<number | undefined> {
    return (await this.answering())?.keys
  }

  /** Its status, or undefined if it does not answer. */
  async answering(): Promise<Status | undefined> {
    try {
      return await this.daemon.client.status()
    } catch (error) {
      if ((error as Error).name === 'HearsayError') return undefined
      throw error
    }
  }

  async stop(): Promise<void> {
    await this.daemon.stop()
  }

  launch(): void {
    this.daemon.launch()
  }
}

export interface HearsayCluster extends Cluster<HearsayNode> {
  readonly fleet: ProcessCluster
  /** Settings for another daemon that gets the addresses of these. */
  settings(peers: readonly HearsayNode[]): Settings
}

/** The directory for CPU profiles of the last daemon of each fleet, if profiles are wanted. */
let profiles: string | undefined

export function profileInto(directory: string): void {
  profiles = directory
}

/** Adds flags to the program. `exec` keeps the process id. */
function profiling(directory: string): string[] {
  const script = 'program=$1; shift; exec "$program" --cpu-prof --cpu-prof-dir="$0" "$@"'
  return ['sh', '-c', script, directory]
}

/** `program`: the `hearsayd` of another build. */
async function openOn(
  hosts: readonly Host[],
  settings: Settings = {},
  program?: string,
): Promise<HearsayCluster> {
  const fleet = new ProcessCluster()
  // A daemon without a network key listens on loopback only.
  const isLocal = hosts.every(({ address }) => address === LOOPBACK.address)
  const key = isLocal ? {} : { networkKey: fleet.networkKey().file }
  const common = { ...defaults(program), ...key, ...settings }
  const last = hosts.length - 1
  const daemons = await fleet
    .startMany(hosts.length, common, (index) => ({
      host: hosts[index]!.address,
      wrap: [
        ...hosts[index]!.wrap,
        ...(profiles !== undefined && index === last ? profiling(profiles) : []),
      ],
      ...(program !== undefined && { program }),
    }))
    .catch(async (error: unknown) => {
      await fleet.close()
      throw error
    })
  return {
    fleet,
    nodes: daemons.map((daemon) => new HearsayNode(daemon)),
    settings: (peers) => ({ ...common, bootstrap: peers.map(({ daemon }) => daemon.address) }),
    async join() {
      const daemon = await fleet.create({
        settings: { ...common, bootstrap: daemons.map(({ address }) => address) },
        ...(program !== undefined && { program }),
      })
      daemon.launch()
      return new HearsayNode(daemon)
    },
    async close() {
      // Node writes the profile only if the process ends cleanly.
      if (profiles !== undefined) await daemons[last]!.stop()
      await fleet.close()
    },
  }
}

export const hearsay = {
  name: 'hearsay',
  version: VERSION,
  durability: 'on the disk (fsync) of the daemon that took it',
  isHearsay: true,
  /** `wrap`: as in `DaemonOptions`, for all daemons. */
  open: (count: number, settings: Settings = {}, wrap: readonly string[] = []) =>
    openOn(onLoopback(count, wrap), settings),
  openOn,
} satisfies System

/** The daemons of another built checkout, such as that of the previous release. They get its default settings. */
export function otherBuild(directory: string): System {
  const program = path.resolve(directory, 'bin/hearsayd')
  return {
    name: `hearsay in ${path.basename(path.resolve(directory))}`,
    version: execFileSync(process.execPath, [program, '--version'], { encoding: 'utf8' }).trim(),
    durability: hearsay.durability,
    isHearsay: true,
    root: path.resolve(directory),
    open: (count) => openOn(onLoopback(count), {}, program),
    openOn: (hosts) => openOn(hosts, {}, program),
  }
}
