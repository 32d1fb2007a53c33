/**
 * Keyspace events. As in Redis there are none until `redis.notifyKeyspaceEvents` or CONFIG SET asks for them.
 *
 * What Redis clients of this daemon write is published with Redis's event names, once it is on the disk. Of all other changes,
 * made on other machines or over HTTP, only the result is known: the event says what changed.
 */
import { BY_TAG } from '../../api/data-types.ts'
import {
  encodeSubkey,
  isKeyTtlExpired,
  isTombstone,
  isVisible,
  keyTtlOf,
  parseSubkey,
  pushSideOfElement,
  readMergedValue,
  keyTtlState,
  isInKeyIncarnations,
  unexpiredSiblings,
} from '../../core/data-types/index.ts'
import type { ParsedSubkey, KeyIncarnation } from '../../core/data-types/index.ts'
import type { Item } from '../../core/items/item.ts'
import { dotToLookupKey } from '../../core/items/item.ts'
import { evictOldest } from '../../core/base/evict-oldest.ts'
import { databaseOf, withoutDatabasePrefix } from '../db/databases.ts'
import type { ReadView } from '../db/read-view.ts'
import { Failure } from '../resp/reply.ts'
import { expiryTimeOf, keyExists } from '../db/values.ts'

/** Letters that stand for kinds of events, in the order in which Redis shows them; `A` is all of these. */
const ALL = 'g$lshzxetd'
const OTHERS = 'KEmn'
const EVENTS = {
  $: 'set append setrange incrby incrbyfloat',
  l: 'lpush rpush lpop rpop ltrim lrem',
  s: 'sadd srem spop sinterstore sunionstore sdiffstore',
  h: 'hset hincrby hincrbyfloat hdel',
  z: 'zadd zincr zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex zrangestore zinterstore zunionstore zdiffstore',
  x: 'expired',
}
const LETTERS: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries(EVENTS).flatMap(([letter, all]) => all.split(' ').map((event) => [event, letter])),
)
const GENERAL = 'g'
const BAD_LETTER =
  "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'."

/** Publishes a keyspace event; `key` is the core's. Without an event: the key was written, and reads as before. */
export type Notify = (event: string | undefined, key: string) => void

/** Events of one write, until it is on the disk. */
export interface PendingEvents {
  notify: Notify
  /** Publishes the events if the write `isDone`, and otherwise drops them. */
  end(isDone: boolean): void
}

/** If more items expire before the core names a key again, `expired` is published twice for it. */
const NOTIFIED_DOTS_MAX = 65_536

const NOBODY: PendingEvents = { notify: () => undefined, end: () => undefined }

export class KeyspaceEvents {
  readonly #deliver: (channel: string, text: string) => void
  #letters = new Set<string>()
  /** How many events of `PendingEvents` each key has. */
  readonly #pendingByKey = new Map<string, number>()
  /** Keys with pending events that the core has reported as changed. They may have expired before their write was answered. */
  readonly #changedWhilePending = new Map<string, () => ReadView>()
  /** The deadlines that were published as `expired`. */
  readonly #notifiedDeadlines = new WeakMap<KeyIncarnation, number>()
  /** The dots of the latest items whose own expiry was published. */
  readonly #notifiedDots = new Set<string>()

  constructor(deliver: (channel: string, text: string) => void) {
    this.#deliver = deliver
  }

  /** The value of `notify-keyspace-events`, as CONFIG GET shows it. */
  get enabledEventFlags(): string {
    const shown = (of: string): string =>
      Array.from(of)
        .filter((letter) => this.#letters.has(letter))
        .join('')
    return (shown(ALL) === ALL ? 'A' : shown(ALL)) + shown(OTHERS)
  }

  set enabledEventFlags(text: string) {
    const letters = new Set(text.replaceAll('A', ALL))
    for (const letter of letters) {
      if (!(ALL + OTHERS).includes(letter)) throw new Failure(BAD_LETTER)
    }
    this.#letters = letters
  }

  get #isEnabled(): boolean {
    return this.#letters.has('K') || this.#letters.has('E')
  }

