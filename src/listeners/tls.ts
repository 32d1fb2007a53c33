/** TLS on a TCP port. A renewed certificate is used from the next connection on, without a signal. */
import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import type { Server, TlsOptions } from 'node:tls'
import {
  fileStatFingerprint,
  isPrivate,
  filePermissionAdvice,
  currentUserAndGroups,
} from '../config/secret-file.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import { ThrottledLog } from '../util/throttled-log.ts'

const HANDSHAKE_MS = 10_000

/** The sections of the settings that have TLS, with the names of their protocols. */
const PROTOCOLS = { redis: 'Redis', http: 'HTTP', websocket: 'WebSocket' }

type Section = keyof typeof PROTOCOLS

interface TlsFiles {
  tlsCertFile: string
  tlsKeyFile: string
}

/** Undefined without TLS. Throws BAD_CONFIG. */
export function loadCertificate(
  section: Section,
  { tlsCertFile, tlsKeyFile, listen }: Partial<TlsFiles> & { listen?: string },
  log: Pick<Log, 'info' | 'warn'>,
): Certificate | undefined {
  if (tlsCertFile === undefined && tlsKeyFile === undefined) return undefined
  if (tlsCertFile !== undefined && tlsKeyFile !== undefined && listen !== undefined) {
    return new Certificate(section, { tlsCertFile, tlsKeyFile }, log)
  }
  const message = `TLS needs all of ${section}.listen, ${section}.tlsCertFile and ${section}.tlsKeyFile`
  throw new HearsayError('BAD_CONFIG', message)
}

class Certificate {
  readonly #section: Section
  readonly #files: TlsFiles
  readonly #log: Pick<Log, 'info'>
  readonly #warnings: ThrottledLog
  #version: string
  #pair: { cert: Buffer; key: Buffer }
  readonly #servers: Server[] = []

  constructor(section: Section, files: TlsFiles, log: Pick<Log, 'info' | 'warn'>) {
    this.#section = section
    this.#files = files
    this.#log = log
    this.#warnings = new ThrottledLog(log)
    this.#version = certificateFileVersion(files)
    this.#pair = readCertAndKey(section, files)
  }

  /** The options with which the server is created. */
  get options(): TlsOptions {
    return { ...this.#pair, handshakeTimeout: HANDSHAKE_MS }
  }

  /** Gives the server each renewed certificate, and logs its failed handshakes. */
  attachTo(server: Server): void {
    this.#servers.push(server)
    server.prependListener('connection', () => this.#reload())
    server.on('tlsClientError', (error: Error & { reason?: string }, socket) => {
      // Port probes connect and leave: they have no reason.
      if (error.reason !== undefined) {
        const message = `a client of the ${PROTOCOLS[this.#section]} port failed the TLS handshake (${error.reason}); does it use TLS, and trust the certificate?`
        this.#warnings.warn('handshake', { address: socket.remoteAddress }, message)
      }
      socket.destroy()
    })
  }

  /** When the certificate expires that the next connection gets. */
  expiresAt(): number {
    this.#reload()
    return Date.parse(new X509Certificate(this.#pair.cert).validTo)
  }

  #reload(): void {
    const latest = certificateFileVersion(this.#files)
    if (latest === this.#version) return
    this.#version = latest
    const protocol = PROTOCOLS[this.#section]
    try {
      this.#pair = readCertAndKey(this.#section, this.#files)
      for (const server of this.#servers) server.setSecureContext(this.#pair)
      this.#log.info({}, `${protocol} certificate reloaded`)
    } catch (error) {
      const { code, message } = error as HearsayError
      this.#warnings.warn(code, { code }, `the ${protocol} port keeps its certificate: ${message}`)
    }
  }
}

function certificateFileVersion({ tlsCertFile, tlsKeyFile }: TlsFiles): string {
  return `${fileStatFingerprint(tlsCertFile)}, ${fileStatFingerprint(tlsKeyFile)}`
}

function readCertAndKey(
  section: Section,
  { tlsCertFile, tlsKeyFile }: TlsFiles,
): { cert: Buffer; key: Buffer } {
  const cert = withConfigError(`${section}.tlsCertFile: ${tlsCertFile}`, () => readPem(tlsCertFile))
  const key = withConfigError(`${section}.tlsKeyFile: ${tlsKeyFile}`, () => {
    const stat = statSync(tlsKeyFile)
    if (isPrivate(stat, currentUserAndGroups())) return readPem(tlsKeyFile)
    throw new Error(`others can read it; ${filePermissionAdvice(tlsKeyFile, stat)}`)
  })
  const pair = `${tlsCertFile} and ${tlsKeyFile} are no certificate with its unencrypted key`
  withConfigError(`${section}.tlsCertFile, ${section}.tlsKeyFile: ${pair}`, () =>
    createSecureContext({ cert, key }),
  )
  return { cert, key }
}

/** Node accepts an empty file, and then fails every handshake. */
function readPem(file: string): Buffer {
  const bytes = readFileSync(file)
  if (!bytes.includes('-----BEGIN ')) throw new Error('expected the PEM format')
  return bytes
}

function withConfigError<T>(what: string, task: () => T): T {
  try {
    return task()
  } catch (cause) {
    throw new HearsayError('BAD_CONFIG', `${what}: ${(cause as Error).message}`, { cause })
  }
}
