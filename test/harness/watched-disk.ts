/** A real directory for each test, in which the test sees every step on the disk, and can make a step fail. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'

const OF_PATHS = 'chmod copyFile mkdir readFile readdir rename rm stat symlink'.split(' ')
const OF_HANDLES = ['appendFile', 'chown', 'close', 'sync', 'writeFile']
const OF_LEVEL = ['_open', '_close', '_put', 'compactRange']
const REASONS = {
  EACCES: 'permission denied',
  EIO: 'i/o error',
  ENOENT: 'no such file or directory',
  ENOSPC: 'no space left on device',
}

type Around = (call: () => Promise<unknown>, args: unknown[], self: unknown) => Promise<unknown>

/**
 * Call it in a `describe`. A test fails if it leaves an open file, an open store or a temporary file. It also fails if a step
 * begins before the previous one has ended, because the order of the steps decides what a crash leaves.
 */
export function useWatchedDisk(): WatchedDisk {
  const disk = new WatchedDisk()
  beforeEach(() => disk.begin())
  afterEach(() => disk.end())
  return disk
}

export class WatchedDisk {
  #root = ''
  #steps: string[] = []
  #overlaps: string[] = []
  #traps: { step: RegExp; action: () => void }[] = []
  #running = new Set<{ step: string }>()
  #open = new Map<unknown, string>()
  #undo: (() => void)[] = []

  at(...names: string[]): string {
    return path.join(this.#root, 'files', ...names)
  }

  names(directory = ''): string[] {
    return fs.readdirSync(this.at(directory)).sort()
  }

  mode(name: string): string {
    return (fs.statSync(this.at(name)).mode & 0o777).toString(8)
  }

  /** The matching steps since the last call, such as `rename data/store` or `level open data/store`. */
  steps(pattern: RegExp): string[] {
    return this.#steps.splice(0).filter((step) => pattern.test(step))
  }

  /** Runs once, before the next matching step that no earlier action waits for. If the action throws, the step fails. */
  before(step: RegExp, action: () => void): void {
    this.#traps.push({ step, action })
  }

  fail(step: RegExp, code: keyof typeof REASONS): void {
    this.before(step, () => {
      throw Object.assign(new Error(`${code}: ${REASONS[code]}`), { code })
    })
  }

  begin(): void {
    this.#root = fs.realpathSync(fs.mkdtempSync(path.join(tmpdir(), 'hearsay-disk-')))
    this.#steps = []
    this.#overlaps = []
    this.#traps = []
    this.#running = new Set()
    this.#open = new Map()
    for (const name of ['files', 'tmp']) fs.mkdirSync(path.join(this.#root, name))
    const { TMPDIR } = process.env
    process.env['TMPDIR'] = path.join(this.#root, 'tmp')
    this.#undo = [
      () =>
        TMPDIR === undefined ? delete process.env['TMPDIR'] : (process.env['TMPDIR'] = TMPDIR),
      ...OF_PATHS.map((name) =>
        wrap(fs.promises, name, (call, [file]) => this.#step(name, String(file), call)),
      ),
      wrap(fs.promises, 'open', (call, [file]) => this.#openFile(String(file), call)),
      ...OF_LEVEL.map((name) =>
        wrap(ClassicLevel.prototype, name, (call, _args, level) =>
          this.#levelStep(name.replace('_', ''), level as ClassicLevel, call),
        ),
      ),
    ]
    syncBuiltinESMExports()
  }

  end(): void {
    const temporary = fs.readdirSync(tmpdir())
    for (const undo of this.#undo) undo()
    syncBuiltinESMExports()
    fs.rmSync(this.#root, { recursive: true })
    const open = [...this.#open.values()].filter((file) => file.startsWith(this.#root))
    const problems = [
      ...this.#overlaps,
      ...Array.from(this.#running, ({ step }) => `"${step}" has not ended`),
      ...open.map((file) => `${file} is still open`),
      ...temporary.map((name) => `the temporary file ${name} is left`),
      ...this.#traps.map(({ step }) => `no step matched ${step}`),
    ]
    assert.deepEqual(problems, [])
  }

  async #openFile(file: string, open: () => Promise<unknown>): Promise<object> {
    const handle = (await this.#step('open', file, open)) as object
    this.#open.set(handle, file)
    for (const name of OF_HANDLES) {
      wrap(handle, name, (call) => {
        if (name === 'close') this.#open.delete(handle)
        return this.#step(name, file, call)
      })
    }
    return handle
  }

  async #levelStep(name: string, level: ClassicLevel, call: () => Promise<unknown>): Promise<void> {
    await this.#step(`level ${name}`, level.location, call)
    if (name === 'open') this.#open.set(level, level.location)
    if (name === 'close') this.#open.delete(level)
  }

  async #step(name: string, file: string, call: () => Promise<unknown>): Promise<unknown> {
    if (!file.startsWith(this.#root)) return call()
    const step = `${name} ${path.relative(this.at(), file) || '.'}`
    for (const other of this.#running) {
      // LevelDB makes its directory as a part of opening it.
      if (name === 'mkdir' && other.step.startsWith('level open')) continue
      this.#overlaps.push(`"${step}" began during "${other.step}"`)
    }
    this.#steps.push(step)
    const trap = this.#traps.findIndex((one) => one.step.test(step))
    if (trap !== -1) this.#traps.splice(trap, 1)[0]?.action()
    const running = { step }
    this.#running.add(running)
    return call().finally(() => this.#running.delete(running))
  }
}

/** Returns a function that restores the method. */
function wrap(owner: object, name: string, around: Around): () => void {
  const method = Reflect.get(owner, name) as (...args: unknown[]) => Promise<unknown>
  Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
    return around(() => method.apply(this, args), args, this)
  })
  return () => Reflect.set(owner, name, method)
}
