/**
 * Clients that ask for verdicts. `ConvergeCheck` judges `converged`, and `OrderOracle` what a
 * confirmation covers. This file adds `--max-staleness`, the readers' convergence, and that a confirmation is durable.
 */
import type { PeerFreshness, ReaderConvergence } from '../../../src/core/contract/query-results.ts'
import type { ActorId } from '../../../src/core/dots/bytes.ts'
import type { Dot } from '../../../src/core/dots/dot.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { checkHasAll, holdingsOf } from '../../harness/checks/holdings.ts'
import type { Holdings } from '../../harness/checks/holdings.ts'
import { ConvergeCheck } from '../../harness/converge-check.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import { short } from '../../harness/fleet-text.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Probe } from '../scenario.ts'

const WITHIN_MS = 5_000

export class Probes implements Observer {
  readonly converge: ConvergeCheck
  readonly #fleet: SimCluster
  /** By request id: what the member had at a `readersConverged`, and the write of a `confirm`. */
  readonly #holdings = new Map<number, Holdings>()
  readonly #writes = new Map<number, { dot: Dot; at: number }>()
  /** By request id: the bound of a read, and what each node had that long before it. */
  readonly #reads = new Map<number, { staleMs: number; sources: Holdings[] }>()
  /** The sources of all reads, also of those that are not asked yet. */
  readonly #sources = new Set<Holdings[]>()
  /** By peer id, the ids of the `confirm` requests whose writes it has confirmed. */
  readonly #confirmed = new Map<string, number[]>()

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
    this.converge = new ConvergeCheck(fleet)
  }

  /** Reads with a bound of `staleMs` when that time has passed, so the answer must have all that exists now. */
  read(node: SimNode, staleMs: number): void {
    const fleet = this.#fleet
    const sources = fleet.peers.filter(({ isOn }) => isOn).map((one) => holdingsOf(fleet, one))
    this.#sources.add(sources)
    fleet.schedule(staleMs + 1, () => {
      if (!node.awake) {
        this.#sources.delete(sources)
        return
      }
      fleet.ask(node, (id) => {
        this.#reads.set(id, { staleMs, sources })
        return { type: 'fresh', id, staleMs, withinMs: WITHIN_MS }
      })
    })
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
      this.#writes.set(id, { dot, at: this.#fleet.time })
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
      this.#holdings.set(id, holdingsOf(this.#fleet, member))
      return { type: 'readersConverged', id, withinMs: WITHIN_MS }
    })
  }

  started(node: SimNode): void {
    const { audit } = this.#fleet
    this.#takeBackUnsynced(node)
    for (const id of this.#confirmed.get(node.id) ?? []) {
      const { dot, at } = this.#writes.get(id)!
      const isDurable = node.live.replica.context.covers(dot.actor, dot.counter)
      audit.judge(
        'confirmations',
        () =>
          check(isDurable, 'confirmation', () => `${node.id} has lost ${short(dot)} in a crash`),
        { 'lost-disk': node.lostDataAt >= at },
      )
    }
  }

  /** A verdict is about durable data, and a crash or a failed commit takes back gossip that was shown before its fsync (R18). */
  #takeBackUnsynced(node: SimNode): void {
    const { context } = node.live.replica
    const isLost = ([actor, dots]: [ActorId, Intervals]): boolean =>
      intervals.countMissing(dots, context.get(actor)) > 0
    for (const sources of this.#sources) {
      const at = sources.findIndex((one) => one.node === node && [...one.context].some(isLost))
      if (at >= 0) sources[at] = { ...holdingsOf(this.#fleet, node), at: sources[at]!.at }
    }
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'readerConvergence') this.#checkReaders(effect.id, effect.result)
      else if (effect.type === 'freshness') this.#checkFreshness(node, effect.id, effect.peers)
      else if (effect.type === 'dropping') node.lostDataAt = this.#fleet.time
      if (effect.type !== 'confirmed') continue
      for (const peer of effect.peers) {
        this.#confirmed.set(peer, [...(this.#confirmed.get(peer) ?? []), effect.id])
      }
    }
  }

  #checkReaders(id: number, { readers }: ReaderConvergence): void {
    const fleet = this.#fleet
    for (const { peer, standing } of readers) {
      if (standing !== 'has-all') continue
      const reader = fleet.readers.find((one) => one.id === peer)!
      fleet.audit.judge('converged', () =>
        checkHasAll(fleet, 'false converged', reader, this.#holdings.get(id)!),
      )
    }
  }

  /** The core answers for each linked peer. For the other members a daemon asks whether the fleet has converged. */
  #checkFreshness(node: SimNode, id: number, peers: readonly PeerFreshness[]): void {
    const { staleMs, sources } = this.#reads.get(id)!
    this.#reads.delete(id)
    this.#sources.delete(sources)
    for (const { peer, ageMs = Infinity } of peers) {
      const source = sources.find((one) => one.node.id === peer)
      if (source === undefined || ageMs > staleMs) continue
      this.#fleet.audit.judge('max-staleness', () =>
        checkHasAll(this.#fleet, 'false freshness', node, source),
      )
    }
  }
}
