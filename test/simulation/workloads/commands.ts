/**
 * Redis clients, one on each node. After every step and commit, `KeyOracle` judges what they see.
 *
 * A request is a command, or a transaction with `; ` between its commands. `*` stands for a number
 * that the key has not had, perhaps with a fraction as in `*.25`, and `#` for a new list element.
 */
import type { CoreEffect, CoreEvent, CommandOutcome } from '../../../src/core/contract/events.ts'
import { isTombstone } from '../../../src/core/data-types/counter/item-state.ts'
import { TOMBSTONE_RETENTION_MS } from '../../../src/core/data-types/counter/shards.ts'
import { isVisible } from '../../../src/core/data-types/read/reading.ts'
import { isExpiryRecordSubkey, userKeyOf } from '../../../src/core/data-types/keys/subkeys.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { firstOf } from '../../harness/checks/audit.ts'
import type { Excuses } from '../../harness/checks/audit.ts'
import { check } from '../../harness/checks/check-failure.ts'
import { isLost } from '../../harness/checks/holdings.ts'
import type { Mutation } from '../../harness/checks/mutations.ts'
import { SETTINGS } from '../../harness/fleet-options.ts'
import type { Observer } from '../../harness/fleet-options.ts'
import type { SimNode } from '../../harness/fleet.ts'
import { holdTheSame, RedisFleet, runOf } from '../../harness/redis-fleet.ts'
import type { Exchange } from '../../harness/redis-fleet.ts'
import { elementsText, typeFor } from '../../harness/redis-model.ts'
import type { Words } from '../../harness/redis-model.ts'
import type { Causes } from '../causes.ts'
import { checkCounts, keysIn } from '../checkers/counts.ts'
import { KeyOracle, viewText } from '../checkers/key-oracle.ts'
import type { Member, Reader } from '../checkers/key-oracle.ts'
import { Knowledge, mayKnow } from '../checkers/knowledge.ts'
import type { FirstDot, Stamp } from '../checkers/knowledge.ts'
import { Watchers } from '../checkers/watchers.ts'

/** Powers of four in a counter. */
const VALUES_MAX = 31
/** Powers of four in a score, which has 15 exact digits. */
const SCORES_MAX = 21

interface Key {
  oracle: KeyOracle
  /** How many numbers it has had; for each member of a sorted set. */
  values: Map<string, number>
  elements: number
  stamps: (Stamp & FirstDot)[]
  mutations: Mutation[]
  /** A command of it may be durable although its client got no response. */
  isInDoubt: boolean
  /** A node has written while it lacked its own commands of this key, which a version vector cannot express. */
  isForgotten: boolean
  /** A command has run on a node whose wrong clock hid a tombstone of this key. */
  hasMissedReset: boolean
  /** The earliest deadline that it has had. */
  firstDeadline: number
}

/** Commands that have run, and wait for their commit. */
interface Running {
  exchanges: Exchange[]
  batch: number
  first: FirstDot
  /** A copy of the disk has the batch, so it may return after a crash. */
  isCopied?: boolean
}

export class CommandClients implements Observer {
  readonly watchers: Watchers
  /** The latest deadline that any key has had. */
  lastDeadline = 0
  readonly #fleet: RedisFleet
  readonly #causes: Causes
  readonly #knowledge: Knowledge
  readonly #keys = new Map<string, Key>()
  /** The clients that wait for a response. */
  readonly #busy = new Map<SimNode, Running | undefined>()
  readonly #confirmed = new Map<SimNode, number>()
  /** Nodes that have had a failed commit since their start. */
  readonly #failedStores = new Set<SimNode>()
  /** When each node had last lost data, as of its latest start. */
  readonly #lostDataAt = new Map<SimNode, number>()
  /** The latest time that any clock has shown. */
  #latestWall = 0
  #commands = 0

  constructor(fleet: RedisFleet, causes: Causes) {
    this.#fleet = fleet
    this.#causes = causes
    this.#knowledge = new Knowledge(fleet.nodes)
    this.watchers = new Watchers(fleet)
  }