  createEventBuffer(): PendingEvents {
    if (!this.#isEnabled) return NOBODY
    const events: [event: string | undefined, key: string][] = []
    return {
      notify: (event, key) => {
        events.push([event, key])
        this.#pendingByKey.set(key, (this.#pendingByKey.get(key) ?? 0) + 1)
      },
      end: (isDone) => {
        for (const [event, key] of events) {
          const left = this.#pendingByKey.get(key)! - 1
          if (left === 0) this.#pendingByKey.delete(key)
          else this.#pendingByKey.set(key, left)
          if (isDone && event !== undefined) this.#emit(event, key)
          const view = left === 0 ? this.#changedWhilePending.get(key) : undefined
          if (view === undefined) continue
          this.#changedWhilePending.delete(key)
          this.#notifyExpired(view(), key, undefined)
        }
      },
    }
  }

  /** Publishes events for the internal keys whose visible state may have changed. */
  publishChanges(names: Iterable<string>, view: () => ReadView): void {
    if (!this.#isEnabled) return
    const now = view()
    const emitted = new Set<string>()
    for (const name of names) {
      const subkey = parseSubkey(name)
      const key = subkey?.key ?? name
      // The last commit of a large DEL or SET names the key again.
      if (now.committed.isBeingDeleted(key)) continue
      if (this.#pendingByKey.has(key)) {
        this.#changedWhilePending.set(key, view)
        continue
      }
      if (this.#notifyExpired(now, key, subkey)) continue
      const event =
        subkey === undefined
          ? inferStringChangeEvent(now, key)
          : inferSubkeyChangeEvent(now, name, subkey)
      if (event === undefined || emitted.has(event + key)) continue
      emitted.add(event + key)
      this.#emit(event, key)
      const isLast = subkey !== undefined && !keyExists(now, key)
      if (isLast && !emitted.has(`del${key}`)) this.#emit('del', key)
      if (isLast) emitted.add(`del${key}`)
    }
  }

  /** Says `expired` once, although the core may name the key again. Returns whether that is all that has happened. */
  #notifyExpired(view: ReadView, key: string, subkey: ParsedSubkey | undefined): boolean {
    const end = findExpiredIncarnationOrItem(view, key, subkey)
    if (end === undefined || keyExists(view, key)) return false
    if (this.#markNotified(end)) this.#emit('expired', key)
    return true
  }

  /** Returns false if this expiry was marked before. */
  #markNotified(end: KeyIncarnation | Item): boolean {
    if ('id' in end) {
      if (this.#notifiedDeadlines.get(end) === end.deadline) return false
      this.#notifiedDeadlines.set(end, end.deadline)
      return true
    }
    if (this.#notifiedDots.has(dotToLookupKey(end))) return false
    this.#notifiedDots.add(dotToLookupKey(end))
    evictOldest(this.#notifiedDots, NOTIFIED_DOTS_MAX)
    return true
  }

  #emit(event: string, name: string): void {
    if (!this.#letters.has(LETTERS[event] ?? GENERAL)) return
    const database = databaseOf(name)
    const key = withoutDatabasePrefix(database, name)
    if (this.#letters.has('K')) this.#deliver(`__keyspace@${database}__:${key}`, event)
    if (this.#letters.has('E')) this.#deliver(`__keyevent@${database}__:${event}`, key)
  }
}

/** The expired incarnation, or the TTL of data format 1, that may be why the core has named a key or one of its subkeys. */
function findExpiredIncarnationOrItem(
  view: ReadView,
  key: string,
  subkey: ParsedSubkey | undefined,
): KeyIncarnation | Item | undefined {
  const { incarnations } = view.committed
  const isOfKey = subkey === undefined || subkey.tag === 'e'
  const values = view.condensedSiblings(isOfKey ? key : encodeSubkey(key, subkey.tag, subkey.field))
  const all = [
    ...values.flatMap((item) => (isTombstone(item) ? [] : (incarnations.of(item) ?? []))),
    ...(isOfKey ? incarnations.listWithElements(key) : []),
  ]
  const expired = all.filter(({ deadline }) => deadline <= view.wall)
  const [latest] = expired.sort((a, b) => b.deadline - a.deadline)
  if (latest !== undefined) return latest
  if (isKeyTtlExpired(view, key, view.wall)) return keyTtlOf(view, key)!.item
  // A string of data format 1 has its own TTL.
  const strings = subkey === undefined ? values.filter((item) => !isVisible(item, view.wall)) : []
  return strings.sort((a, b) => b.expiry - a.expiry)[0]
}

function inferStringChangeEvent(view: ReadView, key: string): string | undefined {
  const value = readMergedValue(view, key, key, view.wall)
  if (typeof value?.number === 'string') return 'incrbyfloat'
  if (value !== undefined) return value.number === undefined ? 'set' : 'incrby'
  return keyExists(view, key) ? undefined : 'del'
}

function inferSubkeyChangeEvent(
  view: ReadView,
  internalKey: string,
  { key, tag, field }: ParsedSubkey,
): string | undefined {
  if (tag === 't' || tag === 'e') {
    if (!keyExists(view, key)) return undefined
    return expiryTimeOf(view, key) === 0 ? 'persist' : 'expire'
  }
  const isHere = readMergedValue(view, key, internalKey, view.wall) !== undefined
  if (!isHere && wasElementAlreadyExpired(view, key, internalKey)) return undefined
  if (isHere && tag === 'list' && pushSideOfElement(field) === 'left') return 'lpush'
  const { add, remove } = BY_TAG[tag]
  return isHere ? add : (remove ?? 'lrem')
}

/** Whether a changed subkey had already expired, so that readers see no change. */
function wasElementAlreadyExpired(view: ReadView, key: string, elementSubkey: string): boolean {
  const items = view.condensedSiblings(elementSubkey)
  if (items.length > 0 && unexpiredSiblings(view, key, elementSubkey, view.wall).length === 0)
    return true
  const wasHidden = (item: Item): boolean =>
    !isVisible(item, view.wall) &&
    isInKeyIncarnations(item, keyTtlState(view, key, item.expiry - 1).expiredIncarnationIds)
  return items.length > 0 && items.every(wasHidden)
}
