/**
 * Runs a history on a simulated fleet, and asks the oracle after every step and every commit. A step is a line of text:
 *
 * | step                                | meaning                                                                         |
 * | ----------------------------------- | ------------------------------------------------------------------------------- |
 * | `1: INCRBY k *; PEXPIRE k 5000 NX`  | a command or a transaction on node 1; `*` is a number that the key has not had |
 * | `pass MS`, `sleep MS`               | time passes; in a sleep all machines are suspended, so days cost nothing        |
 * | `split 0 2`, `heal`                 | these nodes are partitioned from the others; all partitions heal                |
 * | `only 0 2`                          | these nodes are online, and each of the others is alone                         |
 * | `gossip P`, `links P`               | the probability that a payload is lost; that a message breaks its link          |
 * | `delay MS`                          | the largest latency of a link                                                   |
 * | `crash N`, `start N`, `upgrade N`   | an upgrade is a restart that offers format 2                                    |
 * | `leave N`, `forget N`               | it never returns; an operator says so                                           |
 * | `move L M`                          | a leaf moves to member M; with `-` it is offline. `forget` ends its grant       |
 * | `ignore N 0 1`                      | the nodes 0 and 1 stop expecting N, which may return                            |
 * | `clock N MS`                        | its wall clock is ahead by so much                                              |
 * | `memory BYTES`                      | the size of the map at which the running nodes refuse writes                    |
 * | `room N BYTES`                      | the same for one node, whose writes may then be refused; 0 for no limit         |
 * | `freed N`                           | it holds nothing that has expired                                               |
 * | `expect KEY VALUE`                  | when the running nodes agree, they show this                                    |
 *
 * A number can have a fraction, as in `*.25`. `#` is an element that the list has not had: `e1`, `e2` and so on.
 *
 * A step that is not possible is skipped, so any part of a history is a history. At the end all faults stop, the nodes must agree,
 * and what has expired must be freed.
 */
import type { CoreEffect, CoreEvent } from '../../../src/core/events.ts'
import { check, CheckFailure } from '../../support/checks/check-failure.ts'
import type { SimNode } from '../../support/fleet.ts'
import { checkCounts } from '../checkers/counts.ts'
import { Knowledge, surelyKnows } from '../checkers/knowledge.ts'
import type { FirstDot, Stamp } from '../checkers/knowledge.ts'
import { KeyOracle, viewText } from '../checkers/key-oracle.ts'
import type { Member, Reader } from '../checkers/key-oracle.ts'
import { holdTheSame, PURGE_INTERVAL_MS, RedisFleet } from '../../support/redis-fleet.ts'
import type { Exchange, FleetShape } from '../../support/redis-fleet.ts'
import { cellsText, typeFor } from '../../support/redis-model.ts'
import type { Words } from '../../support/redis-model.ts'
import { Watchers } from '../checkers/watchers.ts'

export interface History extends FleetShape {
  steps: readonly string[]
}

export const DAY_MS = 24 * 3_600_000
/** Powers of four in a counter. */
const VALUES_MAX = 31
/** Powers of four in a score, which has 15 exact digits. */
const SCORES_MAX = 21
/** A lone node that has restarted trusts its clock after ten minutes. */
const FREED_MS = 11 * 60_000
/** The tombstone of a counter's reset lasts seven days, by a clock that may have been a day fast. */
const TRACES_MS = 9 * DAY_MS
const SLEEP_MS_MIN = 60_000

interface Key {
  oracle: KeyOracle
  /** How many numbers it has had; for each member of a sorted set. */
  values: Map<string, number>
  elements: number
  stamps: Stamp[]
  /** It was touched before the last node switched to format 2. */
  isOld: boolean
  hasTtl: boolean
  /** Every command knew all earlier ones, and all clocks were right. */
  isSerial: boolean
}

/** Commands that have run, and wait for their commit. */
interface Running {
  exchanges: Exchange[]
  batch: number
  first: FirstDot
}

