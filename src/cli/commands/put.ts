import { existsSync } from 'node:fs'
import { Command } from 'commander'

import { EXPIRY_MS_MAX } from '../../api/limits.ts'
import { HearsayError } from '../../errors.ts'
import {
  describeAwaitedCondition,
  parseConfirmOptions,
  withWaitOptions,
} from '../options/waiting.ts'
import type { WaitOptions } from '../options/waiting.ts'
import {
  formatKey,
  encodingOf,
  parseBytes,
  parseKey,
  withEncodingOptions,
} from '../../terminal/bytes.ts'
import type { Encoding, EncodingOptions } from '../../terminal/bytes.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { printJson, printIfTerminal, warnIfClockSuspect } from '../../terminal/output.ts'
import { blameFlagForBadToken, parseVersionToken } from '../options/tokens.ts'
import { formatByteSize, formatCount, formatTimeSpan } from '../../text/quantities.ts'
import { readValue } from '../input-value.ts'

interface Options extends GlobalOptions, EncodingOptions, WaitOptions {
  ttl?: string
  fixed?: boolean
  versionToken?: string
}

/** The longest TTL is some 8,900 years. */
const TTL = { like: '90s or 24h', least: 1, most: EXPIRY_MS_MAX }

export function putCommand(): Command {
  const command = new Command('put')
    .alias('set')
    .description('write a value; done when it is on the disk of this daemon')
    .argument('<key>')
    .argument('<value>', 'the value; "-" reads it from standard input')
    .option('--ttl <duration>', 'TTL of the value: 500ms, 90s, 10m, 24h, 7d')
    .option('--fixed', 'the TTL cannot be changed; cheaper, for readings and caches')
    .option(
      '--version-token <token>',
      'replace only the values that this token names ("get --all" prints it)',
    )
    .action(withOptions(put))
  return withExamples(withWaitOptions(withEncodingOptions(command)), [
    'hearsay put greeting hello',
    'hearsay put services/api 10.0.0.5:8080 --ttl 30s',
    'hearsay put readings/ship/1200 19.5 --ttl 7d --fixed',
    'hearsay put config/app - < app.json',
    'hearsay put --hex 00ff cafe',
    'hearsay put -- -key-with-a-dash value',
    'hearsay put feature/x on --wait 2 --timeout 5s',
    'hearsay put greeting hi --version-token TOKEN    # merge concurrent values that you have read',
  ])
}

/** Sends one value to the daemon, and reports the result. */
async function put(key: string, value: string, options: Options): Promise<void> {
  const form = encodingOf(options)
  const keyBytes = parseKey(key, form, 'KEY')
  const ttl = options.ttl === undefined ? undefined : parseDurationFlag('--ttl', options.ttl, TTL)
  const { versionToken: token, fixed = false } = options
  if (fixed && ttl === undefined) throw new HearsayError('BAD_ARGUMENT', '--fixed needs --ttl')
  if (value.startsWith('@') && existsSync(value.slice(1))) {
    printIfTerminal(
      `the value is the text ${value}; to write the content of the file, type - < ${value.slice(1)}`,
    )
  }
  const valueBytes = await readValueArgument(value, form)
  const written = await withClient(
    options,
    (client) =>
      blameFlagForBadToken(
        '--version-token',
        client.put(keyBytes, valueBytes, {
          ...(ttl === undefined ? {} : { ttlMs: ttl, fixed }),
          ...(token === undefined ? {} : { token: parseVersionToken('--version-token', token) }),
          ...parseConfirmOptions(options),
        }),
      ),
    describeAwaitedCondition(options),
  )
  warnIfClockSuspect(written.clockDoubt)
  if (options.json === true) return printJson(written)
  const { durableOn = [] } = written
  const parts = [
    `wrote ${formatKey(keyBytes, form)}, ${formatByteSize(valueBytes.length)}`,
    ...(ttl === undefined ? [] : [`it expires in ${formatTimeSpan(ttl)}`]),
    ...(durableOn.length === 0
      ? []
      : [`saved by ${formatCount(durableOn.length, 'other daemon')}, too`]),
  ]
  printIfTerminal(parts.join('; '))
}

/** The bytes of the value argument; for "-", those of standard input. */
async function readValueArgument(text: string, form: Encoding): Promise<Uint8Array> {
  return text === '-' ? readValue(form) : parseBytes(text, form, 'VALUE')
}
