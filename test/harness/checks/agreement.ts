/**
 * When all has healed
 * - contexts and items are equal everywhere, with fingerprints that say so
 * - every acknowledged put is held, or superseded by a mutation that had observed it, or expired
 * - what an acknowledged mutation superseded is held nowhere
 */
import { toBinaryString } from '../../../src/core/dots/bytes.ts'
import { dotToLookupKey } from '../../../src/core/items/item.ts'
import type { Dot } from '../../../src/core/items/item.ts'
import { rangeBoundAtTime } from '../../../src/core/items/range-bound.ts'
import { START_WALL_MS } from '../fleet.ts'
import { short, stateOf } from '../fleet-text.ts'
import type { SimNode } from '../fleet.ts'
import { check } from './check-failure.ts'
import type { Fact, Superseded } from './facts.ts'
import type { Knowledge } from './knowledge.ts'

export class Agreement {
  readonly #known: Knowledge

  constructor(known: Knowledge) {
    this.#known = known
  }

  /** Those that should agree in the end. */
  get members(): SimNode[] {
    return this.#known.fleet.peers.filter((node) => node.run > 0 && !node.gone)
  }

  /** Why the fleet does not agree yet. Replicas may purge what has expired at different moments. */
  difference(): string | undefined {
    const members = this.members
    const busy = members.find((node) => !node.awake || !node.live.idle)
    if (busy !== undefined) return `${busy.id} does not run, or has work left`
    const [first, ...others] = members
    if (first === undefined) return undefined
    const expected = this.#unexpired(first)
    for (const node of others) {
      if (this.#unexpired(node) === expected) continue
      return `${first.id}:\n${stateOf(first)}\n${node.id}:\n${stateOf(node)}`
    }
    return undefined
  }

  #unexpired(node: SimNode): string {
    const { replica } = node.live
    const { context } = replica
    const persistent = replica.sum(undefined, rangeBoundAtTime(1, 0))
    const living = replica.sum(
      rangeBoundAtTime(1, START_WALL_MS + this.#known.fleet.time + 1),
      undefined,
    )
    const lanes = persistent.lanes.map((lane, index) => (lane + living.lanes[index]!) | 0)
    const items = persistent.count + living.count
    return `${toBinaryString(context.hash())} ${context.dots} ${items} ${lanes.join()}`
  }

  settle(): void {
    const nowWall = START_WALL_MS + this.#known.fleet.time
    const [first, ...others] = this.members
    if (first === undefined) return
    const expected = this.#listOf(first, nowWall)
    for (const node of others) {
      check(this.#listOf(node, nowWall) === expected, 'agreement', () => {
        return 'equal fingerprints, different replicas'
      })
    }
    for (const fact of this.#known.facts.all()) this.#checkEnd(fact, first, nowWall)
    this.#known.twins.checkTold(first, nowWall)
  }

  #listOf(node: SimNode, nowWall: number): string {
    const { replica } = node.live
    const lines = Array.from(replica.context, ([actor, set]) => `${actor} ${set.join()}`).sort()
    for (const item of replica.fromDot('', 0)) {
      const fact = this.#known.fact(node, item)
      const isTwin = this.#known.twins.has(item.actor)
      const same =
        fact.item?.lane0 === item.lane0 || this.#known.excuses(undefined, item.actor, 'recovery')
      check(same, 'one content', () => `${node.id} holds other contents of ${short(item)}`)
      // What has expired is hidden and left out of comparisons; the purge ends it.
      if (item.expiry > 0 && item.expiry <= nowWall) continue
      lines.push(`${item.actor} ${item.counter} ${item.lane0} ${item.lane1}`)
      // What only a lost disk knew of: whoever else had removed the item would not hold it, and could not agree.
      // Of two contents of a dot the one that stays may be one that was superseded: somebody says so (R14).
      const mayReturn = (remover: Superseded): boolean =>
        this.#known.fleet.audit.excusesFor('recovery', {
          'reused-dots':
            isTwin && (this.#known.twins.isTold(fact) || remover.content !== item.lane0),
          'lost-disk': this.#known.isOfLostDisk(remover),
        })
      const by = fact.goneBy?.find((one) => !mayReturn(one))
      check(by === undefined, 'no return', () => {
        return `${node.id} still holds ${short(item)}, superseded by ${short(by!)}`
      })
    }
    return lines.join('\n')
  }

  /** All are as `node` is. */
  #checkEnd(fact: Fact, node: SimNode, nowWall: number): void {
    const { item } = fact
    if (!fact.acknowledged || fact.dead) return
    const { replica } = node.live
    const isThere =
      item === undefined
        ? replica.context.covers(fact.actor, fact.counter)
        : replica.held(fact.actor, fact.counter) !== undefined ||
          (item.expiry > 0 && item.expiry < nowWall)
    if (isThere) return
    const isExcused = this.#known.fleet.audit.excusesFor('recovery', {
      'reused-dots': this.#known.twins.has(fact.actor),
      'lost-disk': this.#isLost(fact, node),
      'bad-memory': this.#known.forgotten.get(dotToLookupKey(fact))?.gone === true,
    })
    check(
      isExcused,
      'no loss',
      () => `${node.id} lost ${short(fact)} of ${item?.key ?? 'a delete'}`,
    )
  }

  /** Lost with the disk that alone had it, and so nowhere. */
  #isLost(dot: Dot, node: SimNode): boolean {
    return (
      this.#known.isOfLostDisk(dot) && !node.live.replica.context.covers(dot.actor, dot.counter)
    )
  }
}
