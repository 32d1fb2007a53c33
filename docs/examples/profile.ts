/**
 * A profile that is edited on any machine, with read-your-writes and conflict resolution.
 *
 * Each request continues the user's session with `sessionOf`, and its response has the headers of `cookiesOf`.
 *
 * Each field has its own key, so edits of different fields never conflict. Concurrent edits of one field are both kept, as
 * siblings, until a write that has seen them replaces them.
 */
import { createHash } from 'node:crypto'
import { connect, HearsayError } from 'hearsay/client'
import type { Client, Session, Siblings } from 'hearsay/client'

const COOKIE = /(?:^|;\s*)(hearsay-[0-9a-f]{12})=([^;]*)/g

/** Goes on from all tokens in the header `Cookie`. There are several after parallel requests. */
export function sessionOf(map: Client, cookies = ''): Session {
  try {
    return map.session(Array.from(cookies.matchAll(COOKIE), ([, , token]) => token!))
  } catch (error) {
    if (error instanceof HearsayError && error.code === 'BAD_TOKEN') return map.session()
    throw error
  }
}

/**
 * The values for `Set-Cookie`. A response replaces only the cookies of its own request, since its token
 * covers them. It leaves those that a faster request has set meanwhile.
 */
export function cookiesOf({ token }: Session, cookies = ''): string[] {
  const name = `hearsay-${createHash('sha256').update(token).digest('hex').slice(0, 12)}`
  const replaced = Array.from(cookies.matchAll(COOKIE), ([, one]) => one).filter(
    (one) => one !== name,
  )
  return [
    `${name}=${token}; Path=/; Max-Age=600; HttpOnly; SameSite=Lax`,
    ...replaced.map((one) => `${one}=; Path=/; Max-Age=0`),
  ]
}

const keyOf = (user: string, field: string): string => `profiles/${user}/${field}`

/** With `shown`, the token of `versionsOf`, it replaces only the values that the user has seen. */
export async function setField(
  session: Session,
  user: string,
  field: string,
  value: string,
  shown?: string,
): Promise<void> {
  await session.put(keyOf(user, field), value, { token: shown })
}

/** Never older than what the session has written or read, on whichever machine. Throws NOT_HERE_YET if that does not arrive. */
export function getField(
  session: Session,
  user: string,
  field: string,
): Promise<string | undefined> {
  return session.get(keyOf(user, field))
}

/** For a page that only shows the field. In a partition it may be older, and then `session.behind` is true. */
export function showField(
  session: Session,
  user: string,
  field: string,
): Promise<string | undefined> {
  return session.get(keyOf(user, field), { allowBehind: true })
}

/** If there are several, let the user choose, and give the choice and their `token` to `setField`. */
export function versionsOf(session: Session, user: string, field: string): Promise<Siblings> {
  return session.getAll(keyOf(user, field))
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  const first = sessionOf(map)
  await setField(first, 'anna', 'bio', 'Sailor')
  const [cookie] = cookiesOf(first)

  const next = sessionOf(map, cookie)
  console.log(await showField(next, 'anna', 'bio'), await versionsOf(next, 'anna', 'bio'))
}
