/**
 * The links of a simulated fleet.
 *
 * As over the real transport, a link has two lanes. Each keeps the order of its messages, but `control` overtakes what
 * waits on `bulk`. A direction may have a bandwidth. Then messages wait for those before them, up to the limit of the send
 * queue, and further ones are dropped. If a link is cut, the messages in flight are lost, and each end learns of it some
 * time later. A machine may have a slow line that all its links share. Control messages then wait for up to a second behind bulk, as
 * with the flow control of a real link. A *deaf* direction loses messages while the link still seems fine, until the pings notice it. Lost links are
 * dialled again. Everything random about a direction comes from its own stream.
 */
import type { CoreEvent } from '../../src/core/contract/events.ts'
import { CONTROL_RESERVE_BYTES } from '../../src/net/link/send-queue.ts'
import { SEND_QUEUE_BYTES_MAX } from '../../src/net/transport.ts'
import type { Lane } from '../../src/net/transport.ts'
import { Seeded } from './seeded.ts'
import type { MapRole } from '../../src/api/maps.ts'

/** A machine on the network. */
export interface Station {
  readonly index: number
  readonly id: string
  /** Counts its starts. */
  readonly run: number
  /** Whether its process exists, and whether it can get events now. */
  readonly isOn: boolean
  readonly awake: boolean
  /** Of its own line, bytes a second in each direction. */
  readonly bandwidth?: number
  /** If absent, a member. */
  readonly role?: MapRole
  /** Whether it takes gossip that this peer passes on. */
  hears(peer: string): boolean
}

/** From, to: drawn evenly. Milliseconds. */
export type Span = readonly [number, number]

export interface LinkFaults {
  linkDelay: Span
  /** Probability for each message that the link is cut while it is in flight. */
  linkReset: number
  /** Of each direction of each link, bytes a second. */
  bandwidth: number
}

export interface NetworkHost<Node extends Station> {
  readonly seed: number
  readonly time: number
  readonly nodes: readonly Node[]
  readonly faults: LinkFaults
  /** Calls after `delay` milliseconds. */
  schedule(delay: number, run: () => void): void
  dispatch(node: Node, event: CoreEvent): void
  note(line: () => string): void
}

interface Way {
  deaf: boolean
  arrivesAt: Record<Lane, number>
  /** When the bytes given to it so far have been sent. */
  freeAt: number
  /** When the last message on a slow line arrives. */
  busyUntil: number
  random: Seeded
}

/** The connection of two nodes. `epoch` counts its lives: when one ends, messages in flight are lost. */
interface Wire<Node extends Station> {
  ends: readonly [Node, Node]
  up: boolean
  epoch: number
  blocked: boolean
  /** Not dialled before. */
  heldUntil: number
  ways: [Way, Way]
  random: Seeded
}

export function isLeaf({ role = 'member' }: Station): boolean {
  return role !== 'member'
}

export const REDIAL_MS: Span = [100, 1_000]
const LINE_QUEUE_MS = 1_000
const PROGRESS_MS = 500
const DETECT_MS: Span = [0, 3_000]
/** Pings every 15 s. A peer that does not answer two of them is gone. */
const DEAD_MS: Span = [15_000, 45_000]

export class SimNetwork<Node extends Station> {
  readonly #host: NetworkHost<Node>
  readonly #wires: (Wire<Node> | undefined)[][] = []
  /** By the index of the other end. */
  readonly #wiresByNode = new Map<Node, Wire<Node>[]>()
  readonly #topology: (a: Node, b: Node) => boolean
  /** For the slow lines, when the bytes given to each direction so far have passed. */
  readonly #lines = new Map<Node, { up: number; down: number }>()
  /** Links of the node came or went. */
  changed: ((node: Node) => void) | undefined
  messages = 0
  /** How long the message that arrived last was under way. */
  transitMs = 0
  bytes = 0
  dropped = 0
  /** Until then some pair that refuses each other is not dialled. */
  heldUntil = 0

