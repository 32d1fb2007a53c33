/** Whole daemons in the process of the test, as a program that uses the library starts them. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pino } from 'pino'
import type { DaemonOptions } from '../../src/daemon.ts'
import { createDaemon, defaultConfig } from '../../src/index.ts'
import type { Daemon, DaemonConfig } from '../../src/index.ts'
import './user-secret.ts'

export class EmbeddedCluster {
  readonly #daemons: Daemon[] = []
  #directory: string | undefined

  /** A path in a temporary directory. The data directory of each daemon is there, under its name. */
  path(...names: string[]): string {
    this.#directory ??= mkdtempSync(path.join(tmpdir(), 'hearsay-embedded-'))
    return path.join(this.#directory, ...names)
  }

  async start(
    name: string,
    settings: Partial<DaemonConfig> = {},
    options: Partial<DaemonOptions> = { log: pino({ level: 'silent' }) },
  ): Promise<Daemon> {
    const config = { ...defaultConfig(this.path(name)), name, ...settings }
    const daemon = await createDaemon(config, options)
    this.#daemons.push(daemon)
    return daemon
  }

  async stop(): Promise<void> {
    await Promise.all(this.#daemons.splice(0).map((daemon) => daemon.stop()))
  }

  /** Stops the daemons and removes their files. The next test may start new ones. */
  async end(): Promise<void> {
    await this.stop()
    rmSync(this.path(), { recursive: true })
    this.#directory = undefined
  }
}
