/** The TLS of a connection to PostgreSQL, by the rules of libpq. */
import { existsSync, readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import path from 'node:path'
import { checkServerIdentity } from 'node:tls'
import type { ConnectionOptions, PeerCertificate, SecureVersion } from 'node:tls'

import type { Server, Settings } from './settings.ts'

/** The files are read for each connection, so that they can be rotated. Throws if one is unreadable. */
export function readTlsOptions(settings: Settings, { host }: Server): ConnectionOptions {
  const { sslmode, sslrootcert, sslpassword, tlsDirectory } = settings
  const { ssl_min_protocol_version: least, ssl_max_protocol_version: most } = settings
  /** libpq goes on without a named file that is missing, and so without its protection. */
  const read = (named: string | undefined, usual: string): Buffer | undefined => {
    const file = named || path.join(tlsDirectory, usual)
    return named || (tlsDirectory !== '' && existsSync(file)) ? readFileSync(file) : undefined
  }
  const ca = sslrootcert === 'system' ? undefined : read(sslrootcert, 'root.crt')
  // Anybody can get a certificate from the usual authorities, so they count only together with the name.
  if (ca === undefined && sslmode === 'verify-ca')
    throw new Error('sslmode=verify-ca needs sslrootcert or ~/.postgresql/root.crt')
  const isVerified = ca !== undefined || sslmode === 'verify-full'
  const crl = isVerified ? read(settings.sslcrl, 'root.crl') : undefined
  const cert =
    settings.sslcertmode === 'disable' ? undefined : read(settings.sslcert, 'postgresql.crt')
  const key = cert && read(settings.sslkey || path.join(tlsDirectory, 'postgresql.key'), '')
  return {
    rejectUnauthorized: isVerified,
    checkServerIdentity: (_, certificate) =>
      sslmode === 'verify-full' ? checkName(host, certificate) : undefined,
    ...(isIP(host) === 0 && (settings.sslsni ?? '1').startsWith('1') && { servername: host }),
    ...(ca && { ca }),
    // Node reads only the first list of a buffer.
    ...(crl && { crl: crl.toString().split(/(?<=-----END X509 CRL-----)(?=[^]*-----BEGIN)/) }),
    ...(cert && key && { cert, key }),
    ...(sslpassword && { passphrase: sslpassword }),
    ...(least && { minVersion: least as SecureVersion }),
    ...(most && { maxVersion: most as SecureVersion }),
  }
}

/** Unlike Node, libpq also finds an address among the DNS names, and in the common name if no address is listed. */
function checkName(host: string, certificate: PeerCertificate): Error | undefined {
  const names = certificate.subjectaltname?.split(', ') ?? []
  const hasAddresses = names.some((name) => name.startsWith('IP Address:'))
  const isNamed =
    names.includes(`DNS:${host}`) || (!hasAddresses && certificate.subject.CN === host)
  return isIP(host) !== 0 && isNamed ? undefined : checkServerIdentity(host, certificate)
}
