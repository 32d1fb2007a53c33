/** Redis connections to a real core, without a disk and a network. The test decides when time passes and when a client reads. */
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { Clock } from '@sinonjs/fake-timers'
import type { CoreSettings } from '../../src/core/contract/settings.ts'
import type { CoreDriver } from '../../src/daemon/engine/core-driver.ts'
import { Connection } from '../../src/redis/connection/connection.ts'
import { ServerState } from '../../src/redis/server-state.ts'
import type { ServerStateOptions } from '../../src/redis/server-state.ts'
import { committedView } from '../../src/redis/db/read-view.ts'
import type { DataDirectory } from '../../src/store/data-dir.ts'
import { CollectedLog } from './collected-log.ts'
import { Drivers, engineOptions } from './driver.ts'
import { encodeCommand, readReply, shown } from './redis.ts'
import { liveNetwork } from './sim-transport.ts'
import { stopTimers } from './stopped-time.ts'
import { MemoryData } from './memory-data.ts'
import { WAIT_MS } from './waits.ts'

/** Nothing waits for the system here. So all work is done when the core was idle for some turns of the event loop. */
const IDLE_TURNS = 6

/** Stops the clocks at 2,000,000,000 seconds after 1970. The event loop still runs. */
export function stoppedClock(): Clock {
  return stopTimers({
    now: 2_000_000_000_000,
    toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'],
  })
}

/** `; ` separates commands, and `""` is an empty word. */
export function commandsOf(line: string): string[][] {
  if (line === '') return []
  return line.split('; ').map((one) => one.split(' ').map((word) => (word === '""' ? '' : word)))
}

/** The daemon's end of a connection. */
class MemorySocket extends Duplex {
  /** One entry for each system call that a real socket would make. */
  readonly writes: Buffer[] = []
  #blocked: (() => void)[] | undefined
  #timer: NodeJS.Timeout | undefined

  override _read(): void {}

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    const write = (): void => {
      this.writes.push(Buffer.concat(chunks.map(({ chunk }) => chunk)))
      done()
    }
    if (this.#blocked === undefined) write()
    else this.#blocked.push(write)
  }

  /** The client reads nothing until the result is called. */
  block(): () => void {
    const blocked: (() => void)[] = (this.#blocked = [])
    return () => {
      this.#blocked = undefined
      for (const write of blocked) write()
    }
  }

  setTimeout(ms: number): void {
    clearTimeout(this.#timer)
    if (ms > 0) this.#timer = setTimeout(() => this.emit('timeout'), ms)
  }

  destroySoon(): void {
    if (this.writable) this.end(() => this.destroy())
  }
}

export class MemoryClient {
  readonly socket = new MemorySocket({ highWaterMark: 16 * 1024 })
  readonly connection: Connection
  readonly #settle: () => Promise<void>

  constructor(serverState: ServerState, settle: () => Promise<void>) {
    const options = { address: 'unix:0', needsPassword: serverState.password !== undefined }
    this.connection = new Connection(this.socket as unknown as Socket, serverState, options)
    this.#settle = settle
  }

  send(line: string): void {
    this.socket.push(Buffer.concat(commandsOf(line).map(encodeCommand)))
  }

  /** Sends the commands in one piece. Returns all that has arrived when the daemon has nothing more to do. */
  async say(line: string): Promise<string> {
    this.send(line)
    return (await this.received()).join('; ')
  }

  /** The replies since the last call. */
  async received(): Promise<string[]> {
    await this.#settle()
    const bytes = Buffer.concat(this.socket.writes.splice(0))
    const replies: string[] = []
    for (let at = 0; at < bytes.length;) {
      const next = readReply(bytes, at)
      if (next === undefined) return [...replies, `incomplete: ${bytes.toString('latin1', at)}`]
      replies.push(shown(next.reply))
      at = next.end
    }
    return replies
  }
}

export class MemoryRedis {
  clock!: Clock
  driver!: CoreDriver
  /** It tells the keyspace events of the map. */
  serverState!: ServerState
  /** Of all servers. */
  log!: CollectedLog
  commits = 0
  readonly #drivers = new Drivers()
  #heldDisk: Promise<void> | undefined
  #release: (failure?: Error) => void = () => undefined

  /** Gives each test of the current suite an empty map. */
  static forEachTest(settings?: CoreSettings): MemoryRedis {
    const redis = new MemoryRedis()
    beforeEach(() => redis.#start(settings))
    afterEach(() => redis.#end())
    return redis
  }

  async #start(settings?: CoreSettings): Promise<void> {
    this.clock = stoppedClock()
    this.log = new CollectedLog()
    const store = {
      async *load() {},
      async releaseMemory() {},
      commit: async () => {
        this.commits++
        await this.#heldDisk
      },
    }
    const withDataFormatRecorded = (write: () => unknown): unknown => write()
    const { epoch } = new MemoryData()
    const data = {
      path: '/nonexistent',
      isNew: true,
      setAwaitsFirstCommit: () => Promise.resolve(),
      store,
      withDataFormatRecorded,
      epoch,
    } as unknown as DataDirectory
    const transport = liveNetwork().transport('a')
    this.driver = await this.#drivers.start('a', transport, data, undefined, {
      options: engineOptions('a', settings),
      changed: (names) =>
        this.serverState.events.publishChanges(names, () =>
          committedView(this.driver.map, Date.now()),
        ),
    })
    this.serverState = this.anotherServer()
    this.commits = 0
  }

  async #end(): Promise<void> {
    try {
      this.releaseDisk()
      await this.#drivers.end()
    } finally {
      this.clock.uninstall()
    }
  }

  /** To the first server, writes through this one look like those of another machine. */
  anotherServer({
    password,
    memoryBytes = 2 ** 32,
    ...options
  }: Partial<Omit<ServerStateOptions, 'password'>> & {
    password?: string | undefined
  } = {}): ServerState {
    const unknown = () => Promise.reject(new Error('this test has no fleet'))
    this.driver.map.memory.requests.ledger.setLimit(memoryBytes)
    const serverState = new ServerState({
      driver: this.driver,
      password: password === undefined ? undefined : { accepts: (given) => given === password },
      allowFlush: true,
      valueBytesMax: 16 * 1024 * 1024,
      memoryBytes,
      log: this.log.logger,
      fleet: {
        status: unknown,
        waits: { converged: unknown, session: unknown, sessionToken: () => 'token' },
      },
      about: { name: 'a', version: '0.0.0', peerId: 'a' },
      ...options,
    })
    // Scripts are timed by a clock that cannot be stopped.
    serverState.scripts.budgetMs = WAIT_MS
    return serverState
  }

  client(serverState = this.serverState): MemoryClient {
    return new MemoryClient(serverState, () => this.settle())
  }

  /** No commit ends until `releaseDisk`. */
  holdDisk(): void {
    this.#heldDisk = new Promise((resolve, reject) => {
      this.#release = (failure) => (failure === undefined ? resolve() : reject(failure))
    })
  }

  releaseDisk(failure?: Error): void {
    this.#release(failure)
    this.#heldDisk = undefined
  }

  async settle(): Promise<void> {
    for (let idle = 0; idle < IDLE_TURNS; idle++) {
      const before = this.commits
      await new Promise((resolve) => setImmediate(resolve))
      if (this.commits > before) idle = 0
    }
  }
}
