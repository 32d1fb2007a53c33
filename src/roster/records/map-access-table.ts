/**
 * What the roster says of maps and access. A *leaf* is a daemon that holds only some maps: its *own map*, which has its
 * name, and those that a *grant* lets it read or write. A *named map* is any but `default`. Like the roster, the table
 * depends only on the set of records, not on their order (L1 new-record-types).
 * Rules: docs/internals/maps.md#the-roster
 */
import { DEFAULT_MAP, matchesMapPattern } from '../../api/maps.ts'
import type { MapAccess } from '../../api/maps.ts'
import type { Grant, NamedPeer, RosterLeaf } from '../../api/roster.ts'
import type { PeerId } from '../../net/transport.ts'
import type { MapStatement, StatementOf } from './records.ts'

interface Leaf {
  name: string
  hasOwnMap: boolean
  /**
   * Whether the leaf has joined this roster with a ticket. False if `fleet init --new-key` has only copied its entry.
   */
  joined: boolean
}

export class MapAccessTable {
  /** Whether the roster has any record about leaves, grants or maps, in force or not. */
  isUsed = false
  /** The leaves that are not removed. */
  readonly #leaves = new Map<PeerId, Leaf>()
  /** The named maps, without the dropped ones. */
  readonly #sizes = new Map<string, number>()
  readonly #dropped = new Set<string>()
  /**
   * The maps that were each created for one leaf, under that leaf's name. An entry stays after the leaf is removed.
   */
  readonly #ownMaps = new Set<string>()
  readonly #resyncs = new Map<string, number>()
  /** The grants in force, by the hash of their records. */
  readonly #grants = new Map<string, Grant>()
  readonly #undone = new Set<string>()
  /** The id of each grant, by the hash of its record. Unlike the hash, the id outlasts a change of the admin key. */
  readonly #grantIds = new Map<string, string>()
  readonly #undoneById = new Map<string, Grant | undefined>()
  /** The next three fields are caches, which each applied record clears. */
  readonly #access = new Map<PeerId, Map<string, MapAccess>>()
  #grantsById: Map<string, Grant> | undefined
  #writers: Map<string, NamedPeer[]> | undefined

  /** The size limit of each named map, in bytes. */
  get sizeLimitsByMap(): ReadonlyMap<string, number> {
    return this.#sizes
  }

  get droppedMaps(): ReadonlySet<string> {
    return this.#dropped
  }

  /** The grants in force, by the hash of their records. A grant appears twice if two machines have signed it. */
  get grantRecords(): ReadonlyMap<string, Grant> {
    return this.#grants
  }

  /** The revoked grants by their ids. The value is undefined for one that was revoked under an earlier admin key. */
  get undoneGrants(): ReadonlyMap<string, Grant | undefined> {
    return this.#undoneById
  }

  /** The grants in force, by their ids. */
  grantsById(): ReadonlyMap<string, Grant> {
    return (this.#grantsById ??= new Map(
      Array.from(this.#grants, ([hash, grant]) => [this.#grantIds.get(hash)!, grant]),
    ))
  }

