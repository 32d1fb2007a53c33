/** The expiry of the certificates that a daemon serves. */
import type { Status } from '../../api/daemon.ts'
import type { Check } from './check.ts'

const DAY_MS = 24 * 60 * 60 * 1000
/** Automatic renewals come earlier than this before the end. */
const RENEWAL_DUE_MS = 7 * DAY_MS

const PROTOCOLS = { http: 'HTTP', redis: 'Redis', websocket: 'WebSocket' }

/** `listenerName` is also the section of the settings. Without a certificate, nothing is reported. */
export function createCertExpiryCheck(
  listenerName: keyof typeof PROTOCOLS,
  expiresAt = Infinity,
): Required<Omit<Check, 'name' | 'fine'>> {
  const renew = (verb: string): string =>
    `The certificate of the ${PROTOCOLS[listenerName]} port ${verb} at ${new Date(expiresAt).toISOString()}: replace the files of ${listenerName}.tlsCertFile and ${listenerName}.tlsKeyFile. No restart is needed.`
  return {
    problem: (_status, now) => (expiresAt <= now ? renew('expired') : undefined),
    note: (_status, now) => (expiresAt - now < RENEWAL_DUE_MS ? renew('expires') : undefined),
  }
}

/** One check for each certificate, except that of the HTTP port, which is part of `httpCheck`. */
export function certificateChecks({ certificates = [] }: Status): Check[] {
  return certificates
    .filter(({ listener }) => listener !== 'http')
    .map(({ listener, expiresAt }) => ({
      name: `${listener}-tls`,
      ...createCertExpiryCheck(listener, expiresAt),
      fine: () => `the certificate is valid until ${new Date(expiresAt).toISOString()}`,
    }))
}
