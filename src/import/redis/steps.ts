/**
 * What a command in a file asks for. Most are commands of the daemon. Some newer ones are rewritten into such commands. For the
 * rest only the keys that they write are known, and these keys are left out.
 */
import { bytesOfLatin1, latin1Of } from '../../util/latin1.ts'
import { Arguments, SYNTAX, wrongArityError } from '../../redis/commands/arguments.ts'
import { parseCopyOptions } from '../../redis/commands/copying.ts'
import { Failure } from '../../redis/resp/reply.ts'
import type { Reply } from '../../redis/resp/reply.ts'
import { COMMANDS, lookupCommand } from '../../redis/commands/table.ts'
import { ARRAY, FIELD_TTL, HYPERLOGLOG, makeSkipReason, MODULE_VALUE, STREAM } from './keys.ts'
import type { SkipReason } from './keys.ts'

/** A command of the daemon, with its name in lower case. */
export interface CommandCall {
  name: string
  words: readonly Uint8Array[]
}

/** The writes happen only if the answer to a read passes a test. */
export interface Condition extends CommandCall {
  holds: (reply: Reply) => boolean
}

export type ReplayStep =
  | { is: 'write'; calls: CommandCall[]; condition?: Condition }
  /** RENAME, COPY and MOVE. Without `database`, the target is in the selected one. */
  | {
      is: 'transfer'
      keys: [from: Uint8Array, to: Uint8Array]
      database?: number
      replaces: boolean
      keepsSource: boolean
    }
  | { is: 'skip'; keys: readonly Uint8Array[]; reason: SkipReason; isScript?: true }
  | { is: 'select'; database: number }
  | { is: 'swapdb'; databases: [number, number] }
  | { is: 'flushdb' | 'flushall' | 'nothing' }

const NOTHING: ReplayStep = { is: 'nothing' }

export function buildCommandCall(name: string, ...words: (Uint8Array | string)[]): CommandCall {
  const bytes = (word: Uint8Array | string) =>
    typeof word === 'string' ? bytesOfLatin1(word) : word
  return { name, words: [name, ...words].map(bytes) }
}

/** The positions of the keys among the words of a call. */
export function keyPositions({ name, words }: CommandCall): number[] {
  const [first, last, step] = COMMANDS[name]!.keys
  const positions: number[] = []
  for (let at = first; at <= (last < 0 ? words.length + last : last); at += step) positions.push(at)
  return positions
}

/** Every key that a step reads or writes by name. */
export function keysOf(step: ReplayStep): readonly Uint8Array[] {
  if (step.is !== 'write') return 'keys' in step ? step.keys : []
  return step.calls.flatMap((one) => keyPositions(one).map((at) => one.words[at]!))
}

/** Whether a file that begins with this word has commands. */
export function isRedisWrite(word: string): boolean {
  const name = word.toLowerCase()
  if (Object.hasOwn(COMMANDS, name) && COMMANDS[name]!.does === 'write') return true
  return name === 'multi' || (RULES.has(name) && !SCRIPT_COMMANDS.includes(name))
}

/**
 * Throws a `Failure` if the command is wrong. Undefined if import does not know what it does to the keys.
 *
 * @param now relative TTLs count from here
 */
export function parseReplayStep(words: readonly Uint8Array[], now: number): ReplayStep | undefined {
  const args = new Arguments(words, 0)
  const name = args.text(0).toLowerCase()
  const rule = RULES.get(name)
  if (rule !== undefined) {
    if (words.length < rule.wordsMin) throw wrongArityError(name)
    return rule.step(args, now)
  }
  if (name === 'reset') return { is: 'select', database: 0 }
  if (/^ft\.(?!sug)/.test(name)) {
    const deletesDocuments = name.includes('drop') && findOptionIndex(args, 2, ['DD']) !== -1
    return HARMLESS_SEARCH.test(name) && !deletesDocuments ? NOTHING : undefined
  }
  // Commands of modules have a dot in their names. They write only values of their own types.
  if (/^\w+\.\w+$/.test(name) && !Object.hasOwn(COMMANDS, name)) {
    return makeSkipKeysStep(MODULE_VALUE, words.slice(1, 2))
  }
  const found = lookupCommand(words)
  if (found instanceof Failure) return undefined
  const { arity, does } = found.command
  if (words.length < Math.abs(arity)) throw wrongArityError(name)
  if (does === 'read' || does === 'scan') return NOTHING
  if (does !== 'write') return isNonWritingCommand(name, args) ? NOTHING : undefined
  if (arity > 0 && words.length > arity) throw wrongArityError(name)
  return { is: 'write', calls: [withAbsoluteTtl({ name, words }, now)] }
}

