/** TLS on the TCP port. A renewed certificate is used from the next connection on, without a signal. */
import { readFileSync, statSync } from 'node:fs'
import type { Server, Socket } from 'node:net'
import { createSecureContext, createServer } from 'node:tls'
import { isPrivate, privacyAdvice, thisProcess } from '../../config/secret-file.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { ThrottledLog } from '../monitoring/throttled-log.ts'

const HANDSHAKE_MS = 10_000

export interface TlsFiles {
  tlsCertFile: string
  tlsKeyFile: string
}

/** Undefined without TLS. Throws BAD_CONFIG. */
export function tlsFilesOf(redis: Partial<TlsFiles> & { listen?: string }): TlsFiles | undefined {
  const { tlsCertFile, tlsKeyFile, listen } = redis
  if (tlsCertFile === undefined && tlsKeyFile === undefined) return undefined
  if (tlsCertFile !== undefined && tlsKeyFile !== undefined && listen !== undefined) {
    return { tlsCertFile, tlsKeyFile }
  }
  const message = 'TLS needs all of redis.listen, redis.tlsCertFile and redis.tlsKeyFile'
  throw new HearsayError('BAD_CONFIG', message)
}

/** Throws BAD_CONFIG. */
export function createTlsServer(
  files: TlsFiles,
  log: Pick<Log, 'info' | 'warn'>,
  accept: (socket: Socket) => void,
): Server {
  const warnings = new ThrottledLog(log)
  let version = versionOf(files)
  const options = { ...readPair(files), allowHalfOpen: true, handshakeTimeout: HANDSHAKE_MS }
  const server = createServer(options, accept)
  server.prependListener('connection', () => {
    const latest = versionOf(files)
    if (latest === version) return
    version = latest
    try {
      server.setSecureContext(readPair(files))
      log.info({}, 'Redis certificate reloaded')
    } catch (error) {
      const { code, message } = error as HearsayError
      warnings.warn(code, { code }, `the Redis port keeps its certificate: ${message}`)
    }
  })
  server.on('tlsClientError', (error: Error & { reason?: string }, socket) => {
    // Port probes connect and leave: they have no reason.
    if (error.reason !== undefined) {
      const message = `a Redis client failed the TLS handshake (${error.reason}); does it use TLS, and trust the certificate?`
      warnings.warn('handshake', { address: socket.remoteAddress }, message)
    }
    socket.destroy()
  })
  return server
}

function versionOf({ tlsCertFile, tlsKeyFile }: TlsFiles): string {
  try {
    const stats = [tlsCertFile, tlsKeyFile].map((file) => statSync(file))
    return stats.map(({ ino, ctimeMs, size }) => `${ino} ${ctimeMs} ${size}`).join()
  } catch {
    return ''
  }
}

function readPair({ tlsCertFile, tlsKeyFile }: TlsFiles): { cert: Buffer; key: Buffer } {
  const cert = blaming(`redis.tlsCertFile: ${tlsCertFile}`, () => readPem(tlsCertFile))
  const key = blaming(`redis.tlsKeyFile: ${tlsKeyFile}`, () => {
    const stat = statSync(tlsKeyFile)
    if (isPrivate(stat, thisProcess())) return readPem(tlsKeyFile)
    throw new Error(`others can read it; ${privacyAdvice(tlsKeyFile, stat)}`)
  })
  const pair = `${tlsCertFile} and ${tlsKeyFile} are no certificate with its unencrypted key`
  blaming(`redis.tlsCertFile, redis.tlsKeyFile: ${pair}`, () => createSecureContext({ cert, key }))
  return { cert, key }
}

/** Node accepts an empty file, and then fails every handshake. */
function readPem(file: string): Buffer {
  const bytes = readFileSync(file)
  if (!bytes.includes('-----BEGIN ')) throw new Error('expected the PEM format')
  return bytes
}

function blaming<T>(what: string, task: () => T): T {
  try {
    return task()
  } catch (cause) {
    throw new HearsayError('BAD_CONFIG', `${what}: ${(cause as Error).message}`, { cause })
  }
}
