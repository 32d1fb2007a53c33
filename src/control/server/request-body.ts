/** Limits on request bodies: the memory that they take, and how long they may stall. */
import type { FastifyReply, FastifyRequest } from 'fastify'
import { overloadedError, type ControlContext } from './context.ts'
import { onRequestEnd } from './request-end.ts'
import { HearsayError } from '../../errors.ts'
import { errorBody } from '../format/http-errors.ts'
import type { App } from '../schemas/openapi.ts'

/** Reserves memory before the body is read; the largest allowed size if its length is unknown. Returns an error if there is not enough. */
export function reserveBody(
  context: ControlContext,
  request: FastifyRequest,
  reply: FastifyReply,
  bytesMax: number,
): HearsayError | undefined {
  const announced = request.headers['content-length']
  const chunked = request.headers['transfer-encoding'] !== undefined
  const bytes = chunked ? bytesMax : Number(announced ?? 0)
  // The web framework refuses it because of its length, before any of it is read.
  if (bytes > bytesMax) return undefined
  const { input } = context
  if (!(chunked || context.admitBody(reply, bytes)) || !input.reserve(bytes))
    return overloadedError('too many large values are arriving at once')
  onRequestEnd(reply, () => input.reserve(-bytes))
  return undefined
}

/**
 * Aborts a request when nothing more of its body arrives. Each request counts as one in progress, so a few hundred
 * uploads of a client that hangs would keep all others out. A slow upload that still moves may continue.
 */
export function abortWhenStalled(
  request: FastifyRequest,
  reply: FastifyReply,
  stallMs: number,
): void {
  const { raw } = request
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = raw.headers
  if (encoding === undefined && Number(length) === 0) return
  let read = raw.socket.bytesRead
  const timer = setInterval(() => {
    if (raw.complete) return clearInterval(timer)
    const before = read
    read = raw.socket.bytesRead
    if (read !== before || reply.sent) return
    const message = `nothing more of the request body arrived for ${stallMs / 1000} s, so the request timed out, and nothing was done`
    reply.raw.once('finish', () => raw.destroy())
    void reply
      .code(408)
      .header('connection', 'close')
      .send(errorBody(new HearsayError('BAD_REQUEST', message)))
  }, stallMs)
  onRequestEnd(reply, () => clearInterval(timer))
}

/** Gives the routes of this scope their bodies as bytes, whatever the content type. */
export function bufferBodies(app: App, bodyLimit: number): void {
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer', bodyLimit }, (_request, body, done) =>
    done(null, body),
  )
}
