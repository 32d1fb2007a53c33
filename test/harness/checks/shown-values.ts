/**
 * After each commit, no node shows a predecessor of a value that it has shown. A predecessor is a value that the later one has replaced,
 * however indirectly. In a fleet of two it is also one that the writer had removed before, as when a key is deleted and written again.
 *
 * The items of a counter are summed and not shown, so the checkers of Redis replies judge those.
 */
import { isTombstone } from '../../../src/core/data-types/counter/item-state.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { KIND_COUNTER } from '../../../src/core/items/item.ts'
import type { Dot } from '../../../src/core/items/item.ts'
import { short } from '../fleet-text.ts'
import type { Observer, SimCluster, SimNode } from '../fleet.ts'
import { readBatch } from './batch-account.ts'
import type { BatchAccount } from './batch-account.ts'
import { check } from './check-failure.ts'
import { mayBeRetained } from './holdings.ts'
import { covers, hasExpired } from './mutations.ts'
import type { Mutation } from './mutations.ts'

class NodeHistory {
  /** For each predecessor of a value that the node has shown, that value. */
  readonly successors = new Map<Mutation, Mutation>()
  /** By key, the latest value of the other node of two that this one has shown. */
  readonly latestOfPeer = new Map<string, Mutation>()
  /** When the node has removed each value. */
  readonly removedAt = new Map<Mutation, number>()
  commit: BatchAccount | undefined
  lostDataAt = -Infinity
}

export class ShownValues implements Observer {
  readonly #fleet: SimCluster
  readonly #histories = new Map<SimNode, NodeHistory>()

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
  }

  /** A crash takes back the gossip that was not synced (R18), and a lost disk everything. */
  started(node: SimNode): void {
    const history = this.#histories.get(node)
    if (history?.lostDataAt !== node.lostDataAt) return this.#forget(node)
    history.commit = undefined
    const { replica } = node.live
    for (const [old, shown] of history.successors)
      if (!covers(node, shown)) history.successors.delete(old)
    for (const [key, shown] of history.latestOfPeer)
      if (!covers(node, shown)) history.latestOfPeer.delete(key)
    for (const one of history.removedAt.keys())
      if (!covers(node, one) || replica.held(one.actor, one.counter)) history.removedAt.delete(one)
  }

  damaged(node: SimNode): void {
    this.#forget(node)
  }

  #forget(node: SimNode): void {
    this.#histories.set(node, Object.assign(new NodeHistory(), { lostDataAt: node.lostDataAt }))
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    const history = this.#histories.get(node)
    if (history === undefined) return
    if (event.type === 'committed' && history.commit !== undefined) {
      const { commit } = history
      history.commit = undefined
      this.#fleet.audit.judge('commits', () => this.#checkCommit(node, history, commit))
    }
    for (const effect of effects)
      if (effect.type === 'commit') history.commit = readBatch(effect.batch, 0)
  }

  #checkCommit(node: SimNode, history: NodeHistory, { items, deletes }: BatchAccount): void {
    const { mutations, time } = this.#fleet
    const { replica } = node.live
    const mutationsOf = (dots: readonly Dot[]): Mutation[] =>
      dots.flatMap((dot) => mutations.get(dot) ?? [])
    for (const one of mutationsOf(deletes))
      if (replica.held(one.actor, one.counter) === undefined) history.removedAt.set(one, time)
    const keys = mutationsOf([...items, ...deletes]).flatMap(({ item }) => item?.key ?? [])
    const { wall } = this.#fleet.now(node)
    for (const key of new Set(keys)) {
      const winner = replica.findSiblings(key).find((one) => !hasExpired(one, wall))
      const shown = winner && !isTombstone(winner) ? mutations.get(winner) : undefined
      if (shown?.item?.key !== key) continue
      if (winner!.kind !== KIND_COUNTER) this.#checkIsNoPredecessor(node, history, shown)
      this.#recordShown(node, history, shown)
    }
  }

  #checkIsNoPredecessor(node: SimNode, history: NodeHistory, shown: Mutation): void {
    const { audit, mutations } = this.#fleet
    const latest = history.latestOfPeer.get(shown.item!.key)
    const removedAt = latest && this.#histories.get(latest.writer)?.removedAt.get(shown)
    const isRemovedBefore = latest !== shown && (removedAt ?? Infinity) < (latest?.at ?? 0)
    const later = history.successors.get(shown) ?? (isRemovedBefore ? latest : undefined)
    if (later === undefined) return
    const isExcused = audit.excuses({
      ...mutations.excusesOfReturn(shown),
      ...(node.broken && { 'bad-memory': true }),
      'reader-retains': mayBeRetained(node, shown.item!),
      'after-resync': node.role === 'reader' && node.mayHaveResynced,
    })
    check(isExcused, 'no old value', () => {
      return `${node.id} shows ${short(shown)} of ${shown.item!.key} after ${short(later)}`
    })
  }

  #recordShown(node: SimNode, { successors, latestOfPeer }: NodeHistory, shown: Mutation): void {
    const { key } = shown.item!
    const isOfPeer = this.#fleet.nodes.length === 2 && shown.writer !== node
    if (isOfPeer && shown.at >= (latestOfPeer.get(key)?.at ?? 0)) latestOfPeer.set(key, shown)
    const pending = [...shown.supersedes]
    for (const old of pending) {
      if (successors.has(old) || old.item?.key !== key) continue
      successors.set(old, shown)
      pending.push(...old.supersedes)
    }
  }
}