/** Besides reads, only these are known to change no key on any server. */
const HARMLESS = new Set(
  `ping echo auth hello quit time wait info command watch unwatch client config slowlog latency module eval_ro evalsha_ro
   subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe publish spublish pubsub
   hearsay.status hearsay.converged hearsay.session`.split(/\s+/),
)
const HARMLESS_CLUSTER = /^(?:INFO|NODES|SLOTS|SHARDS|MYID|KEYSLOT)$/
/** The commands that change or read an index of the search module, which is no key. */
const HARMLESS_SEARCH =
  /^ft\._?(?:create|alter|alias|config|dict|syn|dropindex|dropifx|internal|search|aggregate|explain|info|list)/

function isNonWritingCommand(name: string, args: Arguments): boolean {
  return name === 'cluster' ? HARMLESS_CLUSTER.test(args.upperCase(1)) : HARMLESS.has(name)
}

function makeSkipKeysStep(reason: SkipReason, keys: readonly Uint8Array[]): ReplayStep {
  return { is: 'skip', keys, reason }
}

function skipReasonForCommand(args: Arguments): SkipReason {
  return makeSkipReason('key', ` written by ${args.upperCase(0)}`)
}

const MS_PER_UNIT: Readonly<Record<string, bigint>> = {
  expire: 1000n,
  setex: 1000n,
  EX: 1000n,
  pexpire: 1n,
  psetex: 1n,
  PX: 1n,
}

/** The clock of the map is frozen, so a TTL becomes a point in time. A TTL of 0 or less is left to the command. */
function withAbsoluteTtl(original: CommandCall, now: number): CommandCall {
  const { name, words } = original
  const args = new Arguments(words, 0)
  const moment = (at: number, unit: string): string | undefined => {
    const ttl = args.bigint(at)
    return ttl > 0n ? String(ttl * MS_PER_UNIT[unit]! + BigInt(now)) : undefined
  }
  if (Object.hasOwn(MS_PER_UNIT, name)) {
    const at = moment(2, name)
    if (at === undefined) return original
    if (name.endsWith('expire'))
      return buildCommandCall('pexpireat', words[1]!, at, ...words.slice(3))
    return buildCommandCall('set', words[1]!, words[3]!, 'PXAT', at)
  }
  if (name !== 'set' && name !== 'getex') return original
  const changed = [...words]
  for (let at = name === 'set' ? 3 : 2; at < words.length - 1; at++) {
    const unit = args.upperCase(at)
    const time = unit === 'EX' || unit === 'PX' ? moment(at + 1, unit) : undefined
    if (time !== undefined) changed.splice(at, 2, bytesOfLatin1('PXAT'), bytesOfLatin1(time))
  }
  return { name, words: changed }
}

/** The position of the first of these options at or after `from`; -1 if there is none. */
function findOptionIndex(args: Arguments, from: number, options: readonly string[]): number {
  for (let at = from; at < args.length; at++) if (options.includes(args.upperCase(at))) return at
  return -1
}

/** Runs `write` if the key has this value (IFEQ) or another one (IFNE). Digests (IFDEQ, IFDNE) are not computed. */
function makeConditionalWrite(
  args: Arguments,
  option: string,
  value: Uint8Array | undefined,
  write: CommandCall,
) {
  const key = args.bytes(1)
  if (value === undefined) throw new Failure(SYNTAX)
  if (option !== 'IFEQ' && option !== 'IFNE')
    return makeSkipKeysStep(skipReasonForCommand(args), [key])
  const holds = (reply: Reply): boolean =>
    (reply instanceof Uint8Array && Buffer.compare(reply, value) === 0) === (option === 'IFEQ')
  return {
    is: 'write',
    calls: [write],
    condition: { ...buildCommandCall('get', key), holds },
  } satisfies ReplayStep
}

function parseSetCommand(args: Arguments, now: number): ReplayStep {
  const at = findOptionIndex(args, 3, ['IFEQ', 'IFNE', 'IFDEQ', 'IFDNE'])
  const words = at === -1 ? args.all : args.all.toSpliced(at, 2)
  const write = withAbsoluteTtl({ name: 'set', words }, now)
  if (at === -1) return { is: 'write', calls: [write] }
  return makeConditionalWrite(args, args.upperCase(at), args.all[at + 1], write)
}

