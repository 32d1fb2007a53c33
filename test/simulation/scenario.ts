/**
 * A scenario as data: the world, and a list of steps in it. All of it is drawn from the seed before the run begins. Every
 * step can be removed without changing the others: if a step needs more than its own fields, that comes from a random
 * stream with its number.
 */
import type { RepairSizes } from '../../src/core/anti-entropy/sizes.ts'
import type { CoreSettings } from '../../src/core/settings.ts'
import type { Faults } from '../support/fleet.ts'
import type { Corruption } from '../support/faulty-peer.ts'

export const TOPOLOGIES = ['full', 'ring', 'star', 'sparse'] as const
export const WORKLOADS = [
  'uniform',
  'hot key',
  'deletes',
  'leases',
  'large values',
  'large siblings',
  'imports',
  'put put delete',
] as const

export interface World {
  nodes: number
  /** This many nodes, the last ones, are missing at the beginning. */
  joiners: number
  topology: (typeof TOPOLOGIES)[number] | 'chain'
  /** Whether the nodes keep member lists. */
  memberLists?: boolean
  workload: (typeof WORKLOADS)[number]
  settings: CoreSettings
  /** The size of messages of a repair: that of a daemon, or small. */
  sizes: RepairSizes
  faults: Faults
  /** How much the wall clocks may differ at the start, milliseconds, in each direction. */
  skewMs: number
  /** Actors that wrote before the run began, and whose items are all gone. */
  closedActors: number
  /** Nobody is told the addresses of this many nodes, the last ones: they dial, and are not dialled. None if absent. */
  hidden?: number
  /** When all faults end. */
  endMs: number
  /** Kinds of faults that were drawn. */
  kinds: FaultKind[]
}

export type FaultKind =
  | 'loss'
  | 'duplication'
  | 'late gossip'
  | 'slow links'
  | 'cut in message'
  | 'bandwidth'
  | 'partition'
  | 'one way'
  | 'flapping'
  | 'corruption'
  | 'corrupted items'
  | 'poisoned item'
  | 'version ahead'
  | 'crash'
  | 'crash loop'
  | 'pause'
  | 'skew'
  | 'jump of a day'
  | 'jump of ten years'
  | 'frozen clock'
  | 'backward clock'
  | 'mass join'
  | 'mass restart'
  | 'never returns'
  | 'joins empty'
  | 'failing disk'
  | 'slow disk'
  | 'full disk'
  | 'disk gone'
  | 'disk rolled back'
  | 'disk cloned'
  | 'record lost'
  | 'record flipped'
  | 'process put back'
  | 'flipped bit in memory'
  | 'items lost in memory'
  | 'sleep'
  | 'clock set back'
  | 'hidden addresses'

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

export type Action =
  | { do: 'write'; node: number; ops: Op[] }
  /** A client reads, and the token is kept with the step's number. */
  | { do: 'read'; node: number; key: number }
  | { do: 'repair'; node: number; peer: number }
  | { do: 'partition'; side: number[]; ms: number }
  | { do: 'deafen'; from: number; to: number }
  | { do: 'drop'; a: number; b: number }
  | { do: 'flap'; a: number; b: number; everyMs: number; times: number }
  | { do: 'corrupt'; node: number; chance: number; only: Corruption; ms: number }
  | { do: 'ahead'; node: number; ms: number }
  | { do: 'crash'; node: number; downMs: number }
  | { do: 'crashLoop'; node: number; upMs: number; downMs: number; times: number }
  | { do: 'restartAll'; downMs: number }
  | { do: 'leave'; node: number }
  | { do: 'join'; node: number }
  | { do: 'pause'; node: number; ms: number }
  /** The whole machine, so its monotonic clock stops. */
  | { do: 'sleep'; node: number; ms: number }
  | { do: 'clockJump'; node: number; ms: number }
  | { do: 'clockRate'; node: number; rate: number; ms: number }
  | { do: 'diskFull'; node: number; ms: number }
  /** Keeps a copy of the disk with the step's number. */
  | { do: 'copyDisk'; node: number }
  /** Crashes the node, puts the copy of another step on its disk, and starts it again. */
  | { do: 'restoreDisk'; node: number; copy: number; downMs: number }
  | { do: 'wipeDisk'; node: number; downMs: number }
  /** Sets the process back to the beginning of its latest run, with its disk and randomness. */
  | { do: 'putBack'; node: number; downMs: number }
  /** The context in the node's memory claims dots that nobody made. After `ms` the process is restarted. */
  /** Its memory loses every item, but not its context. After `ms` it restarts from its disk. */
  | { do: 'loseItems'; node: number; ms: number }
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
  return JSON.stringify(value)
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

/**
 * Allowed time from the end of all faults, and of the waits for peers that misbehaved, until all agree. The time that the
 * budget of repair bytes needs for all data comes in addition. Most fleets need two; the rest wait for a backoff of up to
 * 45 s.
 */
export const AGREE_INTERVALS = 16
