import { existsSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { Command } from 'commander'

import { awaitReady } from '../../control/client/await-ready.ts'
import { notReadyError } from '../../control/client/http.ts'
import { daemonAddress, withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseTimeout } from '../../terminal/durations.ts'
import { printJson, printLine } from '../../terminal/output.ts'

const POLL_MS = 200

interface Options extends GlobalOptions {
  timeout?: string
}

export function readyCommand(): Command {
  const command = new Command('ready')
    .description('has this daemon copied the map? exit code 1 if not')
    .option('--timeout <duration>', 'wait at most this long until it has: 90s, 5m or "forever"')
    .action(withOptions(runReady))
    .addHelpText(
      'after',
      `
A new daemon is not ready until it has copied the map from a peer. Until then a
missing key may still arrive. It stays ready after a restart and during a
partition, but not after its removal. See "hearsay help completeness".

--timeout also waits for a daemon that has not started yet. The exit code is 0
if it is ready, 1 if it is syncing or was removed, and 4 if there is no daemon.`,
    )
  return withExamples(command, ['hearsay ready', 'hearsay ready --timeout 60s && ./start-app'])
}

async function runReady(options: Options): Promise<void> {
  const waitMs = options.timeout === 'forever' ? Infinity : (parseTimeout(options.timeout) ?? 0)
  const withinMs = await awaitSocketReturningMsLeft(options, waitMs)
  const answer = await withClient(options, (client) => awaitReady(client, withinMs), null)
  if (options.json === true) await printJson(answer)
  else if (answer.ready) await printLine('ready')
  if (!answer.ready) throw notReadyError(answer)
}

/** Waits until a socket exists, if the daemon may be either this user's or the machine's. Returns the time that is left. */
async function awaitSocketReturningMsLeft(
  options: GlobalOptions,
  withinMs: number,
): Promise<number> {
  let leftMs = withinMs
  for (const until = performance.now() + withinMs; leftMs > 0; leftMs = until - performance.now()) {
    const address = daemonAddress(options)
    if ('url' in address || address.others?.length === 0 || existsSync(address.socketPath)) break
    await setTimeout(Math.min(POLL_MS, leftMs))
  }
  return Math.max(0, leftMs)
}
