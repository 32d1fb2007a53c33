/**
 * A scenario as data: the world, and a list of steps in it. All of it is drawn from the seed before the run begins. Every
 * step can be removed without changing the others: if a step needs more than its own fields, that comes from a random
 * stream with its number.
 */
import { SIZES } from '../../src/core/contract/repair-sizes.ts'
import type { RepairSizes } from '../../src/core/contract/repair-sizes.ts'
import type { CoreSettings } from '../../src/core/contract/settings.ts'
import type { Corruption } from '../harness/faulty-peer.ts'
import { CALM, SETTINGS } from '../harness/fleet-options.ts'
import type { Faults } from '../harness/fleet.ts'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS
/** Short, so that held removals are applied within a run, but longer than any memory stays bad. */
export const REMOVAL_HOLD_MS = 60_000
/** An `order.wait` that outlasts the partitions of a short run. */
export const PATIENT_MS = 2 * MINUTE_MS
/** The longest TTL of a register. */
export const LEASE_MS_MAX = 60_000
export const HEAVY_NODES_MIN = 30
/** The counter that the departed pods of a world have incremented. */
export const PODS_KEY = 'pods'

export const TOPOLOGIES = ['full', 'ring', 'star', 'chain', 'sparse'] as const
export const PROBES = [
  'converged',
  'fleet converged',
  'readers converged',
  'wait',
  'after',
  'publish',
  'repair',
] as const
export type Probe = (typeof PROBES)[number]
export const WORKLOADS = [
  'uniform',
  'hot key',
  'deletes',
  'leases',
  'large values',
  'large siblings',
  'imports',
  'put put delete',
  'batches',
] as const
export type Workload = (typeof WORKLOADS)[number]

export interface World {
  /** Members and writing leaves. */
  nodes: number
  /** If present, the map is a named one, and this many of `nodes`, the last ones, are writing leaves. */
  writers?: number
  /** Read-only leaves, numbered after all other nodes. */
  readers: number
  /** This many members, the last ones, are missing at the beginning. */
  joiners: number
  /** The links between the members. */
  topology: (typeof TOPOLOGIES)[number]
  /** The steps begin when the fleet has formed, and not at its first start. */
  isFormed: boolean
  /** The nodes keep no member lists. Only for regressions that depend on exact timing. */
  isLegacy?: boolean
  /** What the clients of registers do, if there are any. */
  workload?: Workload
  /** The Redis applications, by their names in `generator/commands.ts`. */
  applications: string[]
  /** The size of each log beside the map, so that a small world makes them forget. */
  logBytes?: number
  /** A `members.forgetAfter` that ordinary faults outlast. The default if absent. */
  forgetAfterMs?: number
  /** See `FleetOptions`. If absent, all values stay in memory. */
  spillChance?: number
  settings: CoreSettings
  /** The size of messages of a repair: that of a daemon, or small. */
  sizes: RepairSizes
  faults: Faults
  /** How much the wall clocks may differ at the start, milliseconds, in each direction. */
  skewMs: number
  /** Actors that wrote before the run began, and whose items are all gone. */
  closedActors: number
  /** Daemons that incremented one counter before the run began, and are gone. None if absent. */
  departedPods?: number
  /** Whether pulls are served in parts, and not in pages. No seed draws it. */
  pullsInParts?: boolean
  /** Nobody is told the addresses of this many nodes, the last ones: they dial, and are not dialled. None if absent. */
  hidden?: number
  /** When all faults end. */
  endMs: number
  /** Kinds of faults that were drawn. */
  kinds: FaultKind[]
}

export const CALM_WORLD: World = {
  nodes: 2,
  readers: 0,
  joiners: 0,
  topology: 'full',
  isFormed: true,
  applications: [],
  settings: SETTINGS,
  sizes: SIZES,
  faults: CALM,
  skewMs: 0,
  closedActors: 0,
  endMs: 0,
  kinds: [],
}

export function membersOf({ nodes, writers = 0 }: Pick<World, 'nodes' | 'writers'>): number {
  return nodes - writers
}

/** The time between two comparisons, which is longer in a map with writing leaves (N5). */
export function intervalOf({ settings, writers = 0 }: World): number {
  const { interval } = settings.repair
  return writers > 0 ? Math.min(12 * interval, MINUTE_MS) : interval
}

