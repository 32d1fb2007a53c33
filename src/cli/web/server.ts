/**
 * The server of `hearsay web`: the files of the web UI, and a proxy to the control socket. It listens on loopback only,
 * and `guard.ts` decides whom it answers. It proxies only what the web UI needs.
 */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { unescape } from 'node:querystring'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'

import type { DaemonAddress } from '../../config/find-daemon.ts'
import { endpointOf } from '../../control/client/endpoint.ts'
import { sendAndAwaitHeaders } from '../../control/client/http.ts'
import type { Call, Endpoint } from '../../control/client/http.ts'
import { ControlClient } from '../../control/client/client.ts'
import { hasCode } from '../../control/client/retries.ts'
import { toHttpError } from '../../control/format/http-errors.ts'
import { CLIENT_TIMEOUT_MS, LINE_BYTES_MAX } from '../../control/format/limits.ts'
import { percentEncode, queryParamBytes, formatQueryString } from '../../control/format/percent.ts'
import { HearsayError } from '../../errors.ts'
import { PACKAGE_ROOT } from '../../package-root.ts'
import { collectFindings } from '../commands/doctor.ts'
import type { Access, RowFilter, Rows, Session } from '../../api/web-ui.ts'
import { MAP_HEADER } from '../../api/web-ui.ts'
import { streamChanges } from './changes.ts'
import { Guard } from './guard.ts'
import { searchRows, listRows, addFolderCounts } from './rows.ts'
import { readAtMost } from '../../util/read-at-most.ts'

const HOST = '127.0.0.1'
/** The base against which the paths of requests are parsed. */
const ORIGIN = `http://${HOST}`
const PAGE = path.join(PACKAGE_ROOT, 'dist/page')

const FILES: Record<string, [file: string, type: string]> = {
  '/': ['index.html', 'text/html; charset=utf-8'],
  '/page.js': ['page.js', 'text/javascript; charset=utf-8'],
  '/page.css': ['page.css', 'text/css; charset=utf-8'],
  '/icon.svg': ['icon.svg', 'image/svg+xml'],
}

/** What the web UI may read from the daemon directly. */
const PROXIED = new Set([
  'GET /v1/status',
  'GET /v1/members',
  'GET /v1/leaves',
  'GET /v1/maps',
  'GET /v1/last-hour',
  'GET /v1/converged/fleet',
])
/** The only request that changes anything. */
const WRITE = 'POST /v1/batch'

/** The web UI must say soon that a daemon does not answer. The question about the whole fleet takes up to four seconds. */
const READ_TIMEOUT_MS = 6_000

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
}

export interface Web {
  /** The URL with the token. */
  link: string
  /** A URL that works only once, for the arguments of another program. */
  singleLink(): string
  close(): Promise<void>
}

/** `port`: 0 for any free one. Throws LISTEN_FAILED. */
export async function startWeb(
  daemon: DaemonAddress,
  port: number,
  readOnly = false,
): Promise<Web> {
  const inMap = createConnectionFactory(daemon)
  const server = createServer()
  await once(server.listen(port, HOST), 'listening').catch((cause: Error) => {
    const message = `the web UI cannot listen on ${HOST}:${port}: ${cause.message}. Choose another --port`
    throw new HearsayError('LISTEN_FAILED', message, { cause })
  })
  const { port: own } = server.address() as AddressInfo
  const guard = new Guard()
  server.on('request', (request, response) => {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value)
    handleRequest({ inMap, guard, readOnly }, request, response).catch((error: unknown) =>
      sendError(response, error),
    )
  })
  const linkWith = (token: string): string => `http://${HOST}:${own}/?token=${token}`
  return {
    link: linkWith(guard.token),
    singleLink: () => linkWith(guard.createOneTimeToken()),
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

interface Connection {
  client: ControlClient
  endpoint: Endpoint
}

/** Clients of maps are kept for their open connections. */
const CLIENTS_MAX = 16

/** Throws BAD_ARGUMENT, and so does the result. */
function createConnectionFactory(daemon: DaemonAddress): (map: string | undefined) => Connection {
  const connect = (address: DaemonAddress): Connection => {
    return { client: new ControlClient(address), endpoint: endpointOf(address) }
  }
  const usual = connect(daemon)
  const kept = new Map<string, Connection>()
  return (map) => {
    if (map === undefined) return usual
    if (kept.size > CLIENTS_MAX) kept.clear()
    const connection = kept.get(map) ?? connect({ ...daemon, map })
    kept.set(map, connection)
    return connection
  }
}

interface Context extends Connection {
  readOnly: boolean
}

interface Site {
  inMap: (map: string | undefined) => Connection
  guard: Guard
  readOnly: boolean
}

async function handleRequest(
  { inMap, guard, readOnly }: Site,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const foreign = guard.crossOriginReason(request)
  if (foreign !== undefined) return sendForbidden(response, foreign)
  const { method = '', url = '' } = request
  if (!url.startsWith('/') || !URL.canParse(url, ORIGIN))
    return sendForbidden(response, 'no such address')
  const { pathname } = new URL(url, ORIGIN)
  const file = FILES[pathname]
  if (method === 'GET' && file !== undefined) return sendFile(response, file)
  const name = `${method} ${pathname}`
  if (name === 'POST /session' && guard.authenticate(request)) {
    return sendJson(response, { token: guard.token } satisfies Session)
  }
  if (!guard.hasToken(request)) {
    return sendForbidden(response, 'open the link that "hearsay web" has printed')
  }
  const map = request.headers[MAP_HEADER]
  const context = { ...inMap(typeof map === 'string' ? unescape(map) : undefined), readOnly }
  if (name === WRITE && readOnly) {
    throw new HearsayError('READ_ONLY', 'the web UI is read-only: it was started with --read-only')
  }
  if (PROXIED.has(name) || name === WRITE) return proxy(context, request, response, url)
  if (name === 'GET /access') return sendJson(response, await detectReadOnlyMode(context))
  if (name === 'GET /maps') return sendJson(response, await mapNames(context))
  if (name === 'GET /key') return proxy(context, request, response, keyPath(url))
  if (name === 'GET /rows') return sendJson(response, await fetchRows(context, url, response))
  if (name === 'GET /count') return sendJson(response, (await context.client.count()).count)
  if (name === 'GET /doctor') return sendJson(response, await collectFindings(context.client, true))
  if (name === 'GET /changes') return sendChanges(context, url, response)
  response.writeHead(404).end()
}

/** Finds out whether the socket is read-only, with an empty batch: that changes nothing. */
async function detectReadOnlyMode({ client, readOnly }: Context): Promise<Access> {
  if (readOnly) return { readOnly: 'started with --read-only' }
  const refusal: unknown = await client.batch([]).catch((error: unknown) => error)
  return hasCode(refusal, 'READ_ONLY') ? { readOnly: 'the socket or token allows no writes' } : {}
}

async function mapNames({ client }: Context): Promise<string[]> {
  return (await client.maps()).map(({ name }) => name)
}

function sendForbidden(response: ServerResponse, why: string): void {
  response.writeHead(403, { 'content-type': 'text/plain; charset=utf-8' }).end(`${why}\n`)
}

async function sendFile(response: ServerResponse, [file, type]: [string, string]): Promise<void> {
  const content = await readFile(path.join(PAGE, file))
  response.writeHead(200, { 'content-type': type }).end(content)
}

function sendJson(response: ServerResponse, value: unknown): void {
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(value))
}

