/**
 * One real daemon as a process. It is started from `bin/hearsayd`, with a config file, a data directory and a socket. A
 * ControlClient talks to it. It can be stopped, killed, paused and restarted.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ControlClient } from '../../src/control/client/client.ts'
import type { DigestView, PeerStatus } from '../../src/api/daemon.ts'
import { compileCacheOf } from './compile-cache.ts'
import { USER_STATE } from './user-secret.ts'
import { until, WAIT_MS, within } from './waits.ts'

/** Where package.json, bin and node_modules are: this file is compiled to dist/test/harness. */
export const PROJECT_ROOT = path.resolve(import.meta.dirname, '../../..')

/** A process needs a CPU for a second to start, and a busy machine may take long to give it. */
const START_MS = 4 * WAIT_MS
const LOG_BYTES_MAX = 4 * 1024 * 1024
const LOG_LINES_SHOWN = 60

/** Settings as they stand in a config file. */
export interface Settings {
  [name: string]: string | number | boolean | string[] | Settings | Settings[]
}

/** Short intervals, so that tests need not wait for delays that users hardly notice. */
export const FAST: Settings = {
  repair: { interval: '300ms', pullDelay: '200ms', gapDelay: '100ms', sessionTimeout: '5s' },
  gossip: { heartbeat: '300ms' },
  connections: { dialBackoffMax: '1s' },
  log: { level: 'info', pretty: false },
}

export interface DaemonOptions {
  name?: string
  settings?: Settings
  /** Data directory; one of its own when absent. */
  data?: string
  socket?: string
  /** Written before the program, such as `ip netns exec NAME`. It must keep the process id that was started. */
  wrap?: string[]
  /** Whether it runs in the process of the test: see `EmbeddedTestDaemon`. */
  isEmbedded?: boolean
  /** Another build's hearsayd. */
  program?: string
  /** Where the daemon listens. */
  host?: string
  port?: number
  /** Where others reach it, if that is not where it listens. */
  reachedAt?: string
  /** How long its client waits for answers, if that differs from the usual time. */
  clientTimeoutMs?: number
}

export interface Exit {
  code: number | null
  signal: NodeJS.Signals | null
}

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export function merge(...all: Settings[]): Settings {
  const result: Settings = {}
  for (const settings of all) {
    for (const [name, value] of Object.entries(settings)) {
      const before = result[name]
      result[name] = isSection(value) && isSection(before) ? merge(before, value) : value
    }
  }
  return result
}

function isSection(value: Settings[string] | undefined): value is Settings {
  return typeof value === 'object' && !Array.isArray(value)
}

/** One daemon, with all its runs. */
export class TestDaemon {
  readonly name: string
  readonly dir: string
  readonly data: string
  readonly socket: string
  /** Where others reach it, without a peer id. The same over restarts. */
  readonly address: string
  readonly client: ControlClient
  /** Another build's hearsayd, for the next run. */
  program: string | undefined
  /** Of the latest run. */
  peerId = ''
  /** How runs ended that should not have ended. */
  readonly unexpectedExits: Exit[] = []
  readonly #options: DaemonOptions
  readonly #listen: string
  #settings: Settings
  #child: ChildProcess | undefined
  #exit: Promise<Exit> | undefined
  #told = false
  #log: string[] = []
  #logBytes = 0

  constructor(dir: string, port: number, options: DaemonOptions) {
    this.name = options.name ?? path.basename(dir)
    this.dir = dir
    this.program = options.program
    this.data = options.data ?? path.join(dir, 'data')
    this.socket = options.socket ?? path.join(dir, 's')
    this.#listen = `/ip4/${options.host ?? '127.0.0.1'}/tcp/${port}`
    this.address = options.reachedAt ?? this.#listen
    const timeoutMs = options.clientTimeoutMs
    this.client = new ControlClient({
      socketPath: this.socket,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    })
    this.#options = options
    this.#settings = merge(FAST, options.settings ?? {})
  }

  get pid(): number {
    const pid = this.#child?.pid
    if (pid === undefined) throw new Error(`${this.name} does not run`)
    return pid
  }

  get running(): boolean {
    return this.#child !== undefined
  }

  /** Standard output and error of all runs, the latest part. */
  get log(): string {
    return this.#log.join('')
  }

  /** The log's lines that contain `text`. */
  logged(text: string): string[] {
    return this.log.split('\n').filter((line) => line.includes(text))
  }

  /** Starts a run and waits until it answers on its socket. `settings` apply from this run on. */
  async start(settings: Settings = {}): Promise<this> {
    const socketTime = (): number | undefined =>
      statSync(this.socket, { throwIfNoEntry: false })?.ctimeMs
    const leftOver = socketTime()
    this.launch(settings)
    const exit = this.#exit
    let ended: Exit | undefined
    exit?.then((how) => (ended = how)).catch(() => undefined)
    const answering = async (): Promise<boolean> => {
      if (ended !== undefined) {
        throw new Error(`${this.name} ended before it was ready, ${exitText(ended)}:\n${this.log}`)
      }
      // A failed request costs far more than a look at the file.
      if (socketTime() === leftOver) return false
      this.peerId = (await this.client.id()).peerId
      return true
    }
    await until(`${this.name} to answer on its socket`, answering, { waitMs: START_MS })
    return this
  }

