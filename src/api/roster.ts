/** The roster: which daemons may connect, and how programs next to a running daemon change that. See docs/roster.md. */
import type { PeerId } from '../net/transport.ts'

export interface NamedPeer {
  peer: PeerId
  name: string
}

export interface RosterMember extends NamedPeer {
  /** False: it was listed by `fleet init`, and does not enforce the roster yet. */
  joined: boolean
  /** How many removals it has not confirmed. */
  unconfirmed: number
}

/** A ticket that can still be used. */
export interface Invitation {
  name: string
  usesLeft: number
  /** Wall clock of the daemon that made it. */
  expiresAt: number
}

export interface Removal extends NamedPeer {
  /** Wall clock of the daemon that signed it. */
  at: number
  /** How many members have not confirmed it. */
  unconfirmed: number
}

export interface RosterView {
  /** Public label of the admin key. */
  admin: string
  /** Whether the data directory of this daemon has an admin key. */
  isAdmin: boolean
  /** `fleet init` has made a network key, which the daemon uses only after a restart. */
  needsRestart: boolean
  members: RosterMember[]
  invited: Invitation[]
  /** The latest first. */
  removed: Removal[]
}

/** What needs attention. Each list has at most a hundred entries. */
export interface RosterSummary extends Omit<RosterView, 'members'> {
  counts: { members: number; invited: number; removed: number; pending: number }
  /** Members that have not joined, or have not confirmed a removal. */
  pending: RosterMember[]
}

export interface Initialised extends RosterView {
  adminKeyFile: string
  /** Present if other machines cannot reach the daemon yet: the arguments with which `hearsayd` must be started again. */
  restartWith?: string[]
}

export interface InviteRequest {
  name: string
  /** By default 1. With more, each daemon gets the name and the end of its peer id. */
  uses?: number
  /** By default an hour. */
  ttlMs?: number
  /** Where the new daemon reaches this one. By default, the addresses that it tells its peers. */
  addresses?: string[]
}

export interface Invited extends Invitation {
  /** A secret. */
  ticket: string
  addresses: string[]
}

export interface RemoveRequest {
  /** A name, a peer id, or its end. */
  member: string
  /** How long to wait for the receipts of the members. By default 10 seconds. */
  timeoutMs?: number
}

export interface Removed {
  /** Absent if only tickets had the name. */
  removed?: NamedPeer
  ticketsRevoked: number
  /** Members that may still serve the removed machine. */
  unconfirmed: RosterMember[]
}

export interface RosterAdmin {
  /** Undefined without a roster. */
  view(): RosterView | undefined
  summary(): RosterSummary | undefined
  /** `newKey`: replaces an existing roster and its admin key. Throws ROSTER_EXISTS. */
  init(options?: { newKey?: boolean }): Promise<Initialised>
  /** Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT, BAD_ADDRESS. */
  invite(request: InviteRequest): Promise<Invited>
  /** On disk when it resolves. Throws NO_ROSTER, NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT. */
  remove(request: RemoveRequest): Promise<Removed>
}
