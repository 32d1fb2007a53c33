/** Two daemons with fixtures of one size: one gets the commands, and its peer receives their writes. */
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { until } from '../../../harness/daemons.ts'
import { encodeCommand } from '../../../harness/redis.ts'
import type { Usage } from './probe.ts'
import { commandsOf, FIXTURES, fixturesOf, isBulk } from './rows.ts'
import type { Row } from './rows.ts'

export type Mode = 'alone' | 'MULTI' | 'script'

/** For one call. */
export interface Cost {
  own: Usage
  peer: Usage
  /** The first error among the replies. */
  error: string | undefined
}

const PROBE = new URL('probe.js', import.meta.url).href
/** As in production, and not the short intervals of tests. */
const SETTINGS = {
  redis: { allowFlush: true },
  repair: { interval: '30s', sessionTimeout: '60s' },
}
const END = 'the-end'
const FILL_STEP = 1000
/** A cheap row is repeated, up to this many calls or this much time. */
const CALLS_MAX = 100
const CALLS_MS = 100
/** A daemon is idle if it takes less CPU time in such a period. */
const QUIET = { ms: 100, cpuMs: 10 }
const SETTLE_MS_MAX = 5_000

export class Pair {
  readonly #size: number
  readonly #socket: string
  readonly #probes: Socket[]
  readonly #filled = new Set<string>()
  #calls = 0

  private constructor(size: number, daemons: TestDaemon[]) {
    this.#size = size
    this.#socket = path.join(daemons[0]!.dir, 'redis')
    this.#probes = daemons.map(({ dir }) =>
      connect(path.join(dir, 'probe')).on('error', () => undefined),
    )
  }

  static async start(fleet: ProcessCluster, size: number): Promise<Pair> {
    const daemons = await fleet.startMany(2, SETTINGS, () => ({
      wrap: ['env', `NODE_OPTIONS=--import=${PROBE}`],
      settings: { redis: { socket: 'redis' } },
    }))
    await until('format 2', async () => (await daemons[0]!.client.status()).format?.active === 2)
    const pair = new Pair(size, daemons)
    await pair.#send([['EVAL', 'return 1', '0']])
    return pair
  }

  async measure(row: Row, mode: Mode): Promise<Cost> {
    const fixtures = fixturesOf(row)
    const isFilling = fixtures.some((name) => !this.#filled.has(name))
    for (const name of fixtures) await this.#fill(name)
    if (isBulk(row)) await this.#send([['DEL', 'copy']], true)
    if (isBulk(row) || isFilling) await this.#settle()
    const first = await this.#run(row, mode, 1)
    if (isBulk(row)) this.#forget(row)
    if (isBulk(row) || row.cost === 'linear' || row.line === 'QUIT') return first
    const calls = Math.min(CALLS_MAX, Math.floor((3 * CALLS_MS) / first.own.cpuMs))
    if (first.own.cpuMs > CALLS_MS) return first
    // Many calls are a large request, so the stall is that of the single one.
    const { own, peer, error } = await this.#run(row, mode, calls)
    return {
      own: { ...own, stallMs: first.own.stallMs },
      peer: { ...peer, stallMs: first.peer.stallMs },
      error: first.error ?? error,
    }
  }

  async #run(row: Row, mode: Mode, calls: number): Promise<Cost> {
    const fixtures = fixturesOf(row).map((name) => FIXTURES[name]!)
    const commands = Array.from({ length: calls }, () =>
      commandsOf(row.line, this.#calls++ % this.#size),
    ).flat()
    const writes = fixtures.flatMap(({ element, after }) =>
      commandsOf(after === undefined ? element : `${element}; ${after}`),
    )
    const select = ['SELECT', String(fixtures[0]?.database ?? 0)]
    const sent = mode === 'alone' ? commands : wrapped([...writes, ...commands], mode)
    await this.#usage()
    const error = await this.#send([select, ...sent], row.cost !== 'session')
    const [own, peer] = (await this.#usage()).map((one) => ({ ...one, cpuMs: one.cpuMs / calls }))
    return { own: own!, peer: peer!, error }
  }

  async #fill(name: string): Promise<void> {
    if (this.#filled.has(name)) return
    const { database = 0, element, after } = FIXTURES[name]!
    for (const line of after === undefined ? [element] : [element, after]) {
      for (let from = 0; from < this.#size; from += FILL_STEP) {
        const length = Math.min(FILL_STEP, this.#size - from)
        const commands = Array.from({ length }, (_, at) => commandsOf(line, from + at)).flat()
        const error = await this.#send([['SELECT', String(database)], ...commands], true)
        if (error !== undefined) throw new Error(`${line}: ${error}`)
      }
    }
    this.#filled.add(name)
  }

  /** Of the fixtures that a row has used up. */
  #forget(row: Row): void {
    if (row.line === 'FLUSHALL') this.#filled.clear()
    if (row.cost === 'copying') return
    for (const name of fixturesOf(row)) this.#filled.delete(name)
  }

  /** So that a row does not pay for the garbage of the set-up, or for the compaction of what that wrote. */
  async #settle(): Promise<void> {
    await this.#usage('collect')
    for (let waited = 0; waited < SETTLE_MS_MAX; waited += QUIET.ms) {
      await setTimeout(QUIET.ms)
      if ((await this.#usage()).every(({ cpuMs }) => cpuMs < QUIET.cpuMs)) return
    }
  }

  #usage(request = 'usage'): Promise<Usage[]> {
    return Promise.all(
      this.#probes.map(async (probe) => {
        probe.write(request)
        const [answer] = (await once(probe, 'data')) as [Buffer]
        return JSON.parse(String(answer)) as Usage
      }),
    )
  }

  /** In one pipeline on a new connection. Returns the first error. */
  async #send(commands: string[][], waitsForPeer = false): Promise<string | undefined> {
    const last = [...(waitsForPeer ? [['WAIT', '1', '0']] : []), ['ECHO', END]]
    const socket = connect(this.#socket).setEncoding('latin1')
    socket.write(Buffer.concat([...commands, ...last].map(encodeCommand)))
    let replies = ''
    let tail = ''
    for await (const chunk of socket as AsyncIterable<string>) {
      replies += chunk
      tail = (tail + chunk).slice(-END.length - 2)
      if (tail === `${END}\r\n`) break
    }
    return /^-[A-Z]+ .*/m.exec(replies)?.[0]
  }
}

/** Runs the commands that are its arguments, each after the number of its words. */
const SCRIPT = `local at = 1
while at <= #ARGV do
  local last = at + ARGV[at]
  redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end`

function wrapped(commands: string[][], mode: Mode): string[][] {
  if (mode === 'MULTI') return [['MULTI'], ...commands, ['EXEC']]
  return [['EVAL', SCRIPT, '0', ...commands.flatMap((words) => [String(words.length), ...words])]]
}
