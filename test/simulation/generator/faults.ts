/** Draws the steps of a world's faults. A kind without an entry here is a rate or a shape of the world. */
import type { Corruption } from '../../harness/faulty-peer.ts'
import { SKEW_MS } from '../../harness/redis-fleet.ts'
import type { Seeded } from '../../harness/seeded.ts'
import {
  DAY_MS,
  HOUR_MS,
  MINUTE_MS,
  REMOVAL_HOLD_MS,
  membersOf,
  put,
  puts,
  remove,
} from '../scenario.ts'
import type { Action, FaultKind, Op, World } from '../scenario.ts'
import type { Timeline } from './timeline.ts'

const CLOCK_ERRORS = [SKEW_MS / 3, 4 * SKEW_MS, 70_000, HOUR_MS, DAY_MS]
/** The keys of a backlog begin here, after those of the workload. */
const BACKLOG_KEY = 10_000

export function drawFaults(random: Seeded, world: World, timeline: Timeline): void {
  const draw = new Draw(random, world, timeline)
  for (const kind of world.kinds) FAULTS[kind]?.(draw)
  const members = membersOf(world)
  const joinAt = world.kinds.includes('small new member') ? world.endMs + 1_000 : draw.at()
  for (let node = members - world.joiners; node < members; node++) {
    timeline.add(joinAt + random.int(0, 50), { do: 'join', node })
  }
}

class Draw {
  readonly random: Seeded
  readonly world: World
  readonly timeline: Timeline
  readonly all: number[]
  /** Half of the faults strike this node, so that they meet. */
  readonly #victim: number
  readonly #requestTimes: number[]

  constructor(random: Seeded, world: World, timeline: Timeline) {
    this.random = random
    this.world = world
    this.timeline = timeline
    this.all = Array.from({ length: world.nodes + world.readers }, (_, index) => index)
    this.#victim = random.pick(this.all)
    this.#requestTimes = timeline.steps().map(({ at }) => at)
  }