  /** The hashes of the records in force that have this id. */
  recordsOfGrant(id: string): string[] {
    return [...this.#grants.keys()].filter((hash) => this.#grantIds.get(hash) === id)
  }

  get leafCount(): number {
    return this.#leaves.size
  }

  /** The number of named maps, without the own maps of removed leaves that no other leaf may write. */
  get mapsInUse(): number {
    const isLeftOver = (map: string): boolean =>
      this.#ownMaps.has(map) && this.writersOf(map).length === 0
    return [...this.#sizes.keys()].filter((map) => !isLeftOver(map)).length
  }

  has(map: string): boolean {
    return map === DEFAULT_MAP || this.#sizes.has(map)
  }

  resyncRequestCount(map: string): number {
    return this.#resyncs.get(map) ?? 0
  }

  leaf(peer: PeerId): RosterLeaf | undefined {
    const leaf = this.#leaves.get(peer)
    if (leaf === undefined) return undefined
    const { name, joined, hasOwnMap } = leaf
    return { peer, name, joined, ownMap: hasOwnMap && this.#sizes.has(name) }
  }

  leafNodes(): RosterLeaf[] {
    return [...this.#leaves.keys()].map((peer) => this.leaf(peer)!)
  }

  grants(): Grant[] {
    const textOf = ({ map, pattern, access }: Grant): string => `${map} ${pattern} ${access}`
    const distinct = new Map([...this.#grants.values()].map((one) => [textOf(one), one]))
    return [...distinct.keys()].sort().map((text) => distinct.get(text)!)
  }

  /** The maps that a leaf may hold. Empty for any other peer. */
  accessOf(peer: PeerId): ReadonlyMap<string, MapAccess> {
    const cached = this.#access.get(peer)
    if (cached !== undefined) return cached
    const held = new Map<string, MapAccess>()
    const leaf = this.leaf(peer)
    if (leaf === undefined) return held
    if (leaf.ownMap) held.set(leaf.name, 'write')
    for (const { pattern, map, access } of this.#grants.values()) {
      if (matchesMapPattern(pattern, leaf.name) && this.has(map) && held.get(map) !== 'write')
        held.set(map, access)
    }
    this.#access.set(peer, held)
    return held
  }

  writersOf(map: string): readonly NamedPeer[] {
    if (this.#writers === undefined) {
      this.#writers = new Map([...this.#sizes.keys()].map((name) => [name, []]))
      for (const [peer, { name }] of this.#leaves) {
        for (const [held, access] of this.accessOf(peer))
          if (access === 'write') this.#writers.get(held)!.push({ peer, name })
      }
    }
    return this.#writers.get(map) ?? []
  }

  /** Whether any grant lets a leaf of this name write a map. */
  hasWriteGrant(name: string): boolean {
    return [...this.#grants.values()].some(
      ({ pattern, access }) => access === 'write' && matchesMapPattern(pattern, name),
    )
  }

  /** Statements that reproduce the current state without its history, for the roster of a new admin key. */
  *statements(): Generator<MapStatement> {
    const unowned = new Map(this.#sizes)
    for (const { peer, name, ownMap } of this.leafNodes()) {
      yield { type: 'leaf', peer, name, ...(ownMap && { ownMapBytes: this.#sizes.get(name)! }) }
      if (ownMap) unowned.delete(name)
    }
    for (const [map, bytesMax] of unowned)
      yield { type: 'map', map, bytesMax, ...(this.#ownMaps.has(map) && { wasOwn: true }) }
    for (const map of this.#dropped) yield { type: 'drop', map }
    for (const grant of this.grants()) yield { type: 'grant', ...grant }
    // Every `resync` record is copied, because a read-only leaf resyncs whenever their count rises.
    for (const [map, times] of this.#resyncs)
      for (let time = 0; time < times; time++) yield { type: 'resync', map }
  }

  apply(hash: string, statement: MapStatement): void {
    this.isUsed = true
    this.#clearCaches()
    switch (statement.type) {
      case 'inviteLeaf':
        return
      case 'leaf':
        return this.#addLeaf(statement)
      case 'map':
        return this.#addMap(statement.map, statement.bytesMax, statement.wasOwn === true)
      case 'drop':
        return this.#dropMap(statement.map)
      case 'resync':
        this.#resyncs.set(statement.map, this.resyncRequestCount(statement.map) + 1)
        return
      case 'grant': {
        const { pattern, map, access } = statement
        this.#grantIds.set(hash, statement.id ?? hash)
        if (!this.#undone.has(hash) && !this.#dropped.has(map))
          this.#grants.set(hash, { pattern, map, access })
        return
      }
      case 'ungrant': {
        const { grant } = statement
        const id = this.#grantIds.get(grant) ?? grant
        this.#undoneById.set(id, this.#grants.get(grant) ?? this.#undoneById.get(id))
        this.#undone.add(grant)
        this.#grants.delete(grant)
      }
    }
  }

  /** The leaf's own map is kept, for the device that replaces the leaf. */
  removeLeafNode(peer: PeerId): void {
    if (this.#leaves.delete(peer)) this.#clearCaches()
  }

  #addLeaf({ peer, name, ticket, ownMapBytes }: StatementOf<'leaf'>): void {
    if (ownMapBytes !== undefined) this.#addMap(name, ownMapBytes, true)
    const leaf = this.#leaves.get(peer) ?? { name, hasOwnMap: false, joined: false }
    // Two machines with the admin key may have named the peer concurrently. The smaller name wins, and the leaf owns
    // only the map of that name.
    if (name < leaf.name) Object.assign(leaf, { name, hasOwnMap: false })
    leaf.hasOwnMap ||= name === leaf.name && ownMapBytes !== undefined
    leaf.joined ||= ticket !== undefined
    this.#leaves.set(peer, leaf)
  }

  #addMap(map: string, bytesMax: number, isOwn: boolean): void {
    if (isOwn) this.#ownMaps.add(map)
    if (!this.#dropped.has(map)) this.#sizes.set(map, Math.max(bytesMax, this.#sizes.get(map) ?? 0))
  }

  #dropMap(map: string): void {
    this.#dropped.add(map)
    this.#sizes.delete(map)
    for (const [hash, grant] of this.#grants) if (grant.map === map) this.#grants.delete(hash)
  }

  #clearCaches(): void {
    this.#access.clear()
    this.#writers = undefined
    this.#grantsById = undefined
  }
}
