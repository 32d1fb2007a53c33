/** Which daemon a client talks to: one at a URL, or one at a unix socket. Options win over the environment. */
import { HearsayError } from '../errors.ts'
import type { HostEnvironment } from './config.ts'
import { readPathVariable } from './environment.ts'
import { findSocket } from './find-socket.ts'

/** How a client reaches the HTTP port of a daemon. */
export interface UrlOptions {
  /** Such as `https://hearsay.example:7480`. If absent, and no socket is named, `HEARSAY_URL`. */
  url?: string
  /** The file whose first token is sent. It may be replaced while the client runs. If absent, `HEARSAY_TOKEN_FILE`. */
  tokenFile?: string
  /** Certificates in PEM that are trusted instead of the usual authorities. If absent, `HEARSAY_CA_FILE`. */
  caFile?: string
  /** Allows an `http://` URL of another machine, although the network can read the token. If absent, `HEARSAY_PLAIN_HTTP`. */
  plainHttp?: boolean
}

export interface UnixSocketAddress {
  socketPath: string
  /** Paths that were tried first, where no socket exists. */
  others?: string[]
}

export interface HttpAddress extends UrlOptions {
  url: string
  tokenFile: string
}

export interface MapOptions {
  /** The map to use, or `own` for the own map of a leaf. If absent, `HEARSAY_MAP`, or else the map of the socket or token. */
  map?: string
}

export type DaemonAddress = (UnixSocketAddress | HttpAddress) & MapOptions

type AddressOptions = UrlOptions &
  MapOptions & { socket?: string | undefined; data?: string | undefined }

/** @internal Throws BAD_ARGUMENT, BAD_CONFIG. */
export function findDaemon(host: HostEnvironment, options: AddressOptions): DaemonAddress {
  const map = resolveMapName(host, options)
  return { ...resolveSocketOrUrl(host, options), ...(map === undefined ? {} : { map }) }
}

function resolveSocketOrUrl(
  host: HostEnvironment,
  options: AddressOptions,
): UnixSocketAddress | HttpAddress {
  const { env } = host
  const { socket, data } = options
  if (options.url !== undefined && socket !== undefined)
    throw new HearsayError('BAD_ARGUMENT', 'a URL and a socket are both given; give one')
  const tokenFile = options.tokenFile ?? readPathVariable(env, 'HEARSAY_TOKEN_FILE')
  // An application may have `HEARSAY_URL` for its own use, so the variable counts only beside a token file.
  const mayUseVariable = (socket ?? data) === undefined && tokenFile !== undefined
  const url = options.url ?? ((mayUseVariable && env['HEARSAY_URL']) || undefined)
  if (url === undefined) {
    if ((options.tokenFile ?? options.caFile) !== undefined) {
      const message = 'a token file or a CA is only for a URL: give that too (--url, HEARSAY_URL)'
      throw new HearsayError('BAD_ARGUMENT', message)
    }
    const { path, others } = findSocket(host, socket, data)
    return { socketPath: path, others }
  }
  if (tokenFile === undefined) {
    const message = 'a URL needs a file with a token (--token-file, tokenFile, HEARSAY_TOKEN_FILE)'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  const caFile = options.caFile ?? readPathVariable(env, 'HEARSAY_CA_FILE')
  const plainHttp = options.plainHttp ?? /^(?:true|1)$/i.test(env['HEARSAY_PLAIN_HTTP'] ?? '')
  return { url, tokenFile, plainHttp, ...(caFile === undefined ? {} : { caFile }) }
}

/** The map that the options or the environment name. */
export function resolveMapName({ env }: HostEnvironment, { map }: MapOptions): string | undefined {
  return map ?? (env['HEARSAY_MAP'] || undefined)
}
