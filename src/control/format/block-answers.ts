/** The answers of a streaming write with `blocks`: one for each run of written lines, and one for each refused line. */
import type { BlockWritten } from '../../api/daemon.ts'
import { errorBody } from './http-errors.ts'

/** Consecutive mutations that are on disk. */
export interface WrittenRun {
  /** The line of the last one. */
  line: number
  writes: number
  /** How many of them changed anything. */
  changed: number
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
    if (typeof outcome !== 'boolean') {
      answers.push(encodeLineError(line, outcome))
      continue
    }
    writes++
    if (outcome) changed++
    if (typeof outcomes[at + 1] === 'boolean') continue
    answers.push(JSON.stringify({ line, writes, changed, clockDoubt }))
    writes = changed = 0
  }
  return answers.join('\n')
}