  get keys(): string[] {
    return [...this.#keys.keys()]
  }

  /** Whether the oracle applies to every key. */
  get isExact(): boolean {
    const keys = [...this.#keys.values()]
    return keys.length > 0 && keys.every((key) => firstOf(this.#waiversOf(key)) === undefined)
  }

  /** Nobody pulls from a reader. */
  get #hasSpreadBadMemory(): boolean {
    return this.#fleet.peers.some((one) => this.#causes.badMemory.has(one))
  }

  /** Counters are exact only while clocks are wrong by less than tombstones last. */
  get #hadClockPastRetention(): boolean {
    return this.#causes.clockErrorMs >= TOMBSTONE_RETENTION_MS
  }

  /** The oracle needs to know what each command has seen. */
  #waiversOf(key: Key): Excuses {
    const has = (cause: 'bad-memory' | 'reused-dots'): boolean =>
      key.mutations.some((one) => this.#fleet.mutations.falseClaimOf(one) === cause)
    return {
      'bad-memory': this.#hasSpreadBadMemory && has('bad-memory'),
      'reused-dots': this.#causes.hasReusedDots && has('reused-dots'),
      'after-amnesia': key.isForgotten,
      'clock-past-reset':
        key.hasMissedReset || (this.#hadClockPastRetention && key.mutations.some(freesTombstone)),
      'unknown-outcome': key.isInDoubt,
    }
  }

  #hidesTombstone(node: SimNode, { mutations }: Key): boolean {
    if (!this.#hadClockPastRetention) return false
    const { wall } = this.#fleet.now(node)
    return mutations.some(({ actor, counter }) => {
      const item = node.live.replica.held(actor, counter)
      return item !== undefined && isTombstone(item) && !isVisible(item, wall)
    })
  }

  #doubtCommandsOf(node: SimNode): void {
    for (const { words } of this.#busy.get(node)?.exchanges ?? [])
      this.#key(words[1]!).isInDoubt = true
  }

  awaitResponses(): void {
    this.#fleet.until(() => this.#busy.size === 0, 10_000)
  }

  /** The last batch before a command in flight. A crash that keeps no more leaves its outcome known. */
  batchBeforeCommand(node: SimNode): number | undefined {
    const running = this.#busy.get(node)
    return running && Math.max(running.batch - 1, node.disk.durable)
  }

  copied(node: SimNode): void {
    const running = this.#busy.get(node)
    if (running !== undefined && running.batch <= node.disk.batches) running.isCopied = true
  }

  /** A node that starts from a copy can show a command whose client still waits, so the oracle lacks it. */
  restoringCopy(): void {
    for (const [node, running] of this.#busy) if (running?.isCopied) this.#doubtCommandsOf(node)
  }

  /** Call it when the disk has what the node's next run will find. */
  crashed(node: SimNode): void {
    const { batch = Infinity, isCopied = false } = this.#busy.get(node) ?? {}
    if (isCopied || batch <= node.disk.batches) this.#doubtCommandsOf(node)
    this.#busy.delete(node)
    this.#knowledge.crashed(node)
    this.watchers.crashed(node)
  }

  churn(node: SimNode, counters: number): void {
    if (!node.isOn || this.#busy.has(node)) return
    const keys = Array.from({ length: counters }, (_, index) => `churn${index}`.padEnd(500, '.'))
    this.#busy.set(node, undefined)
    const runs = keys.flatMap((key) => [runOf(['INCR', key]), runOf(['DEL', key])])
    this.#fleet.command(node, (txn) => runs.forEach((run) => run(txn)), true)
  }

  send(node: SimNode, line: string): void {
    if (!node.isOn || this.#busy.has(node)) return
    const commands = line.split('; ').map((command) => command.split(' '))
    const filled = commands.map((words) => this.#filled(words))
    if (filled.flat().some((word) => word.startsWith('*'))) return
    this.#busy.set(node, undefined)
    this.#fleet.send(node, filled, (exchanges) => {
      const actor = node.live.actor!
      const { context } = node.live.replica
      const first = { actor, counter: intervals.maxCounter(context.get(actor)) + 1 }
      this.#busy.set(node, { exchanges, batch: node.disk.batches + 1, first })
    })
  }

  /** A `*` stays if the numbers are used up. */
  #filled(words: Words): Words {
    const key = this.#key(words[1]!)
    const member = typeFor(words) === 'zset' ? words.at(-1)! : ''
    return words.map((word) => {
      if (word === '#') return `e${++key.elements}`
      const used = key.values.get(member) ?? 0
      if (!word.startsWith('*') || used === (member === '' ? VALUES_MAX : SCORES_MAX)) return word
      key.values.set(member, used + 1)
      // Scores go up and down, or the greatest would always be the latest.
      const power = member === '' ? used : (8 * used + member.charCodeAt(0)) % SCORES_MAX
      return `${4n ** BigInt(power)}${word.slice(1)}`
    })
  }

  #key(name: string): Key {
    let key = this.#keys.get(name)
    if (key === undefined) {
      const oracle = new KeyOracle(name, this.#fleet.audit)
      key = {
        oracle,
        values: new Map(),
        elements: 0,
        stamps: [],
        mutations: [],
        isInDoubt: false,
        isForgotten: false,
        hasMissedReset: false,
        firstDeadline: Infinity,
      }
      this.#keys.set(name, key)
    }
    return key
  }

  wrote(node: SimNode, deltas: readonly Delta[]): void {
    if (this.#keys.size === 0) return
    this.#knowledge.wrote(node, deltas[0]!.dot)
    for (const mutation of deltas.map(({ dot }) => this.#fleet.mutations.get(dot)!)) {
      const item = mutation.item ?? mutation.supersedes[0]?.item
      if (item !== undefined) this.#keys.get(userKeyOf(item.key))?.mutations.push(mutation)
    }
  }

  after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    if (event.type === 'commitFailed') {
      this.#doubtCommandsOf(node)
      this.#failedStores.add(node)
    }
    for (const effect of effects) {
      if (effect.type === 'commanded') this.#responded(node, effect.outcome)
      else if (effect.type === 'log' && effect.fields['code'] === 'EXTENSION_LOST')
        this.#alarm(node, effect.fields['keys'] as string[])
    }
    if (this.#keys.size === 0) return
    const isCommit = event.type === 'committed'
    const hasChanged = effects.some(({ type }) => type === 'changed')
    if (isCommit) this.judge([node])
    const { audit } = this.#fleet
    const mayBeBroken = this.#causes.badMemory.get(node) === node.run
    if (
      (isCommit || hasChanged) &&
      audit.skips('counts and watchers', { 'bad-memory': mayBeBroken })
    )
      return
    const { replica } = node.live
    const { wall } = this.#fleet.now(node)
    if (hasChanged && !this.#busy.has(node)) checkCounts(replica, keysIn(replica), wall)
    if (!isCommit && !hasChanged) return
    audit.judge('counts and watchers', () =>
      this.watchers.check(node, this.keys, effects, isCommit),
    )
  }

  started(node: SimNode): void {
    const wasReopened = this.#failedStores.delete(node)
    if (node.lostDataAt > (this.#lostDataAt.get(node) ?? -Infinity)) this.#knowledge.forgot(node)
    // Like a crash, a failed commit takes back gossip that was shown before its fsync (R18).
    else if (wasReopened) this.#knowledge.crashed(node)
    this.#lostDataAt.set(node, node.lostDataAt)
    this.watchers.crashed(node)
  }

  #responded(node: SimNode, outcome: CommandOutcome): void {
    const running = this.#busy.get(node)
    this.#busy.delete(node)
    if (outcome.ok) return running && this.#acknowledged(node, running)
    const { code, message } = outcome.refusal
    const { audit, settings } = this.#fleet
    const isExcused = audit.excusesFor('Redis replies', {
      'memory-full': code === 'MEMORY_FULL' && this.#causes.shortOfMemory.has(node),
      'store-failed': code === 'STORE_FAILED' && this.#failedStores.has(node),
      'wrong-clock': code === 'CLOCK_NOT_SET' && this.#causes.hadWrongClock,
      overloaded:
        code === 'OVERLOADED' && settings.limits.writeQueueBytes < SETTINGS.limits.writeQueueBytes,
    })
    check(isExcused, 'refused', () => `${node.id}: ${message}`)
  }

  #alarm(node: SimNode, keys: readonly string[]): void {
    this.allowCollection()
    for (const name of keys) {
      const key = this.#key(name)
      const isExtended = key.mutations.some(({ item }) => item && isExpiryRecordSubkey(item.key))
      const hasCause =
        isExtended && this.#fleet.audit.excusesFor('alarms', this.#causesOfAlarm(key))
      check(hasCause, 'false EXTENSION_LOST', () => `${node.id} names ${name}`)
      key.oracle.hasAlarm = true
    }
  }

  /**
   * Why the key may have been freed without some member. The mark of forced collections is one for all keys, and also rises when a
   * member is forgotten or restored. So a client's delete can look like a loss (E17).
   */
  #causesOfAlarm(key: Key): Excuses {
    const isDeleted = key.mutations.some((one) => !one.isFreeing && one.supersedes.length > 0)
    const keys = isDeleted ? [...this.#keys.values()] : [key]
    const leaseEnd = isDeleted ? this.#causes.firstLeaseEnd : Infinity
    const { roster } = this.#fleet
    const { forgetting, hasAmnesia, hadWrongClock } = this.#causes
    const hasExpired =
      Math.min(leaseEnd, ...keys.map(({ firstDeadline }) => firstDeadline)) <= this.#latestWall
    return {
      'extension-lost':
        keys.some(({ oracle }) => oracle.mayBeForced) ||
        ((hasExpired || isDeleted) && roster.removed.size + forgetting.size > 0),
      'unknown-outcome': keys.some(({ isInDoubt }) => isInDoubt),
      'after-amnesia': (hasExpired || isDeleted) && hasAmnesia,
      'wrong-clock': hasExpired && hadWrongClock,
    }
  }

  /** The commands of the node's client are durable, and the client has their answers. */
  #acknowledged(node: SimNode, { exchanges, first }: Running): void {
    this.allowCollection()
    const forgotten = this.#knowledge.forgottenBy(node)
    for (const key of this.#keys.values())
      key.isForgotten ||= key.stamps.some((stamp) => forgotten.includes(stamp))
    for (const exchange of exchanges) {
      const { words, answer, before, after } = exchange
      const label = `#${++this.#commands} ${words.join(' ')}`
      this.#fleet.note(
        () => `** ${node.id} ${label} -> ${answer}   (${viewText(before)} => ${viewText(after)})`,
      )
      const key = this.#key(words[1]!)
      key.hasMissedReset ||= this.#hidesTombstone(node, key)
      const stamp = this.#knowledge.stamp(node, first)
      if (after.deadline !== Infinity) {
        key.firstDeadline = Math.min(key.firstDeadline, after.deadline)
        this.lastDeadline = Math.max(this.lastDeadline, after.deadline)
      }
      key.stamps.push(stamp)
      const { audit } = this.#fleet
      if (audit.skips('Redis replies', this.#waiversOf(key))) continue
      audit.judge('Redis replies', () => key.oracle.acknowledged(node.id, stamp, label, exchange))
    }
  }

  // The oracle.

  #reader(node: SimNode): Reader {
    return { name: node.id, known: this.#knowledge.of(node), wall: this.#fleet.now(node).wall }
  }

  /** Before any node is sure of more, and before a clock is set: until then a round may have run with less. */
  allowCollection(): void {
    if (this.#keys.size === 0) return
    const fleet = this.#fleet
    for (const node of fleet.running) this.#knowledge.readContext(node)
    const members = fleet.peers.filter((node) => !this.#fleet.roster.removed.has(node))
    const walls = fleet.nodes.map((node) => fleet.now(node).wall)
    this.#latestWall = Math.max(this.#latestWall, ...walls)
    const readers = members.map((node) => this.#member(node, walls))
    // A reader raises no alarm, and can carry the knowledge of an extension from one member to another.
    const mayAlarmFollow =
      fleet.readers.length > 0 &&
      !fleet.peers.every((node, _at, [first]) => node.isOn && holdTheSame(node, first!))
    for (const { oracle } of this.#keys.values()) {
      oracle.mayAlarmFollow = mayAlarmFollow
      oracle.hadWrongClock = this.#causes.hadWrongClock
      oracle.allowCollection(readers)
    }
  }

  /** `walls`: the clocks of all nodes. */
  #member(node: SimNode, walls: readonly number[]): Member {
    const wall = walls[node.index]!
    // A round takes the earlier of two clocks.
    const [latest = 0, second = 0] = walls.with(node.index, 0).sort((a, b) => b - a)
    // Two clocks that are far ahead can be the majority of a round.
    const promised = second > wall + this.#fleet.settings.expiry.skew ? second : 0
    const confirmed = Math.max(this.#confirmed.get(node) ?? 0, Math.min(wall, latest), promised)
    this.#confirmed.set(node, confirmed)
    const mayForce = this.#causes.forgetting.has(node)
    const mayEvict = this.#causes.underPressure.has(node)
    return { name: node.id, known: this.#knowledge.of(node), wall, confirmed, mayForce, mayEvict }
  }

  judge(nodes: readonly SimNode[] = this.#fleet.running): void {
    const { audit } = this.#fleet
    // A resync drops what a reader knew at a moment of its own.
    const known = this.#fleet.nodes.filter(
      (one) => one.role !== 'reader' || !this.#causes.lostDisks.has(one),
    )
    this.allowCollection()
    for (const node of this.#keys.size > 0 ? nodes : []) {
      if (known.includes(node)) this.#knowledge.compare(node, known)
      const reader = this.#reader(node)
      for (const [name, key] of this.#keys) {
        if (audit.skips('Redis replies', this.#waiversOf(key))) continue
        if (audit.skips('Redis replies', { 'after-amnesia': !known.includes(node) })) continue
        const read = (): void => key.oracle.read(reader, this.#fleet.view(node, name))
        audit.judge('Redis replies', read, {
          'reader-diverged': this.#hasLostWriteOf(node, key),
          'clock-past-reset': this.#hidesTombstone(node, key),
        })
      }
    }
  }

  /** Whether this is a reader, and knows a command of the key that all members have lost with their disks. */
  #hasLostWriteOf(node: SimNode, { stamps }: Key): boolean {
    if (node.role !== 'reader' || this.#causes.lostDisks.size === 0) return false
    const known = this.#knowledge.of(node)
    return stamps.some((one) => mayKnow(known, one) && isLost(this.#fleet.nodes, one))
  }

  expect(key: string, value: string): void {
    this.agree()
    const found = elementsText(this.#fleet.view(this.#fleet.running[0]!, key))
    check(found === value, 'expected', () => `${key} is ${found}, not ${value}`)
  }

  expectFreed(node: SimNode): void {
    const items = node.live.itemsExpired(this.#fleet.now(node).wall)
    check(items === 0, 'not freed', () => `${node.id} holds ${items} expired items`)
  }

  /** Waits until the nodes hold the same items, and checks that they show the same values. */
  agree(): void {
    const fleet = this.#fleet
    fleet.agree()
    this.judge(fleet.running)
    for (const key of this.#keys.keys()) {
      const views = new Set(fleet.running.map((node) => viewText(fleet.view(node, key))))
      check(views.size === 1, 'convergence', () => `${key} is ${[...views].join(', and ')}`)
    }
  }
}

function freesTombstone({ isFreeing, supersedes }: Mutation): boolean {
  return isFreeing && supersedes.some(({ item }) => item !== undefined && isTombstone(item))
}
