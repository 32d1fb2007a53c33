/** Draws the register workload: puts, deletes and reads of strings, with and without version tokens. */
import type { Seeded } from '../../harness/seeded.ts'
import { HEAVY_NODES_MIN, LEASE_MS_MAX, POISON, POISONED_KEY, put, remove } from '../scenario.ts'
import type { Op, Workload, World } from '../scenario.ts'
import type { Timeline } from './timeline.ts'

interface Profile {
  /** Choices for the number of keys. */
  keys: readonly number[]
  /** The share of deletes. */
  deletes?: number
  /** Sizes of values. Some do not fit into one chunk of a pull together, and some fit into none. */
  bytes?: readonly number[]
  writes?: readonly number[]
}

const SMALL_BYTES = [0, 4, 30]
const PROFILES: Record<Workload, Profile> = {
  uniform: { keys: [3, 8, 20] },
  'hot key': { keys: [1, 1, 2] },
  deletes: { keys: [4, 10], deletes: 0.7 },
  leases: { keys: [3, 10] },
  'large values': { keys: [2, 6], deletes: 0.1, bytes: [40, 400, 400, 17_000, 70_000] },
  'large siblings': { keys: [1, 2, 3], deletes: 0.05, bytes: [40, 15_000, 33_000, 70_000] },
  imports: { keys: [40, 300], writes: [3, 12, 24] },
  'put put delete': { keys: [1, 2, 4] },
  batches: {
    keys: [4, 12, 40],
    bytes: [8, 8, 8, 8, 8, 8, 8, 8, 15_000, 20_000],
    writes: [60, 150],
  },
}

export function drawRegisters(random: Seeded, world: World, timeline: Timeline): void {
  if (world.workload !== undefined) new Registers(random, world, timeline).draw()
}

class Registers {
  readonly #random: Seeded
  readonly #world: World
  readonly #timeline: Timeline
  readonly #profile: Profile
  readonly #keys: number
  readonly #reads: { at: number; key: number; id: number }[] = []

  constructor(random: Seeded, world: World, timeline: Timeline) {
    this.#random = random
    this.#world = world
    this.#timeline = timeline
    this.#profile = PROFILES[world.workload!]
    this.#keys = world.nodes >= HEAVY_NODES_MIN ? 3_000 : random.pick(this.#profile.keys)
  }

  draw(): void {
    const random = this.#random
    const { workload, endMs } = this.#world
    const writes = random.pick(this.#profile.writes ?? [3, 6, 12, 25, 25, 60])
    const even = Math.ceil(endMs / writes)
    const pace = workload === 'batches' ? even : random.pick([1, 5, 50, even])
    for (let i = 0, at = 0; i < writes; i++) {
      at = random.chance(0.05)
        ? random.int(0, endMs)
        : Math.min(at + random.int(0, 2 * pace), endMs)
      if (random.chance(0.25)) this.#read(at)
      if (workload === 'put put delete') this.#putPutDelete(at)
      else this.#timeline.add(at, { do: 'write', node: this.#node(), ops: this.#ops(at) })
    }
  }

  /** Now and then the client of a reader tries to write too. */
  #node(): number {
    const { nodes, readers } = this.#world
    return this.#random.int(0, nodes - 1 + (this.#random.chance(0.1) ? readers : 0))
  }

  #read(at: number): void {
    const key = this.#random.int(1, this.#keys)
    this.#reads.push({
      at,
      key,
      id: this.#timeline.add(at, { do: 'read', node: this.#node(), key }),
    })
  }

  #ops(at: number): Op[] {
    const random = this.#random
    const { workload } = this.#world
    if (workload === 'imports' && random.chance(0.4)) {
      const [from, bytes] = [random.int(1, this.#keys), random.pick([4, 40, 400])]
      return Array.from({ length: random.int(20, 120) }, (_, i) =>
        put(((from + i) % this.#keys) + 1, bytes),
      )
    }
    const count = random.chance(workload === 'batches' ? 0.5 : 0.15) ? random.int(2, 6) : 1
    return Array.from({ length: count }, () => this.#op(at))
  }

  #op(at: number): Op {
    const random = this.#random
    const { workload, kinds } = this.#world
    const { deletes = 0.25, bytes = SMALL_BYTES } = this.#profile
    const key =
      kinds.includes(POISON) && random.chance(0.1) ? POISONED_KEY : random.int(1, this.#keys)
    const op = random.chance(deletes)
      ? remove(key)
      : put(key, random.pick(random.chance(0.7) ? bytes : SMALL_BYTES))
    if (op.op === 'put' && workload === 'leases' && random.chance(0.7)) {
      op.ttl = random.int(1, random.pick([2_000, LEASE_MS_MAX]))
    }
    if (random.chance(workload === 'large siblings' ? 0.4 : 0.03)) return { ...op, blind: true }
    const read = this.#reads.at(-random.int(1, 8))
    const hasToken = random.chance(0.3) && read !== undefined && read.at <= at
    return hasToken ? { ...op, key: read.key, token: read.id } : op
  }

  /** A known cause of divergence: two puts, and a delete concurrent with a third put. */
  #putPutDelete(at: number): void {
    const random = this.#random
    const key = random.int(1, this.#keys)
    const [a, b] = [this.#node(), this.#node()]
    const write = (after: number, node: number, op: Op): number =>
      this.#timeline.add(at + after, { do: 'write', node, ops: [op] })
    const apart = random.pick([0, 3, 30, 300])
    const later = random.int(0, 2 * apart)
    write(0, a, put(key, 4))
    write(random.int(0, apart), random.pick([a, b]), put(key, 4))
    write(later, a, remove(key))
    write(later + random.int(0, 3), b, put(key, 4))
  }
}
