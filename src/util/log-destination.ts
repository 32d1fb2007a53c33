/**
 * Where the log goes. Each line is written at once, so that an exit cannot lose it. But a log never ends a daemon, and never makes it
 * wait: while the disk is full or the reader of a pipe stands still, lines are held back, and beyond a limit they are dropped.
 *
 * The destination of pino throws on a full disk, and sleeps until a pipe has room.
 */
import fs from 'node:fs'

const HELD_BYTES_MAX = 256 * 1024
const RETRY_MS = 250

export class LogDestination {
  /** Called when the log works again, with the number of lines that were dropped. */
  onDropped: (lines: number) => void = () => undefined
  readonly #fd: number
  /** The first one may be the rest of a line. */
  readonly #held: Buffer[] = []
  #heldBytes = 0
  #dropped = 0
  #willRetry = false

  constructor(stream: 'stdout' | 'stderr') {
    // Node makes a pipe non-blocking when its stream is first used.
    void process[stream]
    this.#fd = stream === 'stdout' ? 1 : 2
  }

  write(line: string): void {
    this.flush()
    if (this.#heldBytes >= HELD_BYTES_MAX) return void this.#dropped++
    const bytes = Buffer.from(line)
    this.#held.push(bytes)
    this.#heldBytes += bytes.length
    this.flush()
  }

  /** Writes what it can without waiting. */
  flush(): void {
    try {
      for (let next = this.#held[0]; next !== undefined; next = this.#held[0]) {
        const written = fs.writeSync(this.#fd, next)
        this.#heldBytes -= written
        if (written < next.length) this.#held[0] = next.subarray(written)
        else this.#held.shift()
      }
    } catch (error) {
      // A pipe without a reader gets none again.
      if ((error as NodeJS.ErrnoException).code !== 'EPIPE') this.#retryLater()
      return
    }
    const dropped = this.#dropped
    this.#dropped = 0
    if (dropped > 0) this.onDropped(dropped)
  }

  #retryLater(): void {
    if (this.#willRetry) return
    this.#willRetry = true
    setTimeout(() => {
      this.#willRetry = false
      this.flush()
    }, RETRY_MS).unref()
  }
}
