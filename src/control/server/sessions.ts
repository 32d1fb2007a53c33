/**
 * The header `Hearsay-Session`. A request with it waits before its handler runs, and its response has
 * the session's next token. Other requests pay for two empty hooks.
 *
 * Rules: docs/internals/sessions.md#the-rules
 */
import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { BEHIND_WAIT_MS, WAIT_MS_MAX, WAIT_TIMEOUT_MS } from '../../api/limits.ts'
import { joinSessionToken } from '../../api/session-token.ts'
import { HearsayError } from '../../errors.ts'
import {
  ALLOW_BEHIND_HEADER,
  ALLOW_WRITE_BEHIND_HEADER,
  BEHIND_HEADER,
  NDJSON,
  SESSION_HEADER,
  TOKEN_IN_BODY_HEADER,
} from '../format/headers.ts'
import { badRequest } from '../format/json.ts'
import { CHUNK_BYTES } from '../format/limits.ts'
import { KEY_ROUTE } from '../format/routes.ts'
import type { ControlContext } from './context.ts'
import { rowOf } from './route-rows.ts'

interface Admission {
  /** The next token of the session, as of now. */
  token(options?: { isOpen: boolean }): string
  /** The response reads or writes after its headers are made, and its exact token is still to be sent. */
  isStreaming: boolean
}

/** The requests whose wait has ended. No other gets a token, because that would replace the one that it brought. */
const admitted = new WeakMap<FastifyRequest, Admission>()

export function installSessions(app: FastifyInstance, context: ControlContext): void {
  app.addHook('preHandler', (request, reply, done) => {
    if (request.headers[SESSION_HEADER] === undefined) return done()
    // oxlint-disable-next-line promise/no-callback-in-promise -- an async hook would cost every request a promise
    awaitSession(reply, context).then(() => done(), done)
  })
  app.addHook('onSend', (request, reply, payload, done) => {
    const session = admissionOf(request)
    if (payload instanceof Readable && session && isReadWhileSent(reply)) {
      beginStreamOfSession(reply)
      // Before the listener of the pipe, which ends the response.
      payload.once('end', () => {
        const line = lastLineOfSession(reply)
        if (line !== '') reply.raw.write(line)
      })
    } else if (session) void reply.header(SESSION_HEADER, session.token())
    done()
  })
}

function admissionOf(request: FastifyRequest): Admission | undefined {
  return request.headers[SESSION_HEADER] === undefined ? undefined : admitted.get(request)
}

export function isInSession({ request }: FastifyReply): boolean {
  return admissionOf(request) !== undefined
}

/** For a response that reads or writes after its headers are made (S4 open-position). */
export function beginStreamOfSession({ request, raw }: FastifyReply): void {
  const session = admissionOf(request)
  if (session === undefined) return
  session.isStreaming = true
  raw.setHeader(SESSION_HEADER, session.token({ isOpen: true }))
}

/**
 * Call it when such a response has read and written all. The exact token goes into the trailer, and
 * into the header if that is not sent yet. It is returned if the body must have it too.
 */
export function endStreamOfSession({ request, raw }: FastifyReply): string | undefined {
  const session = admissionOf(request)
  if (session?.isStreaming !== true) return undefined
  session.isStreaming = false
  const token = session.token()
  raw.addTrailers({ [SESSION_HEADER]: token })
  if (raw.headersSent) return request.headers[TOKEN_IN_BODY_HEADER] === 'true' ? token : undefined
  raw.setHeader(SESSION_HEADER, token)
  return undefined
}

/** Ends the stream of a session as above, and returns the line with its token, or nothing. */
export function lastLineOfSession(reply: FastifyReply): string {
  const session = endStreamOfSession(reply)
  const isLines = String(reply.getHeader('content-type')).startsWith(NDJSON)
  return session === undefined || !isLines ? '' : `${JSON.stringify({ session })}\n`
}

/** Holds the first chunk of a body back, so that a short response has the exact token in its header. */
export async function* withSessionToken(
  reply: FastifyReply,
  chunks: Iterable<string> | AsyncIterable<string>,
): AsyncGenerator<string> {
  let held = ''
  for await (const chunk of chunks) {
    held += chunk
    if (held.length < CHUNK_BYTES && !reply.raw.headersSent) continue
    yield held
    held = ''
  }
  yield held + lastLineOfSession(reply)
}

/** Other responses have taken what they send when their headers are made. A collection comes in pages. */
function isReadWhileSent(reply: FastifyReply): boolean {
  if (reply.request.method === 'HEAD') return false
  const { url = '' } = reply.request.routeOptions
  return (
    rowOf(reply.request)?.streams === true ||
    (url === KEY_ROUTE && String(reply.getHeader('content-type')).startsWith(NDJSON))
  )
}

async function awaitSession(reply: FastifyReply, context: ControlContext): Promise<void> {
  const { request } = reply
  const text = String(request.headers[SESSION_HEADER])
  const [, token, timeout] = /^([^;\s]*)(?:\s*;\s*timeout=(\d+))?$/.exec(text) ?? []
  if (token === undefined || token === '')
    throw new HearsayError(
      'BAD_TOKEN',
      'Hearsay-Session must be "new" or one token, and then perhaps "; timeout=MILLISECONDS"',
    )
  const allowsBehind = parseAllowBehind(request)
  const timeoutMs = Number(timeout ?? (allowsBehind ? BEHIND_WAIT_MS : WAIT_TIMEOUT_MS))
  if (timeoutMs > WAIT_MS_MAX)
    throw badRequest(`Hearsay-Session: timeout is at most ${WAIT_MS_MAX}`)
  if ((request.query as { view?: string }).view !== undefined)
    throw badRequest(
      'a view does not change: send Hearsay-Session when you open it, and not with its reads',
    )
  if (context.mapPatternOf(request) !== undefined)
    throw badRequest('a session is of one map, and this request has a pattern of maps')
  const { waits } = context.mapOf(request)
  const wait = allowsBehind
    ? waits.missingOfSession(token, { timeoutMs })
    : waits.session(token, { timeoutMs }).then((): string[] => [])
  const missing = await context.peerWaits.repeatable(reply, wait)
  if (missing.length > 0) reply.raw.setHeader(BEHIND_HEADER, 'true')
  admitted.set(request, {
    // S6 behind-keeps-positions.
    token: (options) => joinSessionToken([...missing, waits.sessionToken(options)]),
    isStreaming: false,
  })
}

/** A write has a header of its own, because it may leave siblings with the session's earlier writes. Throws BAD_REQUEST. */
function parseAllowBehind(request: FastifyRequest): boolean {
  const [read, write] = [ALLOW_BEHIND_HEADER, ALLOW_WRITE_BEHIND_HEADER].map((name) => {
    const text = request.headers[name] ?? 'false'
    if (text === 'true' || text === 'false') return text === 'true'
    throw badRequest(
      `${name.replaceAll(/\b\w/g, (first) => first.toUpperCase())} must be true or false`,
    )
  })
  return (rowOf(request)?.access === 'read' ? read : write)!
}
