/**
 * A real journald with a journal of its own. Its /run, /var/log and boot id are files in a folder,
 * which each of its programs mounts for itself. Needs root and Linux.
 */
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import path from 'node:path'
import { until } from './waits.ts'

/** A journald of a namespace leaves the kernel's log and auditing alone. */
export const NAMESPACE = '--namespace=test'
// libfaketime leaves a semaphore in /dev/shm, named by its pid: a later process with that pid fails.
const MOUNTS = `mount --bind "$0/run" /run && mount --bind "$0/log" /var/log &&
  mount --bind "$0/boot" /proc/sys/kernel/random/boot_id && mount -t tmpfs shm /dev/shm &&
  exec "$@"`

export class Journal {
  readonly #dir: string
  #journald: ChildProcess | undefined
  #streams = new Map<string, Socket>()

  constructor(dir: string) {
    this.#dir = dir
    mkdirSync(path.join(dir, 'log/journal'), { recursive: true })
  }

  /** The program and the arguments that run `command` with this journal. */
  wrap(...command: string[]): [string, string[]] {
    return ['unshare', ['--mount', 'sh', '-c', MOUNTS, this.#dir, ...command]]
  }

  /** Begins a boot whose wall clock is off by `offset`, such as `-1d`. */
  async boot(offset = '+0d'): Promise<void> {
    const run = path.join(this.#dir, 'run')
    const settings = path.join(run, 'systemd/journald@test.conf.d')
    rmSync(run, { recursive: true, force: true })
    mkdirSync(settings, { recursive: true })
    mkdirSync(path.join(run, 'systemd/journal.test'))
    writeFileSync(path.join(settings, 'test.conf'), '[Journal]\nRateLimitBurst=0\n')
    writeFileSync(path.join(this.#dir, 'boot'), `${randomUUID()}\n`)
    const library = execFileSync(...this.wrap('faketime', 'now', 'printenv', 'LD_PRELOAD'))
      .toString()
      .trim()
    const clock = [`LD_PRELOAD=${library}`, `FAKETIME=${offset}`, 'DONT_FAKE_MONOTONIC=1']
    const command = ['env', ...clock, '/usr/lib/systemd/systemd-journald', 'test']
    this.#journald = spawn(...this.wrap(...command), { stdio: 'ignore' })
    await until('journald to listen', () => existsSync(this.#socket))
    // It would exit when it is idle and has no stream.
    await this.log('boot', ['booted'])
  }

  /** SIGKILL leaves the files as a power cut does: the next boot begins new ones. */
  async shutDown(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    for (const stream of this.#streams.values()) stream.destroy()
    this.#streams.clear()
    const journald = this.#journald
    this.#journald = undefined
    if (journald?.kill(signal) === true) await once(journald, 'exit')
  }

  /** Each line that is written to it becomes an entry. */
  async stream(identifier: string): Promise<Socket> {
    const known = this.#streams.get(identifier)
    if (known !== undefined) return known
    const stream = await until('a stream to journald', async () => {
      const socket = connect({ path: this.#socket, allowHalfOpen: true })
      return once(socket, 'connect').then(
        () => socket,
        () => false as const,
      )
    })
    await new Promise((resolve) => stream.write(`${identifier}\n\n6\n0\n0\n0\n0\n`, resolve))
    this.#streams.set(identifier, stream)
    return stream
  }

  /** Resolves when the journal has the last message, which must be new in this boot. */
  async log(identifier: string, messages: readonly string[]): Promise<void> {
    ;(await this.stream(identifier)).write(`${messages.join('\n')}\n`)
    const last = ['--output=cat', '--quiet', `MESSAGE=${messages.at(-1)}`, this.#bootMatch()]
    await until('the entries', () => this.journalctl(...last) !== '')
  }

  /** Drops every entry so far. */
  vacuum(): void {
    this.journalctl('--rotate')
    this.journalctl('--vacuum-size=1')
  }

  journalctl(...args: string[]): string {
    const options = { encoding: 'utf8', stdio: 'pipe', maxBuffer: Infinity } as const
    return execFileSync(...this.wrap('journalctl', NAMESPACE, ...args), options)
  }

  #bootMatch(): string {
    return `_BOOT_ID=${readFileSync(path.join(this.#dir, 'boot'), 'utf8').replaceAll(/[-\n]/g, '')}`
  }

  get #socket(): string {
    return path.join(this.#dir, 'run/systemd/journal.test/stdout')
  }
}
