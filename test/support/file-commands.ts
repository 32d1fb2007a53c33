/** For commands that read or write files: each test gets a map in memory, a watched directory, and a command line. */
import { openControl } from './control.ts'
import type { Control } from './control.ts'
import { expectSignalsReleased } from './hang-up.ts'
import { typingAt } from './typing.ts'
import type { Shown } from './typing.ts'
import { useWatchedDisk } from './watched-disk.ts'
import type { WatchedDisk } from './watched-disk.ts'

/** Call it in a `describe`. In a command and in its output, `~` stands for the directory. */
export function useFileCommands() {
  let control: Control
  beforeEach(async () => {
    control = await openControl()
  })
  afterEach(() => control.close())
  const disk: WatchedDisk = useWatchedDisk()
  expectSignalsReleased()

  async function hearsay(
    line: string,
    { terminal = false, socketPath = control.socketPath } = {},
  ): Promise<Shown> {
    const typing = typingAt(socketPath)
    const words = line.split(' ').map((word) => word.replace(/^~/, disk.at()))
    const { code, out, err } = await (terminal ? typing.onTerminal(words) : typing(words))
    return { code, out: out.replaceAll(disk.at(), '~'), err: err.replaceAll(disk.at(), '~') }
  }

  /** Each key with its values, sorted and joined by `|`. */
  function map(): Record<string, string> {
    const entries = control.daemon.scan({ limit: Infinity })
    return Object.fromEntries(
      entries.map(({ key, siblings }) => [
        text(key),
        siblings
          .map(({ value }) => text(value))
          .sort()
          .join('|'),
      ]),
    )
  }

  /** Runs `action` once, when the daemon receives the next write. */
  function beforeWrite(action: () => void): void {
    const { daemon } = control
    const write = daemon.write.bind(daemon)
    daemon.write = (mutations) => {
      daemon.write = write
      action()
      return write(mutations)
    }
  }

  return { disk, hearsay, map, beforeWrite, control: () => control }
}

/** A command that ends with this code, prints nothing, and says these lines. */
export function ended(code: number, ...lines: string[]): Shown {
  return { code, out: '', err: lines.map((line) => `hearsay: ${line}\n`).join('') }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString()
}
