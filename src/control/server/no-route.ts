/** Answers to input that reaches no route: an unknown path, a wrong method, or something that is not HTTP. */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { HearsayError } from '../../errors.ts'
import { VERSION_HEADER } from '../format/headers.ts'
import { errorBody } from '../format/http-errors.ts'
import { stripOrigin } from './key-path.ts'
import { HEADER_BYTES_MAX } from '../format/limits.ts'

function allowedMethods(methodsByRoute: Map<string, string[]>, path: string): string[] | undefined {
  const exact = methodsByRoute.get(path)
  if (exact !== undefined) return exact
  const parts = path.split('/')
  const takes = (route: string): boolean => {
    const named = route.split('/')
    return (
      named.length === parts.length &&
      named.every((one, at) => (one.startsWith(':') ? parts[at] !== '' : one === parts[at]))
    )
  }
  return [...methodsByRoute].find(([route]) => takes(route))?.[1]
}

export function sendNoRouteError(
  methodsByRoute: Map<string, string[]>,
  request: FastifyRequest,
  reply: FastifyReply,
): void {
  const [path = ''] = request.url.split('?', 1)
  const methods = allowedMethods(methodsByRoute, path)
  const [asked = ''] = stripOrigin(request.originalUrl).split('?', 1)
  if (methods === undefined) {
    // As Consul and others have it.
    const keys = /^\/v1\/(?:kv|key)\//.test(path) ? '; keys are at /v1/keys/KEY' : ''
    const message = `there is no ${asked}${keys}; GET /v1/openapi.json describes all requests`
    void reply.code(404).send({ code: 'BAD_REQUEST', message })
    return
  }
  const message = `${asked} does not accept ${request.method}; it accepts ${methods.join(', ')}`
  void reply.code(405).header('allow', methods.join(', ')).send({ code: 'BAD_REQUEST', message })
}

/** The status and the message for errors of Node's parser. */
const MALFORMED: Record<string, [status: string, message: string]> = {
  HPE_HEADER_OVERFLOW: [
    '431 Request Header Fields Too Large',
    `request line and headers are larger than ${HEADER_BYTES_MAX} bytes`,
  ],
  ERR_HTTP_REQUEST_TIMEOUT: ['408 Request Timeout', 'the request headers did not arrive in time'],
}

/** If the input is not HTTP, there is no request that could be answered, so the answer is written by hand. */
export function refuseMalformed(
  version: string,
  error: Error & { code?: string },
  socket: Socket,
): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy()
    return
  }
  // A response that is being sent cannot be interrupted by another one.
  const currentResponse = (socket as Socket & { _httpMessage?: ServerResponse })._httpMessage
  if (currentResponse?.headersSent === true) {
    socket.destroy()
    return
  }
  const [status, message] = MALFORMED[error.code ?? ''] ?? [
    '400 Bad Request',
    `not HTTP/1.1: ${error.message}`,
  ]
  endWithError(socket, version, status, new HearsayError('BAD_REQUEST', message))
}

/** Sends a response that belongs to no parsed request, and closes the connection. */
export function endWithError(
  socket: Socket,
  version: string,
  status: string,
  error: HearsayError,
): void {
  const body = JSON.stringify(errorBody(error))
  socket.end(
    `HTTP/1.1 ${status}\r\n${VERSION_HEADER}: ${version}\r\ncontent-type: application/json; charset=utf-8\r\n` +
      `content-length: ${Buffer.byteLength(body)}\r\nconnection: close\r\n\r\n${body}`,
    () => socket.destroy(),
  )
}
