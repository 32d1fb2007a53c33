/** The writes and reads of `model.ts`, as Redis commands and as operations of an HTTP batch. */
import type { Operation } from '../../../../src/api/daemon.ts'
import { bytes } from '../../../harness/daemons.ts'
import type { WireReply } from '../../../harness/redis.ts'
import type { WriteId } from './history.ts'
import { entryOf, INCREMENT_EVERY, STRING_PLACES, WINDOW } from './model.ts'
import type { View } from './model.ts'

export const STRINGS_PREFIX = 's/'
const RING_KEYS = 2 * WINDOW

/** Runs the commands that it gets as JSON. */
export const SCRIPT = 'for _, c in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(c)) end'

const keyOf = (place: string, writer: string, n: number): string =>
  `${STRINGS_PREFIX}${place}/${writer}/${n % RING_KEYS}`

/** The changes of a write in both forms. The first one is of the key `zset`. */
export function changesOf({ writer, n }: WriteId, payload: string): [string[], Operation][] {
  const changes: [string[], Operation][] = []
  const add = (command: string[], op: Operation['op'], fields: object = {}): void =>
    void changes.push([command, { op, key: bytes(command[1]!), ...fields } as Operation])

  const entry = entryOf(writer, n)
  add(['ZADD', 'zset', `${n}`, entry], 'zadd', { member: bytes(entry), score: n })
  add(['HSET', 'hash', entry, payload], 'hset', { field: bytes(entry), value: bytes(payload) })
  add(['SADD', 'set', entry], 'sadd', { member: bytes(entry) })
  add(['RPUSH', 'list', entry], 'rpush', { value: bytes(entry) })
  for (const place of STRING_PLACES)
    add(['SET', keyOf(place, writer, n), entry], 'put', { value: bytes(entry) })
  if (n % INCREMENT_EVERY === 0) add(['INCR', 'counter'], 'incr')
  if (n <= WINDOW) return changes

  const old = entryOf(writer, n - WINDOW)
  add(['ZREM', 'zset', old], 'zrem', { member: bytes(old) })
  add(['HDEL', 'hash', old], 'hdel', { field: bytes(old) })
  add(['SREM', 'set', old], 'srem', { member: bytes(old) })
  add(['LREM', 'list', '0', old], 'lrem', { value: bytes(old) })
  for (const place of STRING_PLACES.toReversed())
    add(['DEL', keyOf(place, writer, n - WINDOW)], 'delete')
  return changes
}

export function readCommands(writers: readonly string[]): string[][] {
  const ring = (place: string): string[] =>
    writers.flatMap((writer) =>
      Array.from({ length: RING_KEYS }, (_, n) => keyOf(place, writer, n)),
    )
  return [
    ['GET', 'counter'],
    ['ZRANGE', 'zset', '0', '-1'],
    ['HKEYS', 'hash'],
    ['SMEMBERS', 'set'],
    ['LRANGE', 'list', '0', '-1'],
    ...STRING_PLACES.map((place) => ['MGET', ...ring(place)]),
  ]
}

/** The strings of a reply, without nils. */
export function textsOf({ text, items }: WireReply): string[] {
  return items?.flatMap(textsOf) ?? (text === '-1' ? [] : [text!])
}

/** From the replies to `readCommands`. */
export function viewOfReplies(replies: readonly WireReply[]): View {
  const [counter = [], zset = [], hash = [], set = [], list = [], data = [], pointer = []] =
    replies.map(textsOf)
  return { counter: Number(counter[0] ?? 0), places: { zset, hash, set, list, data, pointer } }
}

/** From a copy of the keys under `STRINGS_PREFIX`. */
export function viewOfStrings(copy: ReadonlyMap<string, string>): View {
  const entries = (place: string): string[] =>
    [...copy].flatMap(([key, entry]) => (key.startsWith(STRINGS_PREFIX + place) ? [entry] : []))
  return { places: { data: entries('data'), pointer: entries('pointer') } }
}
