/**
 * The token that the page sends with each request. It is kept in `localStorage`, which belongs to one origin, port included.
 * A cookie would go to every other server on 127.0.0.1 as well.
 */
import type { Session } from '../api/web-ui.ts'

const ITEM = 'hearsay-token'

/** The token, in a browser that forbids storage. It lasts until the page is loaded again. */
let unstored: string | undefined

/** Exchanges the token of the link, which may work only once, and removes it from the address. */
export async function exchangeUrlTokenForSession(): Promise<void> {
  const given = new URLSearchParams(location.search).get('token')
  if (given === null) return
  history.replaceState(null, '', `/${location.hash}`)
  try {
    const response = await fetch('/session', { method: 'POST', headers: bearerHeader(given) })
    if (response.ok) storeToken(((await response.json()) as Session).token)
  } catch {
    // The next request fails too, and the page shows why.
  }
}

/** Read each time: another tab may have opened the link of a later run. */
export function authorizationHeader(): Record<string, string> {
  const token = unstored ?? storedToken()
  return token === null ? {} : bearerHeader(token)
}

function bearerHeader(token: string): Record<string, string> {
  return { authorization: `Bearer ${token}` }
}

function storeToken(token: string): void {
  try {
    localStorage.setItem(ITEM, token)
  } catch {
    unstored = token
  }
}

function storedToken(): string | null {
  try {
    return localStorage.getItem(ITEM)
  } catch {
    return null
  }
}
