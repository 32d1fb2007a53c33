/**
 * Checks each yes to "has the fleet converged?" against the replicas themselves. At the moment of the question it notes
 * what each replica has seen and holds. At the moment of a yes, each daemon in the answer must have all that any of them had.
 */
import assert from 'node:assert/strict'
import type {
  ConvergenceResult,
  FleetConvergenceResult,
} from '../../src/core/contract/query-results.ts'
import type { CoreEffect, CoreEvent } from '../../src/core/contract/events.ts'
import { decodeGossip } from '../../src/core/gossip/codec.ts'
import { checkHasAll, holdingsOf } from './checks/holdings.ts'
import type { Holdings } from './checks/holdings.ts'
import { hash } from './fleet.ts'
import type { SimCluster, SimNode } from './fleet.ts'

export interface Asked {
  result: ConvergenceResult | undefined
}

export interface AskedFleet {
  fleetResult: FleetConvergenceResult | undefined
}

interface Question extends Asked, AskedFleet {
  node: SimNode
  run: number
  seen: Map<SimNode, Holdings>
}

export class ConvergeCheck {
  readonly #fleet: SimCluster
  readonly #questions = new Map<number, Question>()
  yes = 0
  no = 0

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
    fleet.observers.push({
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
        .map((one) => [one, holdingsOf(this.#fleet, one)] as const),
    )
    const question: Question = {
      node,
      run: node.run,
      seen,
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
    const fleet = this.#fleet
    const members = fleet.nodes.filter((one) => named.has(one.id))
    const sources = members.flatMap((one) => question.seen.get(one) ?? [])
    const checkAll = (): void => {
      for (const one of members)
        for (const source of sources) checkHasAll(fleet, 'false converged', one, source)
    }
    fleet.audit.judge('converged', checkAll)
  }
}