async function fetchRows(
  { client }: Context,
  url: string,
  response: ServerResponse,
): Promise<Rows> {
  const prefix = queryParamBytes(url, 'prefix') ?? new Uint8Array()
  const after = queryParamBytes(url, 'after')
  const {
    search: text = '',
    where,
    conflicts,
  }: RowFilter = Object.fromEntries(new URL(url, ORIGIN).searchParams)
  if (!text && !where && !conflicts)
    return addFolderCounts(client, await listRows(client, prefix, after))
  const ended = new AbortController()
  response.once('close', () => ended.abort())
  return searchRows(client, prefix, after, {
    text,
    signal: ended.signal,
    siblings: conflicts === 'true',
    whereJson: where ? [where] : undefined,
  })
}

/** The daemon's path for a key. The page sends the key in the query, because browsers change a path with dots in it. */
function keyPath(url: string): string {
  const { searchParams } = new URL(url, ORIGIN)
  const [parts, reverse, stop] = ['parts', 'reverse', 'stop'].map(
    (name) => searchParams.get(name) ?? undefined,
  )
  const key = percentEncode(queryParamBytes(url, 'key') ?? new Uint8Array())
  return `/v1/keys/${key}${formatQueryString({ all: true, parts, reverse, stop })}`
}

async function proxy(
  { endpoint }: Context,
  request: IncomingMessage,
  response: ServerResponse,
  target: string,
): Promise<void> {
  const ended = new AbortController()
  response.once('close', () => ended.abort())
  const body = request.method === 'POST' ? await readBody(request) : undefined
  const { status, message } = await sendAndAwaitHeaders(endpoint, {
    method: request.method as Call['method'],
    path: target,
    timeoutMs: request.method === 'GET' ? READ_TIMEOUT_MS : CLIENT_TIMEOUT_MS,
    signal: ended.signal,
    ...(body === undefined ? {} : { body }),
  })
  const type = message.headers['content-type'] ?? 'application/octet-stream'
  response.writeHead(status, { 'content-type': type })
  await pipeline(message, response)
}

async function readBody(request: IncomingMessage): Promise<Buffer> {
  const body = await readAtMost(request, LINE_BYTES_MAX)
  if (body === undefined) throw new HearsayError('VALUE_TOO_LARGE', 'the value is too large')
  return body
}

async function sendChanges(
  { client }: Context,
  url: string,
  response: ServerResponse,
): Promise<void> {
  const ended = new AbortController()
  response.once('close', () => ended.abort())
  const changes = streamChanges(
    client,
    queryParamBytes(url, 'prefix') ?? new Uint8Array(),
    ended.signal,
  )
  response.writeHead(200, { 'content-type': 'application/x-ndjson' })
  await pipeline(Readable.from(changes), response)
}

function sendError(response: ServerResponse, error: unknown): void {
  if (response.headersSent || response.destroyed) {
    response.destroy()
    return
  }
  const { status, body } = toHttpError(error)
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}
