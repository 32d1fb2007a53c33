/**
 * Makes a configuration from flags, environment and file, and runs one daemon in the foreground.
 *
 * SIGTERM and SIGINT drain and stop it, with exit code 0. A second signal kills it at once; its disk has every acknowledged write.
 * SIGHUP makes it read its key file and its Redis password again. If it cannot start, it logs one line and exits with 1. Exit
 * code 2 is wrong usage, 70 a bug.
 */
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { CommanderError } from 'commander'
import type { Logger } from 'pino'

import { defaultSocket, processEnvironment } from '../../config/config.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { readTicketFile } from '../../config/roster-settings.ts'
import { environmentWarnings } from '../../config/variables.ts'
import type { Launch } from '../../api/launch.ts'
import type { Daemon } from '../../api/daemon.ts'
import type { DaemonOptions } from '../../daemon.ts'
import { HearsayError } from '../../errors.ts'
import { VERSION } from '../../version.ts'
import { rejectFlagsAsValues } from '../options/flag-values.ts'
import {
  appendSystemdHints,
  formatEnvOverrideWarnings,
  RUNTIME_UNITS,
  UNIT,
} from '../output/systemd-advice.ts'
import { daemonCommand, resolveSettings } from './daemon-flags.ts'
import type { Flags } from './daemon-flags.ts'
import { dropPrivileges } from './drop-privileges.ts'
import { ServiceManager } from './service-manager.ts'
import { formatCount } from '../../text/quantities.ts'
import { EXIT, exitCodeOf, formatErrorLine } from '../../terminal/exit.ts'
import { createLogger } from './log.ts'
import { MAP_RULES } from '../../api/map-health.ts'
import type { MapProblemKind } from '../../api/problems.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'

/** Exit code of a process that was ended by a second signal: the one that shells show for SIGINT. */
const EXIT_AT_ONCE = 130

async function start(
  given: DaemonConfig,
  options: Pick<DaemonOptions, 'log' | 'onLeft' | 'signal' | 'launch'>,
): Promise<Daemon> {
  // Extra sockets are for other users, who must be able to enter the directory whatever the umask is.
  const umask = process.umask(0o022)
  let created: string[]
  try {
    created = (given.extraSockets ?? []).flatMap((socket) =>
      makeSocketDirectory(socket.path, given),
    )
  } finally {
    process.umask(umask)
  }
  created.push(...makeSocketDirectory(given.socket.path, given))
  const config = dropPrivileges(given, created, options.log)
  // Loaded only now, because --help and errors in settings do not need it.
  const { startDaemon } = await import('../../daemon.ts')
  const commandLine = process.argv.slice(2)
  return startDaemon(config, {
    ...options,
    commandLine,
    onFatal: () => process.exit(EXIT.failed),
  })
}

/** Returns the directory if it is new. The daemon itself creates its data directory, with the right mode. */
function makeSocketDirectory(socket: string, config: DaemonConfig): string[] {
  const dir = path.dirname(socket)
  if (dir === config.data) return []
  try {
    return mkdirSync(dir, { recursive: true, mode: 0o755 }) === undefined ? [] : [dir]
  } catch (error) {
    throw new HearsayError(
      'SOCKET_UNUSABLE',
      `cannot make the directory of the socket ${socket}: ${(error as Error).message}; choose another ${socket === config.socket.path ? 'with --socket' : 'in extraSockets'}`,
      { cause: error },
    )
  }
}

/** Adds to an error of the socket where its path came from. A variable that was exported for `hearsay` also affects `hearsayd`. */
function explainSocketError(
  error: unknown,
  config: DaemonConfig,
  flags: { socket?: string },
): unknown {
  if (!(error instanceof HearsayError) || !error.code.startsWith('SOCKET_')) return error
  const usual = defaultSocket(processEnvironment(), config.data)
  const { path: socket } = config.socket
  if (flags.socket !== undefined || socket === usual || !error.message.includes(socket))
    return error
  const origin = process.env['HEARSAY_SOCKET']
    ? 'the variable HEARSAY_SOCKET'
    : 'socket.path in the settings file'
  const message = `${error.message}. The path comes from ${origin}, which --data does not override; the default is ${usual}`
  return new HearsayError(error.code, message, { cause: error })
}

