/** How daemons are linked. */
import type { TestDaemon } from '../../../harness/daemons.ts'
import { eventually } from '../timeouts.ts'

/** The smallest number of links that a daemon must have in a fleet that is too large for all to be linked. */
export const LINKS_LEAST = 6

export async function linksOf(daemon: TestDaemon): Promise<string[]> {
  const peers = await daemon.client.peers()
  return peers.filter(({ gossip }) => gossip).map(({ peer }) => peer)
}

/**
 * Waits until all have enough links, and each can be reached from every other over them.
 *
 * @param wanted `connections.wanted`: a fleet with at most one daemon more is completely linked
 */
export async function meshed(daemons: readonly TestDaemon[], wanted: number): Promise<void> {
  const count = daemons.length
  const least = count <= wanted + 1 ? count - 1 : LINKS_LEAST
  let links: string[][] = []
  await eventually(
    `${count} daemons to have ${least} links each`,
    async () => {
      links = await Promise.all(daemons.map(linksOf))
      return links.every((peers) => peers.length >= least) && reached(daemons, links) === count
    },
    () => `links: ${links.map((one) => one.length).join(' ')}`,
  )
}

/** Daemons that can be reached from the first one over links. */
function reached(daemons: readonly TestDaemon[], links: readonly string[][]): number {
  const linksByPeer = new Map(daemons.map(({ peerId }, i) => [peerId, links[i]!]))
  const seen = new Set([daemons[0]!.peerId])
  for (const peer of seen) for (const next of linksByPeer.get(peer) ?? []) seen.add(next)
  return seen.size
}
