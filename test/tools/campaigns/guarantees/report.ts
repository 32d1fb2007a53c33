/** What a run prints, and what it keeps of a failure. */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Result } from './checkers/all.ts'
import type { History } from './history.ts'

const VIOLATIONS_SHOWN = 3

export function print({ name, counts, unchecked, violations }: Result): void {
  const verdict = violations.length > 0 ? 'FAILED' : unchecked.length > 0 ? 'unchecked' : 'ok'
  const cases = [...counts, ...unchecked.map((kind) => [kind, 0])].map((one) => one.join(' '))
  console.log(`  ${name.padEnd(14)}${verdict.padEnd(10)}${cases.join(', ')}`)
  for (const violation of violations.slice(0, VIOLATIONS_SHOWN)) console.log(`    ${violation}`)
  if (violations.length > VIOLATIONS_SHOWN) console.log(`    ${violations.length} in all`)
}

export function saveEvidence(
  logs: readonly { name: string; log: string }[],
  history: History,
): string {
  const dir = mkdtempSync(path.join(tmpdir(), 'hearsay-guarantees-'))
  // The logs have wall-clock times.
  const header = JSON.stringify({ timeOrigin: performance.timeOrigin })
  writeFileSync(path.join(dir, 'history.jsonl'), `${header}\n${history.toJsonLines()}`)
  for (const { name, log } of logs) writeFileSync(path.join(dir, `${name}.log`), log)
  return dir
}
