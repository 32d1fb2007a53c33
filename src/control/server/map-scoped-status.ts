/**
 * What a token, or the socket of one map, gets from the routes that are about the whole daemon.
 *
 * It may learn of its own map, of the daemon and the members, and totals. Each field of the status
 * has a scope, and a redacted one is built from an allow list, so its new fields are hidden.
 */
import type { Daemon } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { Member, MemberSummary } from '../../api/membership.ts'
import type { RosterSummary } from '../../api/roster.ts'
import { idleRedisStatus } from '../../api/status.ts'
import type { HttpStatus, LastHour, PeerStatus, Status } from '../../api/status.ts'

/**
 * `map` and `daemon` are passed on whole: the field is about this map alone, or says nothing of
 * any other. `redacted` may name other maps or leaves, so `MapScopedStatus.status` rebuilds it.
 */
type Scope = 'map' | 'daemon' | 'redacted' | 'hidden'

// prettier-ignore
const SCOPES = {
  version: 'daemon', name: 'daemon', peerId: 'daemon', startedAt: 'daemon', upMs: 'daemon',
  dataDir: 'daemon', socket: 'daemon', addresses: 'daemon', bootstrap: 'daemon', cluster: 'daemon',
  siblingsMax: 'daemon', eventLoop: 'daemon', formation: 'daemon', leaf: 'daemon',
  certificates: 'daemon', peerWithRoster: 'daemon',

  map: 'map', actor: 'map', completeness: 'map', order: 'map', keys: 'map', quietMs: 'map',
  itemsExpired: 'map', garbage: 'map', expiredOnArrival: 'map', tombstones: 'map', format: 'map',
  digest: 'map', context: 'map', clock: 'map', store: 'map', doubts: 'map', memory: 'map',
  peers: 'map', redis: 'map', counters: 'map', transport: 'map', appenders: 'map',
  largeCounters: 'map', unconfirmedWrites: 'map',

  members: 'redacted', leaves: 'redacted', roster: 'redacted', http: 'redacted',

  maps: 'hidden', launch: 'hidden',
} as const satisfies Record<keyof Status, Scope>

type FieldOf<S extends Scope> = {
  [K in keyof Status]-?: (typeof SCOPES)[K] extends S ? K : never
}[keyof Status]

const PASSED_ON = (Object.keys(SCOPES) as (keyof Status)[]).filter(
  (field): field is FieldOf<'map' | 'daemon'> =>
    SCOPES[field] === 'map' || SCOPES[field] === 'daemon',
)

// prettier-ignore
const ALLOWED = {
  leaves: ['listed', 'connected', 'connectedMax', 'olderMembers'],
  link: ['peer', 'name', 'address', 'direction', 'connectedAt', 'linkedMs', 'gossip', 'repairing'],
  member: [
    'peer', 'name', 'release', 'state', 'addresses', 'configuredAt', 'lastSeen', 'cause', 'reason',
    'stalled', 'replacedBy',
  ],
  lag: ['behind', 'behindMs', 'ahead', 'aheadMs'],
  roster: ['admin', 'isAdmin', 'needsRestart', 'wasRemoved', 'isLeaf', 'recoveryKey', 'counts', 'pending'],
  http: [
    'url', 'tokens', 'certificateExpiresAt', 'clients', 'connections', 'rejectedConnections',
    'timeouts', 'requests', 'unauthorized',
  ],
} as const

const TOKEN_FILE_ERROR = 'The status on the main socket names the file'

/** The status of one map, without `maps`. A leaf has one for `default` also without a grant. */
export async function statusOfMap(daemon: Daemon, map: string): Promise<Status> {
  if (!isDefaultMapAndAbsent(daemon, map)) return daemon.map(map).status()
  const { maps: _all, ...status } = await daemon.status()
  return { ...status, peers: peersOfMap(daemon, map), redis: idleRedisStatus() }
}

function peersOfMap(daemon: Daemon, map: string): PeerStatus[] {
  if (!isDefaultMapAndAbsent(daemon, map)) return daemon.map(map).peers()
  return daemon.peers().map((peer) => pick(peer, ALLOWED.link))
}

function isDefaultMapAndAbsent({ maps }: Daemon, map: string): boolean {
  return map === DEFAULT_MAP && !maps.names().includes(map)
}

export class MapScopedStatus {
  readonly #daemon: Daemon
  readonly #map: string

  constructor(daemon: Daemon, map: string) {
    this.#daemon = daemon
    this.#map = map
  }

