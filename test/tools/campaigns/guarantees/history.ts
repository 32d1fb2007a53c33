/**
 * What clients saw, and what was done to the daemons. The checkers read nothing else.
 *
 * Times are of one monotonic clock. Checkers use only their order, so no verdict depends on speed.
 */
import type { Completeness, OrderState } from '../../../../src/api/daemon.ts'
import type { View } from './model.ts'

/** One map on one daemon. */
export interface Replica {
  daemon: string
  map: string
}

/** The `n`th write of a daemon to a map. */
export interface WriteId {
  writer: string
  n: number
}

export type OutageCause = 'join' | 'kill' | 'stop' | 'pause'

export const TOOLS = ['import', 'backup', 'del', 'revive', 'export'] as const
export type Tool = (typeof TOOLS)[number]

/** For each key that exists, its value or size, and its deadline: `10 until 1767225600000`. */
export type KeyStates = Record<string, string>

/** For each line of an export, its key and its hash: `counter 5d41402abc4b2a76`. */
export type ExportHashes = string[]

/** What a rival writes. */
export const RIVAL_STATE = 'mine'

interface Fields {
  /** Without an acknowledgement it may have happened or not. */
  write: Replica & { n: number; isAcknowledged: boolean }
  /** `count` of the daemons `among` have the write `n` on disk. */
  confirmation: Replica & { via: 'wait=' | 'WAIT'; n: number; count: number; among: string[] }
  /** One moment of a replica, with its verdicts of that moment. */
  read: Replica & {
    via: 'Redis' | 'HTTP'
    view: View
    order: OrderState
    /** `asOf` is on the clock of the history. */
    completeness?: Completeness
    /** The write whose token was given as `after=`. */
    after?: WriteId
    /** What the session of the read had seen, on any daemon. */
    seenBefore?: WriteId[]
    /** With `max-staleness=0`. */
    isFresh?: boolean
  }
  /** Every member has confirmed a value of this key. It may be overwritten, but nobody deletes it. */
  undeleted: { map: string; key: string }
  /** A read of one string. `asOf` is on the clock of the history. */
  lookup: Replica & { key: string; value: string | undefined; completeness: Completeness }
  /** A yes about the daemons that it `covers`. */
  converged: Replica & { scope: 'peers' | 'fleet' | 'leaves'; covers: string[] }
  /** A watcher's copy at a checkpoint that says `kept`, and the entries that came since the last. */
  checkpoint: Replica & { view: View; puts: string[] }
  /** A status says `kept`. Between two with the same `streak`, the order was kept all the time. */
  kept: Replica & { streak: string }
  /** A request that failed, other than by a timeout that it had asked for. */
  error: Replica & { message: string }
  /** What a daemon reports as lost or damaged. */
  alarms: { daemon: string; source: 'log' | 'status'; alarms: string[] }
  /** From the signal, or the first launch, until the daemon answers. `isFounder`: it bootstraps the fleet with the first one. */
  outage: { daemon: string; cause: OutageCause; isFounder?: boolean }
  /** A daemon is killed, and its disk is gone. */
  loss: { daemon: string }
  /** These daemons reach no other, and notice it. Unless `hasPeers`, only one of them is a member. */
  isolation: { daemons: string[]; hasPeers?: boolean }
  /** The others do not count this daemon as a member, until it has joined them again. */
  removal: { daemon: string }
  /** Concurrent commands, and the reply that the manual gives for their merge. */
  race: { map: string; key: string; expected: string }
  /** A prefix now has this many keys, which have replaced those of the prefix before. */
  bulk: { map: string; prefix: string; keys: number }
  /** Keys that are imported, backed up and deleted. Those under `revived` are then revived. */
  source: Replica & { prefix: string; keys: KeyStates; large: string[]; revived: string }
  /** A client's write of a key that is being revived on the same daemon. */
  rival: Replica & { key: string; isAcknowledged: boolean }
  /** The keys of a source after a command or after `all` faults; otherwise at a moment that says `kept`. */
  keys: Replica & { prefix: string; keys: KeyStates; after?: Tool | 'all' }
  /** The number of keys that a command reports. */
  count: Replica & { tool: Tool; counted: number; expected: number }
  /** A replica after the last fault and the last write. */
  final: Replica & {
    view: View
    watched: View
    exported: ExportHashes
    /** Replies by the key of their race. */
    races: Record<string, string>
    /** Numbers of keys by their prefix. */
    bulk: Record<string, number>
  }
  /** For people who read a history. */
  fault: { what: string }
}

export type EventType = keyof Fields
export type FieldsOf<T extends EventType> = Fields[T]
export type Event<T extends EventType> = Fields[T] & { type: T; start: number; end: number }

export const now = (): number => performance.now()

/** Whether a confirmation proves that this very daemon has the write. */
export function isConfirmedBy({ count, among }: Event<'confirmation'>, daemon: string): boolean {
  return count >= among.length && among.includes(daemon)
}

export class History {
  readonly #events = new Map<EventType, { start: number }[]>()
  readonly #selections = new Map<string, object[]>()

  add<T extends EventType>(type: T, fields: Fields[T], start = now(), end = now()): Event<T> {
    const event = { type, start, end, ...fields }
    if (!this.#events.has(type)) this.#events.set(type, [])
    this.#events.get(type)!.push(event)
    this.#selections.clear()
    return event
  }

  /** Adds an event that lasts as long as `work`. Until then its end is infinite. */
  async during<T extends EventType>(
    type: T,
    fields: Fields[T],
    work: (event: Event<T>) => Promise<unknown>,
  ): Promise<void> {
    const event = this.add(type, fields, now(), Infinity)
    try {
      await work(event)
    } finally {
      event.end = now()
    }
  }

  /**
   * The events of a type that have these fields, in the order in which they were added. The result
   * is cached, so select only by fields that never change.
   */
  of<T extends EventType>(type: T, where: Partial<Fields[T]> = {}): readonly Event<T>[] {
    const key = type + JSON.stringify(where)
    if (!this.#selections.has(key)) {
      const wanted = Object.entries(where)
      const matches = (one: object): boolean =>
        wanted.every(([name, value]) => Reflect.get(one, name) === value)
      this.#selections.set(key, this.#events.get(type)?.filter(matches) ?? [])
    }
    return this.#selections.get(key) as Event<T>[]
  }

  toJsonLines(): string {
    const events = [...this.#events.values()].flat().sort((a, b) => a.start - b.start)
    return events.map((event) => `${JSON.stringify(event)}\n`).join('')
  }
}
