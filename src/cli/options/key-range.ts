/** The range of keys that `list`, `export` and `del` take. */
import type { Command } from 'commander'
import type { KeyRange } from '../../api/daemon.ts'
import { parseKey } from '../../terminal/bytes.ts'
import type { Encoding } from '../../terminal/bytes.ts'

export interface KeyRangeOptions {
  prefix?: string
  from?: string
  before?: string
}

export function withKeyRangeOptions(command: Command): Command {
  return command
    .option('--from <key>', 'only this key and greater ones')
    .option('--before <key>', 'only lesser keys')
}

export function parseKeyRange(options: KeyRangeOptions, form: Encoding): KeyRange {
  const parse = (name: keyof KeyRangeOptions): Uint8Array | undefined => {
    const text = options[name]
    return text === undefined ? undefined : parseKey(text, form, `--${name}`)
  }
  return { prefix: parse('prefix'), from: parse('from'), before: parse('before') }
}
