/**
 * The terminal as a full screen. It uses the alternate screen, and shows the user's own screen again at the end, however
 * the program ends: by a key, a signal, an error, or the job control of the terminal.
 */
import { writeSync } from 'node:fs'
import type { ReadStream } from 'node:tty'

const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l'
const HOME = '\x1b[H'
const CLEAR_LINE = '\x1b[K'
const CLEAR_BELOW = '\x1b[J'

const CTRL_C = '\x03'
const CTRL_Z = '\x1a'

/** Exit codes after a signal, as shells show them. */
const SIGNALS = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129, SIGQUIT: 131 } as const

export interface ScreenEvents {
  /** Draw again: the size has changed, or the screen was switched back. */
  redraw(): void
  quit(): void
  key(key: string): void
}

export class Screen {
  readonly #events: ScreenEvents
  readonly #input: ReadStream | undefined
  #shown = false

  constructor(events: ScreenEvents) {
    this.#events = events
    this.#input = process.stdin.isTTY ? process.stdin : undefined
    process.on('exit', () => this.hide())
    for (const [signal, code] of Object.entries(SIGNALS))
      process.on(signal, () => process.exit(code))
    process.on('SIGCONT', () => {
      this.show()
      events.redraw()
    })
    process.stdout.on('resize', () => events.redraw())
    this.#input?.on('data', (bytes: Buffer) => this.#onKeypress(bytes.toString()))
  }

  get size(): { columns: number; rows: number } {
    // A terminal that does not know its size reports 0.
    return { columns: process.stdout.columns || 80, rows: process.stdout.rows || 24 }
  }

  show(): void {
    this.#shown = true
    // Even if it is shown already: another program may have changed the terminal while this one was stopped.
    this.#input?.setRawMode(true)
    write(ENTER)
  }

  /** Synchronous, so that it also works while the process ends. */
  hide(): void {
    if (!this.#shown) return
    this.#shown = false
    write(LEAVE)
    this.#input?.setRawMode(false)
  }

  draw(lines: readonly string[]): void {
    if (!this.#shown) return
    write(HOME + lines.map((line) => line + CLEAR_LINE).join('\r\n') + CLEAR_BELOW)
  }

  #onKeypress(keys: string): void {
    for (const key of keys) {
      if (key === CTRL_C || key === 'q') this.#events.quit()
      else if (key === CTRL_Z) {
        this.hide()
        process.kill(process.pid, 'SIGSTOP')
      } else this.#events.key(key)
    }
  }
}

/** A closed terminal is no error here: the signal that follows ends the program. */
function write(text: string): void {
  try {
    writeSync(process.stdout.fd, text)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'EAGAIN' && code !== 'EIO' && code !== 'EPIPE' && code !== 'EBADF') throw error
  }
}
