/**
 * Reports when a request is over: it was answered completely, or its connection was closed.
 *
 * If a request waits behind another one on its connection (HTTP pipelining) and the connection closes, Node reports
 * neither. So connections are watched as well. Otherwise such a request would be counted forever.
 */
import type { Socket } from 'node:net'
import type { FastifyReply } from 'fastify'

const pendingBySocket = new WeakMap<Socket, Set<() => void>>()
/** The callbacks of a request share one listener, because Node warns about more than ten. */
const callbacksByReply = new WeakMap<FastifyReply, (() => void)[]>()

/** Calls `done` once; at once if the connection was closed while the request waited for something. */
export function onRequestEnd(reply: FastifyReply, done: () => void): void {
  const { socket } = reply.request.raw
  if (socket.destroyed) return done()
  if (callbacksByReply.get(reply)?.push(done) !== undefined) return
  const callbacks = [done]
  callbacksByReply.set(reply, callbacks)
  const pending = requestEndCallbacksOf(socket)
  const finish = (): void => {
    if (!pending.delete(finish)) return
    callbacksByReply.delete(reply)
    for (const callback of callbacks) callback()
  }
  pending.add(finish)
  reply.raw.once('close', finish)
}

function requestEndCallbacksOf(socket: Socket): Set<() => void> {
  const known = pendingBySocket.get(socket)
  if (known !== undefined) return known
  const pending = new Set<() => void>()
  pendingBySocket.set(socket, pending)
  socket.once('close', () => {
    for (const finish of pending) finish()
  })
  return pending
}
