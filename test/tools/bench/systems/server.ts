/** A server of another system, as a child process. It ends when this process ends, or earlier. */
import { spawn, spawnSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { mkdirSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

const LOG_BYTES_MAX = 16 * 1024
const STOP_AGAIN_MS = 500

export class Server {
  readonly data: string
  readonly #program: string
  readonly #command: string[]
  #child: ChildProcess | undefined
  #log = ''

  /** `flagsOf` gets the data directory. `wrap` is a command prefix that keeps the process id. */
  constructor(
    program: string,
    flagsOf: (data: string) => Record<string, string>,
    wrap: readonly string[] = [],
  ) {
    this.data = path.join(mkdtempSync(path.join(tmpdir(), 'rival-')), 'data')
    mkdirSync(this.data, { mode: 0o700 })
    this.#program = program
    this.#command = [...wrap, program, ...Object.entries(flagsOf(this.data)).flat()]
    this.launch()
  }

  get pid(): number {
    const pid = this.#child?.pid
    if (pid === undefined) throw new Error(`${this.#program} does not run:\n${this.#log}`)
    return pid
  }

  /** The latest part of its output. */
  get log(): string {
    return this.#log
  }

  launch(): void {
    const stdio = ['ignore', 'pipe', 'pipe'] as const
    const [program, ...args] = this.#command
    const child = spawn(program!, args, { stdio: [...stdio], cwd: this.data })
    running.add(child)
    this.#child = child
    const take = (chunk: Buffer): void => {
      this.#log = (this.#log + chunk.toString()).slice(-LOG_BYTES_MAX)
    }
    child.stdout.on('data', take)
    child.stderr.on('data', take)
    child.on('error', (error) => (this.#log += String(error)))
    child.once('close', () => {
      running.delete(child)
      if (this.#child === child) this.#child = undefined
    })
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    const closed = new Promise((resolve) => child.once('close', resolve))
    child.kill(signal)
    // redis ignores the signal while it writes its first log.
    const again = setInterval(() => child.kill(signal), STOP_AGAIN_MS)
    await closed
    clearInterval(again)
  }
}

/** The version of a program, or undefined if it is not installed. */
export function versionOf(program: string, pattern: RegExp): string | undefined {
  const { status, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' })
  return status === 0 ? (pattern.exec(stdout)?.[1] ?? 'unknown') : undefined
}
