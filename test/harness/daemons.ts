/**
 * Fleets of real daemons as processes, for tests and for anybody who wants to watch some.
 *
 * `ProcessCluster.close` ends every process that was started here. If it is never called, they end with this process.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { formatNetworkKey, newNetworkKey } from '../../src/config/key-file.ts'
import type { NetworkKey } from '../../src/config/key-file.ts'
import { compileCacheOf } from './compile-cache.ts'
import { digestText } from './daemon-maps.ts'
import { EmbeddedTestDaemon } from './embedded-test-daemon.ts'
import { freePort } from './free-port.ts'
import { merge, TestDaemon } from './test-daemon.ts'
import type { DaemonOptions, Settings } from './test-daemon.ts'
import { until } from './waits.ts'

export { contents, converged, differences, digestText } from './daemon-maps.ts'
export { freePort } from './free-port.ts'
export { PROJECT_ROOT, TestDaemon } from './test-daemon.ts'
export type { DaemonOptions, Settings } from './test-daemon.ts'
export { until, WAIT_MS, within } from './waits.ts'

export class ProcessCluster {
  /** Short: a socket's path has about 100 bytes. */
  readonly dir = mkdtempSync(path.join(tmpdir(), 'hs-'))
  readonly daemons: TestDaemon[] = []
  readonly #cleanups: (() => Promise<void> | void)[] = []

  /** A daemon that is not started yet. */
  async create(options: DaemonOptions = {}): Promise<TestDaemon> {
    const name = options.name ?? String.fromCharCode(97 + this.daemons.length)
    const dir = path.join(this.dir, `${this.daemons.length}${name}`)
    mkdirSync(dir)
    const Kind = options.isEmbedded === true ? EmbeddedTestDaemon : TestDaemon
    const daemon = new Kind(dir, options.port ?? (await freePort()), { ...options, name })
    this.daemons.push(daemon)
    return daemon
  }

  async start(options: DaemonOptions = {}): Promise<TestDaemon> {
    return (await this.create(options)).start()
  }

  /** `count` daemons, each with all those before it as bootstrap peers, linked in full. */
  async startMany(
    count: number,
    settings: Settings = {},
    optionsOf: (index: number) => DaemonOptions = () => ({}),
  ): Promise<TestDaemon[]> {
    const daemons: TestDaemon[] = []
    for (let i = 0; i < count; i++) {
      const bootstrap = daemons.map(({ address }) => address)
      const options = optionsOf(i)
      const own = merge(settings, { bootstrap }, options.settings ?? {})
      daemons.push(await this.create({ ...options, settings: own }))
    }
    await Promise.all(daemons.map((one) => one.start()))
    await linked(daemons)
    await synced(daemons)
    return daemons
  }

  /** `start` for a test that needs no process. */
  embed(options: DaemonOptions = {}): Promise<TestDaemon> {
    return this.start({ ...options, isEmbedded: true })
  }

  /** `startMany` for a test that needs no process. */
  embedMany(count: number, settings: Settings = {}): Promise<TestDaemon[]> {
    return this.startMany(count, settings, () => ({ isEmbedded: true }))
  }

  /** A key file and its contents. */
  networkKey(name = 'fleet.key', key = newNetworkKey()): { file: string; key: NetworkKey } {
    const file = path.join(this.dir, name)
    writeFileSync(file, formatNetworkKey(key), { mode: 0o600 })
    return { file, key }
  }

  /** Runs at the end in any case, after the daemons have ended; the last one first. */
  onClose(cleanup: () => Promise<void> | void): void {
    this.#cleanups.push(cleanup)
  }

  /** Digests and logs of all, for a failed test. */
  async report(): Promise<string> {
    const statuses = await Promise.all(
      this.daemons.map(async (one) =>
        one.running ? one.client.status().catch(String) : 'not running',
      ),
    )
    const digests = statuses.map((status, i) => {
      return `${this.daemons[i]!.name}: ${typeof status === 'string' ? status : digestText(status)}`
    })
    return ['digests:', ...digests, ...this.daemons.map((one) => one.report())].join('\n')
  }

  /** Ends every daemon and removes everything. Throws if one has ended by itself, or has logged a secret, or an error without its cause. */
  async close(): Promise<void> {
    await Promise.all(this.daemons.filter((one) => one.running).map((one) => one.discard()))
    for (const cleanup of this.#cleanups.splice(0).reverse()) await cleanup()
    const secrets = secretsIn(this.dir)
    rmSync(this.dir, { recursive: true, force: true })
    const telling = this.daemons.find(({ log }) => secrets.some((secret) => log.includes(secret)))
    if (telling !== undefined) throw new Error(`a secret is in the log of ${telling.name}`)
    const [unexplained] = this.daemons.flatMap(({ log }) => errorsWithoutCause(log))
    if (unexplained !== undefined) throw new Error(`an error without its cause: ${unexplained}`)
    const crashed = this.daemons.filter((one) => one.unexpectedExits.length > 0)
    if (crashed.length === 0) return
    throw new Error(`a daemon ended by itself\n${crashed.map((one) => one.report()).join('\n')}`)
  }
}