export class HistoryRun {
  readonly fleet: RedisFleet
  /** What happened, for people. */
  readonly log: string[] = []
  readonly #history: History
  readonly #knowledge: Knowledge
  readonly #watchers: Watchers
  readonly #keys = new Map<string, Key>()
  /** Each node has one client, which waits for its answer. */
  readonly #busy = new Map<SimNode, Running | undefined>()
  readonly #forgotten = new Set<SimNode>()
  /** Limits of memory; they outlast restarts. */
  readonly #rooms = new Map<SimNode, number>()
  /** Nodes that have stopped expecting a member that is not gone. */
  readonly #ignoring = new Set<SimNode>()
  /** Nodes that have had a limit of memory. What they began under it may end later. */
  readonly #shortOfMemory = new Set<SimNode>()
  readonly #confirmed = new Map<SimNode, number>()
  /** A full node has deleted the tombstones of others, and has logged RESETS_FORGOTTEN. */
  #hasLostResets = false
  #hasSwitched = false
  #hadWrongClock = false
  #commands = 0
  #lastDeadline = 0

  constructor(history: History, trace = false) {
    this.#history = history
    this.fleet = new RedisFleet(history, trace)
    this.#knowledge = new Knowledge(this.fleet.nodes)
    this.#watchers = new Watchers(this.fleet)
    this.fleet.form(history.isOld)
    this.fleet.observers.push({
      after: (node, event, effects) => this.#after(node, event, effects),
    })
  }

