/** The TLS of `wss` addresses, from the section `websocket` of the settings. */
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:tls'
import type { DaemonConfig } from '../config/config.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import { parseAddress } from '../net/address/addresses.ts'
import type { WebSocketTls } from '../net/websocket/settings.ts'
import { loadCertificate } from './tls.ts'

/** Throws BAD_CONFIG. Each file is read once here, so that a fault ends the start before a ticket is used up. */
export function loadWebSocketTls({ listen, websocket = {} }: DaemonConfig, log: Log): WebSocketTls {
  const { tlsCertFile, tlsKeyFile, tlsCaFile } = websocket
  const tls: WebSocketTls = {}
  if (tlsCaFile !== undefined) {
    tls.readCa = () => readCa(tlsCaFile)
    tls.readCa()
  }
  const secure = listen.find((address) => parseAddress(address).url?.protocol === 'wss:')
  if (secure === undefined) {
    if ((tlsCertFile ?? tlsKeyFile) === undefined) return tls
    const message =
      'websocket.tlsCertFile and websocket.tlsKeyFile are for listening, and listen has no wss address'
    throw new HearsayError('BAD_CONFIG', message)
  }
  if (tlsCertFile === undefined || tlsKeyFile === undefined) {
    const message = `listen: ${secure} needs websocket.tlsCertFile and websocket.tlsKeyFile. Behind nginx, listen on ws:// instead`
    throw new HearsayError('BAD_CONFIG', message)
  }
  const certificate = loadCertificate('websocket', { ...websocket, listen: secure }, log)!
  tls.certificateExpiresAt = () => certificate.expiresAt()
  tls.createServer = (accept) => {
    const server = createServer(certificate.options, accept)
    certificate.attachTo(server)
    return server
  }
  return tls
}

function readCa(file: string): Buffer {
  try {
    const pem = readFileSync(file)
    // TLS would ignore a file without a certificate, and then trust nobody.
    if (!pem.includes('-----BEGIN CERTIFICATE')) throw new Error('expected a certificate as PEM')
    void new X509Certificate(pem)
    return pem
  } catch (cause) {
    const message = `websocket.tlsCaFile: ${file}: ${(cause as Error).message}`
    throw new HearsayError('BAD_CONFIG', message, { cause })
  }
}