  async status(): Promise<Status> {
    const status = await statusOfMap(this.#daemon, this.#map)
    const { members, roster, http, leaves } = status
    return {
      ...pick(status, PASSED_ON),
      members: this.#redactMemberSummary(members),
      ...(leaves && { leaves: pick(leaves, ALLOWED.leaves) }),
      ...(roster && { roster: redactRosterSummary(roster) }),
      ...(http && { http: redactHttpListenerStatus(http, status.map !== undefined) }),
    }
  }

  /** With the totals of all maps, which alert rules need. */
  async metrics(): Promise<string> {
    const [status, { maps }] = await Promise.all([this.status(), this.#daemon.status()])
    if (maps === undefined) return this.#daemon.metrics(status)
    const problems = maps.problems.map(({ kind, count }) => ({ kind, count, names: [] }))
    return this.#daemon.metrics({ ...status, maps: { held: maps.held, problems } })
  }

  peers(): PeerStatus[] {
    return peersOfMap(this.#daemon, this.#map)
  }

  /** The samples count the changes of `default`. */
  lastHour(): LastHour {
    const { intervalMs, settled, since, samples } = this.#daemon.lastHour()
    return { intervalMs, settled, since, samples: this.#map === DEFAULT_MAP ? samples : [] }
  }

  members(): { members: Member[]; roster?: RosterSummary } {
    const { membership } = this.#daemon
    const roster = membership.roster?.summary()
    const members = this.#redactMemberFields(membership.members())
    return { members, ...(roster && { roster: redactRosterSummary(roster) }) }
  }

  #redactMemberSummary(summary: MemberSummary): MemberSummary {
    const { known, missing, named, tooOld, silent, unknown } = summary
    return {
      ...(unknown && { unknown }),
      known,
      missing,
      named: this.#redactMemberFields(named),
      ...(tooOld && { tooOld: this.#redactMemberFields(tooOld) }),
      ...(silent && { silent: this.#redactMemberFields(silent) }),
    }
  }

  /** The member list has the replication lag of `default`. A named map has its own in its peers. */
  #redactMemberFields(members: Member[]): Member[] {
    const peers = new Map(this.peers().map((peer) => [peer.peer, peer]))
    const lagOf = (member: Member): Lag =>
      this.#map === DEFAULT_MAP || member.state === 'self'
        ? pick(member, ALLOWED.lag)
        : lagOfPeer(peers.get(member.peer ?? ''))
    return members.map((member) => ({ ...pick(member, ALLOWED.member), ...lagOf(member) }))
  }
}

type Lag = Pick<Member, (typeof ALLOWED.lag)[number]>

/** A `PeerStatus` takes the side of this daemon, which is ahead of a member that is behind. */
function lagOfPeer(peer: PeerStatus | undefined): Lag {
  if (peer?.dotsAhead === undefined) return {}
  const { dotsAhead, dotsBehind = 0, aheadMs = 0, behindMs = 0 } = peer
  return {
    behind: dotsAhead,
    ...(dotsAhead > 0 && { behindMs: aheadMs }),
    ...(dotsBehind > 0 && { ahead: dotsBehind, aheadMs: behindMs }),
  }
}

/** The name of a leaf is also that of its own map. A removal does not say whether it was a leaf. */
function redactRosterSummary(roster: RosterSummary): RosterSummary {
  const hasMaps = roster.counts.maps !== undefined
  return {
    ...pick(roster, ALLOWED.roster),
    invited: roster.invited.map((one) => ({
      name: one.leaf === true ? 'a leaf' : one.name,
      ...pick(one, ['usesLeft', 'expiresAt', 'leaf']),
    })),
    removed: roster.removed.map((one) => ({
      name: hasMaps ? one.peer : one.name,
      ...pick(one, ['peer', 'at', 'unconfirmed']),
    })),
  }
}

/** A token file is usually named after its map or its application. */
function redactHttpListenerStatus(http: HttpStatus, hasNamedMaps: boolean): HttpStatus {
  const tokenFileErrors = http.tokenFileErrors.map((text) =>
    hasNamedMaps ? TOKEN_FILE_ERROR : text,
  )
  return { ...pick(http, ALLOWED.http), tokenFileErrors }
}

function pick<T extends object, K extends keyof T>(from: T, keys: readonly K[]): Pick<T, K> {
  const entries = keys.filter((key) => key in from).map((key) => [key, from[key]])
  return Object.fromEntries(entries) as Pick<T, K>
}
