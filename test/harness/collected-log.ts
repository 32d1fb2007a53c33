/** The log of a daemon, as its operator reads it. */
import assert from 'node:assert/strict'
import { pino } from 'pino'

type Level = 'debug' | 'info' | 'warn' | 'error' | 'fatal'
type Line = Record<string, unknown> & { level: Level; msg: string }

export class CollectedLog {
  readonly #lines: Line[] = []
  readonly logger = pino(
    { level: 'debug', formatters: { level: (level) => ({ level }) } },
    { write: (line: string) => void this.#lines.push(JSON.parse(line) as Line) },
  )

  has(message: RegExp): boolean {
    return this.#lines.some(({ msg }) => message.test(msg))
  }

  /** Takes the first line with this level and message out of the log. */
  take(level: Level, message: RegExp): Line {
    const at = this.#lines.findIndex((line) => line.level === level && message.test(line.msg))
    assert.notEqual(at, -1, `no line of the level ${level} says ${message}:\n${this.text()}`)
    return this.#lines.splice(at, 1)[0]!
  }

  text(): string {
    return this.#lines.map((line) => `${JSON.stringify(line)}\n`).join('')
  }
}
