/** What users and operators do with a fleet, and what each costs the daemons in CPU time and bytes. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import type { ControlClient } from '../../../../src/control/client/client.ts'
import { SessionTracker } from '../../../../src/control/client/session.ts'
import { bytes, PROJECT_ROOT, until } from '../../../harness/daemons.ts'
import type { TestDaemon } from '../../../harness/daemons.ts'
import { WireClient } from '../../../harness/redis.ts'
import { PATIENT, redisSocketOf, untilComplete } from './fleets.ts'
import type { AgedFleet } from './fleets.ts'

/** nginx allows this much for all headers of a response, and the others take some hundred bytes. */
const TOKEN_LENGTH_MAX = 3_500

const COMMANDS = [
  'GET visits',
  'INCR visits',
  'INCRBYFLOAT energy 0.25',
  'HINCRBY stats requests 1',
  'HSET stats latest now',
  'HGETALL stats',
  'SADD online me',
  'SMEMBERS online',
  'ZINCRBY scores 1 anna',
  'ZRANGE scores 0 -1 WITHSCORES',
  'LPUSH feed entry',
  'RPOP feed',
  'LRANGE feed 0 9',
  'SET greeting hello EX 3600',
  'EXPIRE visits 86400',
  'PERSIST visits',
  'COPY visits copy REPLACE',
  'SCAN 0 COUNT 20',
  'DBSIZE',
]

export interface Cost {
  name: string
  /** `constant`: it depends only on the live data. `linear`: it may grow with what must be kept. */
  growth: 'constant' | 'linear'
  cpuMs: number
  /** On the wire, between daemons. */
  bytes: number
  /** How many pulls the operation may need. */
  pulls?: number
}

