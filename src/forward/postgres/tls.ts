/** The TLS of a connection to PostgreSQL, by the rules of libpq. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import path from 'node:path'
import { checkServerIdentity, rootCertificates } from 'node:tls'
import type { ConnectionOptions, PeerCertificate, SecureVersion } from 'node:tls'

import type { Server, Settings } from './settings.ts'

/** Where OpenSSL has the authorities on Debian, Red Hat, SUSE and Alpine. */
const SYSTEM_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/cert.pem',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
]
const SYSTEM_DIRS = '/etc/ssl/certs'
/** OpenSSL finds a certificate in a directory only by the hash of its name. */
const HASHED_NAME = /^[\da-f]{8}\.\d+$/
const PEM = '-----BEGIN '

/** It fails the attempt with TLS, as a failed handshake does. */
export class MalformedFile extends Error {}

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
  if (ca?.includes(PEM) === false)
    throw new MalformedFile('the root certificate must be in PEM format')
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
    ...(isVerified && { ca: ca ?? readSystemAuthorities(settings) }),
    // Node reads only the first list of a buffer.
    ...(crl && { crl: crl.toString().split(/(?<=-----END X509 CRL-----)(?=[^]*-----BEGIN)/) }),
    ...(cert && key && { cert: certificateAsPem(cert), key: keyAsPem(key, sslpassword) }),
    ...(least && { minVersion: least as SecureVersion }),
    ...(most && { maxVersion: most as SecureVersion }),
  }
}

/** Those of OpenSSL, as for libpq. Node's own list counts too, unless a variable chooses the authorities. */
function readSystemAuthorities({ trustStore: { file, dirs, extra } }: Settings): string[] {
  const hashed = (dirs ?? SYSTEM_DIRS).split(':').flatMap((dir) =>
    attempt(() => readdirSync(dir))
      ?.filter((name) => HASHED_NAME.test(name))
      .map((name) => path.join(dir, name)),
  )
  const files = [file ?? SYSTEM_FILES.find((one) => existsSync(one)), ...hashed, extra]
  const found = files.flatMap((one) => (one && attempt(() => readFileSync(one, 'utf8'))) || [])
  return (file ?? dirs) === undefined ? [...found, ...rootCertificates] : found
}

function certificateAsPem(bytes: Buffer): Buffer | string {
  const pem = bytes.includes(PEM) ? bytes : attempt(() => new X509Certificate(bytes).toString())
  if (pem === undefined) throw new MalformedFile('the client certificate is neither PEM nor DER')
  return pem
}

function keyAsPem(key: Buffer, passphrase = ''): Buffer | string {
  const format = key.includes(PEM) ? 'pem' : 'der'
  for (const type of ['pkcs8', 'pkcs1', 'sec1'] as const) {
    const parsed = attempt(() => createPrivateKey({ key, format, type, passphrase }))
    if (parsed !== undefined) return parsed.export({ type: 'pkcs8', format: 'pem' })
  }
  const lack = passphrase === '' ? 'it needs sslpassword' : 'sslpassword is wrong'
  throw new MalformedFile(`the client key is neither PEM nor DER, or ${lack}`)
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}

/**
 * Unlike Node, libpq also finds an address among the DNS names, and in the common name if no address is listed. And it
 * takes a wildcard before a single label, as in `*.internal`.
 */
function checkName(host: string, certificate: PeerCertificate): Error | undefined {
  const listed = certificate.subjectaltname?.split(', ') ?? []
  const kind = isIP(host) === 0 ? 'DNS:' : 'IP Address:'
  const names = [
    ...listed.filter((name) => name.startsWith('DNS:')).map((name) => name.slice('DNS:'.length)),
    ...(listed.some((name) => name.startsWith(kind)) ? [] : [certificate.subject.CN ?? []].flat()),
  ]
  const wanted = isIP(host) === 0 ? [host, host.replace(/^[^.]+(?=\..)/, '*')] : [host]
  const isNamed = names.some((name) =>
    wanted.some((one) => one.toLowerCase() === name.toLowerCase()),
  )
  return isNamed ? undefined : checkServerIdentity(host, certificate)
}
