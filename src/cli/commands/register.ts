import { Command } from 'commander'

import { checkOfUrl } from '../../client/health-check.ts'
import { LEASE_TTL_MS, LeaseKeeper } from '../../client/lease.ts'
import type { LeaseStatus } from '../../client/lease.ts'
import { surroundings } from '../../config/config.ts'
import { findSocket } from '../../config/find-socket.ts'
import { ControlClient } from '../../control/client/client.ts'
import { checkSocketPath } from '../../control/server/socket-file.ts'
import { splitAtDashes } from '../act/arguments.ts'
import { exitLike, runChild } from '../act/child.ts'
import {
  formatKey,
  formOf,
  parseBytes,
  parseKey,
  printable,
  withFormOptions,
} from '../options/bytes.ts'
import type { FormOptions } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag } from '../options/durations.ts'
import { say, warnOfClock } from '../output/output.ts'
import { span } from '../../text/quantities.ts'

type Options = GlobalOptions & FormOptions & { ttl: string; check?: string }

const USAGE = '<key> <value> [options] -- <command...>'

export function registerCommand(): Command {
  const command = new Command('register')
    .description('keep a key while a command runs and is healthy')
    .usage(USAGE)
    .argument('<key>')
    .argument('<value>')
    .argument('[command...]', 'the service; it runs without a shell')
    .option(
      '--ttl <duration>',
      'the key expires this long after the last renewal',
      span(LEASE_TTL_MS.usual),
    )
    .option('--check <url>', 'health check: http://…, https://… or tcp://HOST:PORT')
    .action(async (...all: unknown[]) => register(all.at(-1) as Command))
    .addHelpText(
      'after',
      `
The key is written three times per TTL, and deleted when the command exits. If
the whole machine fails, the key expires.

The check runs before each write, and at least every 10 seconds. It passes with
an HTTP status below 400, or an accepted TCP connection. While it fails, the key
is deleted, and the command keeps running.

Signals go to the command, and its exit code is that of "register". The command
starts and runs whether or not a daemon does. The key is written as soon as
there is one.`,
    )
  return withExamples(withFormOptions(command), [
    'hearsay register workers/$HOSTNAME idle -- ./worker',
    'hearsay register services/web/a 10.0.0.5:8080 --ttl 10s --check http://127.0.0.1:8080/health -- node server.js',
  ])
}

async function register(self: Command): Promise<void> {
  const options = self.optsWithGlobals<Options>()
  const expected = { usage: USAGE, least: 2, most: 2, needsCommand: true }
  const { own, command } = splitAtDashes(self, expected)
  const form = formOf(options)
  const key = parseKey(own[0]!, form, 'KEY')
  const name = formatKey(key, form)
  const socketPath = findSocket(surroundings(), options.socket).path
  checkSocketPath(socketPath)
  const value = parseBytes(own[1]!, form, 'VALUE')
  const lease = new LeaseKeeper(new ControlClient({ socketPath }), key, value, {
    ttlMs: parseDurationFlag('--ttl', options.ttl, { like: '15s or 2m', ...LEASE_TTL_MS }),
    ...(options.check === undefined ? {} : { check: checkOfUrl(options.check, '--check') }),
    onStatus: (status) => report(name, status),
  })
  // A log reader that has gone must not end the renewals, or leave the command without its parent.
  process.stderr.removeAllListeners('error').on('error', () => undefined)
  const outcome = await runChild(command, {
    onStart: () => void lease.start().catch(() => say(`giving up on ${name}`)),
    cleanUp: () => lease.release(),
  })
  if (!outcome.started) say(outcome.problem!)
  exitLike(outcome)
}

function report(name: string, status: LeaseStatus): void {
  if (!status.held) return say(`${name} is not registered: ${printable(status.error.message)}`)
  say(`registered ${name}`)
  warnOfClock(status.clockDoubt)
}
