/** Waiting for a fleet's steady topology: after a start or a heal, members have more links than they keep. */
import type { ControlClient } from '../../../src/control/client/client.ts'
import { LINKS_MAX_FACTOR } from '../../../src/daemon/members/network-tuning.ts'
import { eventually } from './timeouts.ts'

/** Until no member has more links than it keeps when it wants `linksWanted`. */
export async function untilPruned(
  members: readonly { client: ControlClient }[],
  linksWanted: number,
): Promise<void> {
  const linksMax = Math.ceil(linksWanted * LINKS_MAX_FACTOR)
  let links: number[] = []
  const arePruned = async (): Promise<boolean> => {
    const statuses = await Promise.all(members.map(({ client }) => client.status()))
    links = statuses.map(({ peers }) => peers.length)
    return Math.max(...links) <= linksMax
  }
  const what = `each member to have at most ${linksMax} links`
  await eventually(what, arePruned, () => `they have ${links.join(', ')}`)
}
