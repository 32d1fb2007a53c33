/** Stands for the shell through which a daemon runs `systemd-notify`. `notify-socket.ts` listens to the real one. */
import childProcess from 'node:child_process'
import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'
import type { Replace } from './replacements.ts'

export class NotifyShell extends EventEmitter {
  readonly stdin = new PassThrough()
  readonly stdout = new PassThrough()
  /** That of `systemd-notify`; undefined if it hangs. */
  exitCode: number | undefined = 0
  readonly #heard: string[] = []

  constructor(replace: Replace) {
    super()
    replace(childProcess, 'spawn', () => this)
    this.stdin.on('data', (message: Buffer) => {
      this.#heard.push(message.toString().trimEnd().replaceAll('\n', ' | '))
      if (this.exitCode !== undefined) setImmediate(() => this.stdout.write(`${this.exitCode}\n`))
    })
  }

  /** The messages since the last call, as `status | state`. */
  take(): string[] {
    return this.#heard.splice(0)
  }
}