  constructor(host: NetworkHost<Node>, topology: (a: Node, b: Node) => boolean) {
    this.#host = host
    this.#topology = topology
  }

  /** `a` dials. */
  connect(a: Node, b: Node): void {
    if (a === b || !this.#topology(a, b)) return
    const wire = this.#wire(a, b)
    wire.blocked = false
    if (wire.up || !a.awake || !b.awake) return
    const wait = wire.heldUntil - this.#host.time
    if (wait > 0) return this.#redial(wire, [wait, wait])
    wire.up = true
    wire.epoch++
    for (const way of wire.ways) {
      way.deaf = false
      way.freeAt = way.busyUntil = this.#host.time
      way.arrivesAt = { control: 0, bulk: 0 }
    }
    this.#host.note(() => `link ${a.id}-${b.id} up`)
    this.#host.dispatch(a, { type: 'linkUp', peer: b.id, dialled: true, role: b.role ?? 'member' })
    this.#host.dispatch(b, { type: 'linkUp', peer: a.id, dialled: false, role: a.role ?? 'member' })
    for (const node of [a, b]) this.changed?.(node)
  }

  /** Cuts the link, and keeps it down until `connect`. */
  partition(a: Node, b: Node): void {
    if (a === b) return
    const wire = this.#wire(a, b)
    wire.blocked = true
    this.#lose(wire, REDIAL_MS)
  }

  /** Loses what `from` sends to `to`, until the link comes up again. */
  deafen(from: Node, to: Node): void {
    if (from === to) return
    const wire = this.#wire(from, to)
    const way = wire.ways[from === wire.ends[0] ? 0 : 1]
    if (!wire.up || way.deaf) return
    way.deaf = true
    this.#host.note(() => `link ${from.id}-${to.id} deaf`)
    this.#loseLater(wire)
  }

  /** The link breaks now, and is dialled again soon. */
  drop(a: Node, b: Node): void {
    if (a !== b) this.#lose(this.#wire(a, b), REDIAL_MS)
  }

  /** Ended by one side, which does not dial again for a while. */
  hangUp(a: Node, b: Node, holdMs: number): void {
    const wire = this.#wire(a, b)
    wire.heldUntil = this.#host.time + holdMs
    this.heldUntil = Math.max(this.heldUntil, wire.heldUntil)
    this.#lose(wire, [holdMs, holdMs])
  }

  /** From now on the two may dial each other again. */
  release(a: Node, b: Node): void {
    this.#wire(a, b).heldUntil = 0
  }

  linked(a: Node, b: Node): boolean {
    return a !== b && this.#wire(a, b).up
  }

  /** Whether messages from `from` reach `to`. */
  hears(from: Node, to: Node): boolean {
    if (from === to) return false
    const wire = this.#wire(from, to)
    return wire.up && !wire.ways[from === wire.ends[0] ? 0 : 1].deaf
  }

  peersOf(node: Node): Node[] {
    const peers: Node[] = []
    for (const wire of this.#wiresOf(node)) {
      if (wire.up) peers.push(wire.ends[0] === node ? wire.ends[1] : wire.ends[0])
    }
    return peers
  }

  /** The process has ended, so its connections break. */
  crashed(node: Node): void {
    this.#lines.delete(node)
    for (const wire of this.#wiresOf(node)) this.#lose(wire, REDIAL_MS)
  }

  /** Dials every link that the node has but is not up. */
  started(node: Node): void {
    for (const other of this.#host.nodes) {
      if (other === node || !this.#topology(node, other)) continue
      const wire = this.#wire(node, other)
      if (!wire.up) this.#redial(wire, REDIAL_MS)
    }
  }

  /** A stopped process answers no pings. */
  stopped(node: Node): void {
    for (const wire of this.#wiresOf(node)) if (wire.up) this.#loseLater(wire)
  }

  /** Nothing is blocked, deaf or overloaded any more, and every missing link is dialled. */
  heal(): void {
    const clogs = (a: Node, b: Node): boolean => this.backlogMs(a, b) + this.backlogMs(b, a) > 0
    for (const row of this.#wires) {
      for (const wire of row ?? []) {
        if (wire === undefined) continue
        wire.blocked = false
        const clogged = wire.ways.some(({ deaf, freeAt }) => deaf || freeAt > this.#host.time)
        if (clogged || clogs(...wire.ends)) this.#lose(wire, REDIAL_MS)
        if (!wire.up) this.#redial(wire, REDIAL_MS)
      }
    }
    this.#lines.clear()
  }

  /** Whether there is a link, and room in its queue. */
  send(from: Node, to: Node, lane: Lane, bytes: Uint8Array): boolean {
    const wire = this.#wire(from, to)
    const way = wire.ways[from === wire.ends[0] ? 0 : 1]
    this.messages++
    this.bytes += bytes.length
    if (!wire.up || way.deaf) return wire.up
    const { faults, time } = this.#host
    const leaves =
      this.#overLine(from, to, lane, bytes.length) ?? this.#leaves(way, lane, bytes.length)
    if (leaves === undefined) {
      this.dropped++
      return false
    }
    const arrives = leaves + way.random.int(faults.linkDelay[0], faults.linkDelay[1])
    const at = Math.max(arrives, way.arrivesAt[lane])
    way.arrivesAt[lane] = at
    const { epoch } = wire
    if (faults.linkReset > 0 && way.random.chance(faults.linkReset)) {
      this.#host.schedule(Math.max(at - time - 1, 0), () => {
        if (wire.epoch === epoch) this.#lose(wire, REDIAL_MS)
      })
      return true
    }
    if (this.backlogMs(from, to) > 0 || way.freeAt > time + PROGRESS_MS) {
      const isReporting = way.busyUntil > time + PROGRESS_MS
      way.busyUntil = Math.max(way.busyUntil, at)
      if (!isReporting) this.#reportProgress(wire, from, to, way)
    }
    this.#host.schedule(at - time, () => {
      if (wire.epoch !== epoch) return
      this.transitMs = at - time
      this.#host.dispatch(to, { type: 'message', peer: from.id, bytes })
    })
    return true
  }

  /** For how long a slow line between the two is busy. */
  backlogMs(from: Node, to: Node): number {
    const freeAt = Math.max(this.#lines.get(from)?.up ?? 0, this.#lines.get(to)?.down ?? 0)
    return Math.max(freeAt - this.#host.time, 0)
  }

  /** When the last byte has passed the slow line of either end; undefined if neither has one. */
  #overLine(from: Node, to: Node, lane: Lane, bytes: number): number | undefined {
    const [up, down] = [from.bandwidth ?? Infinity, to.bandwidth ?? Infinity]
    if (up === Infinity && down === Infinity) return undefined
    const [node, direction] = up <= down ? [from, 'up' as const] : [to, 'down' as const]
    const line = this.#lines.get(node) ?? { up: 0, down: 0 }
    this.#lines.set(node, line)
    const { time } = this.#host
    const takes = (bytes / Math.min(up, down)) * 1000
    const start = Math.max(line[direction], time)
    line[direction] = start + takes
    return Math.ceil((lane === 'control' ? Math.min(start, time + LINE_QUEUE_MS) : start) + takes)
  }

  /** Both ends hear of a long transfer while it lasts. */
  #reportProgress(wire: Wire<Node>, from: Node, to: Node, way: Way): void {
    const { epoch } = wire
    if (this.#host.time + PROGRESS_MS >= way.busyUntil) return
    this.#host.schedule(PROGRESS_MS, () => {
      if (wire.epoch !== epoch) return
      this.#host.dispatch(to, { type: 'linkProgress', peer: from.id })
      this.#host.dispatch(from, { type: 'linkProgress', peer: to.id })
      this.#reportProgress(wire, from, to, way)
    })
  }