/** Of all threads that still run. */
function cpuMsOf({ pid }: TestDaemon): number {
  const nanoseconds = (task: string): number =>
    Number(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8').split(' ')[0])
  return readdirSync(`/proc/${pid}/task`).reduce((sum, task) => sum + nanoseconds(task), 0) / 1e6
}

/** What the kernel has counted on the daemon's open TCP connections, in both directions. */
async function bytesOf({ pid }: TestDaemon): Promise<number> {
  const { stdout } = await promisify(execFile)('ss', ['-tinpHO'], { maxBuffer: 2 ** 26 })
  const own = stdout.split('\n').filter((line) => line.includes(`pid=${pid},`))
  const counts = own.flatMap((line) => [...line.matchAll(/bytes_(?:sent|received):(\d+)/g)])
  return counts.reduce((sum, [, count]) => sum + Number(count), 0)
}

async function readVisits(
  client: ControlClient,
): Promise<{ value: string; token: string } | undefined> {
  const read = await client.get(bytes('visits'))
  return read.found ? { value: Buffer.from(read.value).toString(), token: read.token } : undefined
}

export class Operations {
  readonly costs: Cost[] = []
  readonly #fleet: AgedFleet
  readonly #repeats: number
  #visits: number

  constructor(fleet: AgedFleet, repeats: number) {
    this.#fleet = fleet
    this.#repeats = repeats
    this.#visits = fleet.visits
  }

  get #all(): TestDaemon[] {
    return [this.#fleet.writer, ...this.#fleet.peers]
  }

  #client(daemon: TestDaemon) {
    return daemon.client.map(this.#fleet.map)
  }

  async #type(daemon: TestDaemon, ...words: string[]): Promise<string> {
    const bin = path.dirname(daemon.program ?? path.join(PROJECT_ROOT, 'bin/hearsayd'))
    const command = [path.join(bin, 'hearsay'), '--socket', daemon.socket, ...words]
    return (await promisify(execFile)(process.execPath, command, { maxBuffer: 2 ** 26 })).stdout
  }

  /** On a busy machine it can find a peer that is slow to answer, and exits with 1. */
  #doctor(daemon: TestDaemon): Promise<string> {
    return this.#type(daemon, '--map', this.#fleet.map, 'doctor').catch(
      ({ code, stdout }: { code: number; stdout: string }) => {
        assert.ok(code === 1 && stdout.includes('counters'), `doctor failed: ${stdout}`)
        return stdout
      },
    )
  }

  /** Counts the CPU time of all daemons, and the traffic of `subject`, which may start during `run`. */
  async #measure(
    name: string,
    run: () => Promise<unknown>,
    options: { subject?: TestDaemon; growth?: Cost['growth'] } = {},
  ): Promise<void> {
    const { subject = this.#fleet.writer, growth = 'constant' } = options
    const daemons = [...new Set([...this.#all, subject])]
    const cpuMs = (): number =>
      daemons.reduce((sum, one) => sum + (one.running ? cpuMsOf(one) : 0), 0)
    const bytesBefore = subject.running ? await bytesOf(subject) : 0
    const cpuMsBefore = cpuMs()
    await run()
    const cost = { name, growth, cpuMs: cpuMs() - cpuMsBefore }
    this.costs.push({ ...cost, bytes: (await bytesOf(subject)) - bytesBefore })
  }

  async #repeat(step: () => Promise<unknown>, times = this.#repeats): Promise<void> {
    for (let count = 0; count < times; count++) await step()
  }

  async #increment(daemon = this.#fleet.writer): Promise<void> {
    await this.#client(daemon).batch([{ op: 'incr', key: bytes('visits') }])
    this.#visits++
  }

  async #untilCounted(daemons = this.#all): Promise<void> {
    for (const daemon of daemons) {
      const read = async () => (await readVisits(this.#client(daemon)))?.value
      const what = `${daemon.name} to count ${this.#visits} visits`
      await until(what, async () => (await read()) === String(this.#visits), {
        ...PATIENT,
        onFailure: async () => `it has ${await read()}`,
      })
    }
  }

  async commands(): Promise<void> {
    const redis = new WireClient(redisSocketOf(this.#fleet.writer))
    const ask = async (line: string): Promise<void> => {
      assert.doesNotMatch(await redis.say(line), /^-/, line)
      if (line === 'INCR visits') this.#visits++
    }
    // The first round lets V8 compile the code, in the old fleet as in the new.
    for (const line of COMMANDS) await this.#repeat(() => ask(line))
    for (const line of COMMANDS) await this.#measure(line, () => this.#repeat(() => ask(line)))
    redis.end()
    await this.#untilCounted()
  }

  async httpAndSessions(): Promise<void> {
    const [writer, peer] = this.#all as [TestDaemon, TestDaemon]
    const read = async (): Promise<void> => {
      const { token } = (await readVisits(this.#client(writer)))!
      assert.ok(token.length < TOKEN_LENGTH_MAX, `an ETag of ${token.length} bytes`)
    }
    await this.#measure('GET over HTTP', () => this.#repeat(read))
    const session = new SessionTracker()
    const moveBetweenDaemons = async (): Promise<void> => {
      await this.#client(writer)
        .inSession(session)
        .batch([{ op: 'incr', key: bytes('visits') }])
      const read = await readVisits(this.#client(peer).inSession(session))
      assert.equal(read?.value, String(++this.#visits))
      assert.ok(session.token.length < TOKEN_LENGTH_MAX)
    }
    await this.#measure('session', () => this.#repeat(moveBetweenDaemons, this.#repeats / 10))
    // A move that overtakes gossip pulls, and so may the peer in turn.
    this.costs.at(-1)!.pulls = (2 * this.#repeats) / 10
  }

  async watch(): Promise<void> {
    await this.#measure('watch', async () => {
      const events = await this.#client(this.#fleet.peers[0]!).watch(bytes('visits'))
      await this.#repeat(() => this.#increment())
      for await (const event of events) {
        const value = 'entry' in event ? event.entry?.siblings[0]?.value : undefined
        if (value !== undefined && Buffer.from(value).toString() === String(this.#visits)) return
      }
      assert.fail('the watch ended')
    })
  }

  /** The writer starts again, and repairs what it has missed. Its traffic includes the reconnection. */
  async outage(): Promise<void> {
    const { writer, peers, map } = this.#fleet
    await this.#untilCounted()
    await writer.stop()
    await this.#repeat(() => this.#increment(peers[0]), 10)
    await this.#measure('start and repair', async () => {
      await writer.start()
      await this.#increment()
      await untilComplete(writer, map)
      await this.#untilCounted()
    })
    const cost = this.costs.pop()!
    this.costs.push({ ...cost, name: 'start', growth: 'linear', bytes: 0 })
    this.costs.push({ ...cost, name: 'reconnection and repair', cpuMs: 0 })
  }

  async firstSyncAndJoin(): Promise<void> {
    const { map } = this.#fleet
    const member = await this.#fleet.createMember()
    const sync = async (): Promise<void> => {
      await untilComplete(await member.start(), map)
      await this.#untilCounted([member])
    }
    await this.#measure('first sync', sync, { subject: member, growth: 'linear' })
    await member.client.leave()
    await member.expectEnd()
    const device = await this.#fleet.createDevice?.()
    if (device === undefined) return
    await this.#measure('join', () => device.daemon.start(), {
      subject: device.daemon,
      growth: 'linear',
    })
    this.costs.at(-1)!.bytes = device.joinBytes()
    await device.daemon.stop()
  }

  async tools(): Promise<void> {
    const { writer, peers, map } = this.#fleet
    const member = peers[0]!
    const inMap = (...words: string[]) => this.#type(member, '--map', map, ...words)
    for (let entry = 0; entry < 100; entry++)
      await this.#client(writer).put(
        bytes(`out/${entry}`),
        bytes('a line'),
        entry === 99 ? { wait: peers.length } : {},
      )
    const forward = () => inMap('forward', 'out/', '--once', '--', 'wc', '-l')
    await this.#measure('forward', forward, { subject: member })
    assert.equal((await this.#client(member).count({ prefix: bytes('out/') })).count, 0)
    await this.#measure('doctor', () => this.#doctor(member), { subject: member })
    const backup = path.join(member.dir, 'backup')
    await this.#measure('backup', () => this.#type(member, 'backup', backup), {
      subject: member,
      growth: 'linear',
    })
    const reset = async (): Promise<void> => {
      const { token } = await this.#client(writer).delete(bytes('visits'))
      assert.ok(token.length < TOKEN_LENGTH_MAX, `a token of ${token.length} bytes`)
      for (const daemon of peers)
        await until(
          'the reset',
          async () => (await readVisits(this.#client(daemon))) === undefined,
          PATIENT,
        )
    }
    await this.#measure('reset', reset, { growth: 'linear' })
    const restore = async (): Promise<void> => {
      await inMap('restore', backup, '--revive', 'visits')
      await this.#untilCounted()
    }
    await this.#measure('restore', restore, { growth: 'linear' })
    await this.#measure('INCR after a reset', () => this.#repeat(() => this.#increment()))
    await this.#untilCounted()
  }

  /** Runs each command that `doctor` advises for a large counter. Returns how many there were. */
  async shrinkCounters(): Promise<number> {
    const { writer } = this.#fleet
    const redis = new WireClient(redisSocketOf(writer))
    const readAll = async () => [
      await redis.say('GET energy'),
      await redis.say('HGET stats requests'),
      await redis.say('ZSCORE scores anna'),
    ]
    const before = await readAll()
    for (let count = 0; ; count++) {
      const advice = /redis-cli .*/.exec(await this.#doctor(writer))?.[0]
      if (advice === undefined) {
        redis.end()
        return count
      }
      assert.ok(count < COMMANDS.length, `this does not shrink the counter: ${advice}`)
      await promisify(execFile)('bash', ['-c', advice.replace('SOCKET', redisSocketOf(writer))])
      assert.deepEqual(await readAll(), before)
    }
  }

  /** Restarts each daemon in turn with the program of this checkout, while all count. */
  async upgrade(): Promise<void> {
    for (const daemon of this.#all) {
      for (const one of this.#all) await this.#increment(one)
      await this.#untilCounted()
      await daemon.stop()
      daemon.program = undefined
      await untilComplete(await daemon.start(), this.#fleet.map)
    }
    for (const one of this.#all) await this.#increment(one)
    await this.#untilCounted()
  }
}
