/** An error page of a reverse proxy or a firewall in front of the HTTP port. */
import { STATUS_CODES } from 'node:http'
import { HearsayError } from '../../errors.ts'

const TOO_MANY_REQUESTS = 429
const GATEWAY_STATUSES = [502, 503, 504]
const UNKNOWN_OUTCOME = 'If this was a write, it may be done or not'

const ADVICE: Record<number, string> = {
  400: 'if that port uses TLS, use https://. If not, see its log',
  404: 'check the path of the URL, and that the proxy passes /v1/ on',
  413: 'raise its limit of the request body, in nginx client_max_body_size',
  [TOO_MANY_REQUESTS]: 'it limits the rate of requests; ask again in a moment',
  502: `is the daemon behind it running? ${UNKNOWN_OUTCOME}`,
  503: `it limits requests, or the daemon behind it is down. ${UNKNOWN_OUTCOME}`,
  504: `the daemon behind it did not answer within its timeout. ${UNKNOWN_OUTCOME}`,
}

export class ProxyError extends HearsayError {
  readonly status: number

  /** The page itself is not quoted, because it could be anything. */
  constructor(url: string, status: number) {
    const answer = `HTTP ${status} ${STATUS_CODES[status] ?? ''}`.trim()
    const advice = ADVICE[status] ?? 'see its log'
    super('DAEMON_FAILED', `a proxy or web server at ${url} answered ${answer}: ${advice}`)
    this.status = status
  }
}

/** Whether a proxy refused the request for its rate, so that no daemon has received it. */
export function isRateLimited(error: unknown): boolean {
  return error instanceof ProxyError && error.status === TOO_MANY_REQUESTS
}

/** Whether a proxy got no answer from the daemon, which may have received the request. */
export function isGatewayError(error: unknown): boolean {
  return error instanceof ProxyError && GATEWAY_STATUSES.includes(error.status)
}
