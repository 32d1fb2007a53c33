/**
 * Tells what the daemon's counters and collections lack of their content in a backup. It compares
 * contents and not dots, because a revived value has a new dot.
 */
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection, ValueKind } from '../../api/data-types.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { encodeSubkey } from '../../core/data-types/keys/subkeys.ts'
import {
  createCommittedView,
  expiryTimesByIncarnation,
  mergedValueBytes,
  parseDecimalBytes,
  readMergedValue,
  visibleElements,
  visibleKeyType,
} from '../../core/data-types/read/reading.ts'
import type { MapView } from '../../core/data-types/read/reading.ts'
import { readVisibleValues } from '../../core/data-types/read/visible-values.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { INCARNATION_ZERO } from '../../core/data-types/index.ts'
import { compareDots } from '../../core/items/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import type { StoreRecord } from '../../store/store.ts'
import { formatKey } from '../../terminal/bytes.ts'
import type { KeyGroup, KeySorter } from './key-sorter.ts'

/**
 * - `expired`: in the backup, so nothing is lost.
 * - `unknown`: the key is absent, or it is a string, which is not compared.
 * - `type`: a collection has become a key of another type.
 * - `elements`: a collection lacks some.
 * - `count`: a counter, or one in a collection, does not start from the value of the backup.
 */
export type Loss = 'none' | 'expired' | 'unknown' | 'type' | 'elements' | 'count'

/** A key as the backup has it. */
export interface IncompleteKey {
  /** As text. */
  key: string
  kind: ValueKind
  /** Of a number. */
  value?: string
  /** Of a collection. */
  size?: number
}

export async function* snapshotRecords(client: ControlClient): AsyncGenerator<StoreRecord[]> {
  for await (const part of await client.snapshot()) if ('records' in part) yield part.records
}

/** Adds what the daemon has of the keys with notes, and returns their groups. Without notes it reads nothing. */
export async function* compareNotedKeys(
  client: ControlClient,
  sorter: KeySorter,
): AsyncGenerator<KeyGroup & { comparison: KeyComparison }> {
  if (sorter.noted.isEmpty) return
  await sorter.addItems('daemon', snapshotRecords(client), (key) => sorter.noted.mayHave(key))
  for await (const group of sorter.groups())
    yield { ...group, comparison: new KeyComparison(group.backup, group.daemon) }
}

class KeyComparison {
  readonly #backup: Replica
  readonly #old: MapView
  readonly #now: MapView
  readonly #wall = Date.now()
  readonly #losses = new Map<string, Loss>()

  constructor(backup: Replica, now: Replica) {
    this.#backup = backup
    this.#old = createCommittedView(backup)
    this.#now = createCommittedView(now)
  }

  lossOf(key: string): Loss {
    if (!this.#losses.has(key)) this.#losses.set(key, this.#compare(key))
    return this.#losses.get(key)!
  }

  /** Whether the key was certainly not deleted since the backup. Data format 1 does not tell. */
  isSameIncarnation(key: string): boolean {
    const now = expiryTimesByIncarnation(this.#now, key, this.#wall)
    const old = expiryTimesByIncarnation(this.#old, key, this.#wall)
    return [...old.keys()].some((id) => id !== INCARNATION_ZERO && now.has(id))
  }

  describe(key: string): IncompleteKey {
    const { kind, value, size } = readVisibleValues(this.#backup, key, this.#wall)[0]!
    const content = size === undefined ? { value: toBinaryString(value) } : { size }
    return { key: formatKey(fromBinaryString(key), 'text'), kind, ...content }
  }

  #compare(key: string): Loss {
    const [old] = readVisibleValues(this.#backup, key, this.#wall)
    if (old === undefined) return 'expired'
    const type = visibleKeyType(this.#now, key, this.#wall)
    if (type === undefined || !mayAccumulate(old)) return 'unknown'
    if (isCollection(old.kind)) {
      if (type !== old.kind) return 'type'
      return type === 'list' ? this.#compareList(key) : this.#compareElements(key, type)
    }
    if (old.kind !== 'counter' && type !== 'counter') return 'unknown'
    if (this.#now.siblings(key).some((item) => compareDots(item, old.item) === 0)) return 'none'
    // A revived counter has the value of the backup as its base, whatever was added since.
    const base = readMergedValue(this.#now, key, key, this.#wall)?.register?.value()
    return base !== undefined && Buffer.compare(base, old.value) === 0 ? 'none' : 'count'
  }

  #compareElements(key: string, kind: Collection): Loss {
    const { tag } = COLLECTIONS[kind]
    let loss: Loss = 'none'
    const mayHaveRestarted = !this.isSameIncarnation(key)
    for (const { field } of visibleElements(this.#old, key, tag, this.#wall)) {
      const now = readMergedValue(this.#now, key, encodeSubkey(key, tag, field), this.#wall)
      if (now === undefined) loss = 'elements'
      else if (now.register === undefined && mayHaveRestarted) return 'count'
    }
    return loss
  }

  #compareList(key: string): Loss {
    const valuesOf = (view: MapView): string[] =>
      Array.from(visibleElements(view, key, COLLECTIONS.list.tag, this.#wall), ({ value }) =>
        toBinaryString(mergedValueBytes(value)),
      )
    const old = valuesOf(this.#old)
    let found = 0
    for (const value of valuesOf(this.#now)) if (value === old[found]) found++
    return found === old.length ? 'none' : 'elements'
  }
}

/** Whether clients add to the value, and do not only replace it. INCR also adds to a string that is a number. */
export function mayAccumulate({ kind, value }: { kind: ValueKind; value: Uint8Array }): boolean {
  return kind !== 'register' || parseDecimalBytes(value) !== undefined
}
