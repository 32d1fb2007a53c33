/** A cluster with its workload and its history, and the conditions that a run waits for. */
import { Seeded } from '../../../harness/seeded.ts'
import { eventually } from '../timeouts.ts'
import type { Cast, Cluster } from './cluster.ts'
import { isConfirmedBy, now } from './history.ts'
import type { History } from './history.ts'
import { Workload } from './workload.ts'
import type { WorkloadOptions } from './workload.ts'

/** More keys than `repair.removalsMax`, and seconds of traffic on a slow link. */
const BULK = { keys: 1_500, valueBytes: 300, keysPerWrite: 100 }

export class Stage<C extends Cast = Cluster> {
  readonly cluster: C
  readonly history: History
  readonly workload: Workload

  constructor(cluster: C, history: History, seed: number, options?: WorkloadOptions) {
    this.cluster = cluster
    this.history = history
    this.workload = new Workload(cluster, history, seed, options)
  }

  /** Reads each map of a daemon through both protocols. */
  async read(daemon: string): Promise<void> {
    for (const map of this.cluster.mapsOf(daemon)) {
      await this.workload.client(daemon, map).readRedis()
      await this.workload.client(daemon, map).readHttp()
    }
  }

  /** The first member deletes the bulk keys of a map, and writes new ones. Returns their prefix. */
  async replaceBulk(map: string): Promise<string> {
    const client = this.workload.client('a', map)
    const earlier = this.history.of('bulk', { map })
    const [old, prefix] = [earlier.at(-1)?.prefix, `bulk/${earlier.length}/`]
    const random = new Seeded(0, prefix)
    const value = (): string => Buffer.from(random.bytes(BULK.valueBytes)).toString('latin1')
    for (let first = 0; first < BULK.keys; first += BULK.keysPerWrite) {
      const names = Array.from({ length: BULK.keysPerWrite }, (_, i) => first + i)
      if (old !== undefined) await client.redis([['DEL', ...names.map((name) => old + name)]])
      await client.redis([['MSET', ...names.flatMap((name) => [prefix + name, value()])]])
    }
    this.history.add('bulk', { map, prefix, keys: BULK.keys })
    return prefix
  }

  /** Waits until a daemon, or the whole fleet, has acknowledged so many more writes. */
  async untilWrites(count: number, daemon?: string): Promise<void> {
    const since = now()
    await eventually(`${count} writes on ${daemon ?? 'the fleet'}`, () => {
      const writes = this.history.of('write', daemon === undefined ? {} : { daemon })
      return writes.filter((one) => one.isAcknowledged && one.start > since).length >= count
    })
  }

  /** Waits for a new confirmation that names a daemon. */
  async untilConfirmedBy(daemon: string): Promise<void> {
    const since = now()
    this.workload.isCalm = true
    await eventually(`a confirmation by ${daemon}`, () =>
      this.history.of('confirmation').some((one) => one.end > since && isConfirmedBy(one, daemon)),
    )
    this.workload.isCalm = false
  }

  /** Only of `default`: a map with a writing leaf compares too seldom to notice it in a run. */
  async untilNotComplete(daemon: string): Promise<void> {
    const { http } = this.workload.client(daemon, 'default')
    await eventually(
      `${daemon}, which is cut off, to stop saying complete`,
      async () => (await http.ready()).completeness.state !== 'complete',
    )
  }

  async untilReady(daemon: string): Promise<void> {
    for (const map of this.cluster.mapsOf(daemon)) {
      const { http } = this.workload.client(daemon, map)
      await eventually(`${daemon} to copy ${map}`, async () => (await http.ready()).ready)
    }
  }
}
