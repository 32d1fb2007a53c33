/**
 * A fleet of engines in one process, on virtual time. It has the same core and message codecs as a daemon. Around them are
 * simulated links (`sim-network.ts`), gossip (`sim-gossip.ts`), disks (`sim-disk.ts`), clocks (`sim-node.ts`) and the shell
 * of a daemon (`sim-shell.ts`) that fail as they are told. Everything random comes from streams of one seed. So the same
 * seed gives the same events, and `hash` proves it.
 */
import { SIZES } from '../../src/core/contract/repair-sizes.ts'
import type { RepairSizes } from '../../src/core/contract/repair-sizes.ts'
import type { LocalMutation } from '../../src/core/data-types/write/put-delete.ts'
import type { Command } from '../../src/core/data-types/write/transaction.ts'
import { toBinaryString } from '../../src/core/dots/bytes.ts'
import type { CoreEvent } from '../../src/core/contract/events.ts'
import { isChangeLogRecord } from '../../src/core/map/change-log/change-log.ts'
import { SECOND_HAND_RECORD } from '../../src/core/map/records/record-layout.ts'
import { encodeBirth } from '../../src/core/map/records/records.ts'
import { TentativeRemovalLog } from '../../src/core/map/tentative-removal-log.ts'
import type { Now } from '../../src/core/base/now.ts'
import type { CoreSettings } from '../../src/core/contract/settings.ts'
import type { GossipVerdict } from '../../src/net/transport.ts'
import { Audit } from './checks/audit.ts'
import { Mutations } from './checks/mutations.ts'
import { CALM, SETTINGS } from './fleet-options.ts'
import type { Faults, FleetOptions, Observer } from './fleet-options.ts'
import { quickHash as hash } from './quick-hash.ts'
import { Seeded } from './seeded.ts'
import type { DiskImage } from './sim-disk.ts'
import { SimGossip } from './sim-gossip.ts'
import type { GossipHost, Payload } from './sim-gossip.ts'
import { isLeaf, SimNetwork } from './sim-network.ts'
import type { NetworkHost } from './sim-network.ts'
import { SimNode } from './sim-node.ts'
import { SimRoster } from './sim-roster.ts'
import { MAP, SimShell } from './sim-shell.ts'
import type { ShellHost } from './sim-shell.ts'
import { VirtualClock } from './virtual-clock.ts'

export { CALM, SETTINGS } from './fleet-options.ts'
export type { Faults, FleetOptions, Observer } from './fleet-options.ts'
export { quickHash as hash } from './quick-hash.ts'
export { START_WALL_MS } from './sim-node.ts'
export type { SimNode } from './sim-node.ts'

export class SimCluster implements NetworkHost<SimNode>, GossipHost<SimNode>, ShellHost {
  readonly seed: number
  /** For random choices of a test. */
  readonly random: Seeded
  readonly nodes: SimNode[]
  readonly settings: CoreSettings
  readonly sizes: RepairSizes
  readonly audit = new Audit()
  readonly mutations: Mutations = new Mutations(this)
  readonly observers: Observer[] = [this.mutations]
  /** One line for each event, for people. */
  readonly history: string[] = []
  readonly roster: SimRoster
  readonly network: SimNetwork<SimNode>
  readonly gossip: SimGossip<SimNode>
  faults: Faults
  /** Only their writer can read items of this key; absent if all can be read. */
  poisonedKey: string | undefined
  /** The end of the latest `suspend`. */
  suspendedUntil = 0
  readonly options: FleetOptions
  readonly #clock = new VirtualClock()
  readonly #shell: SimShell
  #ids = 0

  constructor(options: FleetOptions) {
    this.options = options
    this.seed = options.seed
    this.random = new Seeded(options.seed)
    this.settings = structuredClone(options.settings ?? SETTINGS)
    this.sizes = options.sizes ?? SIZES
    this.faults = { ...CALM, ...options.faults }
    const monos = new Seeded(options.seed, 'mono')
    this.nodes = Array.from(
      { length: options.nodes + (options.readers ?? 0) },
      (_, index) => new SimNode(index, monos.int(0, 1_000_000)),
    )
    for (const node of this.nodes) this.#format(node)
    this.roster = new SimRoster(this)
    this.network = new SimNetwork(this, (a, b) => this.mayLink(a, b))
    this.gossip = new SimGossip(this, this.network)
    this.#shell = new SimShell(this)
  }

