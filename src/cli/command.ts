/** What the commands of `hearsay` share: the global options, the client for the chosen daemon, and the examples in the help. */
import type { Command } from 'commander'

import { processEnvironment } from '../config/config.ts'
import { ControlClient } from '../control/client/client.ts'
import { HearsayError, REMOVED_FROM_FLEET } from '../errors.ts'
import { once } from '../util/once.ts'
import { VERSION } from '../version.ts'
import { sessionInFile } from './options/session-file.ts'
import { printToStderr } from '../terminal/output.ts'
import { withSlowNotice } from './output/slow-notice.ts'
import { shellCommandFor } from './output/shell-words.ts'
import { findDaemon } from '../config/find-daemon.ts'
import type {
  UnixSocketAddress,
  DaemonAddress,
  MapOptions,
  UrlOptions,
} from '../config/find-daemon.ts'

export interface GlobalOptions extends UrlOptions, MapOptions {
  socket?: string
  data?: string
  json?: boolean
  session?: string
  /** Set by the commands that can show several maps. */
  takesPattern?: boolean
  /** Set by `withSyncedClient`. */
  refusesSyncing?: boolean
}

/** The daemon that the global options or the environment name. */
export function daemonAddress(options: GlobalOptions): DaemonAddress {
  const address = findDaemon(processEnvironment(), options)
  if (address.map?.endsWith('*') !== true || options.takesPattern === true) return address
  const message = `--map: ${address.map} is a pattern, which only "list", "export", "forward", "mirror" and "watch" without --exec take: name one map`
  throw new HearsayError('BAD_ARGUMENT', message)
}

/** The action of a command: `run` gets its arguments, and then its options with the global ones. */
export function withOptions(run: (...parameters: never[]) => Promise<void>) {
  return async (...all: unknown[]): Promise<void> => {
    const options = (all.at(-1) as Command).optsWithGlobals()
    await run(...([...all.slice(0, -2), options] as never[]))
  }
}

export function withExamples(command: Command, examples: readonly string[]): Command {
  return command.addHelpText(
    'after',
    `\nExamples:\n${examples.map((line) => `  ${line}\n`).join('')}`,
  )
}

/**
 * Runs `task` with a client for the daemon that the options name. Print the answer inside `task`: if that fails, the cause
 * may be a daemon of another version, and only this function checks that.
 *
 * @param awaited what the answer may have to wait for. The user sees it if the answer takes long. Null if `task` says it
 *   itself.
 */
export async function withClient<T>(
  options: GlobalOptions,
  task: (client: ControlClient) => Promise<T>,
  awaited?: string | null,
): Promise<T> {
  const address = daemonAddress(options)
  const client = createClient(address, options)
  const name = 'url' in address ? address.url : address.socketPath
  const what = awaited ?? `the daemon at ${name}; is it paused, or very busy?`
  const isSilent = awaited === null || options.json === true || !process.stderr.isTTY
  try {
    return await task(
      isSilent ? client : withSlowNotice(client, () => printToStderr(`waiting for ${what}`)),
    )
  } catch (error) {
    if (!(error instanceof HearsayError)) throw await explainVersionMismatch(error, client)
    throw error.code === 'NO_DAEMON' && 'socketPath' in address
      ? await withStartHint(error, address)
      : error
  }
}

/** A client that tells the user, once, if a write reaches no other daemon. */
export function createClient(address: DaemonAddress, options: GlobalOptions): ControlClient {
  const { session, refusesSyncing = false } = options
  const onRemoved = once(() => printToStderr(`warning: ${REMOVED_FROM_FLEET} (REMOVED_FROM_FLEET)`))
  return new ControlClient({
    ...address,
    onRemoved,
    refusesSyncing,
    ...(session !== undefined && { session: sessionInFile(session) }),
  })
}

/** Adds to a NO_DAEMON error how to start the daemon. */
async function withStartHint(
  error: HearsayError,
  { socketPath, others = [] }: UnixSocketAddress,
): Promise<HearsayError> {
  const code = (error.cause as { code?: string } | undefined)?.code
  // There is a daemon, but this user may not connect to it.
  if (code === 'EACCES' || code === 'EPERM') return error
  const tried = others.length === 0 ? '' : `, and there is none at ${others.join(', ')}`
  // Loaded only here, because it loads everything that reads a daemon's settings.
  const { formatHowToStartDaemon } = await import('./output/start-hint.ts')
  const hint = formatHowToStartDaemon(socketPath, processEnvironment(), shellCommandFor('hearsayd'))
  return new HearsayError('NO_DAEMON', `${error.message}${tried}. ${hint}`, { cause: error })
}

/**
 * Explains an unexpected error, if the daemon has another version: after an update without a restart, an unreadable answer
 * is no bug.
 */
async function explainVersionMismatch(error: unknown, client: ControlClient): Promise<unknown> {
  const { version } = await client.id()
  if (version === VERSION) return error
  return new HearsayError(
    'UNKNOWN_VERSION',
    `the daemon runs version ${version}, this command is version ${VERSION}, which cannot read the answer: restart hearsayd to run the installed version`,
    { cause: error },
  )
}
