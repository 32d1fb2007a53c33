/** Clients that write, read, watch and ask for verdicts on every replica, through all faults. */
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Seeded } from '../../../harness/seeded.ts'
import { Client, WRITE_FORMS } from './client.ts'
import type { Session } from './client.ts'
import type { Cast } from './cluster.ts'
import { now } from './history.ts'
import type { History } from './history.ts'
import { positionIn } from './model.ts'
import { Watcher } from './watcher.ts'

/** Mean pauses. Questions are rare, because they start repairs, which would hide faults. */
const PAUSE_MS = { write: 400, read: 500, watch: 400, question: 3_000 }
/** A slow request lengthens the next pause, so that a busy machine gets less load. */
const BACKOFF = { factor: 8, msMax: 1_000 }
const CONFIRM_CHANCE = 0.15
/** Above `gossip.inlineBytes`: such a write is pulled, so later ones overtake it. */
const LARGE = { bytes: 17_000, chance: 0.04 }
const WATCH_EVENTS_MAX = 400
const TIMEOUT_UNDER_FAULTS_MS = 400

export const QUESTIONS = ['peers', 'fleet', 'leaves', 'after', 'fresh', 'session'] as const

export interface WorkloadOptions {
  /** Factors for the pauses. */
  slowdown?: Partial<typeof PAUSE_MS>
  questions?: readonly (typeof QUESTIONS)[number][]
  calmTimeoutMs?: number
  /** Questions always wait as long as in a calm. */
  hasPatientQuestions?: boolean
  hasLargeValues?: boolean
}

export class Workload {
  clients: Client[] = []
  readonly watchers = new Map<Client, Watcher>()
  /** Every write asks for confirmation, and requests wait long enough for a slow machine. */
  isCalm = false
  readonly #cluster: Cast
  readonly #history: History
  readonly #seed: number
  readonly #options: Required<WorkloadOptions>
  /** The clients that do more than write. */
  #readers: Client[] = []
  /** One for each map, which moves between its daemons. */
  readonly #sessions = new Map<string, Session>()
  readonly #synced = new WeakSet<Client>()
  readonly #writers = new Map<Client, Step>()
  /** Of each daemon: writes and questions, and reads and watches. */
  readonly #loops = new Map<string, Record<'active' | 'passive', Loops>>()

