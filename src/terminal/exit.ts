/** How both programs exit after an error: an exit code for scripts, and one line for people. */
import { CommanderError } from 'commander'

import { HearsayError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { sanitizeForTerminal } from './bytes.ts'

export const EXIT = {
  done: 0,
  /** Refused or failed. */
  failed: 1,
  usage: 2,
  /** The key is not there. */
  notFound: 3,
  noDaemon: 4,
  /** Other daemons did not confirm in time. A write is still durable on this daemon. */
  waited: 5,
  /** `hearsayd` has a bug; a supervisor should start it again. EX_SOFTWARE of sysexits.h. */
  bug: 70,
  /** `hearsayd` runs on a copied data directory; a supervisor should leave it stopped. EX_CONFIG. */
  duplicate: 78,
} as const

const EXIT_OF_CODE: Partial<Record<ErrorCode, number>> = {
  BAD_ARGUMENT: EXIT.usage,
  NOT_FOUND: EXIT.notFound,
  NO_DAEMON: EXIT.noDaemon,
  TOO_FEW_PEERS: EXIT.waited,
  NOT_HERE_YET: EXIT.waited,
  TOO_STALE: EXIT.waited,
  STOPPED_AS_DUPLICATE: EXIT.duplicate,
}

export function exitCodeOf(error: unknown): number {
  // Commander also throws for --help and --version, with exit code 0. Everything else that it throws is wrong usage.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.done : EXIT.usage
  if (!(error instanceof HearsayError)) return EXIT.failed
  return EXIT_OF_CODE[error.code] ?? EXIT.failed
}

/** An error on one line and harmless to a terminal, whatever its message quotes from a damaged file or a peer. */
export function formatErrorLine({ message, code }: HearsayError): string {
  return `${sanitizeForTerminal(message)} (${code})`
}
