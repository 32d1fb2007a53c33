/**
 * Dots that were used twice, by a copy of a running process or by one that was set back to an earlier moment (R14). Each
 * content of such a dot is as good as another. But if two of them met, some daemon must have reported it.
 */
import type { CoreEffect } from '../../../src/core/contract/events.ts'
import { toHex } from '../../../src/core/dots/bytes.ts'
import { dotToLookupKey, hashPrefix } from '../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import { decoded } from './batch-account.ts'
import type { StoredItem } from './batch-account.ts'
import { check } from './check-failure.ts'
import type { Fact } from './facts.ts'
import { short } from '../fleet-text.ts'
import type { SimCluster, SimNode } from '../fleet.ts'

export class Twins {
  readonly #fleet: SimCluster
  readonly #originOf: (actor: string) => SimNode | undefined
  readonly #actors = new Set<string>()
  /** Dots that got two contents, with these, and the nodes that have stored one since. */
  readonly #conflicts = new Map<Fact, { contents: Item[]; holders: Set<SimNode> }>()
  /** Those of which one content may have been lost with a disk since. */
  readonly #beforeLostDisk = new Set<Fact>()
  /** Dots that were reported, and nodes that reported all of theirs. */
  readonly #told = new Set<string | SimNode>()
  /** Dots with two contents of which a node held one when it was stopped. */
  readonly #heldAtStop = new Map<SimNode, Fact[]>()

  constructor(fleet: SimCluster, originOf: (actor: string) => SimNode | undefined) {
    this.#fleet = fleet
    this.#originOf = originOf
  }

  /** Whether any dots were used twice. */
  get any(): boolean {
    return this.#actors.size > 0
  }

  /** Whether dots of an actor were. */
  has(actor: string): boolean {
    return this.#actors.has(actor)
  }

  add(actor: string): void {
    this.#actors.add(actor)
  }

  /** Only a content that this node has had can be lost with its disk. */
  diskLost(node: SimNode): void {
    for (const [fact, { holders }] of this.#conflicts)
      if (holders.has(node)) this.#beforeLostDisk.add(fact)
  }

  stopped(node: SimNode): void {
    this.#heldAtStop.set(
      node,
      [...this.#conflicts.keys()].filter((fact) => isHeld(node, fact)),
    )
  }

  /** A content that a crash took from a disk does not count any more. If only one is left, there is nothing to report. */
  started(node: SimNode): void {
    const facts = this.#heldAtStop.get(node) ?? []
    this.#heldAtStop.delete(node)
    for (const fact of facts) {
      if (isHeld(node, fact)) continue
      const contents = new Set(this.#fleet.peers.map((one) => this.#contentAt(one, fact)))
      contents.delete(undefined)
      if (contents.size < 2) this.#conflicts.delete(fact)
    }
  }

  /** Nobody can say which content a stopped node has. */
  #contentAt(node: SimNode, fact: Fact): string | undefined {
    const item = node.engine?.replica.held(fact.actor, fact.counter)
    if (item !== undefined) return hashPrefix(item)
    const isUnknown =
      node.engine === undefined && this.#heldAtStop.get(node)?.includes(fact) === true
    return isUnknown ? node.id : undefined
  }

  after(node: SimNode, effect: CoreEffect): void {
    if (effect.type === 'twin') this.#told.add(nameInLog(effect.kept))
    else if (effect.type === 'log') {
      // If a daemon has used dots twice, and learns of the first time, it reports all of them.
      const isTold =
        effect.message === 'actor retired' || effect.fields?.['code'] === 'STORE_ROLLED_BACK'
      if (isTold) this.#told.add(node)
      // No content is saved if one was removed before a restart.
      if (effect.fields?.['code'] === 'DOT_CONFLICT') this.#told.add(String(effect.fields['dot']))
    }
  }

  /** A content of a dot of such an actor will be stored now. */
  stored(node: SimNode, fact: Fact, stored: StoredItem): void {
    const { item, dead } = fact
    this.#conflicts.get(fact)?.holders.add(node)
    if (item === undefined || dead) fact.item = decoded(stored)
    else if (this.#fleet.peers.some((one) => holdsOther(one, stored))) {
      this.#beforeLostDisk.delete(fact)
      const { contents = [item], holders = [] } = this.#conflicts.get(fact) ?? {}
      const others = this.#fleet.peers.filter((one) => isHeld(one, fact))
      this.#conflicts.set(fact, {
        contents: [...contents, decoded(stored)],
        holders: new Set([node, ...holders, ...others]),
      })
    }
  }

  /**
   * Some daemon must have reported it when all are equal to `node`. If all contents of a dot were replaced or had expired
   * before two of them met, nobody could notice.
   */
  checkTold(node: SimNode, nowWall: number): void {
    for (const [fact, { contents }] of this.#conflicts) {
      const isGone = fact.dead || contents.every((item) => isPast(item, node, nowWall))
      const excuses = { 'conflict-unreported': isGone, 'lost-disk': this.#beforeLostDisk.has(fact) }
      const isFine = this.isTold(fact) || this.#fleet.audit.excusesFor('recovery', excuses)
      check(isFine, 'alarm', () => {
        return `${short(fact)} has two contents, and nobody has said so`
      })
    }
  }

  /** Whether some daemon has reported that the dot has two contents, or that its writer used dots twice. */
  isTold(fact: Fact): boolean {
    const origin = this.#originOf(fact.actor)
    return (origin !== undefined && this.#told.has(origin)) || this.#told.has(nameInLog(fact))
  }
}

function nameInLog({ actor, counter }: Dot): string {
  return `${toHex(actor)}:${counter}`
}

/** It has expired, or another value of its key is shown. */
function isPast(item: Item, { live }: SimNode, nowWall: number): boolean {
  const others = live.replica
    .siblings(item.key)
    .filter((one) => dotToLookupKey(one) !== dotToLookupKey(item))
  const isCollected = item.deadline() < nowWall && !live.replica.held(item.actor, item.counter)
  return (item.expiry > 0 && item.expiry < nowWall) || isCollected || others.length > 0
}

function isHeld({ engine }: SimNode, { actor, counter }: Fact): boolean {
  return engine?.replica.held(actor, counter) !== undefined
}

/** Whether a node has another content of the dot. */
function holdsOther({ engine }: SimNode, { actor, counter, envelope }: StoredItem): boolean {
  const held = engine?.replica.held(actor, counter)
  return held !== undefined && Buffer.compare(held.envelope, envelope) !== 0
}
