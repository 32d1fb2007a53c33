/**
 * The price of collecting without a member (E8): a TTL that only it had extended expires anyway. When it returns, it counts and
 * logs these keys.
 *
 * Repair does not say why a value is gone. So a key that a client deleted elsewhere in the same time is among them.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { fromBinary } from '../../dots/bytes.ts'
import type { CoreEffect } from '../../events.ts'
import { isRecordName } from '../../data-types/cells/cells.ts'
import { isReplaced } from '../../data-types/write/replaced.ts'
import { peerOf } from '../../data-types/counter/shards.ts'
import type { Change } from '../../map/change.ts'

/** Keys that one line of the log names, and that are remembered so that each counts once. */
const NAMED_MAX = 20
const REMEMBERED_MAX = 65_536

export interface LostExtensionsHost {
  /** The part of an actor id that names this daemon. */
  peer: string
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
}

export class LostExtensions {
  readonly #host: LostExtensionsHost
  readonly #counted = new Set<string>()
  /** Peers that have collected without this daemon, and of which it does not have everything yet. */
  #pending = 0

  constructor(host: LostExtensionsHost) {
    this.#host = host
  }

  /** Returns what to call when this daemon has caught up with the peer. */
  watch(): () => void {
    this.#pending++
    return () => {
      if (--this.#pending === 0) this.#counted.clear()
    }
  }

  /** Before the change is applied. */
  check(change: Change): void {
    if (this.#pending === 0) return
    const keys = new Set<string>()
    const local = change.removedLocally
    for (const item of change.removed) {
      const generation = isRecordName(item.key) ? undefined : change.replica.generations.of(item)
      if (generation === undefined || generation.deadline <= change.wall || local.has(item))
        continue
      const { key, name } = generation
      if (this.#counted.has(key) || isReplaced(item, change.siblings(item.key))) continue
      if (change.siblings(name).some(({ actor }) => peerOf(actor) === this.#host.peer))
        keys.add(key)
    }
    if (keys.size === 0) return
    for (const key of keys) if (this.#counted.size < REMEMBERED_MAX) this.#counted.add(key)
    this.#host.count('extensionsLost', keys.size)
    const named = [...keys]
      .slice(0, NAMED_MAX)
      .map((key) => new TextDecoder().decode(fromBinary(key)))
    this.#host.emit({
      type: 'log',
      level: 'error',
      message:
        'keys whose TTL this daemon had extended are gone: the others deleted expired keys while it was away (expiry.hold), or clients deleted these',
      fields: { code: 'EXTENSION_LOST', count: keys.size, keys: named },
    })
  }
}
