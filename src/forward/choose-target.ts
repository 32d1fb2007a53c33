/** The target that the command line of `hearsay forward` or `mirror` names. No message quotes its URL, which may have credentials. */
import { HearsayError } from '../errors.ts'
import { parseDurationFlag } from '../terminal/durations.ts'
import { createSubprocessTarget } from './command-target.ts'
import { readSettings } from './postgres/settings.ts'
import type { Settings } from './postgres/settings.ts'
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
  const text = urlOf(options)
  if (text === undefined) return undefined
  // The targets are loaded on use, so that no other command pays for them.
  if (POSTGRES_SCHEME.test(text)) {
    const { settings, timeoutMs } = chooseDatabase(options)!
    const { PostgresTarget } = await import('./postgres/postgres-target.ts')
    return new PostgresTarget(settings, { table: options.table ?? 'hearsay', timeoutMs })
  }
  const timeoutMs = parseTimeoutFlag('--to-timeout', options.toTimeout)
  const url = URL.parse(text)
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    const message =
      'the target must look like postgres://USER@HOST/DATABASE or https://HOST/PATH, with special characters percent-encoded'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  rejectInapplicableFlags('HTTP', options)
  // The user name of an HTTP URL is often a token.
  const hasSecret = url.username + url.password !== '' || url.searchParams.has('password')
  if (options.to !== undefined && hasSecret)
    throw visibleSecretError('credentials', '--to-header-file')
  const { HttpTarget } = await import('./http-target.ts')
  const { toHeaderFile: headerFile, toCaFile: caFile, plainHttp = false } = options
  return new HttpTarget(url, { headerFile, caFile, plainHttp, timeoutMs })
}

/** As `chooseTarget`, where only PostgreSQL will do. */
export function chooseDatabase(
  options: TargetOptions,
): { settings: Settings; timeoutMs: number } | undefined {
  const text = urlOf(options)
  if (text === undefined) return undefined
  if (!POSTGRES_SCHEME.test(text))
    throw new HearsayError(
      'BAD_ARGUMENT',
      'the target must look like postgres://USER@HOST/DATABASE',
    )
  rejectInapplicableFlags('PostgreSQL', options)
  const settings = readSettings(text, process.env)
  if (
    options.to !== undefined &&
    parsePostgresUrl(text).some(([name]) => name.endsWith('password'))
  )
    throw visibleSecretError('password', '~/.pgpass, PGPASSWORD')
  return { settings, timeoutMs: parseTimeoutFlag('--to-timeout', options.toTimeout) }
}

function urlOf({ to }: TargetOptions): string | undefined {
  return (to ?? (process.env['HEARSAY_FORWARD_TO'] || undefined))?.trim()
}

function visibleSecretError(secret: string, betterPlace: string): HearsayError {
  const message = `other users could see the ${secret} in --to. Use ${betterPlace} or HEARSAY_FORWARD_TO`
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
