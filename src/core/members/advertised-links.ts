/**
 * Which of its links a member names in its record. The advertised links connect the same members as
 * the real ones do, and decide who is reachable. Each change is a record for the whole fleet, so
 * they are few, and stay while they are open.
 *
 * Rules: docs/internals/protocol.md#the-member-list
 */
import { fromBinaryString, toBinaryString } from '../dots/bytes.ts'
import type { Hash } from '../items/item.ts'

/**
 * A member advertises one of so many links although it is redundant, up to `REDUNDANT_LINKS_MAX`.
 * Otherwise a failure would partition the advertised graph, and each member with a link between
 * the components would write a new record.
 */
const LINKS_PER_ADVERTISED = 3
const REDUNDANT_LINKS_MAX = 4
/** With so many links to members, the advertised ones are redundant. */
const MANY_LINKS = 2 * LINKS_PER_ADVERTISED

/** Whether a daemon with these neighbours is sparing with what it tells them. Leaves do not count. */
export function hasManyLinks(neighbours: Iterable<{ isLeaf: boolean }>): boolean {
  return [...neighbours].filter(({ isLeaf }) => !isLeaf).length >= MANY_LINKS
}

/** A neighbour whose member list has been merged. */
export interface Neighbour {
  /** A short id, as in records. */
  id: string
  isLeaf: boolean
  advertisesSelf: boolean
  /**
   * The link is new. A member that starts opens many, and advertises a few. If each of its
   * neighbours advertised it too, a restart would cost the fleet a record for each link.
   */
  mayWait: boolean
}

/** A search through the records of others. */
export interface Reachability {
  has(id: string): boolean
  /** Adds a member, and all that its record leads to. */
  add(id: string): void
}

export function linksToAdvertise(
  self: { id: string; links: readonly string[]; hash: Hash },
  neighbours: readonly Neighbour[],
  reached: Reachability,
): string[] {
  const open = new Set(neighbours.map(({ id }) => id))
  const links = new Set(self.links.filter((id) => open.has(id)))
  for (const { id, advertisesSelf } of neighbours) if (advertisesSelf) links.add(id)

  const members = neighbours.flatMap(({ id, isLeaf }) => (isLeaf ? [] : [id]))
  const others = members.filter((id) => !links.has(id))
  const wanted = Math.min(Math.floor(members.length / LINKS_PER_ADVERTISED), REDUNDANT_LINKS_MAX)
  const missing = wanted - (members.length - others.length)
  if (missing > 0) {
    // At random: the first links are those of the ring, which alone would make long paths.
    const rankOf = (id: string): string => toBinaryString(self.hash(fromBinaryString(self.id + id)))
    const ranked = others.map((id) => ({ id, rank: rankOf(id) }))
    ranked.sort((a, b) => (a.rank < b.rank ? -1 : 1))
    for (const { id } of ranked.slice(0, missing)) links.add(id)
  }

  const required = neighbours.flatMap(({ id, mayWait }) => (mayWait ? [] : [id]))
  return completePaths([...links], required, reached)
}

/** Returns `chosen`, and each of `required` that neither they nor an earlier one lead to. */
export function completePaths(
  chosen: readonly string[],
  required: Iterable<string>,
  reached: Reachability,
): string[] {
  const ids = [...chosen]
  for (const id of ids) reached.add(id)
  for (const id of required) {
    if (reached.has(id)) continue
    ids.push(id)
    reached.add(id)
  }
  return ids
}
