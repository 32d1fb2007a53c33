/** The check of the HTTP port: its token files, its certificate, and whom it has refused. */
import type { HttpStatus } from '../../api/daemon.ts'
import { count } from '../../text/quantities.ts'
import type { Check } from './check.ts'

const DAY_MS = 24 * 60 * 60 * 1000
/** Automatic renewals come earlier than this before the end. */
const RENEWAL_DUE_MS = 7 * DAY_MS

export function httpWords({ url, tokens, clients }: HttpStatus): string {
  return `${url}, ${count(tokens, 'token')}, ${count(clients, 'connection')}`
}

export function httpCheck(http: HttpStatus): Check {
  const { tokens, tokenFileErrors, certificateExpiresAt: expiresAt = Infinity } = http
  const renew = (verb: string): string =>
    `The certificate of the HTTP port ${verb} at ${new Date(expiresAt).toISOString()}: replace the files of http.tlsCertFile and http.tlsKeyFile. No restart is needed.`
  return {
    name: 'http',
    problem(_status, now) {
      if (tokenFileErrors.length > 0)
        return `The HTTP port refuses the tokens of a file until it is corrected. ${tokenFileErrors.join('. ')}.`
      if (tokens === 0)
        return 'The HTTP port refuses every request, because the files of http.tokens have no token.'
      return expiresAt <= now ? renew('expired') : undefined
    },
    note: (_status, now) => (expiresAt - now < RENEWAL_DUE_MS ? renew('expires') : undefined),
    fine: () =>
      `${httpWords(http)}; since the start ${count(http.unauthorized, 'request')} without a valid token, ` +
      `${count(http.rejectedConnections, 'connection')} closed at a limit and ${http.timeouts} for being slow`,
  }
}
