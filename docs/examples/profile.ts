/**
 * A profile that is edited on any machine, with read-your-writes and conflict resolution.
 *
 * Each request continues the user's session with `sessionOf`, and its response has the headers of `cookiesOf`.
 *
 * A profile is a record, so edits of different fields never conflict, and points add up. Concurrent edits of one field are both
 * kept, as siblings, until the field is written again.
 */
import { createHash } from 'node:crypto'
import { connect, HearsayError } from 'hearsay/client'
import type { Client, Session } from 'hearsay/client'
import * as z from 'zod'

/** Each field may be absent, so a profile is still valid if an edit has met a delete. */
const Profile = z.object({
  bio: z.string().trim().optional(),
  city: z.string().trim().optional(),
  points: z.number().default(0),
})
type Profile = z.infer<typeof Profile>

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

const keyOf = (user: string): string => `profiles/${user}`

export async function edit(
  session: Session,
  user: string,
  changes: Omit<Profile, 'points'>,
): Promise<void> {
  await session.record(Profile).update(keyOf(user), changes)
}

export function addPoints(session: Session, user: string, points: number): Promise<number> {
  return session.record(Profile).incr(keyOf(user), 'points', points)
}

/** Never older than what the session has written or read, on whichever machine. Throws NOT_HERE_YET if that does not arrive. */
export function getProfile(session: Session, user: string): Promise<Profile | undefined> {
  return session.record(Profile).get(keyOf(user))
}

/** For a page that only shows the profile. In a partition it may be older, and then `session.behind` is true. */
export function showProfile(session: Session, user: string): Promise<Profile | undefined> {
  return session.record(Profile).get(keyOf(user), { allowBehind: true })
}

/** The values of each field that has several. Let the user choose, and give the choice to `edit`. */
export function conflictsOf(session: Session, user: string) {
  return session.record(Profile).conflicts(keyOf(user))
}

/** The keys of all profiles that need such a choice. */
export async function withConflicts(map: Client): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of map.list(keyOf(''), { siblings: true })) keys.push(key)
  return keys
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  const first = sessionOf(map)
  await edit(first, 'anna', { bio: 'Sailor' })
  const [cookie] = cookiesOf(first)

  const next = sessionOf(map, cookie)
  console.log((await showProfile(next, 'anna'))?.bio, await conflictsOf(next, 'anna'))
}
