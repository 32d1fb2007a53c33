/**
 * A `TestDaemon` in the process of the test, with the same settings file, sockets and port. It starts several times as fast as a
 * process. A test that needs a signal or an exit code needs a process.
 */
import type { Daemon } from '../../src/api/daemon.ts'
import { processEnvironment } from '../../src/config/config.ts'
import { TestDaemon } from './test-daemon.ts'
import type { Exit, Settings } from './test-daemon.ts'

export class EmbeddedTestDaemon extends TestDaemon {
  #daemon: Daemon | undefined

  override get running(): boolean {
    return this.#daemon !== undefined
  }

  override async start(settings: Settings = {}): Promise<this> {
    // Most users of the harness start only processes, and should not pay for loading the daemon.
    const [{ createDaemon }, { resolveConfigSources }, { pino }] = await Promise.all([
      import('../../src/daemon.ts'),
      import('../../src/config/resolve.ts'),
      import('pino'),
    ])
    const at = { ...processEnvironment(), env: {} }
    const { config } = resolveConfigSources({ file: this.writeSettings(settings), at })
    const log = pino({}, { write: (line: string) => this.appendToLog(Buffer.from(line)) })
    this.#daemon = await createDaemon({ ...config, drainTimeout: 0 }, { log })
    this.peerId = (await this.client.id()).peerId
    return this
  }

  override async stop(): Promise<Exit> {
    await this.#daemon?.stop()
    this.#daemon = undefined
    return { code: 0, signal: null }
  }

  override kill(): Promise<Exit> {
    throw new Error(`${this.name} is embedded, and only a process can be killed`)
  }

  override async discard(): Promise<void> {
    await this.stop()
  }
}
