/** Where a Redis server is, and how to log in. Messages never repeat a URL that may have a password. */
import { isIP } from 'node:net'
import type { ConnectionOptions } from 'node:tls'

import { describeFileError } from '../../config/yaml-file.ts'
import { badArgumentError } from '../../errors.ts'
import { trustAnchorOptions } from '../../util/outbound.ts'
import { readTextFile } from '../../util/decode-text.ts'

/** The flags of the command. */
export interface ServerFlags {
  user?: string
  passwordFile?: string
  tlsCa?: string
  tlsCert?: string
  tlsKey?: string
}

export interface ServerAddress {
  host?: string
  port?: number
  path?: string
  username?: string
  password?: string
  tls?: ConnectionOptions
  /** All if absent. */
  database?: number
}

const DEFAULT_PORT = 6379

export function isServerUrl(text: string): boolean {
  return /^(?:rediss?|valkeys?|unix):\/\//i.test(text)
}

/** `source` is a URL or the path of a unix socket. Throws BAD_ARGUMENT. */
export function parseServerAddress(source: string, flags: ServerFlags): ServerAddress {
  const address = isServerUrl(source) ? parseServerUrl(source) : { path: source }
  const { user, passwordFile, tlsCa, tlsCert, tlsKey } = flags
  if (user !== undefined) address.username = user
  const password =
    passwordFile === undefined
      ? process.env['REDISCLI_AUTH']
      : parsePasswordFile(readFlagFile(passwordFile, '--password-file'))
  if (password !== undefined && password !== '') address.password = password
  if ((tlsCa ?? tlsCert ?? tlsKey) === undefined) return address
  if (address.tls === undefined)
    throw badArgumentError('--tls-ca, --tls-cert and --tls-key need a rediss:// URL')
  if ((tlsCert === undefined) !== (tlsKey === undefined)) {
    throw badArgumentError('give --tls-cert and --tls-key together')
  }
  if (tlsCa !== undefined)
    Object.assign(address.tls, trustAnchorOptions(readFlagFile(tlsCa, '--tls-ca')))
  if (tlsCert !== undefined) address.tls.cert = readFlagFile(tlsCert, '--tls-cert')
  if (tlsKey !== undefined) address.tls.key = readFlagFile(tlsKey, '--tls-key')
  return address
}

function parseServerUrl(text: string): ServerAddress {
  const invalid = badArgumentError(
    'expected redis://[USER@]HOST[:PORT][/DATABASE], rediss://… or unix:///PATH',
  )
  if (!URL.canParse(text)) throw invalid
  const url = new URL(text)
  if (url.password !== '') {
    throw badArgumentError(
      'the URL has a password, which every user of this machine can see: give it with --password-file or REDISCLI_AUTH',
    )
  }
  if (url.search !== '' || url.hash !== '') throw invalid
  const decoded = (part: string): string => {
    try {
      return decodeURIComponent(part)
    } catch {
      throw invalid
    }
  }
  if (url.protocol === 'unix:') {
    if (url.host !== '' || url.pathname === '') throw invalid
    return { path: decoded(url.pathname) }
  }
  const [path, database] = /^(?:\/(\d+)?)?$/.exec(url.pathname) ?? []
  if (path === undefined || url.hostname === '') throw invalid
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  const isTls = url.protocol === 'rediss:' || url.protocol === 'valkeys:'
  return {
    host,
    port: url.port === '' ? DEFAULT_PORT : Number(url.port),
    ...(url.username === '' ? {} : { username: decoded(url.username) }),
    ...(database === undefined ? {} : { database: Number(database) }),
    ...(isTls ? { tls: isIP(host) === 0 ? { servername: host } : {} } : {}),
  }
}

function parsePasswordFile(content: string): string {
  const password = content.replace(/\r?\n$/, '')
  if (password === '') throw badArgumentError('--password-file: the file is empty')
  return password
}

/** Reads the file of a flag. An error omits the path, because people give the password in its place. */
function readFlagFile(file: string, flag: string): string {
  try {
    return readTextFile(file)
  } catch (error) {
    throw badArgumentError(`${flag}: ${describeFileError(error)}`)
  }
}
