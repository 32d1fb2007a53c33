/**
 * Clients that ask for verdicts. `ConvergeCheck` judges `converged`, and `OrderOracle` what a
 * confirmation covers. This file adds the readers' convergence, and that a confirmation is durable.
 */
import type { ReaderConvergence } from '../../../src/core/contract/query-results.ts'
import type { CausalContextSnapshot } from '../../../src/core/dots/context.ts'
import type { Dot } from '../../../src/core/dots/dot.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { ConvergeCheck } from '../../harness/converge-check.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import { short } from '../../harness/fleet-text.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'
import type { Probe } from '../scenario.ts'

const WITHIN_MS = 5_000

export class Probes implements Observer {
  readonly converge: ConvergeCheck
  readonly #fleet: SimCluster
  readonly #causes: Causes
  /** By request id: the member's context at a `readersConverged`, and the write of a `confirm`. */
  readonly #contexts = new Map<number, CausalContextSnapshot>()
  readonly #writes = new Map<number, Dot>()
  /** By peer id, the ids of the `confirm` requests whose writes it has confirmed. */
  readonly #confirmed = new Map<string, number[]>()

  constructor(fleet: SimCluster, causes: Causes) {
    this.#fleet = fleet
    this.#causes = causes
    this.converge = new ConvergeCheck(fleet, () => causes.hasFalseClaims, causes.lostDisks)
  }

  ask(probe: Probe, node: SimNode, other: SimNode): void {
    const fleet = this.#fleet
    if (!node.awake || node.role === 'reader') return
    const dot = node.live.replica.watermarks.lastDot
    if (probe === 'converged') this.converge.ask(node, WITHIN_MS)
    else if (probe === 'fleet converged') this.converge.askFleet(node, WITHIN_MS)
    else if (probe === 'readers converged') this.#askReaders(node)
    else if (probe === 'repair') fleet.repair(node, other)
    else if (dot === undefined) return
    else if (probe === 'wait') this.confirm(node, dot)
    else if (probe === 'after')
      fleet.ask(other, (id) => ({
        type: 'await',
        id,
        target: { dots: [dot], gone: [] },
        withinMs: WITHIN_MS,
      }))
    else if (other !== node)
      fleet.ask(other, (id) => ({ type: 'follow', id, author: node.id, dot }))
  }

  /** Returns the id of the request. */
  confirm(node: SimNode, dot: Dot): number {
    return this.#fleet.ask(node, (id) => {
      this.#writes.set(id, dot)
      return {
        type: 'confirm',
        id,
        target: { dots: [dot], gone: [] },
        peers: 1,
        withinMs: WITHIN_MS,
      }
    })
  }

  isConfirmed(id: number): boolean {
    return [...this.#confirmed.values()].some((ids) => ids.includes(id))
  }

  #askReaders(member: SimNode): void {
    this.#fleet.ask(member, (id) => {
      this.#contexts.set(id, member.live.replica.context.snapshot())
      return { type: 'readersConverged', id, withinMs: WITHIN_MS }
    })
  }

  started(node: SimNode): void {
    if (this.#causes.lostDisks.has(node)) return
    for (const id of this.#confirmed.get(node.id) ?? []) {
      const dot = this.#writes.get(id)!
      const isDurable = node.live.replica.context.covers(dot.actor, dot.counter)
      check(isDurable, 'confirmation', () => `${node.id} has lost ${short(dot)} in a crash`)
    }
  }

  after(_node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'readerConvergence') this.#checkReaders(effect.id, effect.result)
      if (effect.type !== 'confirmed') continue
      for (const peer of effect.peers) {
        this.#confirmed.set(peer, [...(this.#confirmed.get(peer) ?? []), effect.id])
      }
    }
  }

  #checkReaders(id: number, { readers }: ReaderConvergence): void {
    for (const { peer, standing } of this.#causes.hasAmnesia ? [] : readers) {
      const { engine } = this.#fleet.readers.find((reader) => reader.id === peer)!
      if (standing !== 'has-all' || engine === undefined) continue
      const hasAll = engine.replica.context.includes(this.#contexts.get(id)!)
      check(hasAll, 'false converged', () => `${peer} lacks changes of its member`)
    }
  }
}
