/** Requests to the server of the web UI, and the bytes of keys in them. Keys are percent-encoded wherever they are not shown. */
import type { Changes, Finding, Rows } from '../api/web-ui.ts'
import { MAP_HEADER } from '../api/web-ui.ts'
import type { Operation } from '../api/daemon.ts'
import { authorizationHeader } from './access.ts'
import { withoutDatabase } from './map/databases.ts'

export class Refused extends Error {
  override readonly name = 'Refused'
  readonly code: string
  readonly at = Date.now()

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

/** The command has stopped, or the machine cannot be reached. */
export const LOST = 'LOST'
/** The page was opened without the link. */
export const NO_ACCESS = 'NO_ACCESS'

/** Whether a request did not reach the daemon. */
export function isOutage(error: Error): error is Refused {
  return error instanceof Refused && [LOST, NO_ACCESS, 'NO_DAEMON', 'STOPPING'].includes(error.code)
}

/** The map that the address of the page names. */
export const CHOSEN_MAP = new URLSearchParams(globalThis.location?.search).get('map')

async function sendRequest(path: string, options: RequestInit = {}): Promise<Response> {
  const map = CHOSEN_MAP === null ? {} : { [MAP_HEADER]: encodeURIComponent(CHOSEN_MAP) }
  const response = await fetch(path, {
    ...options,
    headers: { ...authorizationHeader(), ...map },
  }).catch((cause: unknown) => {
    if (options.signal?.aborted === true) throw cause
    throw new Refused(LOST, 'The command "hearsay web" has stopped, or cannot be reached.')
  })
  if (response.ok) return response
  const text = await response.text()
  if (response.status === 403) throw new Refused(NO_ACCESS, text)
  throw parseErrorResponse(text, response.status)
}

function parseErrorResponse(text: string, status: number): Refused {
  try {
    const { code, message } = JSON.parse(text) as { code: string; message: string }
    // The user has typed into a form, and knows nothing of the lines of its batch.
    return new Refused(code, message.replace(/^line \d+: /, ''))
  } catch {
    return new Refused('BAD_REQUEST', `The server answered HTTP ${status}.`)
  }
}

export async function fetchJson<T>(path: string, signal?: AbortSignal): Promise<T> {
  const response = await sendRequest(path, signal === undefined ? {} : { signal })
  return (await response.json()) as T
}

/** `filter`: a query string. If it is empty, the rows are those of the folder. */
export function fetchRows(
  prefix: string,
  filter: string,
  after: string | undefined,
  signal: AbortSignal,
): Promise<Rows> {
  const from = after === undefined ? '' : `&after=${after}`
  return fetchJson(`/rows?prefix=${prefix}&${filter}${from}`, signal)
}

export function fetchFindings(): Promise<Finding[]> {
  return fetchJson('/doctor')
}

/** Lines of JSON as they arrive. Leaving the loop ends the request. */
export async function* streamJsonLines<T>(path: string, signal?: AbortSignal): AsyncGenerator<T> {
  const ended = new AbortController()
  const signals = signal === undefined ? [ended.signal] : [ended.signal, signal]
  const response = await sendRequest(path, { signal: AbortSignal.any(signals) })
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  try {
    for (;;) {
      const { value, done } = await reader.read()
      if (done) return
      const parts = (rest + value).split('\n')
      rest = parts.pop() ?? ''
      for (const part of parts) if (part !== '') yield JSON.parse(part) as T
    }
  } finally {
    ended.abort()
  }
}

export function streamChanges(prefix: string, signal: AbortSignal): AsyncGenerator<Changes> {
  return streamJsonLines(`/changes?prefix=${prefix}`, signal)
}

/** A write as the daemon reads it (`control/format/mutation-json.ts`), but with the key percent-encoded. */
export interface Change {
  op: Operation['op']
  key: string
  value?: string
  valueBase64?: string
  field?: string
  fieldBase64?: string
  member?: string
  memberBase64?: string
  by?: string
  score?: string
  beside?: true
  count?: number
  skip?: number
  ttlMs?: number
  expiresAt?: number
  fixed?: true
  token?: string
}

/** Sends the writes as one atomic batch. Returns the token of the key after the first. */
export async function write(...changes: Change[]): Promise<string> {
  const body = changes.map(({ key, ...rest }) =>
    JSON.stringify({ ...rest, keyBase64: encodeBase64(percentDecode(key)) }),
  )
  const response = await sendRequest('/v1/batch', { method: 'POST', body: body.join('\n') })
  const [first] = (await response.text()).split('\n')
  return (JSON.parse(first!) as { written: { token: string } }).written.token
}

const UNRESERVED = /[\w.~-]/

export function percentEncode(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte)
    if (UNRESERVED.test(character)) return character
    return `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }).join('')
}

export function percentEncodeText(text: string): string {
  return percentEncode(new TextEncoder().encode(text))
}

export function percentDecode(encoded: string): Uint8Array {
  const parts = encoded.match(/%[0-9a-f]{2}|[^]/gi) ?? []
  return Uint8Array.from(parts, (part) =>
    part.length === 3 ? Number.parseInt(part.slice(1), 16) : part.charCodeAt(0),
  )
}

/** Human-readable. What is no text stays percent-encoded. */
export function formatKey(key: string): string {
  const encoded = withoutDatabase(key)
  try {
    return decodeURIComponent(encoded)
  } catch {
    return encoded
  }
}

function encodeBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))
}

export function decodeBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
}
