/** The guarantees of docs/reference/http.md#order-and-checkpoints. */
import type { Event, History } from '../history.ts'
import { entryOf, findDisorder, STRING_PLACES } from '../model.ts'
import type { View } from '../model.ts'
import type { Checker } from './checker.ts'

/** Events come in order. A copy is whole at each checkpoint, and ends equal to its replica. */
export const watches: Checker = {
  cases: ['checkpoint', 'event order', 'final copy'],
  check(history, report) {
    for (const checkpoint of history.of('checkpoint')) {
      report('checkpoint', checkpoint, findDisorder(checkpoint.view))
      if (new Set(checkpoint.puts).size > 1 && wasKept(history, checkpoint))
        report('event order', checkpoint, findInversion(checkpoint.puts))
    }
    for (const final of history.of('final')) {
      const [copy, truth] = [stringsOf(final.watched), stringsOf(final.view)]
      report('final copy', final, copy !== truth && `has ${truth}, but its watcher has ${copy}`)
    }
  },
}

function stringsOf({ places }: View): string {
  return STRING_PLACES.map((place) => places[place]?.toSorted().join()).join(' ')
}

/** Whether the replica has kept the order from the first of these writes until the checkpoint. */
function wasKept(history: History, { daemon, map, puts, end }: Event<'checkpoint'>): boolean {
  const first = history
    .of('write', { map })
    .find((one) => puts.includes(entryOf(one.daemon, one.n)))
  const statuses = history.of('kept', { daemon, map })
  const before = statuses.findLast((one) => one.end <= (first?.start ?? 0))
  return (
    before !== undefined && before.streak === statuses.find(({ start }) => start >= end)?.streak
  )
}

function findInversion(puts: readonly string[]): string | undefined {
  const latest = new Map<string, number>()
  for (const entry of puts) {
    const [writer = '', n] = entry.split(':')
    const before = latest.get(writer) ?? 0
    if (Number(n) < before) return `sends ${entry} after ${entryOf(writer, before)}`
    latest.set(writer, Number(n))
  }
  return undefined
}