  constructor(cluster: Cast, history: History, seed: number, options: WorkloadOptions = {}) {
    this.#options = {
      slowdown: {},
      questions: QUESTIONS,
      calmTimeoutMs: 5_000,
      hasPatientQuestions: false,
      hasLargeValues: true,
      ...options,
    }
    this.#cluster = cluster
    this.#history = history
    this.#seed = seed
  }

  client(daemon: string, map: string): Client {
    return this.clients.find(({ replica }) => replica.daemon === daemon && replica.map === map)!
  }

  start(daemon: string, { onlyWrites = false, onlyReads = false } = {}): void {
    const { slowdown, questions } = this.#options
    const [active, passive] = [new Loops(), new Loops()]
    this.#loops.set(daemon, { active, passive })
    for (const map of this.#cluster.mapsOf(daemon)) {
      const client = new Client(this.#cluster, this.#history, { daemon, map })
      const watcher = new Watcher(client, this.#history)
      this.clients.push(client)
      this.watchers.set(client, watcher)
      const repeat = (loops: Loops, job: keyof typeof PAUSE_MS, step: Step): void => {
        const random = new Seeded(this.#seed, `${daemon} ${map} ${job}`)
        loops.add(async () => {
          const began = now()
          await this.attempt(client, () => step(random))
          const backoff = Math.min(BACKOFF.factor * (now() - began), BACKOFF.msMax)
          return Math.max(random.int(0, 2 * PAUSE_MS[job]), backoff) * (slowdown[job] ?? 1)
        })
      }
      if (!onlyReads && this.#cluster.writersOf(map).includes(daemon))
        repeat(active, 'write', this.#addWriter(client))
      if (onlyWrites) continue
      this.#readers.push(client)
      repeat(passive, 'read', (random) =>
        random.chance(0.5) ? client.readRedis() : client.readHttp(),
      )
      repeat(passive, 'watch', (random) =>
        watcher.follow(random.int(1, WATCH_EVENTS_MAX), passive.signal),
      )
      repeat(active, 'question', async (random) => {
        await client.status()
        await this.ask(client, random.pick(questions), random.pick(this.#cluster.writersOf(map)))
      })
    }
  }

  /** One write besides those of the loop. */
  write(client: Client): Promise<void> {
    const random = new Seeded(this.#seed, `write ${this.#history.of('write').length}`)
    return this.attempt(client, () => this.#writers.get(client)!(random))
  }

  /** Ends writes and questions, on one daemon or on all. Reads and watches go on. */
  async quiesce(daemon?: string): Promise<void> {
    await Promise.all(this.#loopsOf(daemon).map(({ active }) => active.stop()))
  }

  async stop(daemon?: string): Promise<void> {
    const passives = this.#loopsOf(daemon).map(({ passive }) => passive.stop())
    await Promise.all([this.quiesce(daemon), ...passives])
  }

  /** Ends the clients of a daemon that is gone for good. */
  remove(daemon: string): Promise<void> {
    const isOfAnother = ({ replica }: Client): boolean => replica.daemon !== daemon
    this.clients = this.clients.filter(isOfAnother)
    this.#readers = this.#readers.filter(isOfAnother)
    return this.stop(daemon)
  }

  #loopsOf(daemon: string | undefined) {
    return daemon === undefined ? [...this.#loops.values()] : [this.#loops.get(daemon)!]
  }

  /** `writer`: whose token `after` takes, and from where a session comes. */
  async ask(client: Client, question: (typeof QUESTIONS)[number], writer: string): Promise<void> {
    const { daemon, map } = client.replica
    const { hasPatientQuestions, calmTimeoutMs } = this.#options
    const timeoutMs = hasPatientQuestions ? calmTimeoutMs : this.#timeoutMs
    if (question === 'fresh') await client.readHttp({ timeoutMs, isFresh: true })
    else if (question === 'session') {
      const before = this.#running(map).find(({ replica }) => replica.daemon === writer)
      if (before !== undefined) await this.attempt(before, () => this.#visit(before, timeoutMs))
      await this.#visit(client, timeoutMs)
    } else if (question === 'after') {
      const after = this.#clientsOf(map).find(({ token }) => token?.writer === writer)?.token
      if (after !== undefined) await client.readHttp({ timeoutMs, after })
    } else {
      await client.askConverged(
        this.#cluster.members.includes(daemon) ? question : 'peers',
        timeoutMs,
      )
      this.#probe(map)
    }
  }

  async #visit(client: Client, timeoutMs: number): Promise<void> {
    const { map } = client.replica
    const session = this.#sessions.get(map) ?? { token: 'new', seen: [] }
    const next = await client.readHttp({ timeoutMs, session })
    if (next !== undefined) this.#sessions.set(map, next)
  }

  get #timeoutMs(): number {
    return this.isCalm ? this.#options.calmTimeoutMs : TIMEOUT_UNDER_FAULTS_MS
  }

  /** The writes of a client are numbered, so each waits for the one before. */
  #addWriter(client: Client): Step {
    const write = this.#writer(client)
    let latest: Promise<unknown> = Promise.resolve()
    const step: Step = (random) =>
      (latest = latest.catch(() => undefined).then(() => write(random)))
    this.#writers.set(client, step)
    return step
  }

  #writer(client: Client): Step {
    const { daemon, map } = client.replica
    // Loading Lua costs as much as a start, so only one daemon gets scripts.
    const forms = WRITE_FORMS.filter((form) => form !== 'script' || daemon === 'b')
    let position: number | undefined = 0
    return async (random) => {
      // A daemon that joins without a ticket has no sorted sets until it has met its fleet.
      if (position === 0 && (await client.http.status()).format?.active === 1) return
      // After a failure only the daemon knows whether the write has happened.
      const n = 1 + (position ?? positionIn((await client.readRedis()).view, daemon))
      const isLarge = this.#options.hasLargeValues && random.chance(LARGE.chance)
      const payload = 'v'.repeat(isLarge ? LARGE.bytes : 1)
      const peers = this.#cluster.writersOf(map).length - 1
      const confirm =
        this.isCalm || random.chance(CONFIRM_CHANCE)
          ? { wait: random.int(1, daemon === 'writer' ? 1 : peers), timeoutMs: this.#timeoutMs }
          : undefined
      position = undefined
      await client.write({ n, form: random.pick(forms), payload, confirm })
      position = n
      if (confirm !== undefined) this.#probe(map)
    }
  }

  /** Reads the replicas right after a verdict, before replication can make a false one true. */
  #probe(map: string): void {
    for (const client of this.#running(map)) void this.attempt(client, () => client.readHttp())
  }

  /** The clients that read, on the daemons that are not away. */
  #running(map: string): Client[] {
    const away = this.#history.of('outage').filter(({ end }) => end === Infinity)
    return this.#readers.filter(
      ({ replica }) => replica.map === map && !away.some(({ daemon }) => daemon === replica.daemon),
    )
  }

  #clientsOf(map: string): Client[] {
    return this.clients.filter(({ replica }) => replica.map === map)
  }

  /** Records an error instead of throwing it. A daemon may refuse a request only until it has been seen synced. */
  async attempt(client: Client, request: () => Promise<unknown>): Promise<void> {
    const { replica, http } = client
    const start = now()
    let isSynced = this.#synced.has(client)
    try {
      isSynced ||= (await http.ready()).completeness.state !== 'syncing'
      if (isSynced) this.#synced.add(client)
      await request()
    } catch (error) {
      if (!isSynced && /LOADING|is still copying/.test(String(error))) return
      if (this.#loops.get(replica.daemon)!.passive.signal.aborted) return
      this.#history.add('error', { ...replica, message: String(error) }, start)
    }
  }
}

type Step = (random: Seeded) => Promise<unknown>

export class Loops {
  readonly #abort = new AbortController()
  readonly #running: Promise<void>[] = []
  readonly signal: AbortSignal = this.#abort.signal

  constructor() {
    setMaxListeners(0, this.signal)
  }

  /** `step` returns the pause before its next call. */
  add(step: () => Promise<number>): void {
    const { signal } = this
    const loop = async (): Promise<void> => {
      while (!signal.aborted) await sleep(await step(), 0, { signal }).catch(() => undefined)
    }
    this.#running.push(loop())
  }

  async stop(): Promise<void> {
    this.#abort.abort()
    await Promise.all(this.#running)
  }
}
