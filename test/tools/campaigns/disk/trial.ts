/** One seed of the campaign `disk`: a daemon on a small volume, its peer on a large one, a leaf of both, and drawn steps. */
import assert from 'node:assert/strict'
import { rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { HearsayError } from '../../../../src/errors.ts'
import { converged, until, WAIT_MS } from '../../../harness/daemons.ts'
import type { ProcessCluster, TestDaemon } from '../../../harness/daemons.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { fill, fillExceptRootBlocks } from '../../../harness/small-disk.ts'
import { typingAt } from '../../../harness/typing.ts'
import { Account } from './account.ts'
import type { Shape } from './account.ts'
import { TypedKeys } from './data-types.ts'
import { exceptOfFullValueFile, leastFreeDuring } from './free-space.ts'
import { backUp, damageOneByte, replaceStoreByBackup } from './stores.ts'

const KiB = 1024
const MiB = 1024 * KiB
const MEMORY_LIMITS = ['96MiB', '128MiB', '256MiB', '1GiB']
const LONG_WAIT = { waitMs: 4 * WAIT_MS }
/** More small values in one step only take time. */
const KEYS_PER_LOAD_MAX = 30_000
export const STEPS = [
  'load',
  'fill',
  'overwrite',
  'delete',
  'ttl',
  'peer',
  'foreign',
  'kill',
  'types',
  'damage',
  'backup',
  'neighbour',
  'leaf',
] as const
export type Step = (typeof STEPS)[number]

export interface TrialOptions {
  seed: number
  /** How many are drawn, or which are taken. */
  steps: number | readonly Step[]
  /** The mount point of an empty file system. */
  volume: string
  volumeBytes: number
  /** Whether the file system keeps a large share for root, as which the daemon runs. */
  hasRootBlocks?: boolean
  /** Another build's hearsayd. */
  program?: string | undefined
  say?: (line: string) => void
}

export async function runTrial(fleet: ProcessCluster, options: TrialOptions): Promise<void> {
  const random = new Seeded(options.seed, 'disk')
  const common = daemonOptions(options)
  const networkKey = fleet.networkKey().file
  const memory = random.pick(MEMORY_LIMITS)
  const daemon = await fleet.start({
    ...common,
    data: path.join(options.volume, 'data'),
    settings: { networkKey, first: true, limits: { memory } },
  })
  await daemon.client.initRoster()
  await daemon.client.createMap({ name: 'named', bytesMax: options.volumeBytes })
  const { ticket: join } = await daemon.client.invite({ name: 'peer' })
  const peer = await fleet.start({ ...common, name: 'peer', settings: { join } })
  await new Trial(fleet, daemon, peer, random, { ...options, memory }).run()
}

class Trial {
  readonly #fleet: ProcessCluster
  readonly #daemon: TestDaemon
  readonly #peer: TestDaemon
  readonly #random: Seeded
  readonly #options: TrialOptions
  /** What the daemon writes to `default` and to the named map. */
  readonly #own: Account[]
  readonly #ofPeer: Account
  readonly #typed: TypedKeys
  #leaf: TestDaemon | undefined
  #memoryLimit: string
  #memoryLimitMax: string

  constructor(
    fleet: ProcessCluster,
    daemon: TestDaemon,
    peer: TestDaemon,
    random: Seeded,
    options: TrialOptions & { memory: string },
  ) {
    this.#memoryLimit = this.#memoryLimitMax = options.memory
    this.#fleet = fleet
    this.#typed = new TypedKeys(typingAt(daemon.socket))
    this.#daemon = daemon
    this.#peer = peer
    this.#random = random
    this.#options = options
    this.#own = [daemon.client, daemon.client.map('named')].map(
      (to) => new Account(to, 'k', random),
    )
    this.#ofPeer = new Account(peer.client, 'p', random)
  }

  async run(): Promise<void> {
    const { steps, say } = this.#options
    const drawn =
      typeof steps === 'number'
        ? Array.from({ length: steps }, () => this.#random.pick(STEPS))
        : steps
    await this.#typed.create()
    if (this.#options.hasRootBlocks === true) await this.#writeToRootBlocks()
    for (const step of drawn) {
      const failures = this.#failedCommits
      const outcome = await this.#take(step, this.#own[+this.#random.chance(0.3)]!)
      const { store, memory } = await this.#restartAndCheck()
      const sizes = [store.sizeBytes, memory.valuesOnDisk?.fileBytes ?? 0, store.freeBytes]
      say?.(
        `${step}: ${outcome}; store, value file, free: ${sizes.map((n) => Math.round(n / MiB)).join(', ')} MiB; limits.memory ${this.#memoryLimit}`,
      )
      if (step === 'foreign') await this.#removeForeignFile()
      if (this.#random.chance(0.4) && (await this.#probe()).length > 0)
        await this.#deleteHalfAndWrite()
      if (step !== 'foreign')
        assert.equal(this.#failedCommits, failures, 'the daemon has filled its own disk')
    }
    await this.#deleteHalfAndWrite()
    await converged([this.#daemon, this.#peer])
    await this.#ofPeer.check(this.#daemon.client)
  }

  get #failedCommits(): number {
    return this.#daemon.logged('the store failed;').length
  }

  get #foreignFile(): string {
    return path.join(this.#options.volume, 'foreign')
  }

  async #take(step: Step, account: Account): Promise<string> {
    const random = this.#random
    switch (step) {
      case 'load':
        return describe(await this.#load(account, random.float() / 2))
      case 'fill':
        return describe(await this.#fill(account))
      case 'ttl':
        return describe(await this.#load(account, 1 / 4, { ...this.#shape(), ttlMs: 2_000 }))
      case 'overwrite':
        assert.deepEqual(await this.#overwriteAll(), [], 'overwrites are refused')
        return 'done'
      case 'delete':
        assert.deepEqual(await account.delete(this.#someKeys(account, random.float())), [])
        return 'done'
      case 'peer':
        // What the daemon has skipped takes the room that its deletes make, so it must stay a small part.
        assert.deepEqual(await this.#ofPeer.delete([...this.#ofPeer.shapes.keys()]), [])
        return describe(await this.#load(this.#ofPeer, 1 / 16))
      case 'foreign': {
        const writing = this.#overwriteAll()
        await sleep(random.int(0, 1_000))
        fill(this.#foreignFile)
        const left = random.pick([0, 0, 200 * KiB, 3 * MiB])
        truncateSync(this.#foreignFile, Math.max(0, statSync(this.#foreignFile).size - left))
        const refusals = [...(await writing), ...(await this.#load(account, 1 / 8))]
        return `${left} bytes left, ${describe(refusals)}, ${await this.#backUp()}`
      }
      case 'types':
        return this.#updateEveryTypeAtTheBound()
      case 'damage':
        return this.#startWithDamagedByte()
      case 'backup':
        return this.#backUp()
      case 'neighbour':
        return this.#shareVolume()
      case 'leaf':
        return this.#deliverBacklogOfLeaf()
      case 'kill': {
        const writing = random.chance(0.5) ? this.#overwriteAll() : this.#load(account, 1 / 2)
        await sleep(random.int(0, 2_000))
        await this.#daemon.kill()
        await writing
      }
    }
    return 'done'
  }

  #fill(account: Account): Promise<HearsayError[]> {
    return this.#load(account, 1, { valueBytes: this.#random.pick([32, 256]) * KiB })
  }

  async #writeToRootBlocks(): Promise<void> {
    fillExceptRootBlocks(this.#foreignFile)
    await this.#daemon.restart()
    assert.deepEqual(await this.#probe(), [], 'root cannot use its blocks')
    rmSync(this.#foreignFile)
  }

  async #updateEveryTypeAtTheBound(): Promise<string> {
    const filled = describe(await this.#fill(this.#own[0]!))
    // The file takes what was too little for another large value.
    writeFileSync(this.#foreignFile, Buffer.alloc(MiB))
    await this.#daemon.restart()
    // A start with less memory can leave a map far beyond that bound.
    const refusals = (await this.#typed.update()).filter((one) => !one.includes('MEMORY_FULL'))
    assert.deepEqual(refusals, [], 'overwrites are refused')
    rmSync(this.#foreignFile)
    return filled
  }

  async #backUp(): Promise<string> {
    const items = await backUp(this.#daemon, path.join(this.#fleet.dir, 'backup'))
    const keys = this.#own.reduce((sum, { shapes }) => sum + shapes.size, 0)
    assert.ok(items >= keys, `the backup has ${items} values of ${keys} keys`)
    return `a backup of ${items} values`
  }

  async #startWithDamagedByte(): Promise<string> {
    const daemon = this.#daemon
    // The peer must have every value, and the daemon needs room to take the lost ones back.
    if ((await this.#probe()).length > 0) await this.#deleteHalfAndWrite()
    await converged([daemon, this.#peer], LONG_WAIT)
    const { keys, store } = await daemon.client.status()
    await daemon.stop()
    damageOneByte(daemon.data)
    if (this.#random.chance(0.5)) {
      fill(this.#foreignFile)
      const left = store.sizeBytes / 2 + 2 * MiB
      truncateSync(
        this.#foreignFile,
        Math.max(0, Math.floor(statSync(this.#foreignFile).size - left)),
      )
    }
    await daemon.start()
    const found = await daemon.client.status()
    assert.ok(keys < 1_000 || found.keys > keys / 2, `it serves ${found.keys} keys of ${keys}`)
    rmSync(this.#foreignFile, { force: true })
    const isDeferred = found.store.failing !== undefined
    if (isDeferred) await replaceStoreByBackup(daemon, path.join(this.#fleet.dir, 'backup'))
    rmSync(path.join(daemon.data, 'store.damaged'), { recursive: true, force: true })
    await converged([daemon, this.#peer], LONG_WAIT)
    await until(
      'the end of the loss',
      async () => (await daemon.client.status()).store.loss?.madeUp !== false,
    )
    return isDeferred ? 'no room for the repair, so a backup was restored' : 'repaired'
  }

  /** A second daemon fills the volume, and then both overwrite all that they have. */
  async #shareVolume(): Promise<string> {
    const data = path.join(this.#options.volume, 'neighbour')
    const neighbour = await this.#fleet.start({
      ...daemonOptions(this.#options),
      name: 'neighbour',
      data,
    })
    const account = new Account(neighbour.client, 'n', this.#random)
    const own = this.#own[0]!
    const { requestBytes } = own
    own.requestBytes = account.requestBytes = 16 * MiB
    const [filled] = await Promise.all([this.#fill(account), this.#fill(own)])
    const [refusals, space] = await leastFreeDuring(
      this.#options.volume,
      Promise.all([
        this.#overwriteAll(),
        account.overwrite([...account.shapes.keys(), ...account.shapes.keys()]),
      ]),
    )
    own.requestBytes = requestBytes
    assert.deepEqual(exceptOfFullValueFile(refusals.flat(), space), [], 'overwrites are refused')
    await account.check()
    assert.deepEqual(neighbour.logged('the store failed;'), [], 'the two have filled the disk')
    await neighbour.kill()
    rmSync(data, { recursive: true })
    return `it took ${Math.round(account.valueBytes / MiB)} MiB, ${describe(filled)}`
  }

  /** The leaf writes while only the full daemon runs. Its backlog must then reach the peer. */
  async #deliverBacklogOfLeaf(): Promise<string> {
    const [daemon, peer] = [this.#daemon, this.#peer]
    if (this.#leaf === undefined) {
      const { ticket: join } = await daemon.client.invite({
        name: 'leaf',
        leaf: true,
        ownMap: true,
      })
      await daemon.client.createMap({ name: 'leaf', bytesMax: 64 * MiB })
      this.#leaf = await this.#fleet.start({
        ...daemonOptions(this.#options),
        name: 'leaf',
        settings: { join },
      })
    } else await this.#leaf.start()
    const leaf = this.#leaf
    await until(
      'the map of the leaf',
      async () => (await peer.client.map('leaf').status()).completeness.state !== 'syncing',
    )
    await this.#fill(this.#own[0]!)
    await peer.kill()
    await until(
      'the leaf at the full daemon',
      async () => (await leaf.client.status()).leaf?.member?.peer === daemon.peerId,
    )
    const backlog = new Account(leaf.client.map('own'), 'l', this.#random)
    assert.deepEqual(await backlog.load(8 * MiB, { valueBytes: 64 * KiB }), [])
    await peer.start()
    await until(
      'the backlog on the peer',
      () => backlog.hasArrived(peer.client.map('leaf')),
      LONG_WAIT,
    )
    const member = (await leaf.client.status()).leaf?.member?.name
    assert.deepEqual(await backlog.delete([...backlog.shapes.keys()]), [])
    await leaf.stop()
    return `delivered through ${member}`
  }

  #shape(): Shape {
    const valueBytes = this.#random.pick([100, KiB, 4 * KiB, 64 * KiB, MiB])
    return { valueBytes, compresses: this.#random.chance(0.25) }
  }

  #load(account: Account, share: number, shape = this.#shape()): Promise<HearsayError[]> {
    const bytes = Math.min(share * this.#options.volumeBytes, KEYS_PER_LOAD_MAX * shape.valueBytes)
    return account.load(bytes, shape)
  }

  /** The oldest keys, or scattered ones. */
  #someKeys({ shapes }: Account, share: number): string[] {
    const keys = [...shapes.keys()]
    if (this.#random.chance(0.5)) return keys.slice(0, Math.ceil(share * keys.length))
    return keys.filter((_, at) => Math.ceil((at + 1) * share) > Math.ceil(at * share))
  }

  async #overwriteAll(): Promise<HearsayError[]> {
    const rounds = this.#own.map((account) => {
      const keys = this.#someKeys(account, 1 / 2)
      return account.overwrite([...keys, ...account.shapes.keys()])
    })
    const [refusals, space] = await leastFreeDuring(this.#options.volume, Promise.all(rounds))
    if (this.#memoryLimit === this.#memoryLimitMax) return refusals.flat()
    return exceptOfFullValueFile(refusals.flat(), space)
  }

  async #restartAndCheck() {
    const daemon = this.#daemon
    const random = this.#random
    const [kills, changesLimits] = [random.chance(0.5), random.chance(0.3)]
    const limits = { memory: random.pick(MEMORY_LIMITS) }
    if (daemon.running) await (kills ? daemon.kill() : daemon.stop())
    await daemon.start(changesLimits ? { limits } : {})
    if (changesLimits) this.#memoryLimit = limits.memory
    if (MEMORY_LIMITS.indexOf(this.#memoryLimit) > MEMORY_LIMITS.indexOf(this.#memoryLimitMax))
      this.#memoryLimitMax = this.#memoryLimit
    for (const account of this.#own) await account.check()
    await this.#typed.check()
    const status = await daemon.client.status()
    assert.equal(status.store.loss, undefined)
    return status
  }

  async #removeForeignFile(): Promise<void> {
    rmSync(this.#foreignFile)
    for (const client of [this.#daemon.client, this.#daemon.client.map('named')]) {
      const key = Buffer.from('recovered')
      await until(
        'a store that takes commits',
        async () => {
          const written = await client.put(key, key).catch((error: HearsayError) => {
            if (!error.message.includes('would make')) throw error
          })
          if (written === undefined) return (await client.verify()).damage.length === 0
          return (await client.delete(key)) !== undefined
        },
        LONG_WAIT,
      )
    }
  }

  async #probe(): Promise<HearsayError[]> {
    const refusals: HearsayError[] = []
    for (const account of this.#own)
      refusals.push(...(await account.load(256 * KiB, { valueBytes: 32 * KiB })))
    return refusals
  }

  async #deleteHalfAndWrite(): Promise<void> {
    for (const account of this.#own) {
      // Every other key, because the oldest half may be the small ones.
      const keys = [...account.shapes.keys()].filter((_, at) => at % 2 === 0)
      assert.deepEqual(await account.delete(keys), [], 'deletes are refused')
    }
    await until(
      'room after half of the keys were deleted',
      async () => {
        const [refusal] = await this.#probe()
        if (refusal !== undefined) throw refusal
        return true
      },
      LONG_WAIT,
    )
    this.#options.say?.('half of the keys are deleted, and writes work')
  }
}

function daemonOptions({ program }: TrialOptions) {
  return { ...(program && { program }), clientTimeoutMs: LONG_WAIT.waitMs }
}

function describe(refusals: HearsayError[]): string {
  const [first] = refusals
  return first === undefined ? 'done' : `${first.code} (${first.message.slice(0, 50)})`
}
