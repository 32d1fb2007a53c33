/** The answers of a streaming write with `blocks`: one for each run of written lines, and one for each refused line. */
import type { BlockWritten } from '../../api/daemon.ts'
import type { SkipCause } from '../../api/key-restore.ts'
import { errorBody } from './http-errors.ts'

/** Consecutive mutations that are on disk. */
export interface WrittenRun {
  /** The line of the last one. */
  line: number
  writes: number
  /** How many of them changed anything. */
  changed: number
  /** Why none of them was written, if they are restores. */
  skipped?: SkipCause
  clockDoubt?: string
}

export function encodeLineError(line: number, error: unknown): string {
  return JSON.stringify({ line, error: errorBody(error) })
}

/** `lines`: the number of each outcome's line. The text has no last line feed. */
export function encodeGroupedWriteResults(lines: readonly number[], block: BlockWritten): string {
  const { outcomes, clockDoubt } = block
  const answers: string[] = []
  let [writes, changed] = [0, 0]
  for (const [at, outcome] of outcomes.entries()) {
    const line = lines[at]!
    if (typeof outcome === 'object') {
      answers.push(encodeLineError(line, outcome))
      continue
    }
    writes++
    if (outcome === true) changed++
    const skipped = typeof outcome === 'string' ? outcome : undefined
    const next = outcomes[at + 1]
    if (skipped === undefined ? typeof next === 'boolean' : next === skipped) continue
    answers.push(JSON.stringify({ line, writes, changed, skipped, clockDoubt }))
    writes = changed = 0
  }
  return answers.join('\n')
}
