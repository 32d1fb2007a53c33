import { existsSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { Command } from 'commander'

import { surroundings } from '../../config/config.ts'
import { findSocket } from '../../config/find-socket.ts'
import { awaitReady } from '../../control/client/await-ready.ts'
import { notReady } from '../../control/client/http.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag } from '../options/durations.ts'
import { printJson, printLine } from '../output/output.ts'

const POLL_MS = 200

interface Options extends GlobalOptions {
  wait?: string | true
}

export function readyCommand(): Command {
  const command = new Command('ready')
    .description('has this daemon copied the map? exit code 1 if not')
    .option(
      '--wait [seconds]',
      'wait until it has: indefinitely, or at most this long (30, 90s, 5m)',
    )
    .action(async (_options: unknown, self: Command) => ready(self.optsWithGlobals<Options>()))
    .addHelpText(
      'after',
      `
A new daemon is not ready until it has copied the map from a peer. Until then a
missing key may still arrive. It stays ready after a restart and during a
partition. See "hearsay help completeness".

--wait also waits for a daemon that has not started yet. The exit code is 0 if
it is ready, 1 if it is syncing, and 4 if there is no daemon.`,
    )
  return withExamples(command, ['hearsay ready', 'hearsay ready --wait 60 && ./start-app'])
}

async function ready(options: Options): Promise<void> {
  const withinMs = await awaitSocket(options.socket, waitMsOf(options))
  const answer = await withClient(options, (client) => awaitReady(client, withinMs), null)
  if (options.json === true) await printJson(answer)
  else if (answer.ready) await printLine('ready')
  if (!answer.ready) throw notReady()
}

/** The daemon that starts may be this user's or the machine's, and each has its own socket. Returns the time that is left. */
async function awaitSocket(named: string | undefined, withinMs: number): Promise<number> {
  let leftMs = withinMs
  for (const until = performance.now() + withinMs; leftMs > 0; leftMs = until - performance.now()) {
    const { path, others } = findSocket(surroundings(), named)
    if (others.length === 0 || existsSync(path)) break
    await setTimeout(Math.min(POLL_MS, leftMs))
  }
  return Math.max(0, leftMs)
}

function waitMsOf({ wait }: Options): number {
  if (wait === undefined) return 0
  if (wait === true) return Infinity
  const plain = { name: 'seconds', ms: 1000 }
  return parseDurationFlag('--wait', wait, { like: '90s or 5m', plain })
}