/** MSETEX count key value ... [NX | XX] [TTL] */
function parseMsetexCommand(args: Arguments, now: number): ReplayStep {
  const count = args.integer(1)
  const end = 2 + 2 * count
  if (count < 1 || end > args.length) throw new Failure(SYNTAX)
  const conditionAt = findOptionIndex(args, end, ['NX', 'XX'])
  const ttl = args.all.filter((_, at) => at >= end && at !== conditionAt)
  const keys = args.all.filter((_, at) => at >= 2 && at < end && at % 2 === 0)
  const calls = keys.map((key, index) =>
    withAbsoluteTtl(buildCommandCall('set', key, args.bytes(3 + 2 * index), ...ttl), now),
  )
  if (conditionAt === -1) return { is: 'write', calls }
  const needed = args.upperCase(conditionAt) === 'NX' ? 0 : count
  const exists = { name: 'exists', words: [bytesOfLatin1('exists'), ...keys] }
  return { is: 'write', calls, condition: { ...exists, holds: (found) => found === needed } }
}

/** HSETEX key [options] FIELDS count field value ... Without a TTL it is an HSET: Redis 8 logs HINCRBYFLOAT this way. */
function parseHsetexCommand(args: Arguments): ReplayStep {
  const key = args.bytes(1)
  const fieldsAt = findOptionIndex(args, 2, ['FIELDS'])
  if (fieldsAt === -1) throw new Failure(SYNTAX)
  const end = fieldsAt + 2 + 2 * args.integer(fieldsAt + 1)
  const pairs = args.all.slice(fieldsAt + 2, end)
  const options = [...args.all.slice(2, fieldsAt), ...args.all.slice(end)]
    .map((option) => latin1Of(option).toUpperCase())
    .filter((option) => option !== 'KEEPTTL')
  if (options.some((option) => /^[EP]X(?:AT)?$/.test(option)))
    return makeSkipKeysStep(FIELD_TTL, [key])
  const calls = [{ name: 'hset', words: [args.bytes(0), key, ...pairs] }]
  const option = options.join(' ')
  if (option === '') return { is: 'write', calls }
  if (option !== 'FNX' && option !== 'FXX')
    return makeSkipKeysStep(skipReasonForCommand(args), [key])
  const words = [args.bytes(0), key, ...pairs.filter((_, at) => at % 2 === 0)]
  const holds = (values: Reply): boolean =>
    (values as Reply[]).every((value) => (value === null) === (option === 'FNX'))
  return { is: 'write', calls, condition: { name: 'hmget', words, holds } }
}

function parseDatabaseIndex(args: Arguments, at: number): number {
  const database = args.integer(at)
  if (database < 0) throw new Failure('ERR DB index is out of range')
  return database
}

function parseRenameCommand(args: Arguments, replaces: boolean): ReplayStep & { is: 'transfer' } {
  return { is: 'transfer', keys: [args.bytes(1), args.bytes(2)], replaces, keepsSource: false }
}

function parseCopyCommand(args: Arguments): ReplayStep {
  let target = {}
  const { replaces } = parseCopyOptions(args, (at) => {
    target = { database: parseDatabaseIndex(args, at) }
    return 0
  })
  return { ...parseRenameCommand(args, replaces), ...target, keepsSource: true }
}

/** The keys that follow STORE. */
function makeStepSkippingStoreDestination(args: Arguments): ReplayStep {
  const isTarget = (at: number) => at > 2 && /^STORE(?:DIST)?$/.test(args.upperCase(at - 1))
  return makeSkipKeysStep(
    skipReasonForCommand(args),
    args.all.filter((_, at) => isTarget(at)),
  )
}

/** The keys that follow their number, which is at this position. */
function createNumkeysParser(at: number): Rule['step'] {
  return (args) =>
    makeSkipKeysStep(skipReasonForCommand(args), args.all.slice(at + 1, at + 1 + args.integer(at)))
}

/** The script is not run, so the keys that it declares are unknown afterwards. */
function parseScriptCommand(args: Arguments): ReplayStep {
  const declares = /^(?:EVAL|FCALL)/.test(args.upperCase(0)) && args.length > 2
  const keys = declares ? args.all.slice(3, 3 + args.integer(2)) : []
  return { is: 'skip', keys, reason: makeSkipReason('key', ' written by a script'), isScript: true }
}

interface Rule {
  wordsMin: number
  step: (args: Arguments, now: number) => ReplayStep
}

function defineReplayRules(
  spaceSeparatedCommands: string,
  wordsMin: number,
  step: Rule['step'],
): [string, Rule][] {
  return spaceSeparatedCommands.split(/\s+/).map((name) => [name, { wordsMin, step }])
}

