/** A simulated fleet whose clients speak Redis: commands go through the daemon's own command table. */
import type { RepairSizes } from '../../src/core/contract/repair-sizes.ts'
import { hasExpiringValue, hasFixedTtl } from '../../src/core/data-types/index.ts'
import { RefusedWrite } from '../../src/core/data-types/write/refusals.ts'
import type { WriteTransaction } from '../../src/core/data-types/write/transaction.ts'
import { toBinaryString } from '../../src/core/dots/bytes.ts'
import type { Replica } from '../../src/core/map/replica.ts'
import type { CoreSettings, EngineOptions } from '../../src/core/contract/settings.ts'
import { Arguments } from '../../src/redis/commands/arguments.ts'
import type { Write } from '../../src/redis/commands/command.ts'
import { COMMANDS } from '../../src/redis/commands/table.ts'
import { toRecoverableFailure } from '../../src/redis/connection/failures.ts'
import { committedView, transactionView } from '../../src/redis/db/read-view.ts'
import type { IndexedView } from '../../src/redis/db/read-view.ts'
import { Scalar, Status } from '../../src/redis/resp/reply.ts'
import type { Reply, AggregateReply } from '../../src/redis/resp/reply.ts'
import { check } from './checks/check-failure.ts'
import { OrderOracle } from './checks/order.ts'
import { checkRanks } from './checks/ranks.ts'
import type { FleetOptions } from './fleet-options.ts'
import { SimCluster, SETTINGS } from './fleet.ts'
import type { SimNode } from './fleet.ts'
import { FIXED_PREFIX, NO_KEY, REFUSED } from './redis-model.ts'
import type { Answer, Type, View, Words } from './redis-model.ts'

export interface FleetShape {
  seed: number
  nodes: number
  /** Node 0 is the hub, and the others have no links with each other. */
  isStar?: boolean
  /** The map is a named one, and its last so many nodes are writing leaves. */
  writers?: number
  /** So many readers come in addition, after all other nodes. */
  readers?: number
  /** Those of a daemon when absent. */
  sizes?: RepairSizes
  /** Further settings of `expiry`, and further options for each start of a node. */
  expiry?: Partial<CoreSettings['expiry']>
  options?: (node: SimNode) => Partial<EngineOptions>
}

/** One command, with its key as the same transaction read it before and after. */
export interface Exchange {
  words: Words
  wall: number
  before: View
  answer: Answer
  after: View
}

export const SKEW_MS = 3_000
export const PURGE_INTERVAL_MS = 10_000
const MODELLED_REFUSALS = new Set(['FIXED_TTL'])
/** A lone member purges ten minutes after its clock has jumped, and its readers may have done so before. */
const AGREE_MS = 11 * 60_000

export function settingsOf({ expiry: more }: FleetShape): CoreSettings {
  const times = { skew: SKEW_MS, grace: 2_000, purgeInterval: PURGE_INTERVAL_MS }
  const expiry = { ...times, fixedPrefixes: [FIXED_PREFIX], ...more }
  return { ...SETTINGS, repair: { ...SETTINGS.repair, interval: 30_000 }, expiry }
}

export class RedisFleet extends SimCluster {
  readonly order: OrderOracle
  /** What each node has shown since its latest event. Several checks read each key, and reading is a large part of a run. */
  readonly #views = new Map<SimNode, { replica: Replica; wall: number; byKey: Map<string, View> }>()

