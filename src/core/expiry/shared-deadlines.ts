/**
 * Gives a collection or counter that several daemons have created at once a single deadline: the
 * latest, which TTL already reports (E20 one-deadline).
 *
 * The extension changes nothing before the earliest deadline, so it waits. A client that creates a
 * key usually sets its TTL with the next command, and that one must not be overruled.
 *
 * The creator of an early incarnation may have seen the others deleted. So only that creator extends
 * it, or a daemon that has caught up with the creator since.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { evictOldest } from '../base/evict-oldest.ts'
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { CatchUpChecks } from '../convergence/catch-up-checks.ts'
import { INCARNATION_ZERO } from '../data-types/incarnations/key-incarnation.ts'
import { createCommittedView } from '../data-types/keys/map-view.ts'
import { userKeyOf } from '../data-types/keys/subkeys.ts'
import {
  creatorOf,
  findEarlyIncarnations,
  lacksFirstWrite,
  makeShareDeadlineCommand,
} from '../data-types/write/shared-deadline.ts'
import { compareBinaryStrings, toBinaryString } from '../dots/bytes.ts'
import { RangeIndex } from '../items/range-index.ts'
import type { Change } from '../map/change.ts'
import { MEMBERS_MAX } from '../members/record.ts'
import type { Peer } from '../peers/peer.ts'
import type { LocalWrites } from '../writes/local-writes.ts'

/** The longest wait. A key with an earlier deadline waits for at most half of its remaining time. */
const WAIT_MS_MAX = 10_000

interface WaitingKey {
  key: string
  /** Monotonic time. */
  dueAt: number
}

export class SharedDeadlines {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  readonly #catchUpChecks: CatchUpChecks
  /** For the hash of each former neighbour: the time by its clock up to which its changes are here. */
  readonly #caughtUpUntil = new Map<string, number>()
  readonly #byKey = new Map<string, WaitingKey>()
  readonly #byTime = new RangeIndex<WaitingKey>({
    compare: (a, b) => a.dueAt - b.dueAt || compareBinaryStrings(a.key, b.key),
  })

  constructor(engine: EngineContext, writes: LocalWrites, catchUpChecks: CatchUpChecks) {
    this.#engine = engine
    this.#catchUpChecks = catchUpChecks
    this.#writes = writes
    const { replica } = engine
    const now = engine.now()
    if (!replica.hasKinds) return
    for (const { key } of replica.incarnations.expiringAfter(now.wall)) this.#schedule(key, now)
  }

  onCommitted(change: Change, now: Now): void {
    const { hasKinds, incarnations } = this.#engine.replica
    if (!hasKinds || !incarnations.hasDeadlinesOrGarbage) return
    // An own write joins the latest incarnation, or gives all of them one deadline.
    const ownActor = this.#writes.writerState?.actor
    const keys = new Set<string>()
    for (const item of change.added) if (item.actor !== ownActor) keys.add(userKeyOf(item.key))
    for (const key of keys) this.#schedule(key, now)
  }

  onLinkDown({ id, caughtUpAt, clockOffset }: Peer): void {
    const hash = this.#engine.options.peerHashOf?.(id)
    if (hash === undefined || caughtUpAt === undefined || clockOffset === undefined) return
    this.#caughtUpUntil.set(toBinaryString(hash), caughtUpAt.wall + clockOffset)
    evictOldest(this.#caughtUpUntil, MEMBERS_MAX)
  }

  #schedule(key: string, { wall, mono }: Now): void {
    const { replica, options } = this.#engine
    if (replica.siblingCount(key) <= 1 && replica.incarnations.listWithElements(key).length <= 1)
      return
    const { early } = findEarlyIncarnations(createCommittedView(replica), key, wall)
    if (early.size === 0) return
    const waitMs = Math.min(WAIT_MS_MAX, (Math.min(...early.values()) - wall) / 2)
    const known = this.#byKey.get(key)
    if (known !== undefined && known.dueAt <= mono + waitMs) return
    if (known !== undefined) this.#byTime.delete(known)
    // The jitter lets the records of one daemon reach the others before they write their own.
    const waiting = { key, dueAt: mono + (waitMs * (1 + options.random.float())) / 2 }
    this.#byKey.set(key, waiting)
    this.#byTime.insert(waiting)
  }

  /** A replica that lacks writes may lack the delete or the TTL that makes an extension wrong. */
  nextWakeupAt(): number {
    if (this.#byKey.size === 0) return Infinity
    const { replica, completeness } = this.#engine
    const lacksWrites =
      completeness.syncedAsOf === 0 ||
      !replica.watermarks.isOrderGuaranteed ||
      replica.memory.isSkippingItems
    return lacksWrites ? Infinity : this.#first().dueAt
  }

  afterEvents(now: Now): void {
    if (this.nextWakeupAt() > now.mono) return
    const view = createCommittedView(this.#engine.replica)
    const keys: string[] = []
    while (this.nextWakeupAt() <= now.mono) {
      const first = this.#first()
      this.#byTime.delete(first)
      this.#byKey.delete(first.key)
      if (lacksFirstWrite(view, first.key, now.wall)) this.#schedule(first.key, now)
      else keys.push(first.key)
    }
    const peerByHash = this.#peerByHash()
    const keysByCreator = new Map<string, string[]>()
    for (const key of keys)
      for (const id of findEarlyIncarnations(view, key, now.wall).early.keys())
        keysByCreator.getOrInsert(creatorOf(id), []).push(key)
    for (const [creator, own] of keysByCreator) this.#share(own, creator, peerByHash.get(creator))
  }

  #peerByHash(): Map<string, Peer> {
    const { peerHashOf } = this.#engine.options
    if (peerHashOf === undefined) return new Map()
    const greeted = this.#engine.peers.values().filter(({ hello }) => hello !== undefined)
    return new Map(greeted.map((peer) => [toBinaryString(peerHashOf(peer.id)), peer]))
  }

  /** Extends the incarnations of one creator. If it is absent, it does the rest when it returns. */
  #share(keys: string[], creator: string, link: Peer | undefined): void {
    const submit = (createdBefore: number): void =>
      this.#writes.submitMaintenanceWrite(makeShareDeadlineCommand(keys, creator, createdBefore))
    // Data format 1 names no creator, and is older than every other incarnation.
    if (creator === this.#engine.peerHash || creator === creatorOf(INCARNATION_ZERO))
      return submit(Infinity)
    if (link === undefined) return submit(this.#caughtUpUntil.get(creator) ?? 0)
    this.#catchUpChecks.requestCheck(link, this.#engine.now().mono + WAIT_MS_MAX, (outcome) => {
      if (outcome === 'has-all') submit(Infinity)
      else for (const key of keys) this.#schedule(key, this.#engine.now())
    })
  }

  #first(): WaitingKey {
    return this.#byTime.from().nextItem()!
  }
}
