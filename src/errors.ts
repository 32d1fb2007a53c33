/**
 * The rules for errors.
 *
 * - A `HearsayError` is a refusal or failure that the reader can do something about. It has a stable upper-case `code` for
 *   programs, and a `message` for humans that says what is wrong, where, and what to do. If another error caused it, that
 *   is its `cause`.
 * - A `TypeError` is a mistake of the calling program, and has no code.
 * - If something does not exist, the result is `undefined`, not an error, except at the edges (HTTP 404, exit code 3).
 * - Assertions state invariants. Input of any kind is never asserted.
 */

/** All codes. The meaning of a code never changes; its message may be reworded. */
export const ERROR_CODES = [
  // What the caller sent.
  'BAD_REQUEST',
  'BAD_CONFIG',
  'BAD_ARGUMENT',
  'BAD_KEY_FILE',
  'BAD_ALLOW_LIST',
  'BAD_ROSTER',
  'BAD_TICKET',
  'BAD_IMPORT_LINE',
  'BAD_TEMPLATE',
  'BAD_TOKEN',
  'BAD_ADDRESS',
  'EMPTY_KEY',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'TOO_MANY_SIBLINGS',
  'WRONG_KIND',
  'NOT_AN_INTEGER',
  'NOT_A_NUMBER',
  'INVALID_VALUE',
  'FIXED_TTL',
  'OUT_OF_RANGE',
  'WRITE_TOO_LARGE',
  'RESERVED_KEY',
  'NOT_FOUND',
  'NO_SUCH_MAP',
  'READ_ONLY',
  'UNAUTHORIZED',
  'NEEDS_SOCKET',
  // What this daemon cannot do now.
  'OVERLOADED',
  'STOPPING',
  'NOT_READY',
  'CLOCK_NOT_SET',
  'STORE_FAILED',
  'MEMORY_FULL',
  'WATCH_OVERFLOW',
  'VIEW_ENDED',
  'BUSY',
  'PROGRAM_REPLACED',
  'INCOMPATIBLE_DEPENDENCY',
  'JOURNAL_FAILED',
  // The data directory and the store.
  'DATA_DIR_UNUSABLE',
  'DATA_DIR_LOCKED',
  'STORE_DAMAGED',
  'STORE_FROM_FUTURE',
  'STORE_OF_OTHER_CLUSTER',
  // The control socket.
  'SOCKET_PATH_TOO_LONG',
  'SOCKET_IN_USE',
  'SOCKET_UNUSABLE',
  'NO_DAEMON',
  'DAEMON_FAILED',
  'TLS_FAILED',
  // Peers.
  'LISTEN_FAILED',
  'CONNECT_FAILED',
  'UNKNOWN_PEER',
  'ALLOW_LIST_NOT_IN_FORCE',
  'NO_ROSTER',
  'ROSTER_EXISTS',
  'ROSTER_FULL',
  'NO_ADMIN_KEY',
  'NOT_A_MEMBER',
  'TICKET_REFUSED',
  'WRONG_CLUSTER',
  'OTHER_MAP',
  'UNKNOWN_VERSION',
  'DUPLICATE_IDENTITY',
  'STOPPED_AS_DUPLICATE',
  'PROTOCOL_VIOLATION',
  'TIMEOUT',
  'NOT_CONVERGED',
  'TOO_FEW_PEERS',
  'NOT_HERE_YET',
  'TOO_STALE',
] as const

export type ErrorCode = (typeof ERROR_CODES)[number]

/** The log, the checks and the clients all give this advice. */
export const REMOVED_FROM_FLEET =
  'this daemon was removed from the fleet, so its writes stay here. Keep its data directory: "hearsayd --join TICKET" with a new ticket brings it back with them'

export const CLOCK_NOT_SET =
  'the clock of this machine is not set, and no linked member has the time, so a TTL would end at once. Set the clock, or write without a TTL'

export const NO_ROSTER_ADVICE =
  'this daemon has no roster. If a member has one, join it with a ticket of "hearsay fleet invite" and "hearsayd --join"; if none has, "hearsay fleet init" makes one'

/** Throws PROGRAM_REPLACED, the likely cause of a failed dynamic import in a running daemon. */
export function throwRestartRequired(cause: unknown): never {
  const message = 'the files of the program were replaced since this daemon was started: restart it'
  throw new HearsayError('PROGRAM_REPLACED', message, { cause })
}

export function badArgumentError(message: string): HearsayError {
  return new HearsayError('BAD_ARGUMENT', message)
}

export function protocolViolationError(what: string): HearsayError {
  return new HearsayError('PROTOCOL_VIOLATION', `the peer sent ${what}`)
}

/** A mistake of the calling program. */
export function wrongTypeError(what: string, wanted: string, value: unknown): TypeError {
  return new TypeError(`${what} must be ${wanted}, not ${describeValue(value)}`)
}

function describeValue(value: unknown): string {
  if (value === null || value === undefined || Number.isNaN(value)) return String(value)
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

/** Marks the errors of every copy of this module, such as those in `hearsay` and in `hearsay-client`. */
const BRAND = Symbol.for('hearsay.HearsayError')

export class HearsayError extends Error {
  static {
    Object.defineProperty(this.prototype, BRAND, { value: true })
    Object.defineProperty(this, Symbol.hasInstance, {
      value(this: unknown, value: unknown): boolean {
        if (this === HearsayError)
          return typeof value === 'object' && value !== null && BRAND in value
        return Function.prototype[Symbol.hasInstance].call(this, value)
      },
    })
  }

  readonly code: ErrorCode

  constructor(code: ErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.name = 'HearsayError'
    this.code = code
  }
}
