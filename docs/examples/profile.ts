/**
 * A profile that is edited on any machine, with read-your-writes and conflict resolution.
 *
 * Each field has its own key, so edits of different fields never conflict. Concurrent edits of one field are both kept, as
 * siblings, until the next write replaces them.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const keyOf = (user: string, field: string): string => `profiles/${user}/${field}`

/** Returns the token of the write. Keep it in the user's session. */
export async function setField(
  map: Client,
  user: string,
  field: string,
  value: string,
): Promise<string> {
  const { token } = await map.put(keyOf(user, field), value)
  return token
}

/** With the token of a write, it waits until that write has reached this daemon. */
export function getField(
  map: Client,
  user: string,
  field: string,
  token?: string,
): Promise<string | undefined> {
  return map.get(keyOf(user, field), token === undefined ? {} : { after: token })
}

/** If there are several, let the user choose, and write the choice with `setField`. */
export function versionsOf(map: Client, user: string, field: string): Promise<string[]> {
  return map.getAll(keyOf(user, field))
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect({ waitForReady: true })
  const token = await setField(map, 'anna', 'bio', 'Sailor')
  console.log(await getField(map, 'anna', 'bio', token), await versionsOf(map, 'anna', 'bio'))
}
