/** Judges the claim that a node has all that another one had: every write, its value, and the effect of every delete. */
import { isTombstone } from '../../../src/core/data-types/counter/item-state.ts'
import { isExpiryRecordSubkey } from '../../../src/core/data-types/keys/subkeys.ts'
import type { ActorId } from '../../../src/core/dots/bytes.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../src/core/dots/intervals.ts'
import { dotToLookupKey, KIND_COUNTER } from '../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import { Loader } from '../../../src/core/map/records/loader.ts'
import type { Replica } from '../../../src/core/map/replica.ts'
import { short } from '../fleet-text.ts'
import type { SimCluster, SimNode } from '../fleet.ts'
import { quickHash } from '../quick-hash.ts'
import { START_WALL_MS } from '../sim-node.ts'
import type { Excuses } from './audit.ts'
import { check } from './check-failure.ts'
import { covers, hasExpired, hasWrite, withSuccessors } from './mutations.ts'
import type { Mutation } from './mutations.ts'

/** What a node had at one moment. */
export interface Holdings {
  node: SimNode
  run: number
  at: number
  /** By its own clock. */
  wall: number
  context: Map<ActorId, Intervals>
  held: Set<string>
  /** The values that it missed itself. */
  missing: Set<Mutation>
}

export function holdingsOf(fleet: SimCluster, node: SimNode): Holdings {
  const { replica } = node.live
  return {
    node,
    run: node.run,
    at: fleet.time,
    wall: fleet.now(node).wall,
    context: new Map(replica.context),
    held: new Set(Array.from(replica.fromDot('', 0), dotToLookupKey)),
    missing: new Set(fleet.mutations.missingFrom(node, replica)),
  }
}

/** If the process has died since, what its disk has: a verdict is about durable data. */
export function replicaOf(node: SimNode): Replica {
  if (node.engine !== undefined) return node.live.replica
  const loader = new Loader(quickHash)
  loader.add(node.disk.records())
  return loader.finish().replica
}

/** Whether no remaining member or writing leaf among `nodes` has this write, without the items that it `supersedes`. */
export function isLost(
  nodes: readonly SimNode[],
  { actor, counter, supersedes = [] }: Dot & { supersedes?: readonly Dot[] },
): boolean {
  const has = (replica: Replica): boolean =>
    replica.context.covers(actor, counter) &&
    supersedes.every((old) => replica.held(old.actor, old.counter) === undefined)
  return !nodes.some((node) => node.role !== 'reader' && !node.gone && has(replicaOf(node)))
}

