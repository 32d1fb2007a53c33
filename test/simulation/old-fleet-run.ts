/**
 * A run that begins with a recorded fleet of data format 1. Its members open in any order, and merge under faults, while
 * clients write some of the old keys. The other keys must end as they did with the recording release.
 */
import { openPartsOf } from '../compat/released/diverged.ts'
import { check } from '../harness/checks/check-failure.ts'
import { START_WALL_MS } from '../harness/fleet.ts'
import type { SimNode } from '../harness/fleet.ts'
import { RedisFleet } from '../harness/redis-fleet.ts'
import type { Exchange } from '../harness/redis-fleet.ts'
import { elementsText, modelDoes, NO_KEY, typeFor, viewAfter } from '../harness/redis-model.ts'
import type { View } from '../harness/redis-model.ts'
import { checkCounts, keysIn } from './checkers/counts.ts'
import { viewText } from './checkers/key-oracle.ts'
import { OLD_FLEETS } from './old-stores.ts'
import type { OldFleet } from './old-stores.ts'
import type { RunResult } from './run.ts'
import { DAY_MS, MINUTE_MS } from './scenario.ts'

const EVERY = 25
const WRITTEN_KEYS = 8
const STEPS = 40
/** A daemon that has caught up, and trusts its clock, extends its elements within this time. */
const EXTENDED_MS = 5_000
const SHORT_TTL = 'PEXPIRE 20000'
const FOR_ALL = ['DEL', 'PERSIST', SHORT_TTL, `PEXPIRE ${30 * DAY_MS}`, 'SET 7']
const BY_TYPE: Record<string, string[]> = {
  counter: ['INCRBY 1000'],
  hash: ['HSET new x', 'HDEL last', 'HINCRBY writes 1000'],
  set: ['SADD new', 'SREM shared'],
}

export const isOldFleetSeed = (seed: number): boolean => seed % EVERY === EVERY - 1

export class OldFleetRun {
  readonly fleet: RedisFleet
  readonly #old: OldFleet
  readonly #keys = new Set<string>()
  /** The keys to which a client of this run has given the short TTL. */
  readonly #shortened = new Set<string>()

  constructor(seed: number, trace = false) {
    this.fleet = new RedisFleet({ seed, nodes: 3 }, trace, { first: false })
    // The oracle of order judges only writes that it has seen being made.
    this.fleet.observers.splice(this.fleet.observers.indexOf(this.fleet.order), 1)
    this.#old = this.fleet.random.pick(OLD_FLEETS)
  }

  /** Throws a `CheckFailure` if a property is violated. With `lineMs`, all open at once, on a line with that delay. */
  run(lineMs?: number): RunResult {
    const { fleet } = this
    const { random } = fleet
    const old = this.#old
    fleet.pass(old.recordedAt - START_WALL_MS)
    const beganAt = fleet.time
    for (const node of fleet.nodes) {
      node.disk.write(old.stores[node.index]!)
      node.disk.sync()
    }
    const written = random.some([...old.now.keys()], WRITTEN_KEYS)
    fleet.faults = {
      ...fleet.faults,
      gossipLoss: random.float(),
      linkReset: random.pick([0, 0.02]),
    }
    if (lineMs === undefined) for (let step = 0; step < STEPS; step++) this.#step(written)
    for (const node of fleet.nodes) this.#start(node)
    fleet.heal()
    if (lineMs !== undefined) fleet.faults = { ...fleet.faults, linkDelay: [lineMs, lineMs] }
    fleet.agree()
    const mayExtend = (node: SimNode): boolean =>
      node.live.replica.watermarks.isOrderGuaranteed &&
      !node.live.status(fleet.now(node)).clock.doubt
    fleet.until(() => fleet.nodes.every(mayExtend), MINUTE_MS)
    fleet.pass(EXTENDED_MS)
    this.#expect('after the merge', old.now, written)

    fleet.suspend(old.laterAt - fleet.now(fleet.nodes[0]!).wall)
    const later = this.#expect('when the short TTLs have ended', old.later, written)
    // Purges and collections free what has expired, and must neither uncover nor remove anything.
    for (const days of [0, 1, 8]) {
      fleet.suspend(days * DAY_MS)
      fleet.pass(15 * MINUTE_MS)
      this.#expect(`after a pause of ${days} days`, later, [], (_key, view) => viewText(view))
    }
    for (const node of fleet.nodes) {
      const items = node.live.itemsExpired(fleet.now(node).wall)
      check(items === 0, 'not freed', () => `${node.id} holds ${items} expired items`)
    }
    const { events, audit } = fleet
    const simulatedMs = fleet.time - beganAt
    return { simulatedMs, events, features: [], hash: fleet.hash(), audit: audit.counts }
  }

