/** Drivers on data directories of their own, over whatever transport a test gives them. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import { SIZES } from '../../src/core/contract/repair-sizes.ts'
import type { CoreSettings, EngineOptions } from '../../src/core/contract/settings.ts'
import { CoreDriver } from '../../src/daemon/engine/core-driver.ts'
import { loadEngine } from '../../src/daemon/engine/load-engine.ts'
import type { CoreDriverHost } from '../../src/daemon/engine/core-driver.ts'
import type { Log } from '../../src/log.ts'
import type { Transport } from '../../src/net/transport.ts'
import { openDataDirectory } from '../../src/store/data-dir.ts'
import type { DataDirectory } from '../../src/store/data-dir.ts'
import { VERSION } from '../../src/version.ts'
import { hash, SETTINGS } from './fleet.ts'
import { MemoryData } from './memory-data.ts'
import { Seeded } from './seeded.ts'
import { liveNetwork } from './sim-transport.ts'
import { writeTo } from './writes.ts'

/** Splits smaller commands than a daemon does, so that tests of several commits stay cheap. */
const SPLITTING = { ...SETTINGS, limits: { ...SETTINGS.limits, wholeMutations: 1_000 } }

export function engineOptions(peerId = 'a', settings: CoreSettings = SPLITTING): EngineOptions {
  return {
    settings,
    sizes: SIZES,
    hash,
    random: new Seeded(peerId.charCodeAt(0)),
    map: new Uint8Array(16),
    peerHash: hash(new TextEncoder().encode(peerId)).slice(0, 8),
    peerId,
    name: peerId,
    release: VERSION,
    hasPeers: true,
    first: true,
  }
}

/** What a daemon leaves that has written these keys. */
export async function dataWith(keys: string[], options = engineOptions()): Promise<MemoryData> {
  const data = new MemoryData()
  // A later run must not draw the same actor.
  const driver = await new Drivers().open({ data, options: { ...options, random: new Seeded(1) } })
  try {
    await writeTo(
      driver,
      keys.map((key) => ({ op: 'put', key })),
    )
  } finally {
    await driver.stop()
  }
  data.isNew = false
  return data
}

export class Drivers {
  readonly #ends: (() => Promise<unknown>)[] = []
  readonly #log: Log

  constructor(log: Log = pino({ level: 'silent' })) {
    this.#log = log
  }

  async dataDirectory(): Promise<DataDirectory> {
    const directory = await mkdtemp(path.join(tmpdir(), 'hearsay-driver-'))
    this.#ends.push(() => rm(directory, { recursive: true }))
    const data = await openDataDirectory(directory)
    this.#ends.push(() => data.close())
    return data
  }

  /** A driver that gets no events from its transport. Without `data` its store is in memory. */
  async open(parts: Partial<CoreDriverHost> = {}): Promise<CoreDriver> {
    const host: CoreDriverHost = {
      data: new MemoryData(),
      options: engineOptions(),
      transport: liveNetwork().transport('a'),
      log: this.#log,
      changed: () => undefined,
      onEngineReplaced: () => undefined,
      fatal: (error) => assert.fail(error),
      ...parts,
    }
    const driver = new CoreDriver(host, await loadEngine(host.data, host.options, host.log))
    this.#ends.push(() => driver.stop())
    return driver
  }

  async start(
    peerId: string,
    transport: Transport,
    data: DataDirectory,
    /** Called for what the driver publishes, instead of sending it. */
    publish: Transport['publish'] = () => undefined,
    parts: Partial<CoreDriverHost> = {},
  ): Promise<CoreDriver> {
    transport.publish = publish
    const driver = await this.open({ data, options: engineOptions(peerId), transport, ...parts })
    this.#ends.push(() => transport.close())
    await transport.start({
      linkUp: (peer) => driver.handle({ type: 'linkUp', peer }),
      linkDown: (peer) => driver.handle({ type: 'linkDown', peer }),
      message: (peer, bytes) => driver.handle({ type: 'message', peer, bytes }),
      gossip: () => 'ignore',
    })
    return driver
  }

  async end(): Promise<void> {
    for (const end of this.#ends.splice(0).reverse()) await end()
  }
}
