/** The target that the command line of `hearsay forward` names. No message quotes its URL, which may have credentials. */
import { HearsayError } from '../../errors.ts'
import { parseDurationFlag } from '../options/durations.ts'
import { printToStderr } from '../output/output.ts'
import { createSubprocessTarget } from './command-target.ts'
import type { Target } from './target.ts'

export interface TargetOptions {
  to?: string
  table?: string
  toHeaderFile?: string
  toCaFile?: string
  toTimeout?: string
  commandTimeout?: string
  plainHttp?: boolean
}

type Kind = 'a command' | 'PostgreSQL' | 'HTTP'

const KIND_OF_PROTOCOL: Partial<Record<string, Kind>> = {
  'postgres:': 'PostgreSQL',
  'postgresql:': 'PostgreSQL',
  'http:': 'HTTP',
  'https:': 'HTTP',
}

const FLAGS: [flag: string, option: keyof TargetOptions, kinds: Kind[]][] = [
  ['--to', 'to', ['PostgreSQL', 'HTTP']],
  ['--table', 'table', ['PostgreSQL']],
  ['--to-header-file', 'toHeaderFile', ['HTTP']],
  ['--to-ca-file', 'toCaFile', ['HTTP']],
  ['--to-timeout', 'toTimeout', ['PostgreSQL', 'HTTP']],
  ['--command-timeout', 'commandTimeout', ['a command']],
]

/** Undefined if there is none. It connects to nothing. Throws BAD_ARGUMENT. */
export async function chooseTarget(
  command: readonly string[],
  options: TargetOptions,
): Promise<Target | undefined> {
  if (command.length > 0) {
    rejectInapplicableFlags('a command', options)
    return createSubprocessTarget(
      command,
      parseTimeoutFlag('--command-timeout', options.commandTimeout),
    )
  }
  const text = options.to ?? (process.env['HEARSAY_FORWARD_TO'] || undefined)
  if (text === undefined) return undefined
  const url = URL.parse(text)
  const kind = KIND_OF_PROTOCOL[url?.protocol ?? '']
  // With a raw slash in a password, a part of the password would pass for the host or the path.
  const isMisread = kind === 'PostgreSQL' && (url!.pathname + url!.hash).includes('@')
  if (url === null || kind === undefined || isMisread) {
    const message =
      'the target must look like postgres://USER@HOST/DATABASE or https://HOST/PATH, with special characters percent-encoded'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  rejectInapplicableFlags(kind, options)
  if (options.to !== undefined && (url.password !== '' || url.searchParams.has('password'))) {
    const place = kind === 'HTTP' ? '--to-header-file' : '~/.pgpass, PGPASSWORD'
    printToStderr(
      `warning: other users can see the password in --to. Use ${place} or HEARSAY_FORWARD_TO`,
    )
  }
  const timeoutMs = parseTimeoutFlag('--to-timeout', options.toTimeout)
  // Loaded on use, so that no other command pays for them.
  if (kind === 'PostgreSQL') {
    const { PostgresTarget } = await import('./postgres-target.ts')
    return new PostgresTarget(url, { table: options.table ?? 'hearsay', timeoutMs })
  }
  const { HttpTarget } = await import('./http-target.ts')
  const { toHeaderFile: headerFile, toCaFile: caFile, plainHttp = false } = options
  return new HttpTarget(url, { headerFile, caFile, plainHttp, timeoutMs })
}

function rejectInapplicableFlags(kind: Kind, options: TargetOptions): void {
  for (const [flag, option, kinds] of FLAGS) {
    if (options[option] === undefined || kinds.includes(kind)) continue
    const message = `${flag} is for ${kinds.join(' and ')}, but the target is ${kind}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
}

function parseTimeoutFlag(flag: string, text = '1m'): number {
  return parseDurationFlag(flag, text, { like: '30s or 5m', least: 1, most: 86_400_000 })
}
