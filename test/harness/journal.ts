/**
 * A real journald with a journal of its own. Its /run, /var/log and boot id exist only in a mount namespace, which each of
 * its programs enters. Needs root and Linux.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import path from 'node:path'
import { until } from './waits.ts'

/** A journald of a namespace never flushes. */
const NAMESPACE = '--namespace=test'
// libfaketime leaves a semaphore in /dev/shm, named by its pid: a later process with that pid fails.
const MOUNTS = `for dir in /run /var/log /dev/shm; do mount -t tmpfs -o size=200m tmpfs $dir || exit; done
  mount --bind "$0/boot" /proc/sys/kernel/random/boot_id || exit
  [ ! -e /dev/kmsg ] || mount --bind /dev/null /dev/kmsg || exit
  echo mounted; exec cat`
/** With these and without /dev/kmsg, journald leaves the kernel's log and auditing alone. */
const CONFINED = 'unshare --net setpriv --bounding-set -audit_control,-audit_read,-audit_write'
const SETTINGS =
  'ReadKMsg=no ForwardToSyslog=no ForwardToWall=no RateLimitBurst=0 SystemMaxUse=150M'
const PAGE_BYTES = 4096
/** Of a data object in a file of systemd's compact format. */
const DATA_HEADER_BYTES = 72

export interface JournalOptions {
  hasNamespace?: boolean
  /** Without /var/log/journal, until `persist`. */
  isVolatile?: boolean
  /** Of journald.conf. */
  settings?: string[]
  /** A directory with the `journalctl` and `systemd-journald` of another release. */
  programs?: string | undefined
}

export class Journal {
  readonly #dir: string
  readonly #options: JournalOptions
  /** Keeps the mount namespace until its input ends. */
  readonly #holder: ChildProcess
  #journald: ChildProcess | undefined
  #offset: string | undefined
  #streams = new Map<string, Socket>()

  private constructor(dir: string, options: JournalOptions, holder: ChildProcess) {
    this.#dir = dir
    this.#options = options
    this.#holder = holder
  }