  #start(node: SimNode): void {
    if (node.isOn) return
    this.fleet.restart(node)
    for (const key of keysIn(node.live.replica)) this.#keys.add(key)
  }

  #step(written: readonly string[]): void {
    const { fleet } = this
    const { random } = fleet
    const node = random.pick(fleet.nodes)
    const x = random.float()
    if (!node.isOn) this.#start(node)
    else if (x < 0.1) fleet.crash(node)
    else if (x < 0.2) fleet.split([node])
    else if (x < 0.3) fleet.network.heal()
    else {
      const key = random.pick(written)
      const commands = [...FOR_ALL, ...(BY_TYPE[key.split(',')[0]!] ?? [])]
      const command = random.pick(commands)
      const [name, ...rest] = command.split(' ')
      fleet.send(node, [[name!, key, ...rest]], ([exchange]) => {
        checkAsRedis(exchange!, this.#hasConcurrentTtls(key, exchange!.before))
        if (command === SHORT_TTL) this.#shortened.add(key)
      })
    }
    fleet.pass(random.pick([10, 100, 3_000]))
    for (const one of fleet.running)
      checkCounts(one.live.replica, keysIn(one.live.replica), fleet.now(one).wall)
  }

  /** Whether a shorter TTL, from the recording or from this run, is concurrent with one of data format 1. */
  #hasConcurrentTtls(key: string, { deadline }: View): boolean {
    if (/extend|shorten|persist|recreate/.test(key)) return true
    return this.#shortened.has(key) && deadline === this.#old.now.get(key)?.deadline
  }

  /** Returns what all nodes show. */
  #expect(
    when: string,
    expected: Map<string, View>,
    skipped: string[],
    text = settledText,
  ): Map<string, View> {
    const { fleet } = this
    fleet.agree()
    const shown = new Map([...this.#keys].map((key) => [key, fleet.view(fleet.nodes[0]!, key)]))
    for (const node of fleet.nodes) {
      checkCounts(node.live.replica, this.#keys, fleet.now(node).wall)
      for (const [key, first] of shown) {
        const view = fleet.view(node, key)
        check(viewText(view) === viewText(first), 'convergence', () => `"${key}" on ${node.id}`)
        if (skipped.includes(key)) continue
        const [found, wanted] = [view, expected.get(key) ?? NO_KEY].map((one) => text(key, one))
        check(found === wanted, 'old key', () => {
          return `${this.#old.name}, ${when}: ${node.id} has "${key}" = ${found}, not ${wanted}`
        })
      }
    }
    return shown
  }
}

/** Without what depends on the order of the merge. */
function settledText(key: string, view: View): string {
  const { hasOpenDeadline, mayReturn } = openPartsOf(key)
  // A key that is created again has a later TTL too, and a broken pull can bring that without the removals.
  if (/^(hash|set), TTL (soon|far):.*recreate/.test(key)) mayReturn.push('shared', 'last')
  const subkeys = new Map([...view.subkeys].filter(([name]) => !mayReturn.includes(name)))
  const deadline = hasOpenDeadline ? Infinity : view.deadline
  return viewText(subkeys.size === 0 ? NO_KEY : { ...view, subkeys, deadline })
}

function checkAsRedis(exchange: Exchange, hasConcurrentTtls: boolean): void {
  const { words, wall, before, answer, after } = exchange
  const [effect, expected] = modelDoes(words, before, wall)
  const view = viewAfter(before, effect, typeFor(words) ?? 'string')
  // A key that daemons have created concurrently can be left with the parts that expire earlier.
  const hasDeadline = after.deadline === view.deadline || effect.does === 'remove'
  // A new TTL also reaches the values that a shorter one had hidden beside a concurrent, longer TTL of data format 1.
  const mayUncover = effect.does === 'expire' && hasConcurrentTtls
  const hasElements = mayUncover
    ? [...view.subkeys.keys()].every((name) => after.subkeys.has(name))
    : elementsText(after) === elementsText(view)
  const isRight = answer === expected && hasElements && hasDeadline
  check(isRight, 'as Redis', () => {
    return `${words.join(' ')} gives ${answer}: ${viewText(before)} => ${viewText(after)}`
  })
}
