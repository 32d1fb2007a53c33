/** The target that the command line of `hearsay forward` names. No message quotes its URL, which may have credentials. */
import { HearsayError } from '../errors.ts'
import { parseDurationFlag } from '../terminal/durations.ts'
import { createSubprocessTarget } from './command-target.ts'
import { readSettings } from './postgres/settings.ts'
import { parsePostgresUrl, POSTGRES_SCHEME } from './postgres/url.ts'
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
  const text = (options.to ?? (process.env['HEARSAY_FORWARD_TO'] || undefined))?.trim()
  if (text === undefined) return undefined
  const timeoutMs = parseTimeoutFlag('--to-timeout', options.toTimeout)
  // The targets are loaded on use, so that no other command pays for them.
  if (POSTGRES_SCHEME.test(text)) {
    rejectInapplicableFlags('PostgreSQL', options)
    const settings = readSettings(text, process.env)
    if (
      options.to !== undefined &&
      parsePostgresUrl(text).some(([name]) => name.endsWith('password'))
    )
      throw visiblePasswordError('~/.pgpass, PGPASSWORD')
    const { PostgresTarget } = await import('./postgres/postgres-target.ts')
    return new PostgresTarget(settings, { table: options.table ?? 'hearsay', timeoutMs })
  }
  const url = URL.parse(text)
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    const message =
      'the target must look like postgres://USER@HOST/DATABASE or https://HOST/PATH, with special characters percent-encoded'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  rejectInapplicableFlags('HTTP', options)
  if (options.to !== undefined && (url.password !== '' || url.searchParams.has('password')))
    throw visiblePasswordError('--to-header-file')
  const { HttpTarget } = await import('./http-target.ts')
  const { toHeaderFile: headerFile, toCaFile: caFile, plainHttp = false } = options
  return new HttpTarget(url, { headerFile, caFile, plainHttp, timeoutMs })
}

function visiblePasswordError(betterPlace: string): HearsayError {
  const message = `other users could see the password in --to. Use ${betterPlace} or HEARSAY_FORWARD_TO`
  return new HearsayError('BAD_ARGUMENT', message)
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
