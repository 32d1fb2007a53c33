/** Streams, signals and the exit of a program that runs in the process of the test. */
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import { replacements } from './replacements.ts'

class Output extends EventEmitter {
  text = ''
  fd = 1
  isTTY = false
  columns = 80
  rows = 24
  colours = false
  /** The reader takes one write at a time. */
  isSlow = false
  #isFull = false

  hasColors(): boolean {
    return this.colours
  }

  write(text: string | Uint8Array): boolean {
    if (!this.isSlow) {
      this.text += String(text)
      return true
    }
    if (this.#isFull) this.text += '[written without waiting for the reader]'
    this.#isFull = true
    setImmediate(() => {
      this.text += String(text)
      this.#isFull = false
      this.emit('drain')
    })
    return false
  }
}

class Keyboard extends EventEmitter {
  isTTY = false
  isRaw = false

  setRawMode(isRaw: boolean): void {
    this.isRaw = isRaw
  }

  type(keys: string): void {
    this.emit('data', Buffer.from(keys))
  }
}

/** `emit` sends a signal or another event of a process. */
export class PretendedProcess extends EventEmitter {
  readonly stdin = new Keyboard()
  readonly stdout = new Output()
  readonly stderr = new Output()
  /** The code of the first call of `process.exit`. Here that call returns. */
  exitCode: number | undefined
  readonly signalsSent: string[] = []
  /** The code of the error with which writes to the descriptor of standard output fail. */
  writeError: string | undefined

  constructor(on: 'terminal' | 'pipes') {
    super()
    for (const stream of [this.stdin, this.stdout, this.stderr]) stream.isTTY = on === 'terminal'
  }

  /** This is no hook, because mocha prints the result of a test before `afterEach`. */
  async during<T>(task: (own: this) => T | Promise<T>): Promise<T> {
    const { replace, restore } = replacements()
    const { writeSync } = fs
    for (const name of ['stdin', 'stdout', 'stderr'] as const) replace(process, name, this[name])
    replace(process, 'on', this.on.bind(this))
    replace(process, 'kill', (_pid: number, signal: string) => this.signalsSent.push(signal))
    replace(process, 'exit', (code: number) => {
      this.exitCode ??= code
      this.emit('exit')
    })
    replace(fs, 'writeSync', (...args: Parameters<typeof writeSync>) => {
      const [fd, text] = args
      if (fd !== this.stdout.fd) return writeSync(...args)
      const code = this.writeError
      if (code !== undefined) throw Object.assign(new Error(code), { code })
      this.stdout.text += text
      return Buffer.byteLength(text)
    })
    try {
      return await task(this)
    } finally {
      process.exitCode = undefined
      restore()
    }
  }
}