  /** Half of the faults race with a request. */
  at(): number {
    const { random } = this
    if (random.chance(0.5)) return random.int(0, this.world.endMs)
    return Math.max(0, random.pick(this.#requestTimes) + random.int(-5, 30))
  }

  span(): number {
    return this.random.int(1, Math.max(this.world.endMs / this.random.pick([1, 4]), 1_000))
  }

  downMs(): number {
    return this.random.pick([1, 500, 3_000, this.span()])
  }

  node(): number {
    return this.random.chance(0.5) ? this.#victim : this.random.pick(this.all)
  }

  /** A member or a writing leaf; not `except`, if there is another. */
  peer(except?: number): number {
    const peer = this.node() % this.world.nodes
    return peer === except ? (peer + 1) % this.world.nodes : peer
  }

  member(): number {
    return this.random.int(0, membersOf(this.world) - 1)
  }

  reader(): number {
    return this.random.pick(this.all.slice(this.world.nodes))
  }

  side(): number[] {
    return this.random.some(this.all, this.random.int(1, Math.max(1, this.all.length - 1)))
  }

  once(action: Action): void {
    this.timeline.add(this.at(), action)
  }

  some(action: () => Action): void {
    for (let left = this.random.pick([1, 1, 2, 4]); left > 0; left--) this.once(action())
  }

  /** Adds a command on the key of the first application, if there is one. */
  command(at: number, node: number, line: string): void {
    const [key] = this.world.applications
    if (key !== undefined)
      this.timeline.add(at, { do: 'command', node, line: line.replace(' K', ` ${key}`) })
  }
}

const FAULTS: Partial<Record<FaultKind, (draw: Draw) => void>> = {
  partition: (d) => d.some(() => ({ do: 'partition', side: d.side(), ms: d.span() })),
  'long partition': longPartition,
  'one way': (d) => d.some(() => ({ do: 'deafen', from: d.node(), to: d.member() })),
  flapping: (d) =>
    d.some(() => ({
      do: 'flap',
      a: d.node(),
      b: d.member(),
      everyMs: d.random.int(50, 3_000),
      times: d.random.int(2, 10),
    })),
  'slow line': (d) =>
    d.once({ do: 'throttle', node: d.node(), bandwidth: d.random.pick([2_000, 8_000]) }),
  'online in turn': onlineInTurn,
  'leaf moves': (d) =>
    d.some(() => ({
      do: 'move',
      node: d.random.pick(d.all.slice(membersOf(d.world))),
      ...(d.random.chance(0.7) && { member: d.member() }),
    })),
  corruption: (d) => corrupt(d, 'messages'),
  'corrupted items': (d) => corrupt(d, 'items'),
  'version ahead': (d) => d.once({ do: 'ahead', node: d.node(), ms: d.span() }),

  crash: (d) => d.some(() => ({ do: 'crash', node: d.node(), downMs: d.downMs() })),
  restart: (d) => d.some(() => ({ do: 'restart', node: d.node(), downMs: d.downMs() })),
  'crash loop': (d) =>
    d.once({
      do: 'crashLoop',
      node: d.node(),
      upMs: d.random.pick([1, 100, 2_000]),
      downMs: d.random.pick([1, 200]),
      times: d.random.int(3, 12),
    }),
  'mass restart': (d) => d.once({ do: 'restartAll', downMs: d.downMs() }),
  'restart in catch-up': (d) =>
    d.timeline.add(0, {
      do: 'restartInPull',
      chunks: d.random.pick([1, 2, 4]),
      isClean: d.random.chance(0.7),
      downMs: d.downMs(),
    }),
  pause: (d) => d.some(() => ({ do: 'pause', node: d.node(), ms: d.span() })),
  sleep: (d) =>
    d.some(() => ({ do: 'sleep', node: d.node(), ms: d.span() + d.random.int(0, 100_000) })),
  absence,
  'never returns': neverReturns,
  'member forgotten': memberForgotten,
  'extension in partition': (d) => extension(d, d.at(), d.peer()),

  backlog: (d) =>
    d.world.nodes > 1 && d.random.chance(0.5)
      ? brokenPull(d)
      : backlog(d, d.random.pick([1_000, 20_000])),
  'slow catch-up': (d) => backlog(d, d.random.int(130_000, 400_000)),
  'full map': fullMap,
  'full with a fast clock': fullWithFastClock,
  'small new member': smallNewMember,

  'wrong clock': wrongClock,
  'jump of ten years': (d) =>
    d.some(() => ({
      do: 'clockJump',
      node: d.node(),
      ms: d.random.pick([-3_650, -36, 36, 3_650]) * DAY_MS,
    })),
  'frozen clock': (d) => d.some(() => ({ do: 'clockRate', node: d.node(), rate: 0, ms: d.span() })),
  'backward clock': (d) =>
    d.some(() => ({
      do: 'clockRate',
      node: d.node(),
      rate: d.random.pick([-1, -100, 0.5, 30]),
      ms: d.span(),
    })),

  'full disk': (d) => d.some(() => ({ do: 'diskFull', node: d.node(), ms: d.span() })),
  'disk gone': (d) => d.once({ do: 'wipeDisk', node: d.node(), downMs: d.downMs() }),
  'disk rolled back': (d) => restore(d, [d.node()]),
  'disk cloned': (d) => restore(d, [d.peer()], d.member()),
  'fleet restored': (d) => restore(d, d.all.slice(0, membersOf(d.world))),
  'record lost': (d) => damage(d, 'lose'),
  'record flipped': (d) => damage(d, 'flip'),
  'lost logs': (d) => d.some(() => ({ do: 'loseLogs', node: d.member() })),
  'process put back': (d) => d.some(() => ({ do: 'putBack', node: d.peer(), downMs: d.downMs() })),
  // Only one of each: two peers are believed, and so is one that insists for long (R13, R15).
  'items lost in memory': (d) =>
    d.once({ do: 'loseItems', node: d.peer(), ms: d.random.int(1, REMOVAL_HOLD_MS / 2) }),
  'flipped bit in memory': (d) =>
    d.once({
      do: 'flipContext',
      node: d.peer(),
      bit: d.random.int(21, 50),
      ms: d.random.int(1, 300_000),
    }),
  'reader loses items': (d) => d.some(() => ({ do: 'dropItems', node: d.reader() })),
  resync: (d) => d.some(() => ({ do: 'resync', node: d.reader() })),
}

function corrupt(d: Draw, only: Corruption): void {
  d.some(() => ({
    do: 'corrupt',
    node: d.node(),
    chance: d.random.pick([0.02, 0.2, 1]),
    only,
    ms: d.span(),
  }))
}

function damage(d: Draw, how: 'lose' | 'flip'): void {
  d.some(() => ({
    do: 'damage',
    node: d.node(),
    how,
    records: d.random.pick([1, 1, 3]),
    downMs: d.downMs(),
  }))
}

/** The nodes get an earlier copy of their own disks, or of the disk of `source`. */
function restore(d: Draw, nodes: readonly number[], source?: number): void {
  const copyAt = d.at()
  const restoreAt = copyAt + d.span()
  for (const node of nodes) {
    const copy = d.timeline.add(copyAt, { do: 'copyDisk', node: source ?? node })
    d.timeline.add(restoreAt, { do: 'restoreDisk', node, copy, downMs: d.downMs() })
  }
}

function wrongClock(d: Draw): void {
  const [at, node] = [d.at(), d.node()]
  const ms = d.random.pick(CLOCK_ERRORS) * d.random.pick([1, -1])
  d.timeline.add(at, { do: 'clockJump', node, ms })
  d.timeline.add(at + d.span(), { do: 'clockJump', node, ms: -ms })
}

/** A partition that outlasts the timers of the protocol, with writes on every side. */
function longPartition(d: Draw): void {
  const [at, ms] = [d.at(), d.random.pick([3, 8, 12]) * MINUTE_MS]
  d.timeline.add(at, { do: 'partition', side: d.side(), ms })
  for (let node = 0; node < d.world.nodes; node++) {
    d.timeline.add(at + d.span(), { do: 'write', node, ops: [put(BACKLOG_KEY - 1 - node, 4)] })
  }
  d.timeline.extendTo(at + ms)
}

/** A node is away for days, or for a year. */
function absence(d: Draw): void {
  const [at, node, before] = [d.at(), d.node(), d.span()]
  d.timeline.add(
    at,
    d.random.chance(0.5)
      ? { do: 'partition', side: [node], ms: Infinity }
      : { do: 'crash', node, downMs: Infinity },
  )
  const days = d.random.pick([2, 9, 21, 365])
  d.timeline.add(at + before, { do: 'suspendAll', ms: days * DAY_MS })
  const returnAt = at + before + d.random.int(1, 40_000)
  d.timeline.add(returnAt, { do: 'heal' })
  d.timeline.add(returnAt, { do: 'start', node })
}

function neverReturns(d: Draw): void {
  const [at, peer, members] = [d.at(), d.peer(), membersOf(d.world)]
  // In every topology the members stay connected without the last one.
  const node = d.world.topology === 'full' || peer >= members ? peer : members - 1
  d.timeline.add(at, { do: 'leave', node })
  if (d.random.chance(0.3)) d.timeline.add(at + d.span(), { do: 'remove', node })
}

function memberForgotten(d: Draw): void {
  const [at, node, ms] = [d.at(), d.member(), d.random.pick([4_000, 40_000])]
  const by = d.random.chance(0.7) ? d.all.slice(0, d.world.nodes) : [d.member()]
  d.command(at, 0, 'PEXPIRE K 4000')
  d.timeline.add(at + 50, { do: 'partition', side: [node], ms })
  d.command(at + 50, node, 'PEXPIRE K 300000')
  d.timeline.add(at + 3_050, { do: 'forget', node, by })
  d.timeline.extendTo(at + ms)
}

/** A key expires on one side of a partition, and is extended on the other. */
function extension(d: Draw, at: number, node: number): void {
  const ms = d.random.pick([500, 2_500, 2_500, 40_000]) + d.span()
  d.command(at, node, 'PEXPIRE K 2000')
  d.timeline.add(at + 50, { do: 'partition', side: [node], ms })
  d.command(at + 50, d.peer(), d.random.pick(['PERSIST K', 'PEXPIRE K 90000']))
  d.timeline.extendTo(at + ms)
}

/** Node 0 meets the others one by one, while a key expires and one of them extends it. */
function onlineInTurn(d: Draw): void {
  const { random, timeline } = d
  let at = d.at()
  d.command(at, d.peer(), `PEXPIRE K ${random.pick([2_000, 8_000])}`)
  at += random.pick([1, 100])
  for (let turn = random.int(2, 8); turn > 0; turn--) {
    timeline.add(at, { do: 'only', online: [0, 1 + (turn % (d.world.nodes - 1))] })
    if (random.chance(0.3)) d.command(at, d.peer(), random.pick(['PERSIST K', 'PEXPIRE K 300000']))
    at += random.pick([300, 3_000, 3_000, 12_000])
  }
  timeline.add(at, { do: 'heal' })
}

/** A node misses many deletes and puts, and then needs `catchUpMs` to pull them, while writes go on. */
function backlog(d: Draw, catchUpMs: number): void {
  const { random, timeline } = d
  const [at, node, count, bytes] = [d.at(), d.node(), 30, 8_000]
  const writer = d.peer(node)
  const write = (after: number, ops: Op[]): number =>
    timeline.add(at + after, { do: 'write', node: writer, ops })
  const old = puts(BACKLOG_KEY, count, 4)
  write(0, old)
  const away: Action[] = [
    { do: 'restart', node, downMs: 6_000 },
    { do: 'partition', side: [node], ms: 6_000 },
    ...(d.world.kinds.includes('disk gone')
      ? [{ do: 'wipeDisk' as const, node, downMs: 6_000 }]
      : []),
  ]
  timeline.add(at + 2_000, random.pick(away))
  write(
    3_000,
    old.map(({ key }) => remove(key)),
  )
  for (let i = 0; i < count; i += 5) write(4_000 + 10 * i, puts(BACKLOG_KEY + count + i, 5, bytes))
  if (random.chance(0.5)) timeline.add(at + 4_500, { do: 'restart', node: writer, downMs: 1 })
  timeline.add(at + 5_000, {
    do: 'throttle',
    node,
    bandwidth: Math.ceil((count * bytes * 1_000) / catchUpMs),
  })
  for (let i = 0; i < 4; i++) write(8_000 + random.int(0, catchUpMs), [put(BACKLOG_KEY, 4)])
  // Between its pull and its range reconciliation the node has the writer's context, but other items.
  for (let i = 0; random.chance(0.8) && i < 8; i++) {
    const visitAt = at + 8_000 + random.int(0, catchUpMs)
    timeline.add(visitAt, { do: 'session', session: 10 + i, node: writer })
    timeline.add(visitAt + 1, { do: 'session', session: 10 + i, node })
  }
  // Keys that changed during the absence are written and deleted while their old values are stale.
  const overwritten = BACKLOG_KEY + 2 * count
  for (const after of [0, 3_500]) write(after, [put(overwritten, 4)])
  write(4_200, [put(overwritten + 1, 4)])
  for (let i = 0; random.chance(0.85) && i < 12; i++) {
    const key = random.pick([BACKLOG_KEY + 1, overwritten, overwritten + 1])
    const putAt = 8_000 + random.int(0, catchUpMs)
    const deleter = node < d.world.nodes ? random.pick([node, writer]) : writer
    write(putAt, [put(key, 4)])
    if (random.chance(0.6))
      timeline.add(at + putAt + random.int(1, 15_000), {
        do: 'write',
        node: deleter,
        ops: [remove(key)],
      })
  }
  timeline.extendTo(at + 30_000 + catchUpMs)
}

/**
 * A node pulls dots whose replacements lie behind a backlog. The pull breaks off, and its responder
 * stays away for longer than every timer, or for good. The others still have the old values. Two
 * keys are overwritten before the backlog, and a session may read and delete their new values.
 */
function brokenPull(d: Draw): void {
  const { random, timeline, world } = d
  const [at, node] = [d.at(), d.node()]
  const writer = d.peer(node)
  const write = (after: number, ops: Op[]): number =>
    timeline.add(at + after, { do: 'write', node: writer, ops })
  timeline.add(at, { do: 'partition', side: [node], ms: Infinity })
  write(100, puts(BACKLOG_KEY, 7, 4))
  timeline.add(at + 100, { do: 'write', node: d.peer(node), ops: [put(BACKLOG_KEY + 7, 4)] })
  write(2_900, puts(BACKLOG_KEY + 6, 2, 5))
  timeline.add(at + 2_000, { do: 'only', online: [writer] })
  if (random.chance(0.3)) timeline.add(at + 2_100, { do: 'restart', node: writer, downMs: 1 })
  for (let i = 0; i < 30; i += 5) write(3_000 + 10 * i, puts(BACKLOG_KEY + 30 + i, 5, 8_000))
  write(4_000, [...puts(BACKLOG_KEY, 4, 5), remove(BACKLOG_KEY + 4)])
  timeline.add(at + 5_000, { do: 'throttle', node, bandwidth: 6_000 })
  timeline.add(at + 5_000, { do: 'only', online: [writer, node] })
  const breakAt = at + random.int(15_000, 45_000)
  const aloneMs = random.pick([0, 2_000])
  const ops = [remove(BACKLOG_KEY + 6), remove(BACKLOG_KEY + 7)]
  if (aloneMs > 0) {
    timeline.add(breakAt, { do: 'only', online: [node] })
    timeline.add(breakAt + 50, { do: 'session', session: 0, node })
    timeline.add(breakAt + 1_000, { do: 'write', node, ops })
    for (const after of [1_500, 2_100, 12_000, 60_000])
      timeline.add(breakAt + after, { do: 'session', session: 0, node: d.node() })
  }
  // A third node may get the new values from the first, and delete them before it meets the others.
  const third = d.peer(node)
  const relayMs = aloneMs === 0 && third !== writer && random.chance(0.7) ? 40_000 : 0
  if (relayMs > 0) {
    timeline.add(breakAt, { do: 'only', online: [node, third] })
    timeline.add(breakAt + relayMs - 1_000, { do: 'write', node: third, ops })
  }
  const online = d.all.filter((one) => one !== writer)
  timeline.add(breakAt + aloneMs + relayMs, { do: 'only', online })
  const mayLeave = world.topology === 'full' && !world.kinds.includes('hidden addresses')
  if (mayLeave && random.chance(0.4)) timeline.add(breakAt, { do: 'leave', node: writer })
  if (random.chance(0.3)) timeline.add(breakAt + 100, { do: 'crash', node, downMs: d.downMs() })
  timeline.extendTo(breakAt + random.pick([3, 6]) * MINUTE_MS)
}

function fullMap(d: Draw): void {
  const [at, node] = [d.at(), d.node()]
  const { workload } = d.world
  const bytes = d.random.pick(workload === undefined ? [600, 1_500, 4_000] : [4_000, 30_000])
  if (workload === undefined) extension(d, at, node % d.world.nodes)
  else overfill(d, at, node)
  d.timeline.add(at, { do: 'limitMemory', node, bytes })
  if (d.random.chance(0.5))
    d.timeline.add(at + d.span(), { do: 'limitMemory', node, bytes: Infinity })
}

/**
 * Large values overwrite small ones, perhaps of another writer, which the full node may have missed. Then keys that fit are overwritten
 * and deleted in turn with one that does not, which leaves gaps.
 */
function overfill(d: Draw, at: number, node: number): void {
  const { random, timeline } = d
  const write = (time: number, ops: Op[]): number =>
    timeline.add(time, { do: 'write', node: d.peer(node), ops })
  const [key, fullAt] = [2 * BACKLOG_KEY, at + d.span()]
  if (random.chance(0.5)) {
    if (random.chance(0.5))
      timeline.add(at, { do: 'partition', side: [node], ms: fullAt - at + 50 })
    write(at + 1, puts(key, 12, 4))
  }
  write(fullAt, puts(key, 12, 8_000))
  for (let i = random.pick([0, 6, 20]); i > 0; i--) {
    const small = i % 3 === 0 ? remove(key + 12) : put(key + 12, 4)
    write(fullAt + 100 * i, [put(key + 11, 8_000)])
    write(fullAt + 100 * i + 50, [small])
  }
}

/** A node boots offline with a fast clock, and evicts what has expired by that clock. */
function fullWithFastClock(d: Draw): void {
  const [at, node, ms] = [d.at(), d.peer(), 8_000 + d.span()]
  d.timeline.add(at, { do: 'partition', side: [node], ms })
  d.timeline.add(at, { do: 'restart', node, downMs: 100 })
  d.timeline.add(at, { do: 'clockJump', node, ms: DAY_MS })
  d.timeline.add(at, { do: 'limitMemory', node, bytes: 600 })
  d.timeline.add(at + 200, { do: 'command', node, line: 'SET filler *' })
  d.timeline.add(at + ms, { do: 'limitMemory', node, bytes: Infinity })
  d.timeline.add(at + ms + d.random.pick([-100, 5_000]), { do: 'clockJump', node, ms: -DAY_MS })
}

/** The last member joins with less memory than the fleet's counter tombstones take. */
function smallNewMember(d: Draw): void {
  d.timeline.add(0, { do: 'limitMemory', node: membersOf(d.world) - 1, bytes: 20_000 })
  d.once({ do: 'churn', node: 0, counters: 60 })
}
