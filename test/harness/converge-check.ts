/**
 * Checks each yes to "has the fleet converged?" against the replicas themselves. At the moment of the question it notes
 * what each replica has seen and holds. At the moment of a yes, each daemon in the answer must cover everything that any of
 * them had seen, and hold nothing that one of them had removed.
 */
import assert from 'node:assert/strict'
import type {
  ConvergenceResult,
  FleetConvergenceResult,
} from '../../src/core/contract/query-results.ts'
import * as intervals from '../../src/core/dots/intervals.ts'
import type { Intervals } from '../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../src/core/contract/events.ts'
import { decodeGossip } from '../../src/core/gossip/codec.ts'
import { dotToLookupKey } from '../../src/core/map/item.ts'
import { Loader } from '../../src/core/map/records/loader.ts'
import type { Replica } from '../../src/core/map/replica.ts'
import { check } from './checks/check-failure.ts'
import { summaryOf } from './fleet-text.ts'
import { hash } from './fleet.ts'
import type { SimCluster, SimNode } from './fleet.ts'

interface Seen {
  run: number
  context: Map<string, Intervals>
  held: Set<string>
}

export interface Asked {
  result: ConvergenceResult | undefined
}

export interface AskedFleet {
  fleetResult: FleetConvergenceResult | undefined
}

interface Question extends Asked, AskedFleet {
  node: SimNode
  run: number
  seen: Map<SimNode, Seen>
  writes: number
  /** No write was in progress then. */
  quiet: boolean
}

export class ConvergeCheck {
  readonly #fleet: SimCluster
  readonly #questions = new Map<number, Question>()
  readonly #isExcused: () => boolean
  readonly #lostDisks: ReadonlySet<SimNode>
  #writes = 0
  yes = 0
  no = 0

  /** `isExcused`: whether a replica may have lied. */
  constructor(fleet: SimCluster, isExcused = (): boolean => false, lostDisks = new Set<SimNode>()) {
    this.#lostDisks = lostDisks
    this.#isExcused = isExcused
    this.#fleet = fleet
    fleet.observers.push({
      wrote: () => void this.#writes++,
      after: (node, _event, effects) => {
        for (const effect of effects) this.#look(node, effect)
      },
    })
  }

  ask(node: SimNode, withinMs: number): Asked {
    return this.#ask(node, (id) => ({ type: 'converged', id, withinMs }))
  }

  askFleet(node: SimNode, withinMs: number): AskedFleet {
    return this.#ask(node, (id) => ({ type: 'fleetConverged', id, withinMs }))
  }

  #ask(node: SimNode, event: (id: number) => CoreEvent): Question {
    const seen = new Map(
      this.#fleet.nodes
        .filter((one) => one.engine !== undefined)
        .map((one) => [one, seenBy(one)] as const),
    )
    const question: Question = {
      node,
      run: node.run,
      seen,
      writes: this.#writes,
      quiet: [...seen.keys()].every((one) => one.live.idle),
      result: undefined,
      fleetResult: undefined,
    }
    // An answer may come at once, before the number is known.
    this.#beginning = question
    const id = this.#fleet.ask(node, event)
    this.#beginning = undefined
    if (question.result === undefined && question.fleetResult === undefined) {
      this.#questions.set(id, question)
    }
    return question
  }

  #beginning: Question | undefined

  /** As if the payload had come through a connection that no longer exists. */
  gossip(node: SimNode, bytes: Uint8Array): void {
    const deltas = decodeGossip(bytes, hash)
    assert.ok(deltas !== undefined)
    this.#fleet.dispatch(node, { type: 'gossip', author: 'n9', deltas, bytes: bytes.length })
  }

  #look(node: SimNode, effect: CoreEffect): void {
    if (effect.type !== 'convergence' && effect.type !== 'fleetConvergence') return
    const question = this.#questions.get(effect.id) ?? this.#beginning
    this.#questions.delete(effect.id)
    if (question === undefined || question.node !== node || question.run !== node.run) return
    if (effect.type === 'convergence') question.result = effect.result
    else question.fleetResult = effect.result
    const named =
      effect.type === 'convergence'
        ? [node.id, ...effect.result.peers.map(({ peer }) => peer)]
        : effect.result.members
    if (effect.result.converged) this.#check(question, new Set(named))
    else this.no++
  }

  #check(question: Question, named: ReadonlySet<string>): void {
    this.yes++
    if (this.#isExcused()) return
    const members = this.#fleet.nodes.filter((one) => named.has(one.id))
    // It may have confirmed, and lost its disk before the others did. Or it lost what only it had, and confirmed then.
    const isReplaced = (one: SimNode): boolean =>
      this.#lostDisks.has(one) &&
      (one.engine === undefined || one.run !== question.seen.get(one)?.run)
    const intact = members.filter((member) => !isReplaced(member))
    for (const one of intact) {
      for (const other of intact) {
        const before = question.seen.get(other)
        const wall = Math.max(this.#fleet.now(one).wall, this.#fleet.now(other).wall)
        if (before !== undefined) checkAgainst(one, other, before, wall)
      }
    }
    // A daemon that the answer does not cover may send one of them something new meanwhile.
    const isWhole = this.#fleet.nodes.every(
      (one) => one.engine !== undefined && named.has(one.id) && !isReplaced(one),
    )
    if (!isWhole || !question.quiet || this.#writes !== question.writes) return
    const [first, ...others] = members.map(summaryOf)
    const mayPurge = members.some(({ live }) =>
      [...live.replica.fromDot('', 0)].some(({ expiry }) => expiry > 0),
    )
    check(
      mayPurge || others.every((summary) => summary === first),
      'false converged',
      () => 'the replicas differ, and nobody has written',
    )
  }
}

/** If the process has died since, what its disk has: a yes is about durable data. */
function replicaOf(node: SimNode): Replica {
  if (node.engine !== undefined) return node.live.replica
  const loader = new Loader(hash)
  loader.add(node.disk.records())
  return loader.finish().replica
}

function seenBy(node: SimNode): Seen {
  const { replica } = node.live
  const held = new Set<string>()
  for (const item of replica.fromDot('', 0)) held.add(dotToLookupKey(item))
  return { run: node.run, context: new Map(replica.context), held }
}

/** Compares what `node` has now with what `other` had then. */
function checkAgainst(node: SimNode, other: SimNode, before: Seen, wall: number): void {
  const replica = replicaOf(node)
  for (const [actor, set] of before.context) {
    const missing = intervals.subtract(set, replica.context.get(actor))
    check(
      missing.length === 0,
      'false converged',
      () => ` ${node.id} lacks dots that ${other.id} had`,
    )
  }
  for (const item of replica.fromDot('', 0)) {
    const seen = before.context.get(item.actor)
    if (seen === undefined || !intervals.covers(seen, item.counter)) continue
    // An item that has expired by either clock is left to the node's own purge (R12).
    if (item.expiry > 0 && item.expiry <= wall) continue
    check(
      before.held.has(dotToLookupKey(item)),
      'false converged',
      () => ` ${node.id} holds an item of ${item.key} that ${other.id} had removed`,
    )
  }
}
