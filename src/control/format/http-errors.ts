/** Errors over HTTP: a table of codes and statuses, and the body `{code, message}`. */
import type { FastifyError } from 'fastify'
import { HearsayError, type ErrorCode } from '../../errors.ts'

const STATUS_BY_CODE: Record<ErrorCode, number> = {
  BAD_REQUEST: 400,
  BAD_ARGUMENT: 400,
  BAD_IMPORT_LINE: 400,
  BAD_TEMPLATE: 400,
  BAD_TOKEN: 400,
  BAD_ADDRESS: 400,
  EMPTY_KEY: 400,
  UNAUTHORIZED: 401,
  READ_ONLY: 403,
  NEEDS_SOCKET: 403,
  NOT_FOUND: 404,
  UNKNOWN_PEER: 404,
  // Not 404, which programs take for an absent key.
  NO_SUCH_MAP: 421,
  TOO_MANY_SIBLINGS: 409,
  WRONG_KIND: 409,
  NOT_AN_INTEGER: 409,
  NOT_A_NUMBER: 409,
  INVALID_VALUE: 409,
  FIXED_TTL: 409,
  OUT_OF_RANGE: 409,
  RESERVED_KEY: 400,
  ALLOW_LIST_NOT_IN_FORCE: 409,
  NO_ROSTER: 409,
  ROSTER_EXISTS: 409,
  ROSTER_FULL: 409,
  NO_ADMIN_KEY: 409,
  NOT_A_MEMBER: 409,
  BAD_KEY_FILE: 409,
  KEY_TOO_LARGE: 413,
  VALUE_TOO_LARGE: 413,
  WRITE_TOO_LARGE: 413,
  CONNECT_FAILED: 502,
  WRONG_CLUSTER: 502,
  OTHER_MAP: 502,
  UNKNOWN_VERSION: 502,
  PROTOCOL_VIOLATION: 502,
  OVERLOADED: 503,
  STOPPING: 503,
  NOT_READY: 503,
  CLOCK_NOT_SET: 503,
  BUSY: 503,
  PROGRAM_REPLACED: 503,
  WATCH_OVERFLOW: 503,
  VIEW_ENDED: 410,
  TIMEOUT: 504,
  NOT_CONVERGED: 409,
  TOO_FEW_PEERS: 504,
  NOT_HERE_YET: 504,
  TOO_STALE: 504,
  STORE_FAILED: 507,
  MEMORY_FULL: 507,
  // These can only happen while a daemon starts, or in the client.
  BAD_CONFIG: 500,
  BAD_ALLOW_LIST: 500,
  BAD_ROSTER: 500,
  BAD_TICKET: 500,
  TICKET_REFUSED: 500,
  DATA_DIR_UNUSABLE: 500,
  DATA_DIR_LOCKED: 500,
  STORE_DAMAGED: 500,
  STORE_FROM_FUTURE: 500,
  STORE_OF_OTHER_CLUSTER: 500,
  SOCKET_PATH_TOO_LONG: 500,
  SOCKET_IN_USE: 500,
  SOCKET_UNUSABLE: 500,
  NO_DAEMON: 500,
  DAEMON_FAILED: 500,
  TLS_FAILED: 500,
  LISTEN_FAILED: 500,
  INCOMPATIBLE_DEPENDENCY: 500,
  JOURNAL_FAILED: 500,
  DUPLICATE_IDENTITY: 500,
  STOPPED_AS_DUPLICATE: 500,
}

export interface ErrorBody {
  code: ErrorCode
  message: string
}

export function errorBody(error: unknown): ErrorBody {
  if (error instanceof HearsayError) return { code: error.code, message: error.message }
  return { code: 'DAEMON_FAILED', message: `the daemon failed: ${String(error)}` }
}

/** The last line of a stream that cannot continue. */
export function formatStreamError(error: unknown): string {
  return `${JSON.stringify({ error: errorBody(error) })}\n`
}

/** The status and the body for an error of a route, or of the framework. */
export function toHttpError(error: unknown): { status: number; body: ErrorBody } {
  if (error instanceof HearsayError) {
    return { status: STATUS_BY_CODE[error.code], body: errorBody(error) }
  }
  const { statusCode, message } = error as Partial<FastifyError>
  if (statusCode !== undefined && statusCode >= 400 && statusCode < 500) {
    return { status: statusCode, body: { code: 'BAD_REQUEST', message: String(message) } }
  }
  return { status: 500, body: errorBody(error) }
}
