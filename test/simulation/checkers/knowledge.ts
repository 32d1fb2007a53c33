/**
 * Which commands each node knows of. Gossip and anti-entropy deliver in any order and in parts, so there are two bounds, both
 * version vectors over the commands of each node:
 *
 * - `sure`: its own commands, and those of a node that held exactly the same at some moment.
 * - `maybe`: every command of which it can have heard, by the dots in its context. A rewrite, as of a counter's shard, carries
 *   the effect of commands whose own dots may arrive later.
 */
import type { SimNode } from '../../harness/fleet.ts'
import { holdTheSame } from '../../harness/redis-fleet.ts'

type Vector = readonly number[]

export interface Known {
  readonly sure: Vector
  readonly maybe: Vector
}

/** A command: the `count`th of its node, and what that node knew before it. */
export interface Stamp {
  readonly node: number
  readonly count: number
  readonly knew: Known
  /** It wrote nothing, so nothing was synced, and a crash took what it had seen. */
  isLost?: boolean
}

/** No dot of a command is before this one. */
export interface FirstDot {
  actor: string
  counter: number
}

export function surelyKnows({ sure }: Known, { node, count }: Stamp): boolean {
  return sure[node]! >= count
}

export function mayKnow({ maybe }: Known, { node, count }: Stamp): boolean {
  return maybe[node]! >= count
}

export class Knowledge {
  readonly #known: Known[]
  /** For each node, what it was sure of at each number of batches on its disk. */
  readonly #saved: { batches: number; sure: Vector }[][]
  readonly #commands: (Stamp & FirstDot)[][]
  /** By actor: what its node may have known at its writes, whenever that had grown. */
  readonly #writes = new Map<string, { counter: number; maybe: Vector }[]>()
  /** How many commands each node had run when it last lost data. */
  readonly #forgotten = new Map<SimNode, number>()

  constructor(nodes: readonly SimNode[]) {
    const none = nodes.map(() => 0)
    this.#known = nodes.map(() => ({ sure: none, maybe: none }))
    this.#saved = nodes.map(() => [{ batches: 0, sure: none }])
    this.#commands = nodes.map(() => [])
  }

  of(node: SimNode): Known {
    return this.#known[node.index]!
  }

  /** The node has made a command durable. */
  stamp(node: SimNode, first: FirstDot): Stamp & FirstDot {
    const own = this.#commands[node.index]!
    const knew = this.of(node)
    const stamp = { node: node.index, count: own.length + 1, knew, ...first }
    own.push(stamp)
    this.#learn(node, knew.sure.with(node.index, stamp.count))
    return stamp
  }

  /** The node writes this dot, for a client or by itself. */
  wrote(node: SimNode, { actor, counter }: FirstDot): void {
    this.readContext(node)
    const { maybe } = this.of(node)
    const writes = this.#writes.get(actor) ?? []
    if (writes.at(-1)?.maybe !== maybe) this.#writes.set(actor, [...writes, { counter, maybe }])
  }

  /** Raises `maybe`. */
  readContext(node: SimNode): void {
    const { context } = node.live.replica
    const { sure, maybe: before } = this.of(node)
    let maybe = before
    for (const [author, commands] of this.#commands.entries()) {
      const latest = commands
        .slice(maybe[author])
        .findLast(({ actor, counter }) => (context.get(actor).at(-1) ?? 0) >= counter)
      if (latest !== undefined) maybe = joined(maybe, latest.knew.maybe.with(author, latest.count))
    }
    for (const [actor, writes] of this.#writes) {
      const head = context.get(actor).at(-1) ?? 0
      const theirs = writes.findLast(({ counter }) => counter <= head)?.maybe ?? []
      if (theirs.some((count, at) => count > maybe[at]!)) maybe = joined(maybe, theirs)
    }
    if (maybe !== before) this.#known[node.index] = { sure, maybe }
  }

  /** Raises `sure`. */
  compare(node: SimNode, others: readonly SimNode[]): void {
    for (const other of others) {
      const [own, theirs] = [this.of(node).sure, this.of(other).sure]
      if (own.every((count, at) => count === theirs[at])) continue
      if (!other.isOn || !holdTheSame(node, other)) continue
      for (const one of [node, other]) this.#learn(one, joined(own, theirs))
    }
  }

  /** A crash loses what was not synced. */
  crashed(node: SimNode): void {
    const saved = this.#saved[node.index]!
    while (saved.at(-1)!.batches > node.disk.batches) saved.pop()
    const { sure } = saved.at(-1)!
    for (const stamp of this.#commands[node.index]!.slice(sure[node.index])) stamp.isLost = true
    this.#known[node.index] = { ...this.of(node), sure }
  }

  /** The node has lost its disk, or a part of it. */
  forgot(node: SimNode): void {
    const { sure, maybe } = this.of(node)
    const none = sure.map(() => 0)
    this.#forgotten.set(node, this.#commands[node.index]!.length)
    this.#known[node.index] = { sure: none, maybe }
    this.#saved[node.index] = [{ batches: 0, sure: none }]
  }

  /** Its own commands that it has lost with its disk, and may not have got back. */
  forgottenBy(node: SimNode): Stamp[] {
    const sure = this.of(node).sure[node.index]
    return this.#commands[node.index]!.slice(sure, this.#forgotten.get(node) ?? 0)
  }

  #learn(node: SimNode, sure: Vector): void {
    this.#known[node.index] = { sure, maybe: joined(this.of(node).maybe, sure) }
    this.#saved[node.index]!.push({ batches: node.disk.batches, sure })
  }
}

function joined(a: Vector, b: Vector): Vector {
  return a.map((count, at) => Math.max(count, b[at]!))
}
