/** The rule of import and revive: a key arrives whole with its TTL or not at all, and replaces only what it may. */
import { RIVAL_STATE } from '../history.ts'
import type { Event, History } from '../history.ts'
import type { Checker } from './checker.ts'

const ABSENT = 'nothing'

export const tools: Checker = {
  cases: ['whole key', 'after import', 'after del', 'after export', 'count', 'final tool keys'],
  check(history, report) {
    for (const read of history.of('keys')) {
      const source = history.of('source', { prefix: read.prefix })[0]!
      const wrong = Object.keys(source.keys).flatMap((key) => {
        const found = read.keys[key] ?? ABSENT
        const allowed = allowedStates(history, source, read, key)
        // A part of a large key may show while a command runs, but never without the TTL.
        const isPart =
          read.after === undefined &&
          source.large.includes(key) &&
          deadlineOf(found) === deadlineOf(source.keys[key]!)
        return isPart || allowed.includes(found)
          ? []
          : `has ${found} in ${key}, not ${allowed.join(' or ')}`
      })
      const kind =
        read.after === undefined
          ? 'whole key'
          : read.after === 'all'
            ? 'final tool keys'
            : `after ${read.after}`
      report(kind, read, wrong[0])
    }
    for (const count of history.of('count')) {
      const { tool, counted, expected } = count
      report(
        'count',
        count,
        counted !== expected && `counts ${counted} keys in ${tool}, not ${expected}`,
      )
    }
  },
}

function allowedStates(
  history: History,
  source: Event<'source'>,
  { after, end }: Event<'keys'>,
  key: string,
): string[] {
  const whole = source.keys[key]!
  const rival = history.of('rival', { key }).find(({ start }) => start <= end)
  const written = rival === undefined ? [whole] : [whole, RIVAL_STATE]
  if (after === undefined) return [ABSENT, ...written]
  if (after === 'import') return [whole]
  if (after === 'del' || !key.startsWith(source.revived)) return [ABSENT]
  return rival?.isAcknowledged === true ? [RIVAL_STATE] : written
}

function deadlineOf(state: string): string | undefined {
  return state.split(' until ')[1]
}