  // Time.

  /** Milliseconds since the start. */
  get time(): number {
    return this.#clock.now
  }

  schedule(delay: number, run: () => void): void {
    this.#clock.schedule(delay, run)
  }

  /** Lets `ms` pass. */
  pass(ms: number): void {
    this.until(() => false, ms)
  }

  /** Lets time pass until the condition is true. False if that takes longer than `ms`. */
  until(condition: () => boolean, ms: number): boolean {
    const end = this.time + ms
    while (!condition()) {
      if (this.#clock.step(end)) continue
      this.#clock.now = end
      return condition()
    }
    return true
  }

  now(node: SimNode): Now {
    return node.now(this.time)
  }

  /** Of every event so far and every byte sent and stored. */
  hash(): string {
    return this.#shell.hash()
  }

  get events(): number {
    return this.#shell.events
  }

  note(line: () => string): void {
    if (this.options.trace !== false) this.history.push(`${this.time} ${line()}`)
  }

  // Nodes.

  get running(): SimNode[] {
    return this.nodes.filter((node) => node.isOn)
  }

  get readers(): SimNode[] {
    return this.nodes.filter(({ role }) => role === 'reader')
  }

  /** The members and the writing leaves. */
  get peers(): SimNode[] {
    return this.nodes.filter(({ role }) => role !== 'reader')
  }

  /** Starts every node and links all pairs. */
  startAll(nodes = this.nodes): void {
    for (const node of nodes) this.start(node)
    for (const a of nodes) for (const b of nodes) if (a.index < b.index) this.connect(a, b)
  }

  start(node: SimNode): void {
    this.#shell.start(node)
  }

  /** The second half of the actor ids of a node. */
  peerHashOf(node: SimNode): string {
    return toBinaryString(node.peerHash)
  }

  /** The process dies. Its disk keeps the batches up to `kept`, or a random number of them. */
  crash(node: SimNode, kept = this.#shell.kept(node)): void {
    for (const observer of this.observers) observer.stopped?.(node)
    node.engine = undefined
    node.stopped = undefined
    node.disk.crash(kept)
    this.note(() => `${node.id} crashes, batches up to ${kept} are left`)
    this.network.crashed(node)
  }

  /** Another disk, or an empty one, in a stopped node. */
  replaceDisk(node: SimNode, image: DiskImage | undefined): void {
    node.disk.restore(image ?? new Map())
    node.lostDataAt = this.time
    if (image === undefined) this.#format(node)
    this.note(() => `${node.id} has ${image === undefined ? 'an empty' : 'another'} disk`)
  }

  #format(node: SimNode): void {
    node.disk.write(encodeBirth(MAP, hash))
    node.disk.sync()
  }

  restart(node: SimNode): void {
    if (node.engine !== undefined) return
    this.gossip.started(node)
    this.start(node)
    this.network.started(node)
  }

  /** A restart after which the node does not know what its commits have removed, as after an upgrade from 0.3.0. */
  restartWithoutLogs(node: SimNode): void {
    if (node.isOn) this.crash(node, node.disk.batches)
    const tentative = new TentativeRemovalLog(() => 0)
    const log = node.disk
      .records()
      .filter(
        (one) =>
          one.key[0] === SECOND_HAND_RECORD &&
          isChangeLogRecord(one) &&
          !tentative.tryLoadRecord(one),
      )
    node.disk.write({ puts: [], deletes: log.map(({ key }) => key) })
    node.disk.sync()
    this.restart(node)
  }

  /** The process gets no CPU time any more, while its clocks continue. */
  stop(node: SimNode): void {
    if (!node.awake) return
    node.stopped = []
    this.note(() => `${node.id} stops`)
    this.network.stopped(node)
  }

