/**
 * The application of `model.test.ts`. It makes rounds of concurrent calls until its input ends, compares the
 * map with a model of those calls, prints what it has found, and must then exit by itself.
 *
 * Each write has a serial number, and each key one writer. So the content of a key shows the order of its writes.
 */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { connect, HearsayError } from '../../../src/client/index.ts'
import type { Client, ConfirmOptions } from '../../../src/client/index.ts'
import { Seeded } from '../../harness/seeded.ts'

export interface Setting {
  seed: number
  socket: string
  /** A proxy in front of the same daemon. */
  url: string
  tokenFile: string
  /** A daemon that is sometimes cut off. */
  farSocket: string
}

export interface Report {
  violations: string[]
  /** How many writes of each route have ended in which way, as in `socket done`. */
  outcomes: Record<string, number>
}

/** `refused`: it was not applied. */
type Outcome = 'done' | 'refused' | 'doubt'
type Kind = 'list' | 'text' | 'register' | 'hash' | 'counter' | 'appended'

interface Key {
  kind: Kind
  writes: { serial: number; outcome?: Outcome; deletes?: boolean }[]
}

const KINDS: Kind[] = ['list', 'list', 'text', 'register', 'hash', 'counter', 'appended']
const REFUSALS = ['NO_DAEMON', 'STOPPING', 'OVERLOADED', 'NOT_HERE_YET']
const DOUBTS = ['DAEMON_FAILED', 'TIMEOUT', 'ABORTED']
const CALLS_PER_ROUND = 30
const ROUNDS_AT_ONCE = 12

const { seed, socket, url, tokenFile, farSocket } = JSON.parse(process.argv[2]!) as Setting
const report: Report = { violations: [], outcomes: {} }
const keys = new Map<string, Key>()
let serials = 0

const retryTimeoutMs = Infinity
const direct = await connect({ socket, retryTimeoutMs })
const proxied = await connect({ url, tokenFile, retryTimeoutMs })
const far = await connect({ socket: farSocket })
const writers = {
  socket: direct,
  'socket-session': direct.session(null, { timeoutMs: 1_000 }),
  proxy: proxied,
  'proxy-session': proxied.session(null, { timeoutMs: 1_000 }),
}

function violate(rule: string, what: string): void {
  report.violations.push(`${rule}: ${what}`)
}

/** Makes a call, perhaps with a deadline or a signal. Resolves with the code of its error. */
async function call(
  random: Seeded,
  make: (options: ConfirmOptions) => Promise<unknown>,
): Promise<string | undefined> {
  const limitMs = random.int(1, 300)
  const limit = random.pick(['deadline', 'signal', ...Array<undefined>(10)])
  const abort = new AbortController()
  let isSettled = false
  const options = limit === 'deadline' ? { deadlineMs: limitMs } : { signal: abort.signal }
  const code = make(limit === undefined ? {} : options)
    .then(
      () => undefined,
      (error: unknown) => {
        if (error === abort.signal.reason) return 'ABORTED'
        return error instanceof HearsayError ? error.code : String(error)
      },
    )
    .finally(() => (isSettled = true))
  if (limit === undefined) return code
  // Timers fire in the order of their times, however late, so this does not depend on speed.
  await setImmediate()
  await sleep(limitMs + 2)
  abort.abort()
  await setImmediate()
  if (!isSettled) violate('deadline', `a call has outlived its ${limit} of ${limitMs} ms`)
  return code
}

async function write(random: Seeded, round: number): Promise<void> {
  const [writer, map] = random.pick(Object.entries<Client>(writers))
  const kind = random.pick(KINDS)
  // Several rounds share a key, so that writes meet earlier ones that are being retried.
  const name = `m/${Math.floor(round / 6)}/${writer}/${kind}`
  const key = keys.get(name) ?? keys.set(name, { kind, writes: [] }).get(name)!
  const made: Key['writes'][number] = { serial: ++serials }
  key.writes.push(made)
  const value = `${made.serial}`
  const variant = random.int(0, 3)
  made.deletes = kind === 'register' && variant === 0
  const confirm = random.chance(0.1) && { wait: 1, timeoutMs: 100 }
  const code = await call(random, (limit) => {
    const options = { ...limit, ...confirm }
    if (kind === 'text') return map.update(name, (all) => [...all, value].join(), options)
    if (kind === 'hash') return map.hset(name, { last: value, copy: value }, options)
    if (kind === 'counter') return map.incr(name, 1, options)
    if (kind === 'appended') return map.append(`${name}/`, value, options)
    if (kind === 'register')
      return made.deletes ? map.delete(name, options) : map.put(name, value, options)
    if (variant > 0) return map.rpush(name, value, options)
    return map.batch(
      [
        { op: 'incr', key: `m/${writer}/batches` },
        { op: 'rpush', key: name, value },
      ],
      options,
    )
  })
  if (code === undefined || code === 'TOO_FEW_PEERS') made.outcome = 'done'
  // An append may have been stored by an earlier attempt.
  else if (REFUSALS.includes(code)) made.outcome = kind === 'appended' ? 'doubt' : 'refused'
  else {
    made.outcome = 'doubt'
    if (!DOUBTS.includes(code)) violate('error', `${name}: ${code}`)
  }
  const tally = `${writer.split('-')[0]} ${code ?? 'done'}`
  report.outcomes[tally] = (report.outcomes[tally] ?? 0) + 1
}

