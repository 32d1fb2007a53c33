/** A prompt beside a daemon, for one suite: a test types a command, and compares all that it shows. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { clear } from './each-map.ts'
import type { ServedMap } from './each-map.ts'
import { NOW } from './status-fixture.ts'
import { useReplacements } from './replacements.ts'
import type { ReplaceTyped } from './replacements.ts'
import { printed, typingAt } from './typing.ts'
import type { Shown, Streams } from './typing.ts'

type Line = string | readonly string[]

export const lines = (...all: string[]): string => all.map((line) => `${line}\n`).join('')

/** Messages on standard error. */
export const said = (...all: string[]): string => lines(...all.map((text) => `hearsay: ${text}`))

export const SYNCING = 'this daemon is still syncing: missing keys may arrive soon'

/** Call it in `describe`. Without `socket`, nothing listens at its socket. */
export function prompt(socket?: () => string) {
  let directory: string
  before(() => {
    directory = mkdtempSync(path.join(tmpdir(), 'hs-'))
  })
  after(() => rmSync(directory, { recursive: true }))
  const file = (name: string): string => path.join(directory, name)
  const type = (line: Line, streams: Streams = {}): Promise<Shown> =>
    typingAt(socket?.() ?? file('socket'), { slowReader: true, ...streams })(line)
  const shows = async (line: Line, expected: Partial<Shown> = {}, streams?: Streams) =>
    assert.deepEqual(
      { line, ...(await type(line, streams)) },
      { line, code: 0, out: '', err: '', ...expected },
    )
  const replace: ReplaceTyped = useReplacements()
  return {
    file,
    type,
    /** Unless `expected` says otherwise, the command must succeed and show nothing. */
    shows,
    showsPeople: (line: Line, expected: Partial<Shown>) =>
      shows(line, expected, { terminals: ['out', 'err'] }),
    /** With `--json` a command shows nothing else, even on a terminal. */
    json: async <T>(line: string) =>
      JSON.parse(printed(await type(`${line} --json`, { terminals: ['out', 'err'] }))) as T,
    replace,
  }
}

/** For states that a daemon is seldom in: a test replaces its answers. The time is always `NOW`. */
export function promptAtStubs(served: ServedMap) {
  const at = prompt(() => served.socketPath)
  beforeEach(() => at.replace(Date, 'now', () => NOW))
  return { ...at, daemon: () => served.daemon }
}

/** The map is empty when a test begins. */
export function promptAtDaemon(served: ServedMap) {
  beforeEach(() => clear(served))
  return { ...prompt(() => served.socketPath), daemon: () => served.map }
}
