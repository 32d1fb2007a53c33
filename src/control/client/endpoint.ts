/** Makes the endpoint of a daemon's address: a unix socket, or a URL. */
import { statSync } from 'node:fs'
import type { Stats } from 'node:fs'
import { Agent, request } from 'node:http'
import type { DaemonAddress } from '../../config/find-daemon.ts'
import { HearsayError } from '../../errors.ts'
import { checkSocketPath } from '../../listeners/socket-file.ts'
import type { Endpoint } from './http.ts'
import { UrlEndpoint } from './url-endpoint.ts'

/** Throws BAD_ARGUMENT. */
export function endpointOf(address: DaemonAddress): Endpoint {
  if ('url' in address) return new UrlEndpoint(address)
  const { socketPath } = address
  return {
    name: socketPath,
    newAgent: (options) => new Agent(options),
    request(outgoing) {
      checkSocketPath(socketPath)
      return request({ ...outgoing, socketPath })
    },
    unreachable: (error) => unreachableSocket(socketPath, error),
  }
}

function unreachableSocket(
  socketPath: string,
  cause: NodeJS.ErrnoException,
): HearsayError | undefined {
  const { code = '' } = cause
  if (['ENOENT', 'ENOTDIR', 'ECONNREFUSED', 'ENOTSOCK'].includes(code))
    return new HearsayError('NO_DAEMON', `no daemon: ${whatIsAt(socketPath)}`, { cause })
  if (code !== 'EACCES' && code !== 'EPERM') return undefined
  const message = `no access to the socket ${socketPath}: it belongs to another user. Run as that user, or give the daemon a socket group or mode that lets you in`
  return new HearsayError('NO_DAEMON', message, { cause })
}

/** Undefined if nothing is there, also where the path leads through a file. */
function statOf(file: string): Stats | undefined {
  try {
    return statSync(file)
  } catch {
    return undefined
  }
}

/** Connecting fails in the same way if nobody listens at the socket and if the file is not a socket. */
function whatIsAt(socketPath: string): string {
  const found = statOf(socketPath)
  if (found === undefined) return `there is no socket ${socketPath}`
  if (found.isSocket()) return `the daemon of the socket ${socketPath} has exited`
  return `${socketPath} is ${found.isDirectory() ? 'a directory, ' : ''}not a socket`
}
