/** What the error response of an HTTP target says besides its status. */
import type { IncomingMessage } from 'node:http'
import { unescape } from 'node:querystring'

import { sanitizeForTerminal } from '../terminal/bytes.ts'

/** A wrong header must not stop the delivery for days. */
const RETRY_AFTER_MS_MAX = 3_600_000
/** More is read than quoted, so that a secret at the end of the quote is found whole. */
const BODY = { bytes: 16_384, ms: 1000, quoted: 200 }
/** Shorter parts of a path or a header, such as `v1`, are no secrets, and would match everywhere. */
const SECRET_LENGTH_MIN = 4

/** Milliseconds. A date counts from the `Date` of the response, so the clocks need not agree. */
export function parseRetryAfter({ headers }: IncomingMessage): number | undefined {
  const text = headers['retry-after'] ?? ''
  const now = Date.parse(headers.date ?? '') || Date.now()
  const ms = /^\d+(?:\.\d+)?$/.test(text) ? Number(text) * 1000 : Date.parse(text) - now
  return Number.isNaN(ms) ? undefined : Math.min(Math.max(ms, 0), RETRY_AFTER_MS_MAX)
}

/** The start of the body on one line. Servers repeat requests in errors, so what could be a credential is masked. */
export async function quoteBody(
  response: IncomingMessage,
  url: URL,
  headerValues: string[],
): Promise<string> {
  let text = await readStart(response)
  const parts = [
    ...url.pathname.split('/'),
    ...url.search
      .slice(1)
      .split('&')
      .map((pair) => pair.slice(pair.indexOf('=') + 1)),
    ...headerValues.flatMap((value) => [value, ...value.split(/[\s=;,"]/)]),
  ].filter(({ length }) => length >= SECRET_LENGTH_MIN)
  const secrets = [...parts, url.password || url.username]
    .flatMap((one) => [one, unescape(one), encodeURIComponent(one), one.replaceAll('/', '\\/')])
    .filter(Boolean)
    .sort((a, b) => b.length - a.length)
  for (const secret of secrets) text = text.replaceAll(secret, '***')
  const line = text.replaceAll(/\s+/g, ' ').trim()
  return sanitizeForTerminal(line.length > BODY.quoted ? `${line.slice(0, BODY.quoted)}…` : line)
}

async function readStart(response: IncomingMessage): Promise<string> {
  const timer = setTimeout(() => response.destroy(), BODY.ms)
  let text = ''
  try {
    for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
      text += chunk
      if (text.length >= BODY.bytes) break
    }
  } catch {
    // The status is the answer, also if the body breaks off.
  }
  clearTimeout(timer)
  return text
}
