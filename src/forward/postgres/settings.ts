/** What the parameters of libpq mean together: the servers, the login, and the defaults. */
import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { userInfo } from 'node:os'

import { badArgumentError } from '../../errors.ts'
import { inHome, readParameters } from './parameters.ts'
import type { Parameters } from './parameters.ts'

/** As the libpq of Linux distributions has it. */
export const DEFAULT_SOCKET_DIRECTORY = '/var/run/postgresql'

export interface Server {
  /** A name, an address, or the directory of a unix socket. The certificate and the password file must match it. */
  host: string
  /** Where to connect: `hostaddr`, or else the host. */
  address: string
  port: number
}

export interface Settings extends Parameters {
  servers: Server[]
  user: string
  dbname: string
  passfile: string
  sslmode: string
  /** Has the certificates that no parameter names. */
  tlsDirectory: string
  /** The variables that name the authorities of the system. */
  trustStore: { file?: string | undefined; dirs?: string | undefined; extra?: string | undefined }
  connectTimeoutMs: number | undefined
}

/** It connects to nothing. Throws BAD_ARGUMENT. */
export function readSettings(url: string, env: NodeJS.ProcessEnv): Settings {
  const parameters = readParameters(url, env)
  const user = parameters.user || systemUser(env)
  const trustsSystem = parameters.sslrootcert === 'system'
  const sslmode = parameters.sslmode ?? (trustsSystem ? 'verify-full' : 'prefer')
  if (trustsSystem && sslmode !== 'verify-full')
    throw badArgumentError('sslrootcert=system needs sslmode=verify-full')
  if (parameters.sslnegotiation === 'direct' && !/^(?:require|verify)/.test(sslmode))
    throw badArgumentError('sslnegotiation=direct needs sslmode=require, verify-ca or verify-full')
  if (/^[^/]+:/.test(parameters.sslkey ?? '') && !existsSync(parameters.sslkey!))
    throw badArgumentError('sslkey: hearsay does not support the keys of an OpenSSL engine')
  const seconds = Number(parameters.connect_timeout ?? 0)
  if (!Number.isInteger(seconds)) throw badArgumentError('connect_timeout: expected whole seconds')
  return {
    ...parameters,
    servers: listServers(parameters),
    user,
    dbname: parameters.dbname || user,
    passfile: parameters.passfile || inHome('.pgpass', env),
    sslmode,
    tlsDirectory: inHome('.postgresql', env),
    trustStore: {
      file: env['SSL_CERT_FILE'],
      dirs: env['SSL_CERT_DIR'],
      extra: env['NODE_EXTRA_CA_CERTS'],
    },
    connectTimeoutMs: seconds > 0 ? Math.min(seconds, 86_400) * 1000 : undefined,
  }
}

export function formatServer({ address, port }: Server): string {
  return `${isIP(address) === 6 ? `[${address}]` : address}:${port}`
}

function listServers({ host, hostaddr, port }: Parameters): Server[] {
  const hosts = host ? host.split(',') : []
  const addresses = hostaddr ? hostaddr.split(',') : []
  const ports = (port ?? '').split(',')
  const length = addresses.length || hosts.length || 1
  if (hosts.length > 0 && hosts.length !== length)
    throw badArgumentError(`host has ${hosts.length} entries, but hostaddr has ${length}`)
  if (ports.length > 1 && ports.length !== length)
    throw badArgumentError(`port has ${ports.length} entries, but host has ${length}`)
  return Array.from({ length }, (_, i) => {
    if (addresses[i] && isIP(addresses[i]) === 0)
      throw badArgumentError('hostaddr: expected an IP address')
    const address = addresses[i] || hosts[i] || DEFAULT_SOCKET_DIRECTORY
    if (address.startsWith('@'))
      throw badArgumentError('host: hearsay does not support abstract sockets')
    return { host: hosts[i] || address, address, port: parsePort(ports[i] ?? ports[0]!) }
  })
}

function parsePort(text: string): number {
  const port = text === '' ? 5432 : /^\s*\d+\s*$/.test(text) ? Number(text) : 0
  if (port >= 1 && port <= 65_535) return port
  throw badArgumentError(
    'port: expected 1 to 65535. Are the special characters of the URL percent-encoded?',
  )
}

function systemUser(env: NodeJS.ProcessEnv): string {
  try {
    return userInfo().username
  } catch {
    if (env['USER']) return env['USER']
    throw badArgumentError('name the user of PostgreSQL in the URL, or in PGUSER')
  }
}
