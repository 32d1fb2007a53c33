/**
 * `hearsay` in the process of the test, beside real daemons. A command takes milliseconds instead of a quarter of a second.
 * Await each one: they share the streams of this process.
 */
import path from 'node:path'
import { run } from '../../src/cli/run.ts'
import { Home } from './cli.ts'
import type { Ran } from './cli.ts'
import { replacements } from './replacements.ts'
import { PROJECT_ROOT } from './test-daemon.ts'
import type { TestDaemon } from './test-daemon.ts'
import { shownBy, typingAt } from './typing.ts'
import type { Shown } from './typing.ts'

export function hearsay(daemon: TestDaemon, ...args: string[]): Promise<Shown> {
  return typingAt(daemon.socket)(args)
}

/** `hearsay` and `ok` start no process, and their output must be text. `run` and `spawn` do start one. */
export class InProcessHome extends Home {
  override async hearsay(...args: string[]): Promise<Ran> {
    const { replace, restore } = replacements()
    const cwd = process.cwd()
    replace(process, 'env', this.env)
    replace(process, 'argv', [process.execPath, path.join(PROJECT_ROOT, 'bin/hearsay'), ...args])
    process.chdir(this.dir)
    try {
      const shown = await shownBy(() => run(args), { input: [] })
      return { ...shown, bytes: Buffer.from(shown.out) }
    } finally {
      process.chdir(cwd)
      restore()
    }
  }
}
