/** A command on a terminal of its own, which `script` makes. */
import { spawn, spawnSync } from 'node:child_process'
import type { ChildProcessWithoutNullStreams } from 'node:child_process'

export const CTRL_C = '\x03'

export function canMakeTerminals(): boolean {
  return spawnSync('script', ['--version']).status === 0
}

export class Terminal {
  out = ''
  /** That of the command; 128 and the signal's number when a signal ended it. */
  code: number | undefined
  readonly #child: ChildProcessWithoutNullStreams

  constructor(shellCommand: string, env: Record<string, string>) {
    this.#child = spawn('script', ['-qec', shellCommand, '/dev/null'], {
      env: { ...process.env, TERM: 'xterm', SHELL: '/bin/sh', ...env },
    })
    this.#child.stdout.on('data', (chunk: Buffer) => (this.out += chunk.toString()))
    this.#child.once('close', (code) => (this.code = code ?? -1))
  }

  type(keys: string): void {
    this.#child.stdin.write(keys)
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}