  /** Starts a run that must end by itself with code 1. Returns its output. */
  async refused(settings: Settings = {}): Promise<string> {
    const before = this.log.length
    this.launch(settings)
    this.#told = true
    const exit = await within(`${this.name} to end`, this.ended)
    assert.deepEqual(exit, { code: 1, signal: null }, this.log)
    return this.log.slice(before)
  }

  /** Adds to the settings of earlier runs. Returns the path of their file. */
  protected writeSettings(settings: Settings): string {
    this.#settings = merge(this.#settings, settings)
    const config = path.join(this.dir, 'config.yaml')
    const own = {
      data: this.data,
      socket: { path: this.socket },
      listen: [this.#listen],
      name: this.name,
    }
    writeFileSync(config, JSON.stringify(merge(own, this.#settings)))
    return config
  }

  /** Starts a run without waiting for anything. */
  launch(settings: Settings = {}): void {
    if (this.#child !== undefined) throw new Error(`${this.name} runs already`)
    const config = this.writeSettings(settings)
    const command = [
      ...(this.#options.wrap ?? []),
      process.execPath,
      this.program ?? path.join(PROJECT_ROOT, 'bin/hearsayd'),
      '--config',
      config,
    ]
    // A wrapper may trace, limit or fail the accesses to files, and the test counts on which there are.
    const cache = this.#options.wrap === undefined && compileCacheOf('hearsayd')
    const child = spawn(command[0]!, command.slice(1), {
      cwd: this.dir,
      env: { PATH: process.env['PATH'], HOME: this.dir, ...USER_STATE, ...cache },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    running.add(child)
    this.#child = child
    this.#told = false
    child.stdout.on('data', (chunk: Buffer) => this.appendToLog(chunk))
    child.stderr.on('data', (chunk: Buffer) => this.appendToLog(chunk))
    child.on('error', (error) => this.appendToLog(Buffer.from(String(error))))
    this.#exit = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        running.delete(child)
        this.#child = undefined
        if (!this.#told) this.unexpectedExits.push({ code, signal })
        resolve({ code, signal })
      })
    })
  }

  /** How the run ends, for any reason. */
  get ended(): Promise<Exit> {
    if (this.#exit === undefined) throw new Error(`${this.name} was never started`)
    return this.#exit
  }

  /** The run may end by itself from now on. */
  expectEnd(): Promise<Exit> {
    this.#told = true
    return this.ended
  }

  /** Clean stop. */
  stop(): Promise<Exit> {
    return this.#end('SIGTERM')
  }

  kill(): Promise<Exit> {
    return this.#end('SIGKILL')
  }

  /** Ends a run in the quickest way, when its test is over. */
  async discard(): Promise<void> {
    await this.kill()
  }

  async restart(settings: Settings = {}): Promise<this> {
    await this.stop()
    return this.start(settings)
  }

  signal(signal: NodeJS.Signals): void {
    process.kill(this.pid, signal)
  }

  pause(): void {
    this.signal('SIGSTOP')
  }

  resume(): void {
    this.signal('SIGCONT')
  }

  /** What its peers are told to dial. */
  get bootstrap(): string {
    return `${this.address}/p2p/${this.peerId}`
  }

  async digest(): Promise<DigestView> {
    return (await this.client.status()).digest
  }

  /** How this daemon sees another one; absent while they are not linked. */
  async peer(other: TestDaemon): Promise<PeerStatus | undefined> {
    return (await this.client.peers()).find(({ peer }) => peer === other.peerId)
  }

  async #end(signal: NodeJS.Signals): Promise<Exit> {
    const exit = this.ended
    if (this.#child === undefined) return exit
    this.#told = true
    this.#child.kill(signal)
    return exit
  }

  protected appendToLog(chunk: Buffer): void {
    this.#log.push(chunk.toString())
    this.#logBytes += chunk.length
    while (this.#logBytes > LOG_BYTES_MAX) this.#logBytes -= this.#log.shift()?.length ?? 0
  }

  /** Information for a failed test. */
  report(): string {
    const lines = this.log.trimEnd().split('\n')
    const ends = this.unexpectedExits.map((exit) => ` UNEXPECTED END: ${exitText(exit)}`)
    const state = this.#child === undefined ? 'not running' : `running as ${this.#child.pid}`
    return [
      `--- ${this.name} ${this.peerId}: ${state}${ends.join('')}; its log ends:`,
      ...lines.slice(-LOG_LINES_SHOWN),
    ].join('\n')
  }
}

function exitText({ code, signal }: Exit): string {
  return code === null ? `by ${signal}` : `with code ${code}`
}
