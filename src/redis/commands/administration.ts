/** Commands for operators and monitors: CONFIG, SLOWLOG, LATENCY and MODULE LIST. */
import { DATABASE_COUNT } from '../../core/data-types/index.ts'
import { Arguments, wrongArityError } from './arguments.ts'
import { defineConnectionCommand } from './command.ts'
import type { Caller, Commands, Shared } from './command.ts'
import { compileGlob } from '../resp/glob.ts'
import { EVICTION_POLICY } from './info.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure, OK, aggregateReply } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'

const SLOW_ENTRIES_MAX = 10_000

interface Setting {
  get(shared: Shared): string | number
  /** Throws a `Failure` for a wrong value. */
  set?(shared: Shared, value: string, name: string): void
}

function parseIntegerSetting(value: string, name: string, least: number, most: number): number {
  const failed = `ERR CONFIG SET failed (possibly related to argument '${name}') - argument`
  const words = new Arguments([Buffer.from(value, 'latin1')], 0)
  const number = words.integer(0, `${failed} couldn't be parsed into an integer`)
  if (number >= least && number <= most) return number
  throw new Failure(`${failed} must be between ${least} and ${most} inclusive`)
}

/** What programs ask before they start, and what they may change until the daemon restarts. */
const SETTINGS: Readonly<Record<string, Setting>> = {
  appendonly: { get: () => 'yes' },
  databases: { get: () => DATABASE_COUNT },
  'maxmemory-policy': { get: () => EVICTION_POLICY },
  save: { get: () => '' },
  timeout: { get: () => 0 },
  maxclients: { get: ({ clientsMax }) => clientsMax },
  maxmemory: { get: ({ memoryBytes }) => memoryBytes },
  'latency-monitor-threshold': { get: () => 0 },
  'notify-keyspace-events': {
    get: ({ events }) => events.enabledEventFlags,
    set: ({ events, accessEvents }, value) => {
      events.enabledEventFlags = value
      accessEvents.letters = value
    },
  },
  'slowlog-log-slower-than': {
    get: ({ stats }) => stats.byCommand.slowerThanUs,
    set: ({ stats }, value, name) => {
      stats.byCommand.slowerThanUs = parseIntegerSetting(value, name, -1, Number.MAX_SAFE_INTEGER)
    },
  },
  'slowlog-max-len': {
    get: ({ stats }) => stats.byCommand.slowMax,
    set: ({ stats }, value, name) => {
      stats.byCommand.slowMax = parseIntegerSetting(value, name, 0, SLOW_ENTRIES_MAX)
    },
  },
}
const CHANGEABLE = Object.keys(SETTINGS).filter((name) => 'set' in SETTINGS[name]!)

function configGet({ shared }: Caller, args: Arguments): Reply {
  const patterns = args.texts(2).map((pattern) => compileGlob(pattern.toLowerCase()))
  const names = Object.keys(SETTINGS).filter((name) => patterns.some((matches) => matches(name)))
  return aggregateReply(
    'map',
    names.flatMap((name) => [name, String(SETTINGS[name]!.get(shared))]),
  )
}

/** CONFIG SET changes all of the given settings, or none. */
function configSet({ shared }: Caller, args: Arguments): Reply {
  const typed = args.texts(2).filter((_, at) => at % 2 === 0)
  const unknown = typed.find((name) => !CHANGEABLE.includes(name.toLowerCase()))
  if (unknown !== undefined || args.length % 2 !== 0) {
    const message = `ERR Unknown option or number of arguments for CONFIG SET - '${unknown ?? args.text(2)}'`
    throw new Refusal(message, `only ${CHANGEABLE.join(', ')} can be set`)
  }
  const names = typed.map((name) => name.toLowerCase())
  const before = names.map((name) => String(SETTINGS[name]!.get(shared)))
  const apply = (valueAt: (at: number) => string): void => {
    for (const [at, name] of names.entries()) SETTINGS[name]!.set!(shared, valueAt(at), name)
  }
  try {
    apply((at) => args.text(3 + 2 * at))
  } catch (error) {
    apply((at) => before[at]!)
    throw error
  }
  return OK
}

function slowlogGet({ shared }: Caller, args: Arguments): Reply {
  if (args.length > 3) throw wrongArityError('slowlog|get')
  const wrong = 'ERR count should be greater than or equal to -1'
  const count = args.length === 2 ? 10 : args.integer(2, wrong)
  if (count < -1) throw new Failure(wrong)
  return shared.stats.byCommand.slowLog.toReversed().slice(0, count === -1 ? undefined : count)
}

/** For each command, how many calls took at most 1, 2, 4… microseconds. */
function latencyHistogram({ shared }: Caller, args: Arguments): Reply {
  const wanted = new Set(args.texts(2).map((name) => name.toLowerCase()))
  const items: Reply[] = []
  for (const [name, { buckets }] of shared.stats.byCommand.all) {
    if (wanted.size > 0 && !wanted.has(name) && !wanted.has(name.split('|')[0]!)) continue
    let calls = 0
    const steps = [...buckets].flatMap((count, at) =>
      count === 0 ? [] : [2 ** at, (calls += count)],
    )
    if (calls > 0)
      items.push(
        name,
        aggregateReply('map', ['calls', calls, 'histogram_usec', aggregateReply('map', steps)]),
      )
  }
  return aggregateReply('map', items)
}

/** SLOWLOG and LATENCY count the commands that were sent before them. */
const WAITS = { waitsForWrites: true }

export const ADMINISTRATION: Commands = {
  'config|get': defineConnectionCommand(-3, configGet),
  'config|set': defineConnectionCommand(-4, configSet),
  'slowlog|get': defineConnectionCommand(-2, slowlogGet, WAITS),
  'slowlog|len': defineConnectionCommand(
    2,
    ({ shared }) => shared.stats.byCommand.slowLog.length,
    WAITS,
  ),
  'slowlog|reset': defineConnectionCommand(
    2,
    ({ shared }) => {
      shared.stats.byCommand.slowLog.length = 0
      return OK
    },
    WAITS,
  ),
  'latency|histogram': defineConnectionCommand(-2, latencyHistogram, WAITS),
  'module|list': defineConnectionCommand(2, () => []),
  // There is no latency monitor. Redis answers so while its own is off, which is its default.
  'latency|latest': defineConnectionCommand(2, () => []),
}