/** On a terminal, what to type next. For programs, one line with everything they need. */
async function announceStartup(config: DaemonConfig, daemon: Daemon, log: Logger): Promise<void> {
  const status = await daemon.status()
  if (process.stdout.isTTY) {
    // The widths of characters need Unicode tables, whose load is a twentieth of a start.
    const { welcomeText } = await import('./welcome.ts')
    process.stdout.write(welcomeText(config, status))
  }
  const { peerId, addresses } = status
  const where = { peerId, addresses, data: config.data, socket: config.socket.path }
  log.info(process.stdout.isTTY ? {} : { version: VERSION, ...where }, 'hearsayd is ready')
}

async function serve(
  daemon: Daemon,
  log: Logger,
  stopAsked: Promise<string | undefined>,
  manager: ServiceManager | undefined,
): Promise<void> {
  await manager?.notifyReady(() => daemon.ailment() ?? formatStatusLine(daemon))
  const signal = await stopAsked
  if (signal !== undefined) log.info({ signal }, 'stopping; press Ctrl-C again to stop immediately')
  await manager?.notifyStopping()
  await daemon.stop()
  log.info('stopped')
}

function formatStatusLine(daemon: Daemon): string {
  const peers = daemon.peers()
  const agreeing = peers.filter((peer) => peer.lastDigest?.agreed === true).length
  const maps = daemon.maps.names()
  const state = maps.includes(DEFAULT_MAP)
    ? daemon.completeness().state
    : `leaf with ${formatCount(maps.length, 'map')}`
  const problems = daemon.maps
    .problems()
    .filter(({ kind }) => !MAP_RULES[kind as MapProblemKind].isNote)
    .map(({ kind, count: many }) => `; ${kind}: ${formatCount(many, 'map')}`)
  return `${state}, ${formatCount(peers.length, 'peer')}, ${agreeing} agreed when last compared${problems.join('')}`
}

/** Nobody waits for an answer to a signal, so an error in the file can only be logged. */
function reloadSecrets(daemon: Daemon, log: Logger): void {
  const { membership } = daemon
  const reloads = {
    'the network key': () => {
      // A daemon without a key gets the signal for its Redis password.
      if (membership.networkKey().labels.length > 0) membership.reloadNetworkKey()
    },
    'the Redis password': () => daemon.reloadRedisPassword(),
  }
  for (const [what, reload] of Object.entries(reloads)) {
    try {
      reload()
    } catch (error) {
      const { code, message } = error as HearsayError
      log.error({ code }, `${what} was not reloaded: ${message}`)
    }
  }
}

/**
 * The sockets answer before the start has ended, so SIGHUP may come that early, and its default
 * action would kill the process. Such a reload is deferred until the daemon is given.
 */
function reloadOnHangup(log: Logger): (daemon: Daemon) => void {
  let started: Daemon | undefined
  let isDeferred = false
  process.on('SIGHUP', () => {
    if (started === undefined) isDeferred = true
    else reloadSecrets(started, log)
  })
  return (daemon) => {
    started = daemon
    if (isDeferred) reloadSecrets(daemon, log)
  }
}

/** Resolves at the first signal, which may come during the start. The second signal kills the process. */
function waitForStopSignal(): Promise<string> {
  return new Promise((resolve) => {
    let asked = false
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.on(signal, () => {
        if (asked) process.exit(EXIT_AT_ONCE)
        asked = true
        resolve(signal)
      })
    }
  })
}

/** After these errors the state is unknown: report it, and let the supervisor restart the daemon. */
function exitOnUncaughtErrors(log: Logger): void {
  for (const event of ['uncaughtException', 'unhandledRejection'] as const) {
    process.on(event, (error: unknown) => {
      log.fatal({ err: error, event }, 'a bug in hearsayd: it exits now, and should be restarted')
      process.exit(EXIT.bug)
    })
  }
}

