/** The check of the HTTP port: its token files, its certificate, and whom it has refused. */
import type { HttpStatus } from '../../api/daemon.ts'
import { formatCount } from '../../text/quantities.ts'
import { createCertExpiryCheck } from './certificate-check.ts'
import type { Check } from './check.ts'

export function describeHttpStatus({ url, tokens, clients }: HttpStatus): string {
  return `${url}, ${formatCount(tokens, 'token')}, ${formatCount(clients, 'connection')}`
}

export function httpCheck(http: HttpStatus): Check {
  const { tokens, tokenFileErrors, certificateExpiresAt } = http
  const expiry = createCertExpiryCheck('http', certificateExpiresAt)
  return {
    name: 'http',
    problem(status, now) {
      if (tokenFileErrors.length > 0)
        return `The HTTP port refuses the tokens of a file until it is corrected. ${tokenFileErrors.join('. ')}.`
      if (tokens === 0)
        return 'The HTTP port refuses every request, because the files of http.tokens have no token.'
      return expiry.problem(status, now)
    },
    note: (status, now) => expiry.note(status, now),
    fine: () =>
      `${describeHttpStatus(http)}; since the start ${formatCount(http.unauthorized, 'request')} without a valid token, ` +
      `${formatCount(http.rejectedConnections, 'connection')} closed at a limit and ${http.timeouts} for being slow`,
  }
}