  /** Throws a `CheckFailure`. */
  run(): void {
    for (const step of this.#history.steps) this.step(step)
    this.#end()
  }

  step(step: string): void {
    const { fleet } = this
    const [name = '', ...rest] = step.split(' ')
    if (name.endsWith(':')) return this.#send(fleet.nodes[Number.parseInt(name)]!, rest.join(' '))
    const [first = 0, second = 0] = rest.map(Number)
    const node = fleet.nodes[first]!
    if (name !== 'pass') this.#note(step)
    if (name === 'pass') fleet.pass(first)
    else if (name === 'sleep') this.#sleep(first)
    else if (name === 'split') fleet.split(rest.map((index) => fleet.nodes[Number(index)]!))
    else if (name === 'only') this.#only(rest.map(Number))
    else if (name === 'heal') fleet.network.heal()
    else if (name === 'gossip') fleet.faults.gossipLoss = first
    else if (name === 'delay') fleet.faults.linkDelay = [1, first]
    else if (name === 'links') fleet.faults.linkReset = first
    else if (name === 'crash') this.#crash(node)
    else if (name === 'start') this.#start(node)
    else if (name === 'upgrade') this.#upgrade(node)
    else if (name === 'leave') this.#leave(node)
    else if (name === 'forget') this.#forget(node)
    else if (name === 'move') this.#move(node, fleet.nodes[second])
    else if (name === 'ignore') this.#ignore(node, rest.slice(1).map(Number))
    else if (name === 'room') this.#setRoom(node, second)
    else if (name === 'freed') this.#checkFreed(node)
    else if (name === 'clock') this.#setClock(node, second)
    else if (name === 'memory') this.#limitMemory(first)
    else if (name === 'expect') this.#expect(rest[0]!, rest.slice(1).join(' '))
    else throw new TypeError(`there is no step "${step}"`)
    this.#judge(fleet.running)
  }

  // Clients.

  #send(node: SimNode, line: string): void {
    if (!node.isOn || this.#busy.has(node)) return
    const commands = line.split('; ').map((command) => command.split(' '))
    const filled = commands.map((words) => this.#filled(words))
    if (filled.flat().some((word) => word.startsWith('*'))) return
    this.#busy.set(node, undefined)
    this.fleet.send(node, filled, (exchanges) => {
      const actor = node.live.actor!
      const counter = (node.live.replica.context.get(actor).at(-1) ?? 0) + 1
      this.#busy.set(node, { exchanges, batch: node.disk.batches + 1, first: { actor, counter } })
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
      // In format 1, a string with a fraction hides concurrent increments (K12).
      const fraction = key.isOld && words[0]!.endsWith('SET') ? '' : word.slice(1)
      return `${4n ** BigInt(power)}${fraction}`
    })
  }

  #key(name: string): Key {
    let key = this.#keys.get(name)
    if (key === undefined) {
      this.#hasSwitched ||= this.fleet.hasSwitched
      const isOld = this.#history.isOld === true && !this.#hasSwitched
      const oracle = new KeyOracle(name)
      key = {
        oracle,
        values: new Map(),
        elements: 0,
        stamps: [],
        isOld,
        hasTtl: false,
        isSerial: true,
      }
      this.#keys.set(name, key)
    }
    return key
  }

  #after(node: SimNode, event: CoreEvent, effects: readonly CoreEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'log' && effect.fields['code'] === 'EXTENSION_LOST')
        this.#alarm(node, effect.fields['keys'] as string[])
      if (effect.type === 'log' && effect.fields['whose'] === 'all') this.#hasLostResets = true
      if (effect.type !== 'commanded') continue
      const { outcome } = effect
      if (!outcome.ok && outcome.refusal.code === 'MEMORY_FULL' && this.#shortOfMemory.has(node)) {
        this.#busy.delete(node)
        continue
      }
      if (!outcome.ok) throw new CheckFailure('refused', `${node.id}: ${outcome.refusal.message}`)
      this.#allowCollection()
      this.#acknowledged(node)
    }
    if (event.type === 'committed') this.#judge([node])
    if (effects.some(({ type }) => type === 'changed') && !this.#busy.has(node)) {
      checkCounts(node.live.replica, this.#keys.keys(), this.fleet.now(node).wall)
    }
    if (event.type === 'committed' || effects.some(({ type }) => type === 'changed')) {
      const keys = [...this.#keys].flatMap(([name, { isOld }]) => (isOld ? [] : [name]))
      this.#watchers.check(node, keys, effects, event.type === 'committed')
    }
  }

  #alarm(node: SimNode, keys: readonly string[]): void {
    this.#note(`${node.id} logs EXTENSION_LOST ${keys.join(' ')}`)
    this.#allowCollection()
    const hasCause =
      this.#hadWrongClock ||
      this.#forgotten.size + this.#ignoring.size > 0 ||
      [...this.#keys.values()].some(({ oracle, isOld }) => isOld || oracle.mayBeForced)
    check(hasCause, 'false alarm', () => `${node.id} names ${keys.join(' ')}`)
    for (const key of keys) this.#key(key).oracle.isExcused = true
  }

  /** The commands of the node's client are durable, and the client has their answers. */
  #acknowledged(node: SimNode): void {
    const { exchanges, first } = this.#busy.get(node)!
    this.#busy.delete(node)
    for (const exchange of exchanges) {
      const { words, answer, before, after } = exchange
      const label = `#${++this.#commands} ${words.join(' ')}`
      this.#note(`${node.id} ${label} -> ${answer}   (${viewText(before)} => ${viewText(after)})`)
      const key = this.#key(words[1]!)
      const stamp = this.#knowledge.stamp(node, first)
      // In format 1 a write also races with the purge of its key, which each node does by itself.
      if (key.hasTtl && before.cells.size === 0) key.isSerial = false
      if (after.deadline !== Infinity) {
        key.hasTtl = true
        this.#lastDeadline = Math.max(this.#lastDeadline, after.deadline)
      }
      key.isSerial &&= key.stamps.every((one) => surelyKnows(stamp.knew, one))
      key.stamps.push(stamp)
      if (!this.#hasOldRaces(key)) key.oracle.acknowledged(node.id, stamp, label, exchange)
    }
  }

  // The oracle.

  /** Format 1 keeps the promises for keys without a TTL, and for keys without concurrency. */
  #hasOldRaces({ isOld, hasTtl, isSerial }: Key): boolean {
    return isOld && hasTtl && (!isSerial || this.#hadWrongClock)
  }

  #reader(node: SimNode): Reader {
    return { name: node.id, known: this.#knowledge.of(node), wall: this.fleet.now(node).wall }
  }

  /** Before any node is sure of more, and before a clock is set: until then a round may have run with less. */
  #allowCollection(): void {
    const { fleet } = this
    for (const node of fleet.running) this.#knowledge.readContext(node)
    const members = fleet.peers.filter((node) => !this.#forgotten.has(node))
    const walls = fleet.nodes.map((node) => fleet.now(node).wall)
    const readers = members.map((node) => this.#member(node, walls))
    // A quorum does not wait while a member is full.
    const hold = this.#shortOfMemory.size > 0 ? 0 : this.#history.hold
    // A reader raises no alarm, and can carry the knowledge of an extension from one member to another.
    const mayAlarmFollow =
      fleet.readers.length > 0 &&
      !fleet.peers.every((node, _at, [first]) => node.isOn && holdTheSame(node, first!))
    for (const { oracle } of this.#keys.values()) {
      oracle.mayAlarmFollow = mayAlarmFollow
      oracle.isExcused ||= this.#hadWrongClock
      oracle.mayUndoResets = this.#hasLostResets
      oracle.allowCollection(readers, hold)
    }
  }

  /** `walls`: the clocks of all nodes. */
  #member(node: SimNode, walls: readonly number[]): Member {
    const wall = walls[node.index]!
    // A round takes the earlier of two clocks.
    const latest = Math.max(...walls.with(node.index, 0))
    const confirmed = Math.max(this.#confirmed.get(node) ?? 0, Math.min(wall, latest))
    this.#confirmed.set(node, confirmed)
    const mayForce = this.#shortOfMemory.has(node) || this.#ignoring.has(node)
    return { name: node.id, known: this.#knowledge.of(node), wall, confirmed, mayForce }
  }

  #judge(nodes: readonly SimNode[]): void {
    this.#allowCollection()
    for (const node of nodes) {
      const isHeld =
        this.#history.isOld === true && this.fleet.nodes.some(({ format }) => format === 1)
      check(
        !isHeld || node.live.replica.format === 1,
        'switch',
        () => `${node.id} has switched before all members can follow`,
      )
      this.#knowledge.compare(node)
      const reader = this.#reader(node)
      for (const [name, key] of this.#keys) {
        const isInFlight = (): boolean => key.stamps.some((one) => !surelyKnows(reader.known, one))
        if (this.#hasOldRaces(key) || (key.isOld && key.hasTtl && isInFlight())) continue
        key.oracle.read(reader, this.fleet.view(node, name))
      }
    }
  }

  #expect(key: string, value: string): void {
    this.#agree()
    const found = cellsText(this.fleet.view(this.fleet.running[0]!, key))
    check(found === value, 'expected', () => `${key} is ${found}, not ${value}`)
  }

  // Faults.

  #crash(node: SimNode): void {
    if (!node.isOn) return
    const running = this.#busy.get(node)
    // The oracle needs the context that a command saw, so a command that is being written is lost or finished.
    if (running === undefined) this.fleet.crash(node)
    else if (this.fleet.random.chance(0.5)) this.fleet.crash(node, running.batch - 1)
    else {
      this.fleet.until(() => !this.#busy.has(node), 1_000)
      this.fleet.crash(node)
    }
    this.#busy.delete(node)
    this.#knowledge.crashed(node)
    this.#watchers.crashed(node)
  }

  #start(node: SimNode): void {
    if (node.gone) return
    this.fleet.restart(node)
    if (this.#rooms.has(node)) this.#setRoom(node, this.#rooms.get(node)!)
  }

  #upgrade(node: SimNode): void {
    this.#crash(node)
    node.format = 2
    this.#start(node)
  }

  #leave(node: SimNode): void {
    if (this.#members().every((one) => one === node)) return
    this.#crash(node)
    node.gone = true
  }

  #members(): SimNode[] {
    return this.fleet.nodes.filter(({ role, gone }) => role === 'member' && !gone)
  }

