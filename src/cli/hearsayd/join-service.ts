/**
 * `hearsayd --service`: the systemd service redeems a ticket or begins a fleet, and stays enabled.
 *
 * So the join has the user, the settings and the environment of the unit, whatever they are. The
 * ticket reaches it in a runtime drop-in, which is removed afterwards.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import { HearsayError } from '../../errors.ts'
import { parseTicket } from '../../roster/tickets/ticket.ts'
import { UNIT } from '../output/systemd-advice.ts'

export interface ServiceJoin {
  /** If absent, the service begins a new fleet. */
  ticket?: string | undefined
  adopt: boolean
}

export interface Systemd {
  runtimeUnits: string
  /** The environment of `systemctl` and `journalctl`. */
  env: NodeJS.ProcessEnv
}

/** Throws BAD_ARGUMENT, BAD_TICKET, DAEMON_FAILED. */
export function joinFleetViaSystemd(
  { ticket, adopt }: ServiceJoin,
  { runtimeUnits, env }: Systemd,
): void {
  const systemctl = (...args: string[]): string => runSystemctl(args, env)
  if (ticket !== undefined) parseTicket(ticket)
  const refuse = (why: string) => new HearsayError('BAD_ARGUMENT', `--service: ${why}`)
  if (!existsSync(runtimeUnits)) throw refuse('systemd does not run this machine')
  if (systemctl('show', '--property=LoadState', '--value', UNIT) !== 'loaded')
    throw refuse(`the unit ${UNIT}.service is not installed, or is masked`)
  const wasActive = systemctl('show', '--property=ActiveState', '--value', UNIT) === 'active'
  const dropIns = path.join(runtimeUnits, `${UNIT}.service.d`)
  const [dropIn, variables] = [path.join(dropIns, 'join.conf'), path.join(dropIns, 'join.env')]
  try {
    mkdirSync(dropIns, { recursive: true })
    // Every user can read the Environment= of a unit, but not this file.
    const lines = [
      ticket === undefined ? 'INIT=true' : `JOIN=${ticket.replaceAll(/\s/g, '')}`,
      'JOIN_WAIT=false',
      ...(adopt ? ['ADOPT=true'] : []),
    ]
    writeFileSync(variables, lines.map((line) => `HEARSAY_${line}\n`).join(''), { mode: 0o600 })
    writeFileSync(dropIn, `[Service]\nEnvironmentFile=${variables}\n`)
  } catch (error) {
    throw refuse(`run this as root: ${(error as Error).message}`)
  }
  const since = Math.floor(Date.now() / 1000)
  let failure: HearsayError | undefined
  try {
    systemctl('daemon-reload')
    systemctl('restart', UNIT)
  } catch (error) {
    // Before the ticket goes: an automatic restart without it would begin a fleet of its own.
    systemctl('stop', UNIT)
    const reason = lastStartupError(since, env) ?? (error as Error).message
    const what = ticket === undefined ? 'begun a fleet' : 'joined'
    failure = new HearsayError('DAEMON_FAILED', `the service has not ${what}: ${reason}`)
  } finally {
    for (const file of [dropIn, variables]) rmSync(file, { force: true })
    systemctl('daemon-reload')
  }
  if (failure === undefined) return void systemctl('enable', UNIT)
  if (wasActive) systemctl('start', '--no-block', UNIT)
  throw failure
}

function runSystemctl(args: string[], env: NodeJS.ProcessEnv): string {
  const { status, stdout, stderr, error } = spawnSync('systemctl', args, { encoding: 'utf8', env })
  if (status === 0) return stdout.trim()
  const reason = error?.message ?? (stderr.trim().replaceAll('\n', ' ') || 'it was interrupted')
  throw new HearsayError('DAEMON_FAILED', `"systemctl ${args.join(' ')}" failed: ${reason}`)
}

/** The line with which the daemon refused to start. */
function lastStartupError(sinceSeconds: number, env: NodeJS.ProcessEnv): string | undefined {
  spawnSync('journalctl', ['--sync'], { env })
  const args = ['--unit', UNIT, '--since', `@${sinceSeconds}`, '--output', 'cat', '--no-pager']
  const { stdout } = spawnSync('journalctl', args, { encoding: 'utf8', env })
  return Array.from((stdout ?? '').matchAll(/^hearsayd: (.+)$/gm)).at(-1)?.[1]
}