/** @param ofWrite why the node may lack the effect of one write that the source had */
export function checkHasAll(
  fleet: SimCluster,
  property: string,
  node: SimNode,
  source: Holdings,
  ofWrite: (dot: Dot) => Excuses = () => ({}),
): void {
  const { audit, mutations } = fleet
  const replica = replicaOf(node)
  const had = ({ actor, counter }: Dot): boolean =>
    intervals.covers(source.context.get(actor) ?? intervals.EMPTY, counter)
  // Either may have lost its disk after it had answered.
  const ofPair = { 'lost-disk': Math.max(node.lostDataAt, source.node.lostDataAt) >= source.at }
  audit.weaken(ofPair)
  const fail = (excuses: Excuses, writes: readonly Dot[], what: string): void =>
    check(
      [excuses, ofPair].some((some) => audit.excuses(some)) ||
        writes.some((dot) => had(dot) && audit.excuses(ofWrite(dot))),
      property,
      () => `${node.id} ${what}, unlike ${source.node.id} at ${source.at}`,
    )
  // What the forgotten dots have removed is judged below.
  const hasResynced =
    node.role === 'reader' && (node.mayHaveResynced || node.lostDataAt > -Infinity)
  const isMissed = (one: Mutation): boolean =>
    (source.held.has(dotToLookupKey(one)) && !hasWrite(replica, one)) ||
    !audit.excuses({ 'after-resync': hasResynced })
  for (const [actor, set] of source.context) {
    const lacking = intervals.subtract(set, replica.context.get(actor))
    if (lacking.length === 0) continue
    const lacked = mutations.of(actor).filter(({ counter }) => intervals.covers(lacking, counter))
    for (const one of lacked.filter(isMissed))
      fail(mutations.excusesOf(one), [one], `lacks ${short(one)}`)
    if (lacked.length < intervals.count(lacking))
      fail(
        mutations.excusesOfActor(actor),
        [],
        `lacks dots from ${short({ actor, counter: lacking[0]! })}`,
      )
  }
  const missing = mutations.missingFrom(node, replica)
  for (const one of missing.filter((value) => had(value) && !source.missing.has(value)))
    fail(
      mutations.excusesOfMissing(one),
      [one, ...one.supersededBy],
      `lacks ${short(one)} of ${one.item!.key} and its successors`,
    )
  const { wall } = fleet.now(node)
  const trueWall = START_WALL_MS + fleet.time
  const isFreedByFastClock = (item: Item): boolean =>
    hasExpired(item, source.wall) && !hasExpired(item, trueWall)
  const wasHeld = (dot: Dot): boolean => source.held.has(dotToLookupKey(dot))
  for (const item of replica.fromDot('', 0)) {
    if (!had(item) || hasExpired(item, wall)) continue
    const mutation = mutations.get(item)
    // Each daemon hides an expired value by its own clock, and nobody has removed this one.
    if (mutation?.supersededBy.length === 0 && hasExpired(item, Math.min(source.wall, trueWall)))
      continue
    const successors = mutation && item.kind !== KIND_COUNTER ? withSuccessors(mutation) : []
    // A value that the source stored beside its successor was not current there.
    const beside = successors.slice(1).filter(wasHeld)
    // A node that stores the same pair is not behind the source.
    const isStored = ({ actor, counter }: Dot): boolean =>
      replica.held(actor, counter) !== undefined
    if (wasHeld(item) && beside.every(isStored)) continue
    const ofRemoval = mutations.excusesOfRemoval(item)
    const excuses: Excuses = {
      ...ofRemoval,
      ...(wasHeld(item) && mutations.excusesOfReturn(mutation!)),
      'freed-early': ofRemoval['freed-early'] === true || isFreedByFastClock(item),
      'reader-retains': mayBeRetained(node, item),
    }
    fail(excuses, mutation?.supersededBy ?? [], `holds ${short(item)} of ${item.key}`)
  }
}

/** The value that a read returns for each key, field and member. */
export function valuesShownBy(fleet: SimCluster, node: SimNode): Mutation[] {
  const { replica } = node.live
  const { wall } = fleet.now(node)
  const keys = new Set(Array.from(replica.fromKey(''), ({ key }) => key))
  return [...keys].flatMap((key) => {
    const item = replica.findSiblings(key).find((one) => !hasExpired(one, wall))
    return item === undefined || isTombstone(item) ? [] : (fleet.mutations.get(item) ?? [])
  })
}

/**
 * The node shows no value that one of `read` has replaced, however indirectly. `checkHasAll` cannot tell: a replica that is catching
 * up can lack the dots of such values, or store them beside their successor.
 */
export function checkShowsNoPredecessor(
  fleet: SimCluster,
  node: SimNode,
  source: Holdings,
  read: ReadonlySet<Mutation>,
): void {
  const { audit, mutations } = fleet
  for (const shown of valuesShownBy(fleet, node)) {
    const later = withSuccessors(shown).find((one) => read.has(one) && covers(node, one))
    if (later === undefined || later === shown) continue
    const isExcused = audit.excuses({
      ...mutations.excusesOfReturn(shown),
      ...(Math.max(node.lostDataAt, source.node.lostDataAt) >= source.at && { 'lost-disk': true }),
      'reader-retains': mayBeRetained(node, shown.item!),
    })
    check(isExcused, 'session reads an older value', () => {
      return `${node.id} shows ${short(shown)} of ${shown.item!.key} after ${short(later)}`
    })
  }
}

/** A reader defers the removal of an expiry record or a tombstone (L7). */
export function mayBeRetained({ role }: SimNode, item: Item): boolean {
  return role === 'reader' && (isExpiryRecordSubkey(item.key) || isTombstone(item))
}
