/**
 * The data of the workload, chosen so that one read shows which writes a replica has.
 *
 * Each writer numbers its writes to a map. The write `n` adds the entry `WRITER:n` to every place,
 * and deletes the entry `n - WINDOW`. So after the writes 1 to `n`, whole and in order, each place
 * has exactly the last `WINDOW` entries. No write replaces anything of the write before it: that
 * dependency alone would keep them in order.
 */
export const WINDOW = 8
/** Every so many writes also increment a counter that all writers share. */
export const INCREMENT_EVERY = 4

/** Each of these places is a ring of string keys. The others are one collection for all writers. */
export const STRING_PLACES = ['data', 'pointer'] as const
export type Place = (typeof STRING_PLACES)[number] | 'hash' | 'set' | 'zset' | 'list'

/** The entries of the places that a client has read. */
export interface View {
  places: Partial<Record<Place, string[]>>
  counter?: number
}

export const entryOf = (writer: string, n: number): string => `${writer}:${n}`

export function writersIn({ places }: View): string[] {
  const entries = Object.values(places).flat()
  return [...new Set(entries.map((entry) => entry.slice(0, entry.indexOf(':'))))]
}

/** The numbers of a writer in each place. Only a list has an order of its own. */
function numbersIn({ places }: View, writer: string): [place: string, numbers: number[]][] {
  const prefix = `${writer}:`
  return Object.entries(places).map(([place, entries]) => {
    const own = entries.filter((entry) => entry.startsWith(prefix))
    const numbers = own.map((entry) => Number(entry.slice(prefix.length)))
    return [place, place === 'list' ? numbers : numbers.sort((a, b) => a - b)]
  })
}

/** The latest write of a writer of which anything is visible, or 0. */
export function positionIn(view: View, writer: string): number {
  return Math.max(0, ...numbersIn(view, writer).flatMap(([, numbers]) => numbers))
}

export function windowAt(n: number): number[] {
  const length = Math.min(n, WINDOW)
  return Array.from({ length }, (_, i) => n - length + 1 + i)
}

/** Why a view is not the result of whole writes in their order, if it is not. */
export function findDisorder(view: View): string | undefined {
  let increments = 0
  for (const writer of writersIn(view)) {
    const n = positionIn(view, writer)
    increments += Math.floor(n / INCREMENT_EVERY)
    const expected = windowAt(n).join()
    const wrong = numbersIn(view, writer).find(([, numbers]) => numbers.join() !== expected)
    if (wrong) return `shows ${entryOf(writer, n)}, but its ${wrong[0]} has [${wrong[1].join()}]`
  }
  const { counter = increments } = view
  return counter === increments ? undefined : `counts ${counter} of ${increments} increments`
}

/** An entry that the writes up to `n` have deleted. */
export function findDeleted(view: View, writer: string, n: number): string | undefined {
  for (const [place, numbers] of numbersIn(view, writer)) {
    const deleted = numbers.find((one) => one <= n - WINDOW)
    if (deleted !== undefined) return `has the deleted ${entryOf(writer, deleted)} in its ${place}`
  }
  return undefined
}

/** An entry of the writes up to `n` that is absent, although none up to `latest` deletes it. */
export function findMissing(
  view: View,
  writer: string,
  n: number,
  latest: number,
): string | undefined {
  const live = windowAt(n).filter((one) => one + WINDOW > latest)
  for (const [place, numbers] of numbersIn(view, writer)) {
    const missing = live.find((one) => !numbers.includes(one))
    if (missing !== undefined) return `lacks ${entryOf(writer, missing)} in its ${place}`
  }
  return undefined
}
