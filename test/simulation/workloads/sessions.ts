/**
 * Sessions that move between daemons, and read every key on each. A daemon that serves one must have all that the one before had, and
 * show no value that was replaced by one which the session has read.
 */
import type { CoreEffect, CoreEvent } from '../../../src/core/contract/events.ts'
import { SHORT_POSITION_BYTES } from '../../../src/core/convergence/session-position.ts'
import { subtract } from '../../../src/core/dots/intervals.ts'
import type { Dot } from '../../../src/core/items/item.ts'
import type { Excuses } from '../../harness/checks/audit.ts'
import { check } from '../../harness/checks/check-failure.ts'
import {
  checkHasAll,
  checkShowsNoPredecessor,
  holdingsOf,
  isLost,
  valuesShownBy,
} from '../../harness/checks/holdings.ts'
import type { Holdings } from '../../harness/checks/holdings.ts'
import { covers } from '../../harness/checks/mutations.ts'
import type { Mutation } from '../../harness/checks/mutations.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimCluster } from '../../harness/fleet.ts'
import { componentOf } from '../../harness/member-lists.ts'
import { isLeaf } from '../../harness/sim-network.ts'
import type { SimNode } from '../../harness/sim-node.ts'
import type { Causes } from '../causes.ts'
import type { TimeoutChecker } from '../checkers/timeouts.ts'

const WITHIN_MS = 5_000
/** The manual: a daemon that served the session last counts as away after a second without an answer. */
const PATIENCE_MS = 1_000
/** While faults last, an application then begins a new session. */
const REFUSALS_MAX = 3

interface Session {
  token: Uint8Array
  seen: Holdings
  /** The values that it has read, as long as its daemons have covered their dots. */
  read: ReadonlySet<Mutation>
  refusals: number
}

export class Sessions implements Observer {
  readonly #fleet: SimCluster
  readonly #causes: Causes
  readonly #timeouts: TimeoutChecker
  readonly #sessions = new Map<number, Session>()
  /** By request id. */
  readonly #requests = new Map<number, { name: number; session: Session; at: number }>()
  #askedAt = -Infinity

  constructor(fleet: SimCluster, causes: Causes, timeouts: TimeoutChecker) {
    this.#fleet = fleet
    this.#causes = causes
    this.#timeouts = timeouts
  }

  /** `isAtLimit`: the token has only the run of its position. */
  visit(name: number, node: SimNode, isAtLimit = false): void {
    if (!node.awake) return
    const session = this.#sessions.get(name)
    if (session === undefined) return this.#serve(name, node)
    const token = isAtLimit ? session.token.subarray(0, SHORT_POSITION_BYTES) : session.token
    const position = node.live.decodeSessionPosition(token)
    check(position !== undefined, 'session token', () => `${node.id} cannot read one`)
    this.#askedAt = this.#fleet.time
    const id = this.#fleet.ask(node, (id) => {
      this.#requests.set(id, { name, session, at: this.#fleet.time })
      return { type: 'session', id, position, withinMs: WITHIN_MS }
    })
    const { seen } = session
    const hasStayed = seen.node === node && seen.run === node.run
    check(
      !hasStayed ||
        !this.#requests.has(id) ||
        this.#fleet.audit.excusesFor('sessions', {
          'reader-diverged': node.lostDataAt >= seen.at,
          'freed-early': !isAtLimit && node.live.replica.context.dots < position.dots,
        }),
      'session waits',
      () => `on ${node.id}, which it has not left`,
    )
  }

  get isWaiting(): boolean {
    return this.#fleet.time < this.#askedAt + WITHIN_MS && this.#requests.size > 0
  }

  /** The daemon that has served the session last. */
  nodeOf(name: number): SimNode | undefined {
    return this.#sessions.get(name)?.seen.node
  }

  after(node: SimNode, _event: CoreEvent, effects: readonly CoreEffect[]): void {
    for (const effect of effects) {
      if (effect.type !== 'sessionAwaited') continue
      const { name, session, at } = this.#requests.get(effect.id)!
      this.#requests.delete(effect.id)
      if (effect.outcome.isReached) {
        this.#judge(node, session, this.#fleet.time - at)
        this.#serve(name, node, session.read)
      } else if (this.#sessions.get(name) === session && this.#givesUp(node, session))
        this.#sessions.delete(name)
    }
  }

  /** Afterwards only a session that the manual says must begin anew does. */
  #givesUp(node: SimNode, session: Session): boolean {
    const { audit, roster } = this.#fleet
    if (audit.areFaultsOn) return ++session.refusals === REFUSALS_MAX
    const { context, node: issuer } = session.seen
    const lacks = [...context].some(
      ([actor, dots]) => subtract(dots, node.live.replica.context.get(actor)).length > 0,
    )
    return audit.excusesFor('sessions', {
      'session-ends': lacks || issuer.gone || roster.removed.has(issuer),
    })
  }

  #judge(node: SimNode, { seen, read }: Session, waitedMs: number): void {
    const fleet = this.#fleet
    const { role, gone } = seen.node
    // A member that has been silent for `members.forgetAfter` is forgotten too.
    const judge = isLeaf(node) ? node.member : node
    const list = judge?.awake === true ? fleet.roster.lists.of(judge) : undefined
    const overdue = [...(list?.entries() ?? [])].filter(({ isOverdue }) => isOverdue)
    const silent = [...(list?.silent() ?? []), ...overdue]
    const hasTimedOut = (one: SimNode): boolean =>
      silent.some(({ record }) => record.peer === one.id) && this.#timeouts.hasGivenUp(judge!, one)
    const remembered = fleet.nodes.filter(
      (one) => !this.#causes.forgotten.has(one) && !hasTimedOut(one),
    )
    // Gossip shows before its fsync (R18), so the end of a run can leave it only on its writer's disk.
    const isLostWithWriter = (dot: Dot): boolean => {
      const { writer, at } = fleet.mutations.get(dot)!
      return seen.node.run !== seen.run && writer.lostDataAt >= at
    }
    const isAwayAndLostByWriter = (dot: Dot): boolean => {
      const { writer } = fleet.mutations.get(dot)!
      const answering = [...componentOf(fleet.network, node)].filter(
        (one) => one !== seen.node || waitedMs < PATIENCE_MS,
      )
      const present = [writer, ...answering]
      return writer.lostDataAt > -Infinity && isLost(present, dot)
    }
    const isUnheardOf = (dot: Dot): boolean =>
      role === 'reader' &&
      judge?.awake === true &&
      fleet.roster.lists.of(judge).get(fleet.mutations.get(dot)!.writer.id) === undefined
    const ofWrite = (dot: Dot): Excuses =>
      isLost(fleet.nodes, dot)
        ? { 'lost-disk': gone || isLostWithWriter(dot), 'reader-diverged': role === 'reader' }
        : {
            'forgotten-holder': isLost(remembered, dot) || isAwayAndLostByWriter(dot),
            'unknown-writer': isUnheardOf(dot),
          }
    fleet.audit.judge('sessions', () => {
      checkHasAll(fleet, 'session sees its past', node, seen, ofWrite)
      checkShowsNoPredecessor(fleet, node, seen, read)
    })
  }

  #serve(name: number, node: SimNode, readBefore: ReadonlySet<Mutation> = new Set()): void {
    const token = node.live.sessionPosition()
    const kept = [...readBefore].filter((value) => covers(node, value))
    const read = new Set([...kept, ...valuesShownBy(this.#fleet, node)])
    this.#sessions.set(name, { token, seen: holdingsOf(this.#fleet, node), read, refusals: 0 })
  }
}
