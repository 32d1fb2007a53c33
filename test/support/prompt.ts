/** A prompt beside a daemon, for one suite: a test types a command, and compares all that it shows. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import { defaultConfig } from '../../src/config/config.ts'
import { startControlServer } from '../../src/control/server/server.ts'
import type { Daemon } from '../../src/api/daemon.ts'
import { createDaemon } from '../../src/daemon.ts'
import { VERSION } from '../../src/version.ts'
import { silent, until } from './control.ts'
import { MapDaemon } from './map-daemon.ts'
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

/** Call it in `describe`. Nothing listens at its socket. */
export function prompt() {
  let directory: string
  before(() => {
    directory = mkdtempSync(path.join(tmpdir(), 'hs-'))
  })
  after(() => rmSync(directory, { recursive: true }))
  const file = (name: string): string => path.join(directory, name)
  const type = (line: Line, streams: Streams = {}): Promise<Shown> =>
    typingAt(file('socket'), { slowReader: true, ...streams })(line)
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

/** For states that a real daemon is seldom in: a test replaces the answers of this one. The time is always `NOW`. */
export function promptAtMap() {
  const daemon: Daemon = new MapDaemon()
  let server: { close(): Promise<void> }
  after(() => server.close())
  const at = prompt()
  before(async () => {
    server = await startControlServer({
      daemon,
      socketPath: at.file('socket'),
      version: VERSION,
      log: silent,
    })
  })
  beforeEach(() => at.replace(Date, 'now', () => NOW))
  return { ...at, daemon }
}

/** A real daemon without peers. Its map is empty when a test begins. */
export function promptAtDaemon() {
  let daemon: Daemon
  after(() => daemon.stop())
  const at = prompt()
  before(async () => {
    const config = defaultConfig(at.file('data'))
    const socket = { ...config.socket, path: at.file('socket') }
    daemon = await createDaemon({ ...config, socket }, { log: pino({ level: 'silent' }) })
    await until('the map is complete', () => daemon.completeness().state === 'complete')
  })
  beforeEach(() => Promise.all(daemon.scan({ limit: 1000 }).map(({ key }) => daemon.delete(key))))
  return { ...at, daemon: () => daemon }
}