async function read(random: Seeded, farToken: string): Promise<void> {
  const client = random.pick([direct, proxied])
  const map = random.chance(0.5) ? client : client.session(farToken, { timeoutMs: 300 })
  const ask = random.pick<(options: object) => Promise<unknown>>([
    (options) => map.get('far', options),
    (options) => map.getMany(['far', 'none'], options),
    (options) => map.hgetall('none', options),
    (options) => map.count('m/0/', options),
    async (options) => {
      for await (const _ of map.list('m/0/', options)) if (random.chance(0.1)) break
    },
    (options) => map.incr('visits', 1, options),
  ])
  const code = await call(random, ask)
  if (code !== undefined && ![...REFUSALS, ...DOUBTS].includes(code))
    violate('error', `a visitor: ${code}`)
}

async function runRound(round: number): Promise<void> {
  const visitor = far.session()
  await visitor.put('far', `${round}`)
  const calls = Array.from({ length: CALLS_PER_ROUND }, (_, at) => {
    const random = new Seeded(seed, `${round}/${at}`)
    return random.chance(0.8) ? write(random, round) : read(random, visitor.token)
  })
  await Promise.all(calls)
}

/** `found` has the serial numbers in the key, in their order there. */
function checkSequence(name: string, { kind, writes }: Key, found: number[]): void {
  if (new Set(found).size < found.length) violate('twice', `${name} has ${found.join()}`)
  if (kind !== 'appended' && found.some((serial, at) => serial < found[at - 1]!))
    violate('order', `${name} has ${found.join()}`)
  for (const { serial, outcome } of writes) {
    if (outcome !== 'doubt' && found.includes(serial) !== (outcome === 'done'))
      violate('outcome', `${name} has ${found.join()}, and ${serial} was ${outcome}`)
  }
}

async function check(name: string, key: Key): Promise<void> {
  const { kind, writes } = key
  const applied = writes.filter(({ outcome }) => outcome !== 'refused')
  if (kind === 'counter') {
    const sum = Number((await direct.get(name)) ?? 0)
    const least = applied.filter(({ outcome }) => outcome === 'done').length
    if (sum < least || sum > applied.length)
      violate('twice', `${name} is ${sum}, not ${least} to ${applied.length}`)
  } else if (kind === 'register' || kind === 'hash') {
    const found = kind === 'hash' ? await direct.hget(name, 'last') : await direct.get(name)
    const last = applied.findLastIndex(({ outcome }) => outcome === 'done')
    const allowed = applied
      .slice(Math.max(last, 0))
      .map(({ serial, deletes }) => (deletes ? undefined : `${serial}`))
    if (!allowed.includes(found) && !(last === -1 && found === undefined))
      violate('order', `${name} is ${found}, not one of ${allowed.join()}`)
  } else {
    const found: string[] = []
    if (kind === 'list') found.push(...(await direct.lrange(name)))
    else if (kind === 'text')
      found.push(...(await direct.getAll(name)).flatMap((one) => one.split(',')))
    else for await (const { value } of direct.list(`${name}/`)) found.push(value)
    checkSequence(name, key, found.map(Number))
  }
}

/** Keeps a copy of the keys until it sees `m/end`, and compares that with the map. */
async function watch(name: string, map: Client): Promise<void> {
  const copy = new Map<string, string | undefined>()
  try {
    for await (const { changes } of map.watchBatches('m/')) {
      for (const { key, value } of changes) copy.set(key, value)
      if (copy.has('m/end')) break
    }
  } catch (error) {
    return violate('watch', `${name} has ended with ${String(error)}`)
  }
  for (const [key, { kind }] of keys) {
    if (kind === 'register' && copy.get(key) !== (await direct.get(key)))
      violate('watch', `${name} has a wrong ${key}`)
  }
}

const watches = [
  watch('socket', direct),
  watch('proxy-session', proxied.session(null, { timeoutMs: 100 })),
]
const lease = await direct.lease('lease', 'held', { ttlMs: 900 })
const input = { isOpen: true }
process.stdin.resume().once('end', () => (input.isOpen = false))
const running = new Set<Promise<void>>()
for (let round = 0; input.isOpen; round++) {
  const one = runRound(round).then(() => {
    running.delete(one)
    console.log('round')
  })
  running.add(one)
  await (running.size < ROUNDS_AT_ONCE ? sleep(70) : Promise.race(running))
}
await Promise.all(running)
// A write that was given up in flight may still be applied. A later one of its key ends after it.
await Promise.all(
  [...keys.keys()].map((name) =>
    (name.includes('proxy') ? proxied : direct).persist(name).catch(() => undefined),
  ),
)
await direct.put('m/end', '')
for (const [name, key] of keys) await check(name, key)
await Promise.all([...watches, lease.release()])
console.log(JSON.stringify(report))
