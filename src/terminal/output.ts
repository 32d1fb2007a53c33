/**
 * Standard output and standard error of `hearsay`. Results go to standard output, and messages about them to standard
 * error, so that a pipe carries only results.
 */
import { once } from 'node:events'
import type { WriteStream } from 'node:tty'
import { styleText } from 'node:util'

import { formatClockWarning } from '../control/format/clock-warning.ts'
import type { Completeness } from '../api/daemon.ts'

/** Writes to standard output. It waits while the reader is behind, so that output does not pile up in memory. */
export async function print(text: string | Uint8Array): Promise<void> {
  if (!process.stdout.write(text)) await once(process.stdout, 'drain')
}

export async function printLine(text: string): Promise<void> {
  await print(`${text}\n`)
}

/** Joins many short lines into few writes. Call `flush` last, or lines are lost. */
export class LineWriter {
  static readonly #GATHERED_CHARACTERS_MAX = 64 * 1024
  #gathered = ''

  async write(line: string): Promise<void> {
    this.#gathered += `${line}\n`
    if (this.#gathered.length >= LineWriter.#GATHERED_CHARACTERS_MAX) await this.flush()
  }

  async flush(): Promise<void> {
    const text = this.#gathered
    this.#gathered = ''
    if (text !== '') await print(text)
  }
}

/** Prints JSON on one line for programs, and indented for a terminal. */
export async function printJson(value: unknown): Promise<void> {
  await printLine(JSON.stringify(value, undefined, process.stdout.isTTY ? 2 : undefined))
}

/** Writes a message for people to standard error. */
export function printToStderr(text: string): void {
  process.stderr.write(`hearsay: ${text}\n`)
}

/** Writes a message only on a terminal: programs do not see it, nor does anybody who redirects the output. */
export function printIfTerminal(text: string): void {
  if (process.stdout.isTTY && process.stderr.isTTY) printToStderr(text)
}

/** `head` and `less` close the pipe when they have enough. That ends the program and is not an error. */
export function exitOnBrokenPipe(): void {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EPIPE') throw error
      process.exit(stream === process.stdout ? 0 : undefined)
    })
  }
}

export type Style = (format: Parameters<typeof styleText>[0], text: string) => string

/** Colours for a terminal that has them; NO_COLOR and TERM=dumb are respected. */
export function styleFor(stream: NodeJS.WriteStream): Style {
  const terminal = stream as Partial<WriteStream>
  const colours = terminal.isTTY === true && terminal.hasColors?.() === true
  return (format, text) => (colours ? styleText(format, text) : text)
}

/** Warns if the replica is not fully synced: a missing key may still exist. */
export function warnIfNotFullySynced(completeness: Completeness): void {
  if (completeness.state === 'syncing') {
    printToStderr('this daemon is still syncing: missing keys may arrive soon')
  } else if (completeness.state === 'complete-as-of') {
    printToStderr(
      `complete as of ${new Date(completeness.asOf).toISOString()}: later writes from other machines may be missing`,
    )
  }
}

/** Warns that the clock may be wrong, if a write has a `clockDoubt`. */
export function warnIfClockSuspect(reason: string | undefined): void {
  if (reason !== undefined) printToStderr(`warning: ${formatClockWarning(reason)}`)
}