  /** Stops every process for a while. */
  suspend(ms: number): void {
    const awake = this.nodes.filter((node) => node.awake)
    for (const node of awake) this.stop(node)
    this.suspendedUntil = this.time + ms
    this.pass(ms)
    for (const node of awake) this.resume(node)
  }

  resume(node: SimNode): void {
    const waiting = node.stopped
    if (waiting === undefined) return
    node.stopped = undefined
    this.note(() => `${node.id} goes on, ${waiting.length} events waited`)
    const { run } = node
    for (const event of [...waiting, { type: 'tick' } as const]) {
      if (node.run === run && node.awake) this.dispatch(node, event)
    }
    this.network.started(node)
  }

  // Events into the core.

  write(node: SimNode, mutations: LocalMutation[]): number {
    const id = ++this.#ids
    this.dispatch(node, { type: 'write', id, mutations })
    return id
  }

  /** A command on counters, hashes and sets. Returns a list for its result, which is empty until it has run. */
  command<T>(node: SimNode, run: Command<T>, isWhole = false, bytes = 0): T[] {
    const values: T[] = []
    const id = ++this.#ids
    const keeping: Command<void> = (txn) => {
      values.push(run(txn))
    }
    this.dispatch(node, { type: 'command', id, run: keeping, bytes, isWhole })
    return values
  }

  repair(node: SimNode, peer: SimNode): number {
    const id = ++this.#ids
    this.dispatch(node, { type: 'repair', id, peer: peer.id })
    return id
  }

  /** A question of a client. The effect with the answer has the returned number. */
  ask(node: SimNode, event: (id: number) => CoreEvent): number {
    const id = ++this.#ids
    this.dispatch(node, event(id))
    return id
  }

  /** Asks whether all that `node` is linked with has converged; the effect carries the number. */
  converged(node: SimNode, withinMs = 5_000): number {
    const id = ++this.#ids
    this.dispatch(node, { type: 'converged', id, withinMs })
    return id
  }

  dispatch(node: SimNode, event: CoreEvent): void {
    this.#shell.dispatch(node, event)
  }

  // Links.

  connect(a: SimNode, b: SimNode): void {
    this.network.connect(a, b)
  }

  partition(a: SimNode, b: SimNode): void {
    this.network.partition(a, b)
  }

  deafen(from: SimNode, to: SimNode): void {
    this.network.deafen(from, to)
  }

  drop(a: SimNode, b: SimNode): void {
    this.network.drop(a, b)
  }

  /** Whether they know each other's addresses. */
  mayLink(a: SimNode, b: SimNode): boolean {
    if (isLeaf(a) || isLeaf(b)) return a.member === b || b.member === a
    return this.options.topology?.(a, b) !== false
  }

  /** A leaf ends its link, and dials another member. Without one it is offline. */
  move(leaf: SimNode, member: SimNode | undefined): void {
    const before = leaf.member
    if (before === member) return
    leaf.member = member
    if (before !== undefined) {
      this.drop(leaf, before)
      this.dispatch(leaf, { type: 'linkDown', peer: before.id })
    }
    if (member !== undefined) this.connect(leaf, member)
  }

  /** No more faults: every node that ran before runs, and every possible link is up. */
  heal(): void {
    this.note(() => 'heal')
    this.faults = { ...CALM }
    for (const node of this.nodes) {
      node.disk.full = false
      node.corrupts = undefined
      node.clockRight()
      this.resume(node)
      if (node.run > 0 && !node.gone) this.restart(node)
    }
    this.network.heal()
  }

  // What gossip asks for.

  get isNamedMap(): boolean {
    return this.roster.isNamed
  }

  take(node: SimNode, payload: Payload<SimNode>, from: SimNode): GossipVerdict {
    return this.#shell.take(node, payload, from)
  }
}

export function binary(text: string): string {
  return toBinaryString(new TextEncoder().encode(text))
}

/** Like a bug or bad memory: the item is lost, but the context still says that it was seen. */
export function loseItems(node: SimNode): void {
  for (const one of Array.from(node.live.replica.fromDot('', 0))) node.live.replica.remove(one)
}
