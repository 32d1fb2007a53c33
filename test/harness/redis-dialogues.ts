/**
 * Tests that are tables of Redis commands. Two or more spaces separate the columns:
 *
 *     SET a 1 EX 9     +OK        set a, expire a     a command, its answer, its events (if any line of the table has some)
 *     GET a; TTL a     "1"; :9                        a pipeline
 *     other: GET a     "1"                            another client; `remote` writes as another machine does
 *     other:           (nothing)                      what this client has received meanwhile
 *     9000 ms later    (nothing)  expired a
 */
import assert from 'node:assert/strict'
import { describeEachMap } from './each-map.ts'
import { commandsOf, MemoryRedis } from './redis-memory.ts'
import { eventsUntilNow, RedisWorld, shown } from './redis.ts'

export const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value'
export const NO_INTEGER = '-ERR value is not an integer or out of range'

const LISTEN = 'CONFIG SET notify-keyspace-events EA; PSUBSCRIBE __keyevent*'

/**
 * Commands whose answers a slow fsync would change: they read a TTL, or set one in milliseconds.
 */
const TIMED = /\b(H?P?TTL|PX|H?PEXPIRE|PSETEX)\b/i

/** By their titles. */
type Tables = Record<string, string>

interface Speaker {
  say(line: string): Promise<string>
  received(): Promise<string[]>
}

interface Stage {
  client(name: string): Speaker
  pass(ms: number): Promise<unknown>
}

async function play(table: string, stage: Stage): Promise<void> {
  const lines = table.trim().split(/\n\s*/)
  const rows = lines.map((line) => line.split(/ {2,}/))
  const listener = rows.some((row) => row.length > 2) ? stage.client('listener') : undefined
  await listener?.say(LISTEN)
  const clients = new Map<string, Speaker>()
  for (const [at, [sent = '', ...expected]] of rows.entries()) {
    const [, name = '', line = ''] = /^(?:([a-z]+): ?)?(.*)$/s.exec(sent)!
    if (!clients.has(name)) clients.set(name, stage.client(name))
    const isPause = line.endsWith(' ms later')
    if (isPause) await stage.pass(Number.parseInt(line))
    const answer = (await clients.get(name)!.say(isPause ? '' : line)).trimEnd() || '(nothing)'
    const events = (await listener?.received())?.map(eventOf).join(', ') ?? ''
    const [got, wanted] = [`${answer}  ${events}`.trimEnd(), expected.join('  ')]
    assert.equal(got, wanted, `line ${at + 1}: ${sent.slice(0, 80)} gave ${got}, not ${wanted}`)
  }
}

function eventOf(message: string): string {
  const [, database, event, key] = /@(\d+)__:(\w+)" "(.*)"\]$/.exec(message) ?? []
  return database === '0' ? `${event} ${key}` : `${event} ${key} in ${database}`
}

/** One test for each table. */
export function dialogues(redis: MemoryRedis, tables: Tables): void {
  const stage: Stage = {
    client: (name) => redis.client(name === 'remote' ? redis.anotherServer() : redis.serverState),
    pass: (ms) => redis.clock.tickAsync(ms),
  }
  for (const [title, table] of Object.entries(tables)) it(title, () => play(table, stage))
}

/**
 * A suite of tables, in memory and in each kind of map. Where redis-server is installed, it
 * confirms them. Each command has one answer, and no time passes.
 */
export function describeAsInRedis(subject: string, tables: Tables): void {
  describe(`Redis commands: ${subject} (in memory)`, () =>
    dialogues(MemoryRedis.forEachTest(), tables))

  describe(`Redis commands: ${subject} (redis-server)`, () => {
    const world = new RedisWorld()
    let socket = ''
    before(async function () {
      socket = (await world.redisServer()) ?? this.skip()
    })
    realDialogues(world, () => socket, tables)
  })

  const untimed = Object.entries(tables).filter(([, table]) => !TIMED.test(table))
  describeEachMap(`Redis commands: ${subject}`, (served) =>
    realDialogues(new RedisWorld(), () => served.redisSocket, Object.fromEntries(untimed)),
  )
}

function realDialogues(world: RedisWorld, socket: () => string, tables: Tables): void {
  beforeEach(() => world.client(socket()).say('FLUSHALL'))
  after(() => world.end())
  const stage: Stage = {
    client: () => realSpeaker(world, socket()),
    pass: () => assert.fail('a test cannot move the clock of a real server'),
  }
  for (const [title, table] of Object.entries(tables)) it(title, () => play(table, stage))
}

function realSpeaker(world: RedisWorld, socket: string): Speaker {
  const client = world.client(socket)
  return {
    say: async (line) => (await client.all(commandsOf(line))).map(shown).join('; '),
    received: () => eventsUntilNow(client),
  }
}
