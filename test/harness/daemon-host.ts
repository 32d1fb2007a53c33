/**
 * A process that embeds many whole daemons, with real links, stores and sockets. A hundred processes of `hearsayd` would
 * each load and compile the same code, which a small machine cannot afford.
 */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { pino } from 'pino'
import type * as Library from '../../src/index.ts'

const LOG_BYTES_MAX = 16 * 1024 * 1024

/** What differs from the defaults. A section is merged with its default. */
export type HostedSettings = {
  [Name in keyof Library.DaemonConfig]?: Partial<Library.DaemonConfig[Name]>
} & { name: string; data: string }

type Request = { start: HostedSettings } | { stop: string }
interface Answer {
  id: number
  peerId?: string
  error?: string
}

export interface HostOptions {
  /** Written before the program, such as `ip netns exec NAME`. It must keep the process id. */
  wrap?: readonly string[] | undefined
  /** The built checkout whose daemons it runs; by default this one. */
  root?: string | undefined
}

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export class DaemonHost {
  /** Warnings and errors of all runs as JSON lines, each with the field `daemon`. */
  log = ''
  readonly #options: HostOptions
  readonly #waiting = new Map<number, (answer: Omit<Answer, 'id'>) => void>()
  #child: ChildProcess | undefined
  #ids = 0

  constructor(options: HostOptions = {}) {
    this.#options = options
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Launches the process, if it does not run. Returns the peer id. */
  async start(settings: HostedSettings): Promise<string> {
    return (await this.#ask({ start: settings }))!
  }

  async stop(name: string): Promise<void> {
    await this.#ask({ stop: name })
  }

  /** All its daemons crash. */
  async kill(): Promise<void> {
    const child = this.#child
    if (child?.kill('SIGKILL') === true) await once(child, 'close')
  }

  async #ask(request: Request): Promise<string | undefined> {
    const id = ++this.#ids
    const answered = new Promise<Omit<Answer, 'id'>>((resolve) => this.#waiting.set(id, resolve))
    this.#child ??= this.#launch()
    this.#child.send({ id, ...request })
    const { peerId, error } = await answered
    this.#waiting.delete(id)
    if (error !== undefined) throw new Error(error)
    return peerId
  }

  #launch(): ChildProcess {
    const { wrap = [], root = path.join(import.meta.dirname, '../../..') } = this.#options
    const [program, ...words] = [...wrap, process.execPath, import.meta.filename, root]
    const child = spawn(program, words, {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      // The stores of all its daemons share these threads.
      env: { ...process.env, UV_THREADPOOL_SIZE: '16' },
    })
    running.add(child)
    for (const output of [child.stdout!, child.stderr!])
      output.on('data', (chunk: Buffer) => {
        if (this.log.length < LOG_BYTES_MAX) this.log += chunk.toString()
      })
    child.on('message', (answer: Answer) => this.#waiting.get(answer.id)?.(answer))
    child.once('close', () => {
      running.delete(child)
      this.#child = undefined
      const error = `a process with daemons has ended:\n${this.log.slice(-4_000)}`
      for (const answer of this.#waiting.values()) answer({ error })
    })
    return child
  }
}

function serve(root: string): void {
  const library = import(pathToFileURL(path.resolve(root, 'dist/src/index.js')).href)
  const log = pino({ level: 'warn', base: null })
  const daemons = new Map<string, Library.Daemon>()
  const perform = async (request: Request): Promise<Omit<Answer, 'id'>> => {
    if ('stop' in request) {
      await daemons.get(request.stop)!.stop()
      daemons.delete(request.stop)
      return {}
    }
    const { createDaemon, defaultConfig } = (await library) as typeof Library
    const { name, data } = request.start
    const config = defaultConfig(data)
    for (const [key, value] of Object.entries(request.start)) {
      const isSection = typeof value === 'object' && !Array.isArray(value)
      Reflect.set(config, key, isSection ? { ...Reflect.get(config, key), ...value } : value)
    }
    const daemon = await createDaemon(config, { log: log.child({ daemon: name }) })
    daemons.set(name, daemon)
    return { peerId: daemon.peerId }
  }
  process.on('disconnect', () => process.exit(1))
  process.on('message', ({ id, ...request }: Request & { id: number }) => {
    void perform(request)
      .catch((error: unknown) => ({ error: String(error) }))
      .then((answer) => process.send!({ id, ...answer }))
  })
}

if (process.argv[1] === import.meta.filename) serve(process.argv[2]!)
