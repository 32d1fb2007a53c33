/** Runs parts in turn, and keeps their logs and results in a folder, so that a later run goes on. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import type { Part } from './parts.ts'

/** A campaign that is told to end stops its daemons first. */
const STOP_MS = 60_000

export interface Result {
  name: string
  outcome: 'passed' | 'failed' | 'timed out'
  seconds: number
}

/** Leaves out the parts that have passed in `dir`, and yields their earlier result. */
export async function* runParts(
  parts: readonly Part[],
  dir: string,
  partMsMax: number,
): AsyncGenerator<Result> {
  mkdirSync(dir, { recursive: true })
  for (const part of parts) {
    const file = path.join(dir, `${part.name}.json`)
    let result = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Result) : undefined
    if (result?.outcome !== 'passed') {
      result = await runPart(part, path.join(dir, `${part.name}.log`), partMsMax)
      writeFileSync(file, JSON.stringify(result))
    }
    yield result
  }
}

async function runPart({ name, command }: Part, logFile: string, msMax: number): Promise<Result> {
  const began = performance.now()
  const log = openSync(logFile, 'w')
  const child = spawn(process.execPath, command, { cwd: PROJECT_ROOT, stdio: ['ignore', log, log] })
  closeSync(log)
  const timers = [
    setTimeout(() => child.kill('SIGTERM'), msMax),
    setTimeout(() => child.kill('SIGKILL'), msMax + STOP_MS),
  ]
  const [code] = (await once(child, 'exit')) as [number | null]
  for (const timer of timers) clearTimeout(timer)
  const outcome = child.killed ? 'timed out' : code === 0 ? 'passed' : 'failed'
  return { name, outcome, seconds: Math.round((performance.now() - began) / 1000) }
}
