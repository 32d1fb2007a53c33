/**
 * Fleets of data format 1 whose members shared some keys, and then wrote apart. No release writes that format any more, so
 * these recordings of `record-diverged.ts` are the only source of its items.
 *
 * Each is a folder of `diverged/`, with `a/`, `b/` and `c/`, the data directories; `fleet.key`; `times.json`; `map.jsonl`, the
 * export to which the recording release converges; and `later.jsonl`, its export at `laterAt`.
 */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import { values } from './stored.ts'

export const MEMBERS = ['a', 'b', 'c']

/** In `pairs`, `a` and `b` write each key. In `triples` all three do, and `c` has seen the writes of `b`. */
export const DIVERGED = [
  { name: '0.1.0-pairs', version: '0.1.0', isTriples: false },
  { name: '0.2.0-pairs', version: '0.2.0', isTriples: false },
  { name: '0.2.0-triples', version: '0.2.0', isTriples: true },
  { name: '0.9.0-pairs', version: '0.9.0', isTriples: false },
  { name: '0.9.0-triples', version: '0.9.0', isTriples: true },
]

export interface Times {
  /** Every write is older. */
  recordedAt: number
  /** The short TTLs end here, about an hour after the recording. The others end in 2200 or 2300. */
  soonAt: number
  laterAt: number
}

export const divergedPath = (name: string, ...parts: string[]): string =>
  path.join(PROJECT_ROOT, 'test/compat/released/diverged', name, ...parts)

export const timesOf = (name: string): Times =>
  JSON.parse(readFileSync(divergedPath(name, 'times.json'), 'utf8')) as Times

interface Line {
  key: string
  siblings: { expiresAt?: number }[]
  fields?: { field: string; value: string }[]
  members?: { member: string }[]
}

/**
 * The values and deadlines of an export, without what format 1 leaves open. The name of a key tells its story: `hash, TTL far:
 * extend delete` was shared with a TTL, and then extended by `a` and deleted by `b`.
 */
export function settledValues(text: string): string[] {
  const lines = text.trimEnd().split('\n')
  const settled = lines.flatMap((line) => settle(JSON.parse(line) as Line) ?? [])
  return values(settled.map((line) => JSON.stringify(line)).join('\n'))
}

/** What depends on the order of the merge, by the story in the name of a key: its deadline, and the elements that may return. */
export function openPartsOf(key: string): { hasOpenDeadline: boolean; mayReturn: string[] } {
  const [, kind, ttl, story = ''] = /^(counter|hash|set), TTL (\w+): (.*)/.exec(key) ?? []
  const changes = story.split(' ')
  // The delete has taken the key's TTL. Format 1 did not show the later expiry of the write's own items, which now shows.
  const hasOpenDeadline = ttl !== 'none' && [...new Set(changes)].sort().join() === 'delete,write'
  // A daemon copies its elements when it learns of a later TTL. If it has not heard of their removal yet, they return.
  const removes = kind === 'hash' ? /delete|recreate|write/ : /delete|recreate/
  const isRace = changes.some(
    (one, at) => !/write|delete/.test(one) && removes.test(changes.toSpliced(at, 1).join()),
  )
  const mayReturn = isRace ? ['shared', 'last', ...(changes.length === 3 ? ['b'] : [])] : []
  return { hasOpenDeadline, mayReturn }
}

function settle(line: Line): Line | undefined {
  const { hasOpenDeadline, mayReturn } = openPartsOf(line.key)
  if (hasOpenDeadline) for (const sibling of line.siblings) delete sibling.expiresAt
  if (line.fields === undefined && line.members === undefined) return line
  // Two daemons can also copy the same element.
  const fields = new Set(
    line.fields
      ?.filter(({ field }) => !mayReturn.includes(field))
      .map((one) => `${one.field}=${one.value}`),
  )
  const members = line.members?.filter(({ member }) => !mayReturn.includes(member)) ?? []
  if (fields.size + members.length === 0) return undefined
  return Object.assign(line, { fields: [...fields], members })
}
