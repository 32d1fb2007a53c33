/**
 * CORS, for browser pages of the origins in `http.allowOrigins`. The headers are set on Node's response, so that the answers
 * which bypass the framework have them too: streams of writes, and errors of the router.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'

/** The wildcards hold because a page sends its token in a header, and no cookies. They never cover `authorization`. */
export const PREFLIGHT_HEADERS = {
  'access-control-allow-methods': 'GET, HEAD, PUT, DELETE, POST',
  'access-control-allow-headers': 'authorization, *',
  'access-control-max-age': '7200',
}

/** Lets a page of one of these origins read the response, with all its headers. */
export function setCorsHeadersIfAllowed(
  origins: readonly string[],
  { headers: { origin } }: IncomingMessage,
  response: ServerResponse,
): void {
  if (origins.length > 0) response.setHeader('vary', 'origin')
  if (origin === undefined || !origins.includes(origin)) return
  response.setHeader('access-control-allow-origin', origin)
  response.setHeader('access-control-expose-headers', '*')
}

/** Whether a browser asks if it may send a request. It sends no token with this question. */
export function isPreflight({ method, headers }: IncomingMessage): boolean {
  return method === 'OPTIONS' && headers['access-control-request-method'] !== undefined
}