  constructor(shape: FleetShape, trace = false, options: Partial<FleetOptions> = {}) {
    super({
      seed: shape.seed,
      nodes: shape.nodes,
      readers: shape.readers ?? 0,
      ...(shape.writers !== undefined && { writers: shape.writers }),
      ...(shape.sizes && { sizes: shape.sizes }),
      settings: settingsOf(shape),
      trace,
      topology: (a, b) => shape.isStar !== true || a.index === 0 || b.index === 0,
      engine: (node) => shape.options?.(node) ?? {},
      ...options,
    })
    this.observers.push({ before: (node) => void this.#views.delete(node) })
    this.order = new OrderOracle(this)
  }

  /** Starts the nodes, and creates the map on the first one. */
  found(nodes = this.nodes): void {
    this.startAll(nodes)
    if (this.roster.isNamed) this.ask(nodes[0]!, (id) => ({ type: 'found', id }))
  }

  /** Starts the nodes, and waits until they are one fleet. */
  form(nodes = this.nodes): void {
    this.found(nodes)
    const peers = this.peers.filter(({ isOn }) => isOn)
    const isFormed = (): boolean =>
      peers.every((node) => this.roster.lists.reachableFrom(node).length === peers.length)
    check(this.until(isFormed, AGREE_MS), 'formation', () => 'the fleet does not form')
    this.pass(1_000)
  }

  /** Cuts all links between these nodes and the others. */
  split(side: readonly SimNode[]): void {
    for (const a of side) for (const b of this.nodes) if (!side.includes(b)) this.partition(a, b)
  }

  /** Waits until all running nodes hold the same. */
  agree(): void {
    const isAgreed = (): boolean =>
      this.running.every((node, _at, [first]) => node.live.idle && holdTheSame(node, first!))
    check(this.until(isAgreed, AGREE_MS), 'convergence', () => 'the fleet does not agree')
  }

  /** Several commands are a transaction. `ran` is called before they are durable. */
  send(node: SimNode, commands: readonly Words[], ran: (all: Exchange[]) => void): void {
    const run = (txn: WriteTransaction): void => ran(commands.map((words) => exchange(txn, words)))
    this.command(node, run, commands.length > 1, commands.flat().join('').length)
  }

  view(node: SimNode, key: string): View {
    const { replica } = node.live
    const { wall } = this.now(node)
    let views = this.#views.get(node)
    if (views?.replica !== replica || views.wall !== wall) {
      this.#views.set(node, (views = { replica, wall, byKey: new Map() }))
    }
    let view = views.byKey.get(key)
    if (view === undefined) views.byKey.set(key, (view = viewOf(committedView(replica, wall), key)))
    return view
  }
}

export function holdTheSame(a: SimNode, b: SimNode): boolean {
  const [one, other] = [a.live.replica, b.live.replica]
  if (one === other) return true
  if (one.size !== other.size || one.context.dots !== other.context.dots) return false
  const [sum, otherSum] = [one.sum(undefined, undefined), other.sum(undefined, undefined)]
  return sum.lanes.join() === otherSum.lanes.join() && one.context.includes(other.context)
}

/** A command whose key is not read before and after it. */
export function runOf(words: Words): (txn: WriteTransaction) => void {
  const command = COMMANDS[words[0]!.toLowerCase()]
  if (command?.does !== 'write') throw new TypeError(`${words[0]} is not a write`)
  let write: Write | undefined
  return (txn) => {
    try {
      write ??= command.prepare(argumentsOf(words), () => undefined)
      write(txn)
      write = undefined
    } catch (error) {
      if (toRecoverableFailure(error) === undefined) throw error
    }
  }
}

function exchange(txn: WriteTransaction, words: Words): Exchange {
  const [name = '', key = ''] = words
  const command = COMMANDS[name.toLowerCase()]
  if (command?.does !== 'write') throw new TypeError(`${name} is not a write`)
  const before = viewOf(transactionView(txn), key)
  const write = command.prepare(argumentsOf(words), () => undefined)
  let answer: Answer = REFUSED
  try {
    answer = answerOf(write(txn))
  } catch (error) {
    // As in EXEC, the other commands go on.
    const isModelled = error instanceof RefusedWrite && MODELLED_REFUSALS.has(error.refusal.code)
    if (!isModelled && toRecoverableFailure(error) === undefined) throw error
  }
  return {
    words,
    wall: txn.wall,
    before,
    answer,
    after: viewOf(transactionView(txn), key),
  }
}

function viewOf(look: IndexedView, key: string): View {
  const read = (name: string, ...rest: Words): Reply => {
    const command = COMMANDS[name]
    if (command?.does !== 'read') throw new TypeError(`${name} is not a read`)
    return command.run(look, argumentsOf([name, key, ...rest]))
  }
  const list = (name: string, ...rest: Words): string[] =>
    itemsOf(read(name, ...rest)).map((one) => answerOf(one)!)
  const type = answerOf(read('type')) as Type | 'none'
  if (type === 'none') return NO_KEY
  const subkeys = new Map<string, string>()
  if (type === 'string') subkeys.set('', answerOf(read('get'))!)
  else if (type === 'set') for (const member of list('smembers')) subkeys.set(member, '')
  else if (type === 'list') {
    const elements = list('lrange', '0', '-1')
    for (const element of elements) subkeys.set(element, '')
    check(subkeys.size === elements.length, 'twice', () => `${key} is ${elements.join(' ')}`)
  } else if (type === 'zset') {
    for (const member of list('zrange', '0', '-1'))
      subkeys.set(member, answerOf(read('zscore', member))!)
  } else {
    const flat = list('hgetall')
    for (let at = 0; at < flat.length; at += 2) subkeys.set(flat[at]!, flat[at + 1]!)
  }
  check(subkeys.size > 0, 'as Redis', () => `${key} is an empty ${type}`)
  if (type === 'zset' || type === 'list')
    checkRanks(look, key, type === 'zset' ? 'score' : 'list', look.wall)
  const deadline = Number(read('pexpiretime'))
  const isFixed = type === 'string' && hasFixedTtl(look, key, look.wall)
  const hasHiddenTtl = deadline === -1 && hasExpiringValue(look, key, look.wall)
  return { type, subkeys, deadline: deadline === -1 ? Infinity : deadline, isFixed, hasHiddenTtl }
}

function argumentsOf(words: Words): Arguments {
  return new Arguments(
    words.map((word) => Buffer.from(word, 'latin1')),
    0,
  )
}

function answerOf(reply: Reply): Answer {
  if (reply === null || typeof reply === 'string') return reply
  if (typeof reply === 'number' || typeof reply === 'bigint') return String(reply)
  if (reply instanceof Status) return reply.text
  if (reply instanceof Uint8Array) return toBinaryString(reply)
  if (reply instanceof Scalar) return reply.text
  return itemsOf(reply).map(answerOf).join(' ')
}

function itemsOf(reply: Reply): readonly Reply[] {
  return Array.isArray(reply) ? (reply as readonly Reply[]) : (reply as AggregateReply).items
}
