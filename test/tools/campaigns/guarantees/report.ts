/** The verdict on a run, what it prints, and what it keeps of a failure. */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { NotPermitted } from '../campaign.ts'
import { readLogs } from './alarms.ts'
import type { Log } from './alarms.ts'
import { hasPassed } from './checkers/all.ts'
import type { Result } from './checkers/all.ts'
import type { History } from './history.ts'
import { ALL_PLANTS } from './plants.ts'

const VIOLATIONS_SHOWN = 3

export interface Subject {
  title: string
  history: History
  plant?: string | undefined
  logs: () => readonly Log[]
  check: () => Result[]
}

/** `isFound` and `isDecided`: there is a violation, and with a planted bug its own checker reports one. */
export async function judge(
  { title, history, plant, logs, check }: Subject,
  run: (isDecided: () => boolean) => Promise<unknown>,
): Promise<{ isPassed: boolean; isFound: boolean }> {
  const began = performance.now()
  const checkAll = (): Result[] => {
    readLogs(history, logs())
    return check()
  }
  const isFinding = ({ name, violations }: Result): boolean =>
    violations.length > 0 && (plant === undefined || ALL_PLANTS[plant]!.foundBy === name)
  let isAborted = false
  try {
    await run(() => checkAll().some(isFinding))
  } catch (error) {
    if (error instanceof NotPermitted) throw error
    isAborted = true
    console.log(error)
  }
  const results = checkAll()
  for (const result of results) print(result)
  const isPassed = !isAborted && results.every(hasPassed)
  const seconds = Math.round((performance.now() - began) / 1_000)
  console.log(`${title} ${isPassed ? 'passed' : 'FAILED'} after ${seconds} s`)
  if (!isPassed && plant === undefined)
    console.log(`history and logs: ${saveEvidence(logs(), history)}`)
  return { isPassed, isFound: results.some(isFinding) }
}

function print({ name, counts, unchecked, violations }: Result): void {
  if (counts.size + unchecked.length === 0) return
  const verdict = violations.length > 0 ? 'FAILED' : unchecked.length > 0 ? 'unchecked' : 'ok'
  const cases = [...counts, ...unchecked.map((kind) => [kind, 0])].map((one) => one.join(' '))
  console.log(`  ${name.padEnd(14)}${verdict.padEnd(10)}${cases.join(', ')}`)
  for (const violation of violations.slice(0, VIOLATIONS_SHOWN)) console.log(`    ${violation}`)
  if (violations.length > VIOLATIONS_SHOWN) console.log(`    ${violations.length} in all`)
}

function saveEvidence(logs: readonly Log[], history: History): string {
  const dir = mkdtempSync(path.join(tmpdir(), 'hearsay-guarantees-'))
  // The logs have wall-clock times.
  const header = JSON.stringify({ timeOrigin: performance.timeOrigin })
  writeFileSync(path.join(dir, 'history.jsonl'), `${header}\n${history.toJsonLines()}`)
  for (const { name, log } of logs) writeFileSync(path.join(dir, `${name}.log`), log)
  return dir
}
