/** A real PostgreSQL on loopback, with its files in a directory of its own. */
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Client } from 'pg'
import { freePort } from './free-port.ts'
import { until } from './waits.ts'

const DEBIAN_HOME = '/usr/lib/postgresql'
/** PostgreSQL refuses to run as root. */
const USER = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined
const SETTINGS = ['jit=off', 'shared_buffers=32MB', 'dynamic_shared_memory_type=mmap']

/** The directory with `postgres`, `initdb` and `psql`. Debian does not put it on the PATH. */
export function postgresBin(): string | undefined {
  const versions = existsSync(DEBIAN_HOME) ? readdirSync(DEBIAN_HOME) : []
  const found = [
    ...(process.env['PATH'] ?? '').split(':'),
    ...versions.map((version) => path.join(DEBIAN_HOME, version, 'bin')),
  ]
    .map((dir) => path.join(dir, 'postgres'))
    .find((file) => existsSync(file))
  return found && path.dirname(realpathSync(found))
}

const running = new Set<Postgres>()
process.on('exit', () => {
  for (const server of running) server.signalAll('SIGKILL')
})

export class Postgres {
  readonly dir = mkdtempSync(path.join(tmpdir(), 'hs-pg-'))
  readonly port: number
  /** Of the superuser, who needs no password. Every other user needs one. */
  readonly url: string
  readonly #bin: string
  readonly #data = path.join(this.dir, 'data')
  #child: ChildProcess | undefined
  #log = ''

  private constructor(bin: string, port: number) {
    this.#bin = bin
    this.port = port
    this.url = `postgres://postgres@127.0.0.1:${port}/postgres`
  }

  static async create(): Promise<Postgres> {
    const bin = postgresBin()
    if (bin === undefined) throw new Error('PostgreSQL is not installed: see .ci/install-tools')
    const server = new Postgres(bin, await freePort())
    server.own(server.dir)
    const args = ['-D', server.#data, '-U', 'postgres', '-E', 'UTF8', '--no-locale', '--no-sync']
    execFileSync(path.join(bin, 'initdb'), args, { ...server.#spawnOptions, stdio: 'pipe' })
    writeFileSync(
      path.join(server.#data, 'pg_hba.conf'),
      'host all,replication postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n',
    )
    return server.start()
  }

  /** A running standby that streams from this server. */
  async createStandby(): Promise<Postgres> {
    const standby = new Postgres(this.#bin, await freePort())
    standby.own(standby.dir)
    const args = ['-D', standby.#data, '-d', this.url, '-c', 'fast', '-R', '--no-sync']
    execFileSync(path.join(this.#bin, 'pg_basebackup'), args, {
      ...standby.#spawnOptions,
      stdio: 'pipe',
    })
    return standby.start()
  }

  get #spawnOptions() {
    return { ...USER, cwd: this.dir, env: { TZ: 'UTC' } }
  }

  /** Gives a file to the user of the server. */
  own(file: string): void {
    if (USER !== undefined) chownSync(file, USER.uid, USER.gid)
  }

  async start(settings: string[] = []): Promise<this> {
    const own = [`port=${this.port}`, 'listen_addresses=127.0.0.1', 'unix_socket_directories=']
    const flags = [...own, ...SETTINGS, ...settings].flatMap((one) => ['-c', one])
    const accepts = async (): Promise<boolean> => {
      // After a crash it refuses to start for as long as a process of the last run is left.
      if (this.#child === undefined) this.#launch(flags)
      return this.query('select').then(Boolean, () => false)
    }
    await until('PostgreSQL to accept connections', accepts, { onFailure: () => this.#log })
    return this
  }

  #launch(flags: string[]): void {
    const child = spawn(path.join(this.#bin, 'postgres'), ['-D', this.#data, ...flags], {
      ...this.#spawnOptions,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    child.stderr.on(
      'data',
      (chunk: Buffer) => (this.#log = (this.#log + String(chunk)).slice(-8000)),
    )
    child.once('exit', () => (this.#child = undefined))
    this.#child = child
    running.add(this)
  }

  async connect(database = 'postgres'): Promise<Client> {
    const client = new Client({
      host: '127.0.0.1',
      port: this.port,
      user: 'postgres',
      database,
      ssl: false,
    })
    client.on('error', () => undefined)
    await client.connect()
    return client
  }

  async query<Row = Record<string, unknown>>(sql: string, database?: string): Promise<Row[]> {
    const client = await this.connect(database)
    try {
      return (await client.query(sql)).rows as Row[]
    } finally {
      await client.end()
    }
  }

  /** Each process of the server has a process group of its own. */
  signalAll(signal: NodeJS.Signals): void {
    const pid = this.#child?.pid
    if (pid === undefined) return
    const children = readdirSync('/proc').filter(
      (name) => /^\d+$/.test(name) && parentOf(name) === pid,
    )
    for (const one of [pid, ...children.map(Number)]) {
      try {
        process.kill(one, signal)
      } catch {
        // It has exited meanwhile.
      }
    }
  }

  /** A crash: no process gets the time to write anything. */
  kill(): Promise<void> {
    return this.#end(() => this.signalAll('SIGKILL'))
  }

  /** An immediate shutdown, which unlike a crash frees the shared memory. */
  stop(): Promise<void> {
    return this.#end((child) => child.kill('SIGQUIT'))
  }

  async close(): Promise<void> {
    await this.stop()
    rmSync(this.dir, { recursive: true, force: true })
  }

  async #end(signal: (child: ChildProcess) => void): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    const exited = once(child, 'exit')
    signal(child)
    await exited
    running.delete(this)
  }
}

function parentOf(pid: string): number | undefined {
  try {
    return Number(/^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1])
  } catch {
    return undefined
  }
}
