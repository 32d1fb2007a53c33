/** At every answer to a client: the write is durable; a put is held, and what it superseded is not. */
import { dotToLookupKey } from '../../../src/core/items/item.ts'
import type { LocalMutation } from '../../../src/core/data-types/write/put-delete.ts'
import type { LocalResult } from '../../../src/core/data-types/write/operation-batch.ts'
import { short } from '../fleet-text.ts'
import type { SimNode } from '../fleet.ts'
import { check } from './check-failure.ts'
import type { Fact } from './facts.ts'
import type { Knowledge } from './knowledge.ts'

export class Answers {
  readonly #known: Knowledge

  constructor(known: Knowledge) {
    this.#known = known
  }

  check(node: SimNode, mutations: readonly LocalMutation[], results: readonly LocalResult[]): void {
    for (const [index, mutation] of mutations.entries()) {
      const { dot, held } = results[index]!
      const { key, op, observed } = mutation
      if (observed === undefined) {
        const alone = op === 'delete' ? held.length === 0 : held.length === 1
        check(alone, 'answer', () => `${node.id} answers ${op} ${key} with ${held.length} siblings`)
      }
      if (dot === undefined) continue
      const fact = this.#known.facts.get(dot)
      check(fact?.executed === true, 'durable first', () => {
        return `${node.id} acknowledges ${short(dot)} before it is durable`
      })
      fact.acknowledged = true
      fact.isPlain = op === 'put' && !mutation.expiry && !this.#known.twins.has(fact.actor)
      if (op === 'put') this.#checkPut(node, mutation, fact)
      // A token replaces only the values that had arrived here.
      const kills = this.#known.account(node).committed?.kills ?? []
      const gone =
        observed
          ?.map((one) => this.#known.facts.get(one))
          .filter((one) => one !== undefined && kills.includes(one)) ??
        kills.filter((kill) => kill.item?.key === key)
      for (const one of gone) {
        if (one === undefined || one === fact) continue
        if (this.#known.forgotten.has(dotToLookupKey(one)) && this.#known.excuses(node)) continue
        one.goneBy = [...(one.goneBy ?? []), { ...dot, content: one.item?.lane0 }]
      }
    }
  }

  #checkPut(node: SimNode, { key, value }: LocalMutation, fact: Fact): void {
    const { item } = fact
    if (this.#known.excuses(undefined, fact.actor)) return
    if (item === undefined) {
      const superseded = fact.counter < (this.#known.facts.heads.get(fact.actor) ?? 0)
      check(superseded, 'answer', () => `${node.id} made no item of the put ${short(fact)}`)
      fact.dead = true
      return
    }
    const same = item.key === key && Buffer.compare(item.value(), value ?? new Uint8Array(0)) === 0
    check(same, 'answer', () => `${node.id} made ${short(fact)} other than it was told to`)
  }
}
