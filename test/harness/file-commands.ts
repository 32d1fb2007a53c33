/** For commands that read or write files: each test gets an empty map, a watched directory, and a command line. */
import type { Completeness } from '../../src/api/daemon.ts'
import { clear } from './each-map.ts'
import type { ServedMap } from './each-map.ts'
import { expectSignalsReleased } from './hang-up.ts'
import { useReplacements } from './replacements.ts'
import type { ReplaceTyped } from './replacements.ts'
import { typingAt } from './typing.ts'
import type { Shown } from './typing.ts'
import { useWatchedDisk } from './watched-disk.ts'
import type { WatchedDisk } from './watched-disk.ts'

/** Call it in `describeEachMap` or `describeOneMap`. In a command and in its output, `~` stands for the directory. */
export function useFileCommands(served: ServedMap) {
  const replace: ReplaceTyped = useReplacements()
  beforeEach(() => clear(served))
  const disk: WatchedDisk = useWatchedDisk()
  expectSignalsReleased()

  async function hearsay(
    line: string,
    { terminal = false, socketPath = served.socketPath } = {},
  ): Promise<Shown> {
    const typing = typingAt(socketPath)
    const words = line.split(' ').map((word) => word.replace(/^~/, disk.at()))
    const { code, out, err } = await (terminal ? typing.onTerminal(words) : typing(words))
    return { code, out: out.replaceAll(disk.at(), '~'), err: err.replaceAll(disk.at(), '~') }
  }

  /** Each key with its values, sorted and joined by `|`. */
  function map(): Record<string, string> {
    const entries = served.map.scan({ limit: Infinity })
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

  /** Runs `action` once, when the daemon receives the next block of writes. */
  function beforeWrite(action: () => void): void {
    const write = served.map.writeBlock.bind(served.map)
    replace(served.map, 'writeBlock', (...args) => {
      replace(served.map, 'writeBlock', write)
      action()
      return write(...args)
    })
  }

  /** The map reports this state until the test ends. */
  function setCompleteness(completeness: Completeness): void {
    replace(served.map, 'completeness', () => completeness)
  }

  return { disk, hearsay, map, beforeWrite, setCompleteness, replace }
}

/** A command that ends with this code, prints nothing, and says these lines. */
export function ended(code: number, ...lines: string[]): Shown {
  return { code, out: '', err: lines.map((line) => `hearsay: ${line}\n`).join('') }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString()
}
