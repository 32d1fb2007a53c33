/** Limits on request bodies: the memory that they take, and how long they may stall. */
import { Transform } from 'node:stream'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { tooManyBodiesError, type ControlContext } from './context.ts'
import { onRequestEnd } from './request-end.ts'
import { LARGE_VALUE_BYTES } from '../../core/memory/request-memory.ts'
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
  const refusal = chunked ? undefined : context.admitBody(reply, bytes)
  if (refusal !== undefined) return refusal
  if (!input.tryTake(bytes)) return tooManyBodiesError()
  onRequestEnd(reply, () => input.tryTake(-bytes))
  return undefined
}

/**
 * Admits a body of unknown length in steps, as it grows. The rest of a refused one is read and
 * dropped, so that its client gets to the error.
 */
function admitInSteps(context: ControlContext, reply: FastifyReply, bytesMax: number): Transform {
  let [bytes, admitted] = [0, 0]
  let refusal: HearsayError | undefined
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      bytes += chunk.length
      if (refusal === undefined && bytes > Math.max(admitted, LARGE_VALUE_BYTES)) {
        const wanted = Math.min(2 * bytes, bytesMax)
        refusal = context.admitBody(reply, wanted, admitted)
        admitted = wanted
      }
      if (refusal === undefined) done(null, chunk)
      else done(bytes > bytesMax ? refusal : null)
    },
    flush: (done) => done(refusal),
  })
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
export function bufferBodies(app: App, context: ControlContext, bodyLimit: number): void {
  app.addHook('preParsing', ({ headers }, reply, body, done) => {
    if (headers['transfer-encoding'] === undefined) return done()
    const admitted = admitInSteps(context, reply, bodyLimit)
    // After its own refusal the framework no longer listens, and an error would be uncaught.
    admitted.on('error', () => body.resume())
    done(null, body.on('error', (error) => admitted.destroy(error)).pipe(admitted))
  })
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer', bodyLimit }, (_request, body, done) =>
    done(null, body),
  )
}
