/**
 * The header `Hearsay-Session`. A request with it waits before its handler runs, and its response has
 * the session's next token. Other requests pay for two empty hooks.
 *
 * Rules: docs/internals/sessions.md#the-rules
 */
import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { DaemonMap } from '../../api/daemon.ts'
import { WAIT_MS_MAX, WAIT_TIMEOUT_MS } from '../../api/limits.ts'
import { HearsayError } from '../../errors.ts'
import { NDJSON, SESSION_HEADER } from '../format/headers.ts'
import { badRequest } from '../format/json.ts'
import { KEY_ROUTE } from '../format/routes.ts'
import type { ControlContext } from './context.ts'
import { rowOf } from './route-rows.ts'

/** The requests whose wait has ended. No other gets a token, because that would replace the one that it brought. */
const admitted = new WeakMap<FastifyRequest, DaemonMap['waits']>()

export function installSessions(app: FastifyInstance, context: ControlContext): void {
  app.addHook('preHandler', (request, _reply, done) => {
    if (request.headers[SESSION_HEADER] === undefined) return done()
    // oxlint-disable-next-line promise/no-callback-in-promise -- an async hook would cost every request a promise
    awaitSession(request, context).then(() => done(), done)
  })
  app.addHook('onSend', (request, reply, payload, done) => {
    const waits = request.headers[SESSION_HEADER] === undefined ? undefined : admitted.get(request)
    if (payload instanceof Readable && waits && isReadWhileSent(reply)) {
      // Before the listener of the pipe, which ends the response.
      payload.once('end', beginStreamOfSession(reply))
    } else if (waits) void reply.header(SESSION_HEADER, waits.sessionToken())
    done()
  })
}

/**
 * For a response that reads or writes after its headers are sent (S4 open-position). Call the result
 * before it ends: a client that gets trailers then has an exact token.
 */
export function beginStreamOfSession({ request, raw }: FastifyReply): () => void {
  const waits = admitted.get(request)
  if (waits === undefined) return () => undefined
  raw.setHeader(SESSION_HEADER, waits.sessionToken({ isOpen: true }))
  return () => raw.addTrailers({ [SESSION_HEADER]: waits.sessionToken() })
}

/** Other responses have taken what they send when their headers are made. A collection comes in pages. */
function isReadWhileSent(reply: FastifyReply): boolean {
  const { url = '' } = reply.request.routeOptions
  return (
    rowOf(reply.request)?.streams === true ||
    (url === KEY_ROUTE && String(reply.getHeader('content-type')).startsWith(NDJSON))
  )
}

async function awaitSession(request: FastifyRequest, context: ControlContext): Promise<void> {
  const text = String(request.headers[SESSION_HEADER])
  const [, token, timeout] = /^([^;\s]*)(?:\s*;\s*timeout=(\d+))?$/.exec(text) ?? []
  if (token === undefined || token === '')
    throw new HearsayError(
      'BAD_TOKEN',
      'Hearsay-Session must be "new" or one token, and then perhaps "; timeout=MILLISECONDS"',
    )
  const timeoutMs = Number(timeout ?? WAIT_TIMEOUT_MS)
  if (timeoutMs > WAIT_MS_MAX)
    throw badRequest(`Hearsay-Session: timeout is at most ${WAIT_MS_MAX}`)
  if ((request.query as { view?: string }).view !== undefined)
    throw badRequest(
      'a view does not change: send Hearsay-Session when you open it, and not with its reads',
    )
  if (context.mapPatternOf(request) !== undefined)
    throw badRequest('a session is of one map, and this request has a pattern of maps')
  const { waits } = context.mapOf(request)
  await waits.session(token, { timeoutMs })
  admitted.set(request, waits)
}
