import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { Command, Option } from 'commander'

import { createUrlHealthCheck } from '../../client/health-check.ts'
import { LEASE_TTL_MS, LeaseKeeper } from '../../client/lease.ts'
import type { LeaseOptions, LeaseStatus } from '../../client/lease.ts'
import { describeFileError } from '../../config/yaml-file.ts'
import { HearsayError } from '../../errors.ts'
import { checkSocketPath } from '../../listeners/socket-file.ts'
import { splitAtDashes } from '../act/arguments.ts'
import {
  createCommandHealthCheck,
  exitWithChildStatus,
  runChild,
  runUntilStopped,
} from '../../terminal/child.ts'
import {
  formatKey,
  encodingOf,
  parseBytes,
  parseKey,
  sanitizeForTerminal,
  withEncodingOptions,
} from '../../terminal/bytes.ts'
import type { EncodingOptions } from '../../terminal/bytes.ts'
import { createClient, daemonAddress, withExamples } from '../command.ts'
import { parseCount } from '../options/numbers.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { printToStderr, warnIfClockSuspect } from '../../terminal/output.ts'
import { formatTimeSpan } from '../../text/quantities.ts'

type Options = GlobalOptions &
  EncodingOptions & {
    ttl: string
    check?: string
    checkCommand?: string
    checkCa?: string
    tolerate?: string
  }

const USAGE = '<key> <value> [options] [-- <command...>]'

export function registerCommand(): Command {
  const command = new Command('register')
    .description('keep a key while a service runs and is healthy')
    .usage(USAGE)
    .argument('<key>')
    .argument('<value>')
    .argument('[command...]', 'the service; it runs without a shell')
    .option(
      '--ttl <duration>',
      'the key expires this long after the last renewal',
      formatTimeSpan(LEASE_TTL_MS.usual),
    )
    .option('--check <url>', 'health check: http://…, https://… or tcp://HOST:PORT')
    .addOption(
      new Option(
        '--check-command <command>',
        'health check: a shell command that must exit with 0',
      ).conflicts('check'),
    )
    .option('--check-ca <file>', 'https://: trust the certificates of this CA')
    .option('--tolerate <n>', 'so many failed checks in a row leave the key in place (0)')
    .action(async (...all: unknown[]) => runRegisterCommand(all.at(-1) as Command))
    .addHelpText(
      'after',
      `
The key is written three times per TTL, and deleted when the command exits. If
the whole machine fails, the key expires. Without a command, "register" stands
beside a service that runs by itself, and deletes the key when it is stopped.

The check runs before each write, and at least every 10 seconds. It passes with
an HTTP status below 400, or an accepted TCP connection. While it fails, the key
is deleted, and the command keeps running.

Signals go to the command, and its exit code is that of "register". The command
starts and runs whether or not a daemon does. The key is written as soon as
there is one.`,
    )
  return withExamples(withEncodingOptions(command), [
    'hearsay register workers/$HOSTNAME idle -- ./worker',
    'hearsay register services/db/a 10.0.0.5:5432 --check-command pg_isready --tolerate 2',
    'hearsay register services/web/a 10.0.0.5:8080 --ttl 10s --check http://127.0.0.1:8080/health -- node server.js',
  ])
}

async function runRegisterCommand(cliCommand: Command): Promise<void> {
  const options = cliCommand.optsWithGlobals<Options>()
  const expected = { usage: USAGE, least: 2, most: 2, needsCommand: false }
  const { own, command } = splitAtDashes(cliCommand, expected)
  const form = encodingOf(options)
  const key = parseKey(own[0]!, form, 'KEY')
  const name = formatKey(key, form)
  const address = daemonAddress(options)
  if ('socketPath' in address) checkSocketPath(address.socketPath)
  const value = parseBytes(own[1]!, form, 'VALUE')
  const lease = new LeaseKeeper(createClient(address, options), key, value, {
    ttlMs: parseDurationFlag('--ttl', options.ttl, { like: '15s or 2m', ...LEASE_TTL_MS }),
    ...(await healthCheckFromFlags(options)),
    onStatus: (status) => printRegistration(name, status),
  })
  // A log reader that has gone must not end the renewals, or leave the command without its parent.
  process.stderr.removeAllListeners('error').on('error', () => undefined)
  const giveUp = (): void => {
    printToStderr(`giving up on ${name}`)
    if (command.length === 0) exitWithChildStatus({ code: 1 })
  }
  const hooks = { onStart: () => void lease.start().catch(giveUp), cleanUp: () => lease.release() }
  const outcome = await (command.length === 0 ? runUntilStopped(hooks) : runChild(command, hooks))
  if (!outcome.started) printToStderr(outcome.problem!)
  exitWithChildStatus(outcome)
}

async function healthCheckFromFlags({
  check: url,
  checkCommand,
  checkCa,
  tolerate,
}: Options): Promise<LeaseOptions> {
  const refuse = (message: string) => new HearsayError('BAD_ARGUMENT', message)
  if (checkCa !== undefined && !/^https:/i.test(url ?? ''))
    throw refuse('--check-ca needs --check https://…')
  if (checkCommand?.trim() === '') throw refuse('--check-command: the command is empty')
  const toleratedFailures =
    tolerate === undefined || tolerate === '0' ? 0 : parseCount(tolerate, '--tolerate')
  if (checkCommand !== undefined)
    return { check: createCommandHealthCheck(checkCommand), toleratedFailures }
  if (url !== undefined) {
    const ca = checkCa === undefined ? undefined : await readCertificates(checkCa)
    return { check: createUrlHealthCheck(url, '--check', ca), toleratedFailures }
  }
  if (tolerate !== undefined) throw refuse('--tolerate needs --check or --check-command')
  return {}
}

async function readCertificates(file: string): Promise<Buffer> {
  const refuse = (reason: string, cause: unknown) =>
    new HearsayError('BAD_ARGUMENT', `--check-ca: ${file}: ${reason}`, { cause })
  const pem = await readFile(file).catch((cause: unknown) => {
    throw refuse(describeFileError(cause), cause)
  })
  try {
    // TLS would ignore a file without a certificate, and fail every check.
    void new X509Certificate(pem.toString())
  } catch (cause) {
    throw refuse('it has no certificate in PEM format', cause)
  }
  return pem
}

function printRegistration(name: string, status: LeaseStatus): void {
  if (!status.held)
    return printToStderr(`${name} is not registered: ${sanitizeForTerminal(status.error.message)}`)
  printToStderr(`registered ${name}`)
  warnIfClockSuspect(status.clockDoubt)
}