/** Every kind of fault, with how often it is drawn. */
export const FAULT_WEIGHTS = {
  loss: 10,
  duplication: 3,
  'late gossip': 3,
  'slow links': 5,
  'cut in message': 3,
  bandwidth: 2,
  'slow line': 2,
  partition: 9,
  'long partition': 4,
  'one way': 3,
  flapping: 2,
  'hidden addresses': 2,
  'online in turn': 3,
  'leaf moves': 14,
  corruption: 2,
  'corrupted items': 2,
  'poisoned item': 2,
  'version ahead': 1,
  crash: 8,
  restart: 3,
  'crash loop': 2,
  'mass restart': 2,
  'restart in catch-up': 3,
  pause: 3,
  sleep: 2,
  absence: 3,
  'mass join': 1,
  'joins empty': 2,
  'never returns': 3,
  'member forgotten': 3,
  'extension in partition': 10,
  backlog: 4,
  'slow catch-up': 4,
  'short logs': 4,
  'full map': 6,
  'full with a fast clock': 3,
  'small new member': 2,
  skew: 2,
  'wrong clock': 5,
  'jump of ten years': 1,
  'frozen clock': 1,
  'backward clock': 1,
  'failing disk': 2,
  'slow disk': 2,
  'full disk': 2,
  'disk gone': 3,
  'disk rolled back': 2,
  'disk cloned': 1,
  'fleet restored': 2,
  'record lost': 2,
  'record flipped': 2,
  'lost logs': 2,
  'process put back': 2,
  'flipped bit in memory': 2,
  'items lost in memory': 4,
  'reader loses items': 3,
  resync: 2,
}

export type FaultKind = keyof typeof FAULT_WEIGHTS
export const FAULT_KINDS = Object.keys(FAULT_WEIGHTS) as FaultKind[]

/** No node can read another one's item of this key, however it arrives, for a while after all other faults have ended. */
export const POISON = 'poisoned item' satisfies FaultKind
/** Its number. */
export const POISONED_KEY = 0

/** One replica loses every item in memory, and still reports its context. */
export const FORGETS = 'items lost in memory' satisfies FaultKind

export interface Op {
  op: 'put' | 'delete'
  key: number
  /** Of the value. */
  bytes: number
  /** Milliseconds; 0 for none. */
  ttl: number
  /** Number of the read step whose token the client uses; absent if it uses none. */
  token?: number
  /** The client has seen nothing of the key, so it replaces nothing. */
  blind?: true
}

export function put(key: number, bytes: number, token?: number): Op {
  return { op: 'put', key, bytes, ttl: 0, ...(token === undefined ? {} : { token }) }
}

/** Puts of the keys from `first` on. */
export function puts(first: number, count: number, bytes: number): Op[] {
  return Array.from({ length: count }, (_, i) => put(first + i, bytes))
}

export function remove(key: number): Op {
  return { ...put(key, 0), op: 'delete' }
}

export function removes(first: number, count: number): Op[] {
  return Array.from({ length: count }, (_, i) => remove(first + i))
}

export type Action = Request | Fault | Damage

type Request =
  | { do: 'write'; node: number; ops: Op[] }
  /** A client reads, and the token is kept with the step's number. */
  | { do: 'read'; node: number; key: number }
  | { do: 'command'; node: number; line: string }
  /** Increments and deletes this many counters, which leaves their tombstones. */
  | { do: 'churn'; node: number; counters: number }
  /** Asks for a verdict on the latest write of `node`; some probes do that on `other`. */
  | { do: 'probe'; probe: Probe; node: number; other: number }
  /** A read with `--max-staleness`, which begins `staleMs` later. */
  | { do: 'boundedRead'; node: number; staleMs: number }
  /** A request of one of a few sessions. */
  | { do: 'session'; session: number; node: number; isAtLimit?: true }
  | { do: 'expect'; key: string; value: string }
  | { do: 'expectFreed'; node: number }
  /** Time passes, and meanwhile all links together carry at most so many bytes. */
  | { do: 'expectTraffic'; ms: number; bytesMax: number }

