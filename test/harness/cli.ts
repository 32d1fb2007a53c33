/** Runs the two programs like a user: the files in bin/, as processes, in an environment without settings. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { compileCacheOf } from './compile-cache.ts'
import { USER_STATE } from './user-secret.ts'

export type Program = 'hearsay' | 'hearsayd'

export interface Ran {
  code: number | null
  bytes: Buffer
  out: string
  err: string
}

/** A key as commands print it with `--json`. */
export interface EntryJson {
  key?: string
  keyBase64?: string
  token?: string
  siblings: {
    value?: string
    valueBase64?: string
    expiresAt?: number
    dot: object
    writer: string
  }[]
  completeness: { state: string }
}

export interface RunOptions {
  input?: string | Uint8Array
  env?: Record<string, string>
  cwd?: string
}

const bin = path.resolve('bin')

/** A directory of a test, short enough for the path of a socket. */
export class Home {
  #dir: string | undefined
  #running: ChildProcessWithoutNullStreams[] = []

  /** It is made at its first use, so a suite that does not run leaves nothing behind. */
  get dir(): string {
    return (this.#dir ??= mkdtempSync(path.join(tmpdir(), 'hs-')))
  }

  path(name: string): string {
    return path.join(this.dir, name)
  }

  /** Without settings of the machine that runs the tests. By default data and socket are in this directory. */
  protected get env(): NodeJS.ProcessEnv {
    return {
      PATH: process.env['PATH'],
      HOME: this.dir,
      ...USER_STATE,
      HEARSAY_DATA: this.path('d'),
    }
  }

  spawn(
    program: Program,
    args: string[],
    options: RunOptions = {},
  ): ChildProcessWithoutNullStreams {
    const child = spawn(process.execPath, [path.join(bin, program), ...args], {
      env: { ...compileCacheOf(program), ...this.env, ...options.env },
      cwd: options.cwd ?? this.dir,
    })
    this.#running.push(child)
    child.once('close', () => (this.#running = this.#running.filter((other) => other !== child)))
    return child
  }

  async run(program: Program, args: string[], options: RunOptions = {}): Promise<Ran> {
    const child = this.spawn(program, args, options)
    // A program that has read enough stops reading.
    child.stdin.on('error', () => undefined)
    child.stdin.end(options.input)
    return finished(child)
  }

  hearsay(...args: string[]): Promise<Ran> {
    return this.run('hearsay', args)
  }

  /** The output of a command that must succeed. */
  async ok(...args: string[]): Promise<string> {
    const ran = await this.hearsay(...args)
    assert.equal(ran.code, 0, `hearsay ${args.join(' ')}: ${ran.err}`)
    return ran.out
  }

  async close(): Promise<void> {
    await Promise.all(
      this.#running.map(async (child) => {
        const closed = once(child, 'close')
        child.kill('SIGKILL')
        await closed
      }),
    )
    rmSync(this.dir, { recursive: true, force: true })
  }
}

export async function finished(child: ChildProcessWithoutNullStreams): Promise<Ran> {
  const out: Buffer[] = []
  const err: Buffer[] = []
  child.stdout.on('data', (chunk: Buffer) => out.push(chunk))
  child.stderr.on('data', (chunk: Buffer) => err.push(chunk))
  const [code] = (await once(child, 'close')) as [number | null]
  const bytes = Buffer.concat(out)
  return { code, bytes, out: bytes.toString(), err: Buffer.concat(err).toString() }
}

/** The fields of the log line with which a daemon says that it is ready. */
export interface Ready {
  peerId: string
  addresses: string[]
  data: string
  socket: string
}

export class RunningDaemon {
  readonly child: ChildProcessWithoutNullStreams
  readonly ready: Ready

  constructor(child: ChildProcessWithoutNullStreams, ready: Ready) {
    this.child = child
    this.ready = ready
  }

  static async start(home: Home, args: string[] = [], env: Record<string, string> = {}) {
    const child = home.spawn('hearsayd', args, { env })
    return new RunningDaemon(child, await untilReady(child))
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    const closed = once(this.child, 'close') as Promise<[number | null]>
    this.child.kill(signal)
    return (await closed)[0]
  }
}

/** One home with a running daemon for all tests of a suite. */
export function homeWithDaemon(
  suite: Mocha.Suite,
  home = new Home(),
): { home: Home; daemon: () => RunningDaemon } {
  // Each test starts several processes, which takes time on a busy machine.
  suite.timeout(120_000)
  let daemon: RunningDaemon
  suite.beforeAll(async () => {
    daemon = await RunningDaemon.start(home)
  })
  suite.afterAll(() => home.close())
  return { home, daemon: () => daemon }
}

function untilReady(child: ChildProcessWithoutNullStreams): Promise<Ready> {
  let log = ''
  return new Promise((resolve, reject) => {
    const look = (chunk: Buffer): void => {
      log += chunk.toString()
      const line = log.split('\n').find((text) => text.includes('"hearsayd is ready"'))
      if (line?.endsWith('}')) resolve(JSON.parse(line) as Ready)
    }
    child.stdout.on('data', look)
    child.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()))
    child.once('close', () => reject(new Error(`hearsayd ended before it was ready:\n${log}`)))
  })
}

export function parseLines<T>(text: string): T[] {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as T)
}

/** The names that `hearsay --help` lists. */
export async function commandNames(home: Home): Promise<string[]> {
  const { out } = await home.hearsay('--help')
  const list = out.slice(out.indexOf('Commands:'), out.indexOf('Keys and values'))
  return [...list.matchAll(/^ {2}([a-z-]+)/gm)].map(([, name]) => name ?? '')
}
