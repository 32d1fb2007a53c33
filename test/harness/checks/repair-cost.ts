/**
 * How many bytes repair may send until all agree, given what the replicas lack when the faults end.
 *
 * Every item is sent to each replica that lacks it, and little more than once: an interrupted session sends again what was
 * not committed. In addition each link needs some bytes in each repair interval: digests, and contexts if these differ. So
 * a repair that sends what the initiator already has, or searches where nothing differs, exceeds the limit.
 *
 * The answer to the range step sends the items of a key even if the initiator has seen them removed, or has another content of
 * their dots. This may happen once in each direction of each link, as much as one answer may have. While removals are held
 * back (R13) or withheld (R5), the peers differ, and each range step asks the same again.
 *
 * A replica that begins again meanwhile (its store failed, and unsynced data is gone) lacks changes once more.
 */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import type { CausalContext } from '../../../src/core/dots/context.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../src/core/dots/intervals.ts'
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { PERSISTENT_DIFFERENCE_MS } from '../../../src/core/peers/peer.ts'
import { decodeLinkMessage } from '../../../src/core/wire/link.ts'
import { ofLaterVersion, RANGE_STEP } from '../faulty-peer.ts'
import type { FleetChecks } from '../fleet-checks.ts'
import { SETTINGS } from '../fleet-options.ts'
import type { SimCluster, Observer, SimNode } from '../fleet.ts'
import { check } from './check-failure.ts'

/** How often the missing changes may be sent: sessions are interrupted, and two peers may begin to send the same. */
const TIMES_MAX = 3
/**
 * For each link in each repair interval: greetings, digests and the beginnings of sessions, in both directions, several
 * times.
 */
const LINK_BYTES = 4_000
/** How often the range step between two peers may run, and how many bytes its search needs. */
const RANGES_EVERY_MS = 3_000
const SEARCH_BYTES = 4_000
/** If messages are very small, most of their bytes are not data. */
const SMALL_TIMES = 10
/** And for each interval of a context that may be told. */
const INTERVAL_BYTES = 240

export class RepairCostWatch implements Observer {
  readonly #fleet: SimCluster
  readonly #checks: FleetChecks
  readonly #since: number
  readonly #bytesBefore: number
  /** Pulls that had begun. What they bring may have arrived another way meanwhile. */
  readonly #pullsBefore: number
  /** By link: the bytes of range steps, and when an answer that withholds a removal has earned another step. */
  readonly #rangeSteps = new Map<string, { ends: string[]; bytes: number; withheldAt: number[] }>()
  /** The part of readers, and that to peers that had left: a link is up until somebody notices that its peer is gone. */
  #bytesToGone = 0
  /** What each replica had seen when it began to catch up. */
  readonly #seen: ReadonlyMap<string, Intervals>[] = []

  /** The bytes of catch-up checks while a session waits. */
  #bytesForSessions = 0
  readonly #sessions: { readonly isWaiting: boolean }

  /** From now on. */
  constructor(fleet: SimCluster, checks: FleetChecks, sessions: { readonly isWaiting: boolean }) {
    this.#sessions = sessions
    this.#fleet = fleet
    this.#checks = checks
    this.#since = fleet.time
    this.#bytesBefore = fleet.network.bytes
    this.#pullsBefore = checks.agreement.members.reduce((sum, node) => sum + pullsOf(node), 0)
    for (const node of checks.agreement.members) this.#keep(node)
    fleet.observers.push(this)
  }

  started(node: SimNode): void {
    this.#keep(node)
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    for (const effect of effects) {
      if (effect.type !== 'send') continue
      const messages = node.ahead ? ofLaterVersion(effect.bytes) : [effect.bytes]
      const length = messages.reduce((sum, one) => sum + one.length, 0)
      if (
        node.role === 'reader' ||
        !this.#checks.agreement.members.some(({ id }) => id === effect.peer)
      )
        this.#bytesToGone += length
      else if (RANGE_STEP.has(effect.bytes[0]!))
        this.#noteRangeStep(node, effect.peer, effect.bytes)
      else if (this.#sessions.isWaiting && this.#isChecked(node, effect.peer))
        this.#bytesForSessions += length
    }
  }

  /** Whether a catch-up check runs between the two, in either direction. */
  #isChecked(node: SimNode, id: string): boolean {
    const other = this.#fleet.nodes.find((one) => one.id === id)!
    const checks = (from: SimNode, to: SimNode): number =>
      from.engine?.links.peers.get(to.id)?.runningChecks.length ?? 0
    return checks(node, other) + checks(other, node) > 0
  }