/** A fault with an infinite duration lasts until another step, or the recovery, ends it. */
export type Fault =
  | { do: 'rates'; faults: Partial<Faults> }
  | { do: 'throttle'; node: number; bandwidth: number }
  /** These nodes are linked, and each of the others is alone. */
  | { do: 'only'; online: number[] }
  | { do: 'heal' }
  /** A leaf dials another member, or none. */
  | { do: 'move'; node: number; member?: number }
  | { do: 'partition'; side: number[]; ms: number }
  | { do: 'deafen'; from: number; to: number }
  | { do: 'drop'; a: number; b: number }
  | { do: 'flap'; a: number; b: number; everyMs: number; times: number }
  | { do: 'corrupt'; node: number; chance: number; only: Corruption; ms: number }
  | { do: 'ahead'; node: number; ms: number }
  | { do: 'crash'; node: number; downMs: number }
  | { do: 'crashLoop'; node: number; upMs: number; downMs: number; times: number }
  | { do: 'restartAll'; downMs: number }
  /** A clean stop, and a start. */
  | { do: 'restart'; node: number; downMs: number }
  /** Each node restarts once, when it has committed this many chunks of unfinished pulls. */
  | { do: 'restartInPull'; chunks: number; isClean: boolean; downMs: number }
  | { do: 'start'; node: number }
  | { do: 'leave'; node: number }
  /** An operator removes a node that has left. */
  | { do: 'remove'; node: number }
  /** Some members stop expecting a node, which may return. */
  | { do: 'forget'; node: number; by: number[] }
  | { do: 'join'; node: number }
  | { do: 'pause'; node: number; ms: number }
  /** The whole machine, so its monotonic clock stops. */
  | { do: 'sleep'; node: number; ms: number }
  | { do: 'clockJump'; node: number; ms: number }
  | { do: 'clockRate'; node: number; rate: number; ms: number }
  /** No process runs, so days cost nothing. */
  | { do: 'suspendAll'; ms: number }
  | { do: 'diskFull'; node: number; ms: number }
  | { do: 'limitMemory'; node: number; bytes: number }
  /** A limit for all nodes that is no excuse for rejecting a command. */
  | { do: 'shrinkMaps'; bytes: number }

/** A fault after which a replica has lost data. */
export type Damage =
  /** A restart without the log of superseded dots, as after an upgrade from 0.3.0. */
  | { do: 'loseLogs'; node: number }
  /** A reader loses a few items, and keeps their dots. */
  | { do: 'dropItems'; node: number }
  | { do: 'resync'; node: number }
  /** Keeps a copy of the disk with the step's number. */
  | { do: 'copyDisk'; node: number }
  /** Crashes the node, puts the copy of another step on its disk, and starts it again. */
  | { do: 'restoreDisk'; node: number; copy: number; downMs: number }
  | { do: 'wipeDisk'; node: number; downMs: number }
  /** Sets the process back to the beginning of its latest run, with its disk and randomness. */
  | { do: 'putBack'; node: number; downMs: number }
  /** Its memory loses every item, but not its context. After `ms` it restarts from its disk. */
  | { do: 'loseItems'; node: number; ms: number }
  /** The context in its memory claims dots that nobody made. After `ms` it restarts. */
  | { do: 'flipContext'; node: number; bit: number; ms: number }
  | { do: 'damage'; node: number; how: 'lose' | 'flip'; records: number; downMs: number }

/** `id` stays when other steps are removed. `at` is milliseconds after the start. */
export type Step = { id: number; at: number } & Action

export interface Scenario {
  seed: number
  world: World
  steps: Step[]
}

/** One line for people. */
export function describeStep(step: Step): string {
  const { id, at, do: what, ...fields } = step
  const said = Object.entries(fields).map(([name, value]) => `${name} ${textOf(value)}`)
  return `${String(id).padStart(3)}  ${(at / 1000).toFixed(3).padStart(8)} s  ${what} ${said.join(', ')}`
}

function textOf(value: unknown): string {
  if (Array.isArray(value) && typeof value[0] === 'object') {
    return `[${(value as Op[]).map(describeOp).join(', ')}]`
  }
  return typeof value === 'number' ? String(value) : JSON.stringify(value)
}

function describeOp({ op, key, bytes, ttl, token, blind }: Op): string {
  const parts = [`${op} key${key}`]
  if (op === 'put') parts.push(`${bytes} B`)
  if (ttl > 0) parts.push(`for ${ttl} ms`)
  if (token !== undefined) parts.push(`with the token of ${token}`)
  if (blind === true) parts.push('of a client that has seen nothing')
  return parts.join(' ')
}

/** The world in lines for people: only what differs from world to world. */
export function describeWorld(world: World): string {
  const { settings, faults, ...rest } = world
  return [rest, settings, faults]
    .map((part) =>
      JSON.stringify(part, (_, value: unknown) => (value === Infinity ? 'none' : value)),
    )
    .join('\n')
}
