/**
 * Detects lost TTL extensions. Suppose a member extends a key's TTL while it is unreachable. The
 * other members may see the old TTL run out, and garbage collect the key. When the deletion reaches
 * a daemon that knows the extension, that daemon counts and logs the loss
 * (E17 lost-extension-alarm).
 *
 * Anti-entropy does not say why a value was removed, so a key that a client deleted elsewhere can
 * be a false positive.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import { isTombstone } from '../../data-types/counter/item-state.ts'
import { createSupersededTest } from '../../data-types/hooks/item-rules.ts'
import {
  expiresWithKeyIncarnation,
  expiryRecordSubkey,
  keyIncarnationIdOf,
} from '../../data-types/incarnations/key-incarnation.ts'
import { isExpiryRecordSubkey, userKeyOf } from '../../data-types/keys/subkeys.ts'
import { isVisible } from '../../data-types/read/reading.ts'
import { fromBinaryString } from '../../dots/bytes.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../items/item.ts'

/** The maximum number of keys that one log line lists. */
const LOGGED_KEYS_MAX = 20
/**
 * How many already logged keys are remembered, so that a key whose removal spans several commits is
 * logged only once.
 */
const REMEMBERED_MAX = 1_024

export class LostTtlExtensionDetector {
  readonly #engine: EngineContext
  readonly #alreadyLogged = new Set<string>()

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  /**
   * Logs the keys that a peer has garbage collected although their TTL was extended here. Call this
   * before `change` is applied.
   *
   * Anti-entropy does not say why a value was removed. Such a removal is logged only if the value's
   * timestamp is at most `forcedGcUpToMs`, the `ForcedGcHighWaterMark`.
   */
  logLostTtlExtensions(change: Change, forcedGcUpToMs: number): void {
    if (!change.subkeys.hasNonStringItems) return
    const keys = new Set<string>()
    const ownExtensions = this.#findOwnExtensions(change)
    // A value that arrives, is extended and is collected within one commit was never stored.
    const removed =
      ownExtensions.size === 0
        ? change.removed
        : [...change.removed, ...change.removalCauses.keys()]
    for (const item of removed) {
      const remover = change.removalCauses.get(item)
      const isSuspect = remover === undefined ? item.ms <= forcedGcUpToMs : remover === 'collector'
      if (!isSuspect || isExpiryRecordSubkey(item.key) || !expiresWithKeyIncarnation(item)) continue
      const { records = 0, deadline = 0 } = change.replica.incarnations.of(item) ?? {}
      const isExtended = records > 0 && deadline > change.wall
      if (!isExtended && ownExtensions.size === 0) continue
      const key = userKeyOf(item.key)
      const name = expiryRecordSubkey(key, keyIncarnationIdOf(item))
      if (!(isExtended || ownExtensions.has(name)) || this.#alreadyLogged.has(name)) continue
      // If a later write has replaced the item, no TTL extension was lost. A counter tombstone or
      // an expired value counts as such a write only if this change adds it. One that was already
      // stored may be a mere sibling, and leaves the key without a value.
      const successors = change
        .siblings(item.key)
        .filter((one) => change.added.has(one) || (!isTombstone(one) && !hasExpired(change, one)))
      if (createSupersededTest(successors)(item)) continue
      if (this.#alreadyLogged.size >= REMEMBERED_MAX) this.#alreadyLogged.clear()
      this.#alreadyLogged.add(name)
      keys.add(key)
    }
    if (keys.size === 0) return
    this.#engine.count('extensionsLost', keys.size)
    const named = [...keys]
      .slice(0, LOGGED_KEYS_MAX)
      .map((key) => new TextDecoder().decode(fromBinaryString(key)))
    this.#engine.emit({
      type: 'log',
      level: 'error',
      message:
        'keys whose TTL was extended are gone: a daemon that did not know of that deleted them as expired, or clients deleted them while this one was away',
      fields: { code: 'EXTENSION_LOST', count: keys.size, keys: named },
    })
  }

  /** The internal keys of the unexpired expiry records that this daemon writes in `change`. The index lacks them so far. */
  #findOwnExtensions(change: Change): Set<string> {
    const names = new Set<string>()
    for (const item of change.added) {
      if (!isExpiryRecordSubkey(item.key) || item.deadline() <= change.wall) continue
      if (peerHashOfActor(item.actor) === this.#engine.peerHash) names.add(item.key)
    }
    return names
  }
}

function hasExpired({ replica, wall }: Change, item: Item): boolean {
  return !isVisible(item, wall) || replica.incarnations.deadlineOf(item) <= wall
}