  /** Withholding earns a step only on its own link, at the pace of range steps, and while a replacement may be under way. */
  #noteRangeStep(node: SimNode, peer: string, message: Uint8Array): void {
    const { time } = this.#fleet
    const ends = [node.id, peer].sort()
    const link = this.#rangeSteps.get(ends.join()) ?? { ends, bytes: 0, withheldAt: [] }
    this.#rangeSteps.set(ends.join(), link)
    link.bytes += message.length
    const isDue =
      time - (link.withheldAt.at(-1) ?? -Infinity) >= RANGES_EVERY_MS &&
      time - this.#since <= PERSISTENT_DIFFERENCE_MS
    if (isDue && withholdsRemoval(message)) link.withheldAt.push(time)
  }

  #keep(node: SimNode): void {
    this.#seen.push(new Map(node.live.replica.context))
  }

  /** Everything that was sent since then is within the limit. */
  check(): void {
    const { audit } = this.#fleet
    const all = this.#fleet.network.bytes - this.#bytesBefore - this.#bytesToGone
    // Questions and answers without a result are allowed separately, so that any other useless message is noticed.
    const links = this.#links()
    const [once, repeated] = this.#futileBytes()
    const sent = all - once
    // Peers that differ compare sooner than a long interval says.
    const interval = Math.min(this.#fleet.settings.repair.interval, SETTINGS.repair.interval)
    const rounds = Math.ceil((this.#fleet.time - this.#since) / interval) + 1
    const lacking = this.#lackingBytes()
    const perLink = LINK_BYTES + INTERVAL_BYTES * this.#longestContext()
    const begun = this.#pullsBefore * this.#checks.itemBytes
    const bound = TIMES_MAX * lacking + begun + links * rounds * perLink
    const isWithin =
      sent <= bound ||
      audit.excusesFor('recovery', {
        'repeated-comparison': all - repeated <= bound,
        'session-fetches': sent - this.#bytesForSessions <= bound,
        'small-messages': this.#fleet.sizes !== SIZES && all - repeated <= SMALL_TIMES * bound,
        'reused-dots': this.#checks.hasTwins,
      })
    check(isWithin, 'repair bytes', () => {
      return `${sent} bytes to agree, where replicas lacked ${lacking}; at most ${bound} are needed`
    })
  }

  /** For all items up to now, also later ones, once for each replica that lacked them. */
  #lackingBytes(): number {
    let bytes = 0
    for (const { actor, counter, item } of this.#checks.facts.all()) {
      if (item === undefined) continue
      for (const seen of this.#seen) {
        const covered = intervals.covers(seen.get(actor) ?? intervals.EMPTY, counter)
        if (!covered) bytes += item.envelopeBytes
      }
    }
    return bytes
  }

  /** What range steps may take without a result: if each link has one, and if they repeat while a removal is not applied. */
  #futileBytes(): [once: number, repeated: number] {
    const { agreement, itemBytes } = this.#checks
    const stepBytes = SEARCH_BYTES + 2 * Math.min(itemBytes, SIZES.resolvedBytes)
    const holding = agreement.members.filter(
      ({ live }) => (live.counters()['removalsHeldBack'] ?? 0) > 0,
    )
    let [all, repeats] = [0, 0]
    for (const { ends, bytes, withheldAt } of this.#rangeSteps.values()) {
      const steps = holding.some(({ id }) => ends.includes(id))
        ? (this.#fleet.time - this.#since) / RANGES_EVERY_MS
        : withheldAt.length
      all += bytes
      repeats += Math.min(bytes, steps * stepBytes)
    }
    const once = this.#links() * stepBytes
    return [Math.min(all, once), Math.min(all, once + repeats)]
  }

  #links(): number {
    const { members } = this.#checks.agreement
    const linksTo = (a: SimNode): SimNode[] =>
      members.filter((b) => a.index < b.index && this.#fleet.mayLink(a, b))
    return members.reduce((count, a) => count + linksTo(a).length, 0)
  }

  #longestContext(): number {
    return Math.max(
      0,
      ...this.#checks.agreement.members.map(({ live }) => countIntervals(live.replica.context)),
    )
  }
}

function withholdsRemoval(bytes: Uint8Array): boolean {
  const message = decodeLinkMessage(bytes)
  if (typeof message === 'string' || message.type !== 'resolved') return false
  return message.body.keys.some(({ hearsay = [], removed = [] }) => hearsay.length > removed.length)
}

function countIntervals(context: CausalContext): number {
  let count = 0
  for (const [, set] of context) count += set.length / 2
  return count
}

function pullsOf({ live }: SimNode): number {
  return [...live.links.peers.values()].filter(({ session }) => session?.activePull !== undefined)
    .length
}
