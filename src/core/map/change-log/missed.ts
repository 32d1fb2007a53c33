/** What a watcher has missed while it was disconnected or too slow. */
import { expirySince } from '../purge.ts'
import { boundAt, compareBounds } from '../replica.ts'
import type { Bound, Replica } from '../replica.ts'

/** Keys that one step reads, which takes some milliseconds. */
const STEP_KEYS = 1024

/** The position of a watcher: all commits up to a state of the map, and all expiries before a place. */
export interface WatchPosition {
  state: string
  expiredBefore: Bound
}

/** Finds the keys whose TTL ended between two moments. `until` of the answer says how far it has come. */
interface KeyDeadlines {
  between(from: number, until: number): { keys: ReadonlySet<string>; until: number }
}

export interface Missed {
  /** Some keys that have changed, or all of them. Each may have changed back. */
  keys: Set<string>
  /** The position of the watcher after these keys. */
  position: WatchPosition
  /** The watcher has caught up after these keys. */
  isAll: boolean
}

/** Undefined if the change log does not know the state in `position`, or no longer does. */
export function missedSince(
  replica: Replica,
  keyDeadlines: KeyDeadlines,
  position: WatchPosition,
  now: WatchPosition,
): Missed | undefined {
  const changed = replica.changes.since(position.state, replica, STEP_KEYS)
  if (changed === undefined) return undefined
  const { keys, state } = changed
  if (state !== now.state || keys.size >= STEP_KEYS) {
    return { keys, position: { ...position, state }, isAll: false }
  }
  const latest = now.expiredBefore.ms - 1
  const ended = keyDeadlines.between(position.expiredBefore.ms - 1, latest)
  const until = ended.until === latest ? now.expiredBefore : boundAt(1, ended.until + 1)
  const expired = expirySince(replica, position.expiredBefore, until)
  for (const key of [...ended.keys, ...expired.keys]) keys.add(key)
  const isAll = compareBounds(expired.before, now.expiredBefore) === 0
  return { keys, position: { state, expiredBefore: expired.before }, isAll }
}