/** The key at `keyPosition` is left out. Without `reason`, it is counted by the command's name. */
function defineUnsupportedCommands(
  names: string,
  reason?: SkipReason,
  keyPosition = 1,
): [string, Rule][] {
  return defineReplayRules(names, keyPosition + 1, (args) =>
    makeSkipKeysStep(reason ?? skipReasonForCommand(args), [args.bytes(keyPosition)]),
  )
}

const SCRIPT_COMMANDS = ['eval', 'evalsha', 'fcall', 'function', 'script']

/**
 * The commands that import handles itself, before those of the daemon. The list is closed: for a newer command, users start
 * a server on the file.
 */
const RULES = new Map<string, Rule>([
  ...defineReplayRules('select', 2, (args) => ({
    is: 'select',
    database: parseDatabaseIndex(args, 1),
  })),
  ...defineReplayRules('swapdb', 3, (args) => ({
    is: 'swapdb',
    databases: [parseDatabaseIndex(args, 1), parseDatabaseIndex(args, 2)],
  })),
  ...defineReplayRules('flushdb', 1, () => ({ is: 'flushdb' })),
  ...defineReplayRules('flushall', 1, () => ({ is: 'flushall' })),
  ...defineReplayRules('rename', 3, (args) => parseRenameCommand(args, true)),
  ...defineReplayRules('renamenx', 3, (args) => parseRenameCommand(args, false)),
  ...defineReplayRules('copy', 3, parseCopyCommand),
  ...defineReplayRules('move', 3, (args) => ({
    ...parseRenameCommand(args, false),
    keys: [args.bytes(1), args.bytes(1)],
    database: parseDatabaseIndex(args, 2),
  })),

  ...defineReplayRules('set', 3, parseSetCommand),
  ...defineReplayRules('msetex', 4, parseMsetexCommand),
  ...defineReplayRules('hsetex', 6, parseHsetexCommand),
  ...defineReplayRules('hgetdel', 5, (args) => ({
    is: 'write',
    calls: [{ name: 'hdel', words: args.all.toSpliced(2, 2) }],
  })),
  ...defineReplayRules('delifeq', 3, (args) =>
    makeConditionalWrite(args, 'IFEQ', args.all[2], buildCommandCall('del', args.bytes(1))),
  ),
  ...defineReplayRules('delex', 2, (args) => {
    const del = buildCommandCall('del', args.bytes(1))
    if (args.length === 2) return { is: 'write', calls: [del] }
    return makeConditionalWrite(args, args.upperCase(2), args.all[3], del)
  }),

  ...defineUnsupportedCommands(
    'setbit bitfield incrbyfloat hincrbyfloat increx spop restore restore-asking',
  ),
  ...defineUnsupportedCommands('bitop', undefined, 2),
  ...defineUnsupportedCommands('hexpire hexpireat hpexpire hpexpireat hgetex', FIELD_TTL),
  ...defineUnsupportedCommands(
    'lset linsert geoadd geosearchstore zunionstore zinterstore zdiffstore',
  ),
  ...defineReplayRules('lmove blmove rpoplpush brpoplpush', 3, (args) =>
    makeSkipKeysStep(skipReasonForCommand(args), args.all.slice(1, 3)),
  ),
  // Redis logs these as plain pops.
  ...defineReplayRules('blpop brpop bzpopmin bzpopmax', 3, (args) =>
    makeSkipKeysStep(skipReasonForCommand(args), args.all.slice(1, -1)),
  ),
  ...defineReplayRules('lmpop zmpop', 4, createNumkeysParser(1)),
  ...defineReplayRules('blmpop bzmpop', 5, createNumkeysParser(2)),
  ...defineReplayRules('sort georadius georadiusbymember', 2, makeStepSkippingStoreDestination),
  ...defineUnsupportedCommands('xadd', STREAM),
  ...defineUnsupportedCommands('xgroup', STREAM, 2),
  ...defineUnsupportedCommands('pfadd pfmerge pfcount', HYPERLOGLOG),
  ...defineUnsupportedCommands('arset armset arinsert arring', ARRAY),
  ...defineUnsupportedCommands('vadd', MODULE_VALUE),
  ...defineReplayRules(SCRIPT_COMMANDS.join(' '), 2, parseScriptCommand),

  // These change only keys that are left out already.
  ...defineReplayRules(
    `xack xackdel xautoclaim xcfgset xclaim xdel xdelex xidmprecord xnack xreadgroup xsetid xtrim
     ardel ardelrange arseek vrem vsetattr pfdebug hpersist`,
    2,
    () => NOTHING,
  ),
])