/** Throws BAD_ARGUMENT, BAD_TICKET, DAEMON_FAILED. */
async function joinAsService({ init, join, joinFile, adopt = false }: Flags): Promise<void> {
  if ([init, join, joinFile].filter((flag) => flag !== undefined).length !== 1)
    throw new HearsayError('BAD_ARGUMENT', '--service: needs one of --init, --join and --join-file')
  const { joinFleetViaSystemd } = await import('./join-service.ts')
  // Ctrl-C ends only systemctl, so that the drop-in with the ticket is still removed.
  void waitForStopSignal()
  const ticket = joinFile === undefined ? join : readTicketFile(joinFile)
  joinFleetViaSystemd({ ticket, adopt }, { runtimeUnits: RUNTIME_UNITS, env: process.env })
  const next =
    init === true
      ? 'Keep a copy of admin.key from its data directory in a safe place. To add a machine:\n\n  hearsay fleet invite NAME'
      : '"hearsay status" shows its fleet.'
  process.stdout.write(`The service ${UNIT} runs, and starts at each boot. ${next}\n`)
}

/** Every user can read the arguments of a process. The title overwrites them. */
function hideFromProcessList(secret: string): void {
  process.title = ['hearsayd', ...process.argv.slice(2)].join(' ').replaceAll(secret, '*')
}

/** @returns the exit code */
export async function runDaemon(onStarted?: () => void): Promise<number> {
  let warnings: string[] = []
  const launch: Launch = { systemd: (process.env['NOTIFY_SOCKET'] ?? '') !== '', overridden: [] }
  try {
    const command = daemonCommand()
    rejectFlagsAsValues(command, process.argv.slice(2))
    command.parse()
    const flags = command.opts<Flags>()
    if (flags.join === '-') flags.join = readTicketFile('-')
    else if (flags.join) hideFromProcessList(flags.join)
    if (flags.service === true) return await joinAsService(flags).then(() => EXIT.done)
    warnings = environmentWarnings(process.env)
    const { config, file, overridden } = resolveSettings(flags)
    Object.assign(launch, { overridden }, file !== undefined && { settingsFile: file })
    warnings.push(...formatEnvOverrideWarnings(launch))
    const log = await createLogger(config.log, config.name)
    for (const warning of warnings.splice(0)) log.warn(warning)
    exitOnUncaughtErrors(log)
    const stopAsked = waitForStopSignal()
    const enableReload = process.stdout.isTTY ? undefined : reloadOnHangup(log)
    const manager = ServiceManager.fromEnvironment(process.env, log)
    let onLeft = (): void => undefined
    const left = new Promise<undefined>((resolve) => (onLeft = () => resolve(undefined)))
    const stopping = new AbortController()
    void stopAsked.then(() => stopping.abort())
    const { signal } = stopping
    const isNotable = launch.systemd || overridden.length > 0
    const daemon = await start(config, { log, onLeft, signal, ...(isNotable && { launch }) }).catch(
      (error: unknown) => {
        if (signal.aborted && error instanceof HearsayError && error.code === 'STOPPING')
          return undefined
        throw explainSocketError(error, config, flags)
      },
    )
    if (daemon === undefined) {
      log.info('stopped before it had joined')
      return EXIT.done
    }
    onStarted?.()
    enableReload?.(daemon)
    await announceStartup(config, daemon, log)
    await serve(daemon, log, Promise.race([stopAsked, left]), manager)
    return EXIT.done
  } catch (error) {
    // Maybe the reason of the refusal.
    for (const warning of warnings) process.stderr.write(`hearsayd: warning: ${warning}\n`)
    if (!(error instanceof CommanderError)) {
      const text =
        error instanceof HearsayError
          ? formatErrorLine(new HearsayError(error.code, appendSystemdHints(error.message, launch)))
          : String((error as Error).stack)
      process.stderr.write(`hearsayd: ${text}\n`)
    }
    return error instanceof HearsayError || error instanceof CommanderError
      ? exitCodeOf(error)
      : EXIT.bug
  }
}