  static async create(dir: string, options: JournalOptions = {}): Promise<Journal> {
    fs.mkdirSync(dir, { recursive: true })
    fs.writeFileSync(path.join(dir, 'boot'), '')
    const holder = spawn('unshare', ['--mount', 'sh', '-c', MOUNTS, dir], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    const [said] = await Promise.race([once(holder.stdout, 'data'), once(holder, 'close')])
    assert.equal(String(said), 'mounted\n')
    const journal = new Journal(dir, options, holder)
    if (options.isVolatile !== true) fs.mkdirSync(journal.#at('/var/log/journal'))
    await journal.boot()
    return journal
  }

  /** The options of journalctl that choose this journal. */
  get choice(): string[] {
    return this.#options.hasNamespace ? [NAMESPACE] : []
  }

  /** The program and the arguments that run `command` with this journal. */
  wrap(...command: string[]): [string, string[]] {
    const { programs } = this.#options
    const env = programs === undefined ? [] : ['env', `PATH=${programs}:${process.env['PATH']}`]
    return ['nsenter', [`--target=${this.#holder.pid}`, '--mount', ...env, ...command]]
  }

  /** Begins a boot whose wall clock is off by `offset`, such as `-1d`. */
  async boot(offset?: string): Promise<void> {
    const { hasNamespace, settings = [] } = this.#options
    for (const dir of ['/run/systemd', '/run/log'])
      fs.rmSync(this.#at(dir), { recursive: true, force: true })
    const folder = this.#at(`/run/systemd/journald${hasNamespace ? '@test' : ''}.conf.d`)
    for (const dir of [folder, path.dirname(this.#socket), this.#at('/run/log/journal')])
      fs.mkdirSync(dir, { recursive: true })
    const lines = ['[Journal]', ...SETTINGS.split(' '), ...settings, '']
    fs.writeFileSync(path.join(folder, 'test.conf'), lines.join('\n'))
    fs.writeFileSync(path.join(this.#dir, 'boot'), `${randomUUID()}\n`)
    this.#offset = offset
    await this.startJournald()
    if (!hasNamespace) this.journalctl('--flush')
  }

  /** In the same boot. */
  async startJournald(): Promise<void> {
    const { hasNamespace, programs = '/usr/lib/systemd' } = this.#options
    const library = (): string => this.#run('faketime', 'now', 'printenv', 'LD_PRELOAD').trim()
    const clock = this.#offset && [`LD_PRELOAD=${library()}`, `FAKETIME=${this.#offset}`]
    const command = [
      ...CONFINED.split(' '),
      ...(clock ? ['env', ...clock, 'DONT_FAKE_MONOTONIC=1'] : []),
      path.join(programs, 'systemd-journald'),
      ...(hasNamespace ? ['test'] : []),
    ]
    this.#journald = spawn(...this.wrap(...command), { stdio: 'ignore' })
    // It would exit when it is idle and has no stream.
    await this.log('boot', [`started ${randomUUID()}`])
  }

  /** SIGKILL leaves the files as a power cut does: the next boot begins new ones. */
  async shutDown(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    for (const stream of this.#streams.values()) stream.destroy()
    this.#streams.clear()
    const journald = this.#journald
    this.#journald = undefined
    if (journald?.kill(signal) === true) await once(journald, 'exit')
  }

  async close(): Promise<void> {
    await this.shutDown('SIGKILL')
    this.#holder.stdin!.end()
    await once(this.#holder, 'exit')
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
    await this.#untilLogged(messages.at(-1)!)
  }

  /** A user's entries go to a file of their own. */
  async logAsUser(uid: number, messages: readonly string[]): Promise<void> {
    const command = this.wrap('setpriv', `--reuid=${uid}`, 'systemd-cat', '--identifier=app')
    execFileSync(...command, { input: `${messages.join('\n')}\n` })
    await this.#untilLogged(messages.at(-1)!)
  }

  /** Root may name the unit that an entry is about, and `--unit` selects such entries too. */
  async logAbout(unit: string, message: string): Promise<void> {
    const input = `MESSAGE=${message}\nSYSLOG_IDENTIFIER=app\nOBJECT_SYSTEMD_UNIT=${unit}\n`
    execFileSync(...this.wrap('logger', '--journald'), { input })
    await this.#untilLogged(message)
  }

  /** Drops every entry so far. */
  vacuum(): void {
    this.journalctl('--rotate')
    this.journalctl('--vacuum-size=1')
  }

  /** Moves the journal from /run to /var. */
  persist(): void {
    fs.mkdirSync(this.#at('/var/log/journal'))
    this.journalctl('--flush')
  }

  /** journald cannot begin a file, and writes to /run. */
  fillDisk(): void {
    assert.throws(() => this.#run('dd', 'if=/dev/zero', 'of=/var/log/filler', 'bs=1M'))
    this.journalctl('--rotate')
  }

  /** journald flushes /run: some releases with their next entry, and others on request. */
  freeDisk(): void {
    fs.rmSync(this.#at('/var/log/filler'))
    this.journalctl('--relinquish-var')
    this.journalctl('--flush')
  }

  /** The files in /var that journald has closed, by paths that work outside of its namespace. */
  archivedFiles(): string[] {
    const root = this.#at('/var/log/journal')
    const all = fs.readdirSync(root, { recursive: true, encoding: 'utf8' })
    return all.filter((file) => /@.*\.journal~?$/.test(file)).map((file) => path.join(root, file))
  }

  /** Returns a function that brings them back. */
  hide(files: readonly string[]): () => void {
    for (const file of files) fs.renameSync(file, `${file}.hidden`)
    return () => {
      for (const file of files) fs.renameSync(`${file}.hidden`, file)
    }
  }

  /** A page that has not reached the disk reads as zeros. Returns a function that mends it. */
  tearPageOf(message: string): () => void {
    for (const file of this.archivedFiles()) {
      const whole = fs.readFileSync(file)
      const at = whole.indexOf(`MESSAGE=${message}`)
      if (at === -1) continue
      const start = at - (at % PAGE_BYTES)
      const write = (page: Buffer): void => {
        const fd = fs.openSync(file, 'r+')
        fs.writeSync(fd, page, 0, PAGE_BYTES, start)
        fs.closeSync(fd)
      }
      write(Buffer.alloc(PAGE_BYTES))
      return () => write(whole.subarray(start))
    }
    return () => undefined
  }

  /** Zeroes the pointers to a field in the hash table of its file, as a torn page of that table does. */
  dropFromIndex(field: string): void {
    for (const file of this.archivedFiles()) {
      const whole = fs.readFileSync(file)
      if (!whole.includes(field)) continue
      const pointer = Buffer.alloc(8)
      pointer.writeBigUInt64LE(BigInt(whole.indexOf(field) - DATA_HEADER_BYTES))
      for (let at = 0; (at = whole.indexOf(pointer, at)) !== -1;) whole.fill(0, at, at + 8)
      fs.writeFileSync(file, whole)
    }
  }

  /** What a plain journalctl shows. */
  entries(...args: string[]): Record<string, string>[] {
    const lines = this.journalctl('--output=json', '--quiet', ...args).split('\n')
    return lines.slice(0, -1).map((line) => JSON.parse(line) as Record<string, string>)
  }

  journalctl(...args: string[]): string {
    return this.#run('journalctl', ...this.choice, ...args)
  }

  #run(...command: string[]): string {
    const options = { encoding: 'utf8', stdio: 'pipe', maxBuffer: Infinity } as const
    return execFileSync(...this.wrap(...command), options)
  }

  async #untilLogged(message: string): Promise<void> {
    const boot = fs.readFileSync(path.join(this.#dir, 'boot'), 'utf8').replaceAll(/[-\n]/g, '')
    const match = [`MESSAGE=${message}`, `_BOOT_ID=${boot}`]
    await until('the entries', () => this.entries(...match).length > 0)
  }

  #at(file: string): string {
    return `/proc/${this.#holder.pid}/root${file}`
  }

  get #socket(): string {
    return this.#at(`/run/systemd/journal${this.#options.hasNamespace ? '.test' : ''}/stdout`)
  }
}