  /** When the last byte is sent; undefined if the queue is full. Control overtakes bulk, but uses the same bandwidth. */
  #leaves(way: Way, lane: Lane, bytes: number): number | undefined {
    const { time, faults } = this.#host
    if (faults.bandwidth === Infinity) return time
    const start = Math.max(way.freeAt, time)
    const room = SEND_QUEUE_BYTES_MAX - (lane === 'bulk' ? CONTROL_RESERVE_BYTES : 0)
    if (((start - time) / 1000) * faults.bandwidth + bytes > room) return undefined
    const takes = (bytes / faults.bandwidth) * 1000
    way.freeAt = start + takes
    return Math.ceil((lane === 'control' ? time : start) + takes)
  }

  #wire(a: Node, b: Node): Wire<Node> {
    const [low, high] = a.index < b.index ? [a, b] : [b, a]
    const row = (this.#wires[low.index] ??= [])
    return (row[high.index] ??= this.#addWire(low, high))
  }

  #addWire(a: Node, b: Node): Wire<Node> {
    const wire = this.#newWire(a, b)
    for (const node of wire.ends) {
      const wires = this.#wiresOf(node)
      const place = wires.findLastIndex((one) => otherEnd(one, node) < otherEnd(wire, node)) + 1
      wires.splice(place, 0, wire)
    }
    return wire
  }

  #newWire(a: Node, b: Node): Wire<Node> {
    const way = (from: Node, to: Node): Way => ({
      deaf: false,
      arrivesAt: { control: 0, bulk: 0 },
      freeAt: 0,
      busyUntil: 0,
      random: new Seeded(this.#host.seed, `link ${from.index} ${to.index}`),
    })
    return {
      ends: [a, b],
      up: false,
      epoch: 0,
      blocked: false,
      heldUntil: 0,
      ways: [way(a, b), way(b, a)],
      random: new Seeded(this.#host.seed, `wire ${a.index} ${b.index}`),
    }
  }

  #wiresOf(node: Node): Wire<Node>[] {
    let wires = this.#wiresByNode.get(node)
    if (wires === undefined) this.#wiresByNode.set(node, (wires = []))
    return wires
  }

  #loseLater(wire: Wire<Node>): void {
    const { epoch } = wire
    this.#host.schedule(wire.random.int(DEAD_MS[0], DEAD_MS[1]), () => {
      const dead = wire.ways[0].deaf || wire.ways[1].deaf || wire.ends.some((node) => !node.awake)
      if (wire.epoch === epoch && dead) this.#lose(wire, REDIAL_MS)
    })
  }

  /** Both ends learn of it after a while. Then the link is dialled again. */
  #lose(wire: Wire<Node>, redial: Span): void {
    if (!wire.up) return
    const epoch = ++wire.epoch
    const [a, b] = wire.ends
    this.#host.note(() => `link ${a.id}-${b.id} lost`)
    const waits = wire.ends.map(() => wire.random.int(DETECT_MS[0], DETECT_MS[1]))
    wire.up = false
    wire.ends.forEach((node, end) => {
      const { run } = node
      this.#host.schedule(waits[end]!, () => {
        if (node.run !== run || wire.epoch !== epoch) return
        this.#host.dispatch(node, { type: 'linkDown', peer: wire.ends[1 - end]!.id })
      })
    })
    for (const node of [a, b]) this.changed?.(node)
    this.#host.schedule(Math.max(...waits), () => this.#redial(wire, redial))
  }

  /** Once: a node that starts or wakes up dials again by itself. */
  #redial(wire: Wire<Node>, wait: Span): void {
    const { epoch } = wire
    this.#host.schedule(wire.random.int(wait[0], wait[1]), () => {
      if (wire.up || wire.blocked || wire.epoch !== epoch) return
      this.connect(...wire.ends)
    })
  }
}

function otherEnd<Node extends Station>({ ends: [a, b] }: Wire<Node>, node: Node): number {
  return a === node ? b.index : a.index
}
