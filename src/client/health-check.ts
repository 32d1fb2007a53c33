/** Asks a service whether it is healthy, with the rules of a Kubernetes probe. */
import { once } from 'node:events'
import { get as getHttp } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { connect } from 'node:net'

import { HearsayError } from '../errors.ts'

/** A check passes unless it returns false, throws, or is still running when `signal` aborts. */
export type HealthCheck = (signal: AbortSignal) => boolean | void | Promise<boolean | void>

/** `what` names the option. `ca` has the certificates that an `https:` URL trusts. Throws BAD_ARGUMENT. */
export function createUrlHealthCheck(text: string | URL, what: string, ca?: Buffer): HealthCheck {
  const url = URL.canParse(String(text)) ? new URL(text) : undefined
  if (url?.protocol === 'http:' || url?.protocol === 'https:')
    return (signal) => get(url, signal, ca)
  if (url?.protocol === 'tcp:' && url.port !== '') return (signal) => dial(url, signal)
  throw new HearsayError(
    'BAD_ARGUMENT',
    `${what}: expected a URL such as http://127.0.0.1:8080/health or tcp://127.0.0.1:5432, found ${String(text)}`,
  )
}

async function get(url: URL, signal: AbortSignal, ca: Buffer | undefined): Promise<void> {
  const send = url.protocol === 'https:' ? (await import('node:https')).get : getHttp
  // A new connection each time: a kept one may still work when the listener has closed.
  const { statusCode = 0 } = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = send(url, { agent: false, signal, ca }, (response) => {
      resolve(response)
      request.destroy()
    }).on('error', reject)
  })
  if (statusCode >= 400) throw new Error(`HTTP status ${statusCode}`)
}

async function dial({ hostname, port }: URL, signal: AbortSignal): Promise<void> {
  const socket = connect({ host: hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(port) })
  try {
    await once(socket, 'connect', { signal })
  } finally {
    socket.destroy()
  }
}