  #move(leaf: SimNode, member: SimNode | undefined): void {
    if (leaf.role !== 'member') this.fleet.move(leaf, member)
  }

  #forget(node: SimNode): void {
    const { fleet } = this
    if (!node.gone) return
    this.#forgotten.add(node)
    if (fleet.roster.isNamed) {
      ;(node.role === 'member' ? fleet.roster.removed : fleet.roster.removed).add(node)
      return fleet.running.forEach((other) => fleet.roster.recheck(other))
    }
    for (const other of fleet.running) {
      const list = fleet.roster.lists.of(other)
      list.retire(node.id, fleet.now(other))
      fleet.dispatch(other, { type: 'last', isLast: !list.hasOthers })
    }
  }

  #ignore(node: SimNode, by: readonly number[]): void {
    const { fleet } = this
    for (const other of fleet.running) {
      if (other === node || !by.includes(other.index)) continue
      this.#ignoring.add(other)
      fleet.roster.lists.of(other).forget(node.id, fleet.now(other))
      fleet.dispatch(other, { type: 'tick' })
    }
  }

  #only(online: readonly number[]): void {
    const { fleet } = this
    fleet.network.heal()
    for (const node of fleet.nodes) if (!online.includes(node.index)) fleet.split([node])
  }

  #setRoom(node: SimNode, bytes: number): void {
    this.#rooms.set(node, bytes)
    if (bytes > 0) this.#shortOfMemory.add(node)
    const writes = bytes || Infinity
    if (!node.isOn) return
    node.live.replica.memory.set({ writes, peers: 2 * writes })
    this.fleet.dispatch(node, { type: 'tick' })
  }

  #checkFreed(node: SimNode): void {
    const items = node.live.itemsExpired(this.fleet.now(node).wall)
    check(items === 0, 'not freed', () => `${node.id} holds ${items} expired items`)
  }

  #setClock(node: SimNode, ahead: number): void {
    this.#hadWrongClock ||= ahead !== 0
    this.#allowCollection()
    node.wallAhead = ahead
  }

  #limitMemory(bytes: number): void {
    for (const { live } of this.fleet.running)
      live.replica.memory.set({ writes: bytes, peers: 2 * bytes })
  }

  #sleep(ms: number): void {
    const { fleet } = this
    fleet.until(() => this.#busy.size === 0, 1_000)
    const { running } = fleet
    for (const node of running) fleet.stop(node)
    fleet.pass(ms)
    for (const node of running) fleet.resume(node)
  }

  // The end.

  #end(): void {
    const { fleet } = this
    this.#note('all faults end')
    this.#allowCollection()
    for (const node of this.#rooms.keys()) this.#setRoom(node, 0)
    fleet.heal()
    for (const leaf of fleet.nodes)
      if (leaf.member?.gone !== false) this.#move(leaf, this.#members()[0])
    if (this.#rooms.size > 0) fleet.until(() => this.#busy.size === 0, 10_000)
    for (const node of fleet.nodes) {
      if (this.#history.isOld === true && node.format === 1) this.#upgrade(node)
    }
    this.#agree()
    const [node] = fleet.running as [SimNode]
    const deadlines = Array.from(this.#keys.keys(), (key) => fleet.view(node, key).deadline)
    this.#wait(Math.max(0, ...deadlines.filter(Number.isFinite)) - fleet.now(node).wall)
    const expired = (one: SimNode): number => one.live.itemsExpired(fleet.now(one).wall)
    if (fleet.nodes.some((one) => one.gone && !this.#forgotten.has(one))) {
      // Absent members hold back only what they can know, and a majority does not wait for them longer than `hold`.
      this.step(`${node.index}: SET early * PX 1000`)
      this.step(`pass ${4 * PURGE_INTERVAL_MS}`)
      this.step(`${node.index}: SET fresh * PX 1000`)
      this.step('pass 1000')
      this.#freed(
        'a key that no absent member knows',
        (one) => one.live.replica.siblings('fresh').length,
      )
      if (fleet.running.length > fleet.nodes.length / 2) {
        // A fast clock may have dated the last TTL of a generation.
        const from = Math.max(
          this.#lastDeadline - fleet.now(node).wall,
          this.#hadWrongClock ? DAY_MS : 0,
        )
        this.#wait(from + this.#history.hold)
        this.#freed('expired items of a quorum', expired)
      }
    }
    for (const gone of fleet.nodes) this.#forget(gone)
    this.#collected(() => this.#freed('expired items', expired))
    for (const key of this.#keys.keys()) {
      this.#send(node, `DEL ${key}`)
      fleet.until(() => this.#busy.size === 0, 1_000)
    }
    this.#agree()
    if (fleet.running.some(({ live }) => live.replica.size > 0)) this.#wait(TRACES_MS)
    this.#freed('items of deleted keys', ({ live }) => live.replica.size)
    this.#freed('indexes of deleted keys', ({ live }) => live.replica.orders.kept.size)
    this.#freed('bytes of deleted keys', ({ live }) => live.replica.bytes)
  }

  #agree(): void {
    const { fleet } = this
    fleet.agree()
    this.#judge(fleet.running)
    for (const key of this.#keys.keys()) {
      const views = new Set(fleet.running.map((node) => viewText(fleet.view(node, key))))
      check(views.size === 1, 'convergence', () => `${key} is ${[...views].join(', and ')}`)
    }
  }

  #wait(ms: number): void {
    // Counters are exact only if their nodes run at some time in the days after a reset: they repeat it about every hour.
    if (ms > DAY_MS) {
      this.step(`sleep ${DAY_MS / 12}`)
      this.step('pass 3000')
      this.#agree()
    }
    if (ms > 0) this.step(`${ms < SLEEP_MS_MIN ? 'pass' : 'sleep'} ${ms}`)
  }

  /** Garbage collection alone is silent, and takes a dot for each item. Format 1, fixed TTLs and old tombstones are purged without dots. */
  #collected(run: () => void): void {
    const { replica } = this.fleet.running[0]!.live
    const total = (): number =>
      replica.context.dots + [...replica.fromKey('')].filter(({ isFixed }) => !isFixed).length
    const before = total()
    // A clock that was set is noticed with the next event.
    for (const node of this.fleet.running) this.fleet.dispatch(node, { type: 'tick' })
    this.#watchers.isQuiet = this.#history.isOld !== true && this.fleet.time < 5 * DAY_MS
    run()
    check(!this.#watchers.isQuiet || total() >= before, 'dots', () => 'items went without a dot')
    this.#watchers.isQuiet = false
  }

  #freed(what: string, count: (node: SimNode) => number): void {
    const { fleet } = this
    const isFreed = (): boolean => fleet.running.every((node) => count(node) === 0)
    for (let waited = 0; !isFreed(); waited += PURGE_INTERVAL_MS / 2) {
      check(waited < FREED_MS, 'not freed', () => `${what}: ${fleet.running.map(count).join(', ')}`)
      fleet.pass(PURGE_INTERVAL_MS / 2)
    }
    this.#judge(fleet.running)
  }

  #note(line: string): void {
    this.log.push(`${String(this.fleet.time).padStart(8)} ${line}`)
    this.fleet.note(() => `** ${line}`)
  }
}