/** Lines of the level error or fatal that have neither what was thrown nor a code. */
function errorsWithoutCause(log: string): string[] {
  const errors = log.split('\n').filter((line) => /^\{"level":[56]0,.*\}$/.test(line))
  return errors.filter((line) => !('err' in JSON.parse(line)) && !('code' in JSON.parse(line)))
}

/** The secrets of all key files, as text and as JSON shows bytes, and all passwords. */
function secretsIn(dir: string): string[] {
  const files = readdirSync(dir, { recursive: true, encoding: 'utf8' })
  const read = (file: string): string => readFileSync(path.join(dir, file), 'latin1')
  const passwords = files.filter((file) => path.basename(file) === 'password').map(read)
  const secrets = files
    .filter((file) => file.endsWith('.key'))
    .flatMap((file) => read(file).match(/^ +- [0-9a-f]{64}$/gm) ?? [])
    .map((line) => line.replace(/^ +- /, ''))
    .flatMap((secret) => [secret, Buffer.from(secret, 'hex').join(',')])
  return [...secrets, ...passwords.map((password) => password.trimEnd())]
}

/** A fleet for each test of the current suite. A failed test shows the logs of its daemons. */
export function useFleet(): () => ProcessCluster {
  let fleet: ProcessCluster
  beforeEach(() => {
    fleet = new ProcessCluster()
  })
  afterEach(async function () {
    if (this.currentTest?.state === 'failed') process.stderr.write(`${await fleet.report()}\n`)
    await fleet.close()
  })
  return () => fleet
}

/** Skips a test if the machine does not allow it, and adds the reason to its title. */
export function skipBecause(context: Mocha.Context, reason: string): never {
  context.runnable().title += ` (skipped: ${reason})`
  return context.skip()
}

/** Waits until every pair is linked, with gossip streams open both ways. */
export async function linked(daemons: readonly TestDaemon[]): Promise<void> {
  for (const one of daemons) {
    for (const other of daemons) {
      if (one === other) continue
      await until(`${one.name} to be linked with ${other.name}`, async () => {
        const peer = await one.peer(other)
        return peer?.gossip === true
      })
    }
  }
}

/** Until its first sync has ended, a daemon refuses Redis clients, exports and deletes. */
export async function synced(daemons: readonly TestDaemon[]): Promise<void> {
  for (const one of daemons)
    await until(`${one.name} to sync`, async () => (await one.client.ready()).ready)
}

/** The `wrap` of a daemon whose wall clock is ahead by the milliseconds in `file`: see `moved-clock.ts`. */
export function clockMovedBy(file: string): string[] {
  const preload = path.join(import.meta.dirname, 'moved-clock.js')
  const cache = `NODE_COMPILE_CACHE=${compileCacheOf('hearsayd').NODE_COMPILE_CACHE}`
  return ['env', cache, `CLOCK_OFFSET_FILE=${file}`, `NODE_OPTIONS=--import=${preload}`]
}

export const bytes = (text: string): Uint8Array => Buffer.from(text)
