/** Draws what happens in a world: every write and read, and every fault with its moment. */
import type { Seeded } from '../../support/seeded.ts'
import { BYTES, REMOVAL_HOLD_MS } from './world.ts'
import { POISON, POISONED_KEY } from '../scenario.ts'
import type { Action, FaultKind, Op, Step, World } from '../scenario.ts'

const DAY_MS = 86_400_000
const TEN_YEARS_MS = 10 * 365 * DAY_MS

const KEYS: Record<World['workload'], readonly number[]> = {
  uniform: [3, 8, 20],
  'hot key': [1, 1, 2],
  deletes: [4, 10],
  leases: [3, 10],
  'large values': [2, 6],
  'large siblings': [1, 2, 3],
  imports: [40, 300],
  'put put delete': [1, 2, 4],
}

/** The share of deletes; by default a quarter. */
const DELETES: Partial<Record<World['workload'], number>> = {
  deletes: 0.7,
  'large values': 0.1,
  'large siblings': 0.05,
}

const SMALL_BYTES: readonly number[] = [0, 4, 30]

export class StepList {
  readonly #random: Seeded
  readonly #world: World
  readonly #heavy: boolean
  readonly #actions: { at: number; action: Action; ref?: symbol }[] = []
  readonly #reads: { at: number; key: number; name: symbol }[] = []
  readonly #keys: number
  /** Steps to which others refer, by name, until they are numbered. */
  readonly #refs: {
    action: { token?: number; copy?: number }
    field: 'token' | 'copy'
    name: symbol
  }[] = []

  constructor(random: Seeded, world: World, heavy: boolean) {
    this.#random = random
    this.#world = world
    this.#heavy = heavy
    this.#keys = heavy ? 3_000 : random.pick(KEYS[world.workload])
  }

  draw(): Step[] {
    this.#drawWrites()
    for (const kind of this.#world.kinds) this.#drawFault(kind)
    const sorted = this.#actions.sort((a, b) => a.at - b.at)
    const ids = new Map<symbol, number>()
    for (const [id, { ref }] of sorted.entries()) if (ref !== undefined) ids.set(ref, id)
    for (const { action, field, name } of this.#refs) action[field] = ids.get(name)!
    return sorted.map(({ at, action }, id) => ({ id, at, ...action }))
  }

  #at(part = 1): number {
    return Math.floor(this.#random.float() * this.#world.endMs * part)
  }

  #node(): number {
    return this.#random.int(0, this.#world.nodes - 1)
  }

  /** Two different ones. */
  #pair(): [number, number] {
    const a = this.#node()
    const b = this.#random.int(0, this.#world.nodes - 2)
    return [a, b < a ? b : b + 1]
  }

  #add(at: number, action: Action, ref?: symbol): void {
    this.#actions.push(ref === undefined ? { at, action } : { at, action, ref })
  }

  // Workloads.

  #drawWrites(): void {
    const random = this.#random
    const { workload, endMs } = this.#world
    const writes = this.#heavy ? random.int(12, 24) : random.pick([3, 6, 12, 25, 25, 60])
    let at = 0
    const pace = random.pick([1, 5, 50, Math.ceil(endMs / writes)])
    for (let i = 0; i < writes; i++) {
      at = Math.min(at + random.int(0, 2 * pace), endMs)
      if (random.chance(0.05)) at = this.#at()
      if (random.chance(0.25)) this.#drawRead(at)
      if (workload === 'put put delete') this.#drawPutPutDelete(at)
      else this.#add(at, { do: 'write', node: this.#node(), ops: this.#drawOps(at) })
    }
    if (random.chance(0.1)) {
      const [node, peer] = this.#pair()
      this.#add(this.#at(), { do: 'repair', node, peer })
    }
  }

  #drawRead(at: number): void {
    const key = this.#random.int(1, this.#keys)
    const name = Symbol('read')
    this.#reads.push({ at, key, name })
    this.#add(at, { do: 'read', node: this.#node(), key }, name)
  }

  #drawOps(at: number): Op[] {
    const random = this.#random
    const { workload } = this.#world
    if (workload === 'imports' && random.chance(this.#heavy ? 0.5 : 0.3)) {
      const from = random.int(1, this.#keys)
      const bytes = random.pick([4, 40, 400])
      return Array.from({ length: random.int(20, this.#heavy ? 300 : 120) }, (_, i) =>
        op('put', ((from + i) % this.#keys) + 1, bytes),
      )
    }
    const count = random.chance(0.15) ? random.int(2, 6) : 1
    return Array.from({ length: count }, () => this.#drawOp(at))
  }

  #drawOp(at: number): Op {
    const random = this.#random
    const { workload } = this.#world
    const drawn = op(
      random.chance(DELETES[workload] ?? 0.25) ? 'delete' : 'put',
      this.#world.kinds.includes(POISON) && random.chance(0.1)
        ? POISONED_KEY
        : random.int(1, this.#keys),
      random.pick(random.chance(0.7) ? (BYTES[workload] ?? SMALL_BYTES) : SMALL_BYTES),
    )
    if (random.chance(workload === 'large siblings' ? 0.4 : 0.03)) drawn.blind = true
    if (drawn.op === 'put' && workload === 'leases' && random.chance(0.7)) {
      drawn.ttl = random.pick([random.int(1, 2_000), random.int(1, 60_000)])
    }
    const read = this.#reads.at(-random.int(1, 8))
    if (random.chance(0.3) && read !== undefined && read.at <= at && drawn.blind !== true) {
      drawn.key = read.key
      this.#refs.push({ action: drawn, field: 'token', name: read.name })
    }
    return drawn
  }

  /** The divergence that other systems have shipped: a put, a put, and a delete at the same time as another put. */
  #drawPutPutDelete(at: number): void {
    const random = this.#random
    const key = random.int(1, this.#keys)
    const [a, b] = this.#pair()
    const write = (after: number, node: number, one: Op): void =>
      this.#add(Math.min(at + after, this.#world.endMs), { do: 'write', node, ops: [one] })
    const apart = random.pick([0, 3, 30, 300])
    write(0, a, op('put', key, 4))
    write(random.int(0, apart), random.chance(0.5) ? a : b, op('put', key, 4))
    const later = random.int(0, 2 * apart)
    write(later, a, op('delete', key, 0))
    write(later + random.int(0, 3), b, op('put', key, 4))
  }

  // Faults.

  #drawFault(kind: FaultKind): void {
    const random = this.#random
    const { endMs, nodes, joiners } = this.#world
    const times = random.pick([1, 1, 2, 4])
    const span = (): number => random.int(1, Math.max(endMs, 1_000))
    const some = (action: () => Action): void => {
      for (let i = 0; i < times; i++) this.#add(this.#at(), action())
    }
    switch (kind) {
      case 'partition':
        return some(() => {
          const side = random.some(
            Array.from({ length: nodes }, (_, index) => index),
            random.int(1, nodes - 1),
          )
          return { do: 'partition', side, ms: span() }
        })
      case 'one way':
        return some(() => {
          const [from, to] = this.#pair()
          return { do: 'deafen', from, to }
        })
      case 'flapping':
        return some(() => {
          const [a, b] = this.#pair()
          return { do: 'flap', a, b, everyMs: random.int(50, 3_000), times: random.int(2, 10) }
        })
      case 'corruption':
      case 'corrupted items':
        return some(() => {
          const only = kind === 'corruption' ? 'messages' : 'items'
          const chance = random.pick([0.02, 0.2, 1])
          return { do: 'corrupt', node: this.#node(), chance, only, ms: span() }
        })
      case 'version ahead':
        return this.#add(this.#at(0.2), { do: 'ahead', node: this.#node(), ms: span() })
      case 'crash':
        return some(() => ({ do: 'crash', node: this.#node(), downMs: this.#downMs() }))
      case 'crash loop':
        return this.#add(this.#at(), {
          do: 'crashLoop',
          node: this.#node(),
          upMs: random.pick([1, 100, 2_000]),
          downMs: random.pick([1, 200]),
          times: random.int(3, 12),
        })
      case 'mass restart':
        return this.#add(this.#at(), { do: 'restartAll', downMs: this.#downMs() })
      case 'never returns':
        return this.#add(this.#at(), { do: 'leave', node: this.#node() })
      case 'mass join':
      case 'joins empty':
        return this.#drawJoins(nodes - joiners, joiners)
      case 'pause':
        return some(() => ({ do: 'pause', node: this.#node(), ms: span() }))
      case 'jump of a day':
        return some(() => this.#jump(DAY_MS))
      case 'jump of ten years':
        return some(() => this.#jump(TEN_YEARS_MS))
      case 'frozen clock':
        return some(() => ({ do: 'clockRate', node: this.#node(), rate: 0, ms: span() }))
      case 'backward clock':
        return some(() => {
          const rate = random.pick([-1, -100, 0.5, 30])
          return { do: 'clockRate', node: this.#node(), rate, ms: span() }
        })
      case 'full disk':
        return some(() => ({ do: 'diskFull', node: this.#node(), ms: span() }))
      case 'disk gone':
        return this.#add(this.#at(), { do: 'wipeDisk', node: this.#node(), downMs: this.#downMs() })
      case 'disk rolled back':
        return this.#drawRestore(true)
      case 'disk cloned':
        return this.#drawRestore(false)
      case 'record lost':
      case 'record flipped':
        return some(() => ({
          do: 'damage',
          node: this.#node(),
          how: kind === 'record lost' ? 'lose' : 'flip',
          records: random.pick([1, 1, 3]),
          downMs: this.#downMs(),
        }))
      case 'process put back':
        return some(() => ({ do: 'putBack', node: this.#node(), downMs: this.#downMs() }))
      case 'items lost in memory':
        // Only one, and for a shorter time than its claims are held back.
        return this.#add(this.#at(), {
          do: 'loseItems',
          node: this.#node(),
          ms: random.int(1, REMOVAL_HOLD_MS / 2),
        })
      case 'flipped bit in memory':
        // Only one: the claims of two peers are believed.
        return this.#add(this.#at(), {
          do: 'flipContext',
          node: this.#node(),
          bit: random.int(21, 50),
          ms: random.int(1, 300_000),
        })
      case 'loss':
      case 'duplication':
      case 'late gossip':
      case 'slow links':
      case 'cut in message':
      case 'bandwidth':
      case 'poisoned item':
      case 'skew':
      case 'sleep':
      case 'clock set back':
      case 'hidden addresses':
      case 'failing disk':
      case 'slow disk':
        return undefined
    }
  }

  #drawJoins(first: number, count: number): void {
    const at = this.#at()
    for (let i = 0; i < count; i++) {
      const joined = this.#actions.some(
        ({ action }) => action.do === 'join' && action.node === first + i,
      )
      if (!joined) this.#add(at + this.#random.int(0, 50), { do: 'join', node: first + i })
    }
  }

  #drawRestore(sameNode: boolean): void {
    const name = Symbol('copy')
    const [from, other] = this.#pair()
    const at = this.#at()
    this.#add(at, { do: 'copyDisk', node: from }, name)
    const restore = {
      do: 'restoreDisk' as const,
      node: sameNode ? from : other,
      copy: 0,
      downMs: this.#downMs(),
    }
    this.#refs.push({ action: restore, field: 'copy', name })
    this.#add(at + Math.floor(this.#random.float() * (this.#world.endMs - at)), restore)
  }

  #jump(most: number): Action {
    const ms = this.#random.pick([-1, 1]) * this.#random.pick([most, Math.floor(most / 100)])
    return { do: 'clockJump', node: this.#node(), ms }
  }

  #downMs(): number {
    return this.#random.pick([1, 500, 3_000, Math.max(this.#world.endMs, 1)])
  }
}

function op(kind: Op['op'], key: number, bytes: number): Op {
  return { op: kind, key, bytes, ttl: 0 }
}
