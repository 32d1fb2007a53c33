/**
 * Which members are reachable from this daemon, and which links it must advertise so that the others can tell too.
 *
 * There are no heartbeats. As in link-state routing, each record advertises links to neighbours. A
 * member is reachable if these links form a path to it. So when a hub fails, each daemon can work
 * out that the members behind the hub are unreachable too. A leaf (a restricted daemon) can only be
 * the end of a path.
 *
 * Only some links are advertised (`advertised-links.ts`).
 */
import type { Hash } from '../items/item.ts'
import { completePaths, linksToAdvertise } from './advertised-links.ts'
import type { MemberEntry } from './member-entry.ts'
import type { MemberFields } from './record.ts'

interface LinkGraph {
  self: MemberEntry
  byShortId: ReadonlyMap<string, MemberEntry>
  /** The neighbours whose member lists have been merged into the local one. */
  synced: readonly MemberEntry[]
  /** The peer ids of those that get time to advertise their new link themselves. */
  waiting: ReadonlySet<string> | undefined
  /** The neighbours that keep no member list. */
  listless: readonly MemberEntry[]
  hash: Hash
}

/** `links` and `leaves` are for this daemon's own record. */
interface Paths extends Pick<MemberFields, 'links' | 'leaves'> {
  isPresent: (shortId: string) => boolean
}

export function findPaths(graph: LinkGraph): Paths {
  const reached = new Set([graph.self.shortId])
  const seen = new Set<string>()
  const walk = (from: string): void => {
    for (const todo = [from]; todo.length > 0;) {
      const id = todo.pop()!
      const entry = reached.has(id) ? undefined : graph.byShortId.get(id)
      if (entry === undefined) continue
      reached.add(id)
      if (entry.isLeaf === true) continue
      todo.push(...entry.record.links)
      for (const leaf of entry.record.leaves) seen.add(leaf)
    }
  }
  const { record: own, shortId: self } = graph.self
  const neighbours = graph.synced.map(({ shortId: id, isLeaf = false, record }) => ({
    id,
    isLeaf,
    advertisesSelf: record.links.includes(self),
    mayWait: graph.waiting?.has(record.peer) === true,
  }))
  const links = linksToAdvertise({ id: self, links: own.links, hash: graph.hash }, neighbours, {
    has: (id) => reached.has(id),
    add: walk,
  })
  for (const { id } of neighbours) walk(id)
  const isPresent = (id: string): boolean => reached.has(id) || seen.has(id)
  const heard = new Set(graph.listless.map(({ shortId }) => shortId))
  const kept = own.leaves.filter((id) => heard.has(id))
  const leaves = completePaths(kept, heard, { has: isPresent, add: (id) => seen.add(id) })
  return { links, leaves, isPresent }
}
