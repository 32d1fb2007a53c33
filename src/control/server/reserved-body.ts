/** Reserves memory for request bodies before they are read. */
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { HearsayError } from '../../errors.ts'
import { overloaded, type ControlContext } from './context.ts'
import { onRequestEnd } from './request-end.ts'

/** For a body of unknown length, it reserves the largest allowed size. Returns an error if there is not enough. */
export function reserveBody(
  { input }: ControlContext,
  request: FastifyRequest,
  reply: FastifyReply,
  bytesMax: number,
): HearsayError | undefined {
  const announced = request.headers['content-length']
  const chunked = request.headers['transfer-encoding'] !== undefined
  const bytes = chunked ? bytesMax : Number(announced ?? 0)
  // The web framework refuses it because of its length, before any of it is read.
  if (bytes > bytesMax) return undefined
  if (!input.reserve(bytes)) return overloaded('too many large values are arriving at once')
  onRequestEnd(reply, () => input.reserve(-bytes))
  return undefined
}
