/** The members of the fleet: how programs next to a running daemon see and change them. */
import type { PeerId } from '../net/transport.ts'
import type { RosterAdmin } from './roster.ts'

/** A peer in the address book. */
export interface KnownPeer {
  peer: PeerId
  /** Multiaddrs without peer id; the one that worked last is first. */
  addresses: string[]
  /** Wall clock. For a peer that was only reported by others, half of the time before it is forgotten has already passed. */
  lastSeen: number
  linked: boolean
}

/**
 * `linked`: connected to this daemon. `known`: reached through other daemons, as behind a hub or in a
 * large fleet. `away`: it was there, and no path leads to it now.
 * `refused`: it is there, but it refuses this daemon, or this daemon refuses it. `unreached`: no daemon has ever answered
 * at this configured address. `replaced`: it is away, and a later daemon has its name. A daemon that has left is not listed.
 */
export type MemberState =
  'self' | 'linked' | 'known' | 'away' | 'refused' | 'unreached' | 'replaced'

/** A daemon of the fleet, as this one knows it. */
export interface Member {
  /** Absent while only a configured address is known. */
  peer?: PeerId
  /** Absent while unknown. */
  name?: string
  /** Version of hearsay; absent while unknown, and for 0.1.0, which does not report it. */
  release?: string
  state: MemberState
  /** Addresses where it can be dialled, the best first. */
  addresses: string[]
  /** The addresses of the setting bootstrap at which it answered. */
  configuredAt?: string[]
  /** Wall clock of the last sign of life; only for daemons that are not connected. */
  lastSeen?: number
  /** How many of the changes here it lacks, by the last comparison. */
  behind?: number
  /** Why it is not connected, by the last attempt: for programs and for people. */
  cause?: 'network-key' | 'refused' | 'unreachable'
  reason?: string
  /** The daemon that has its name now. */
  replacedBy?: PeerId
}

/** How many there are, and which are missing: `away`, `refused` or `unreached`. */
export interface MemberSummary {
  /** Includes this daemon, but not those that were replaced. */
  known: number
  missing: number
  /** The missing ones, at most a hundred. */
  named: Member[]
  /** Those of version 0.1.0, at most a hundred. Absent if there are none, or if the map has no counter, hash or set. */
  tooOld?: Member[]
}

/** What a new fleet waits for before it is complete (`bootstrapExpect`). */
export interface Formation {
  expected: number
  /** New daemons that have met, this one included. */
  met: number
  /** Bootstrap addresses where no member has answered, with the reason for people. */
  unanswered: { address: string; reason: string }[]
  /** Names of members that have had the whole map. This daemon copies from one of them, and founds no fleet. */
  existing: string[]
}

export interface AllowView {
  /** False: there is no list, and every peer with a secret may connect. */
  inForce: boolean
  peers: { peer: PeerId; from: 'configuration' | 'command' }[]
  /** In the configuration, but removed by a command. */
  removed: PeerId[]
}

export type AllowChange =
  | { off: true }
  | {
      add?: PeerId[]
      /** Adds all connected peers. */
      addLinked?: true
      remove?: PeerId[]
      /** Begins a list even if that disconnects peers. */
      force?: true
    }

export interface NetworkKeyView {
  /** Public labels of the secrets: the first is used, all are accepted. Empty without a network key. */
  labels: string[]
  /** What connected peers accept, by their latest reports; `labels` is absent without a report. */
  peers: { peer: PeerId; labels?: string[] }[]
  /** The same for daemons that are reached through others; absent if there are none. Up to 0.2.0 they report no `labels`. */
  others?: { peer: PeerId; labels?: string[] }[]
}

/** Peers that were disconnected by a change. */
export interface HungUp {
  hungUp: PeerId[]
}

export interface Membership {
  readonly roster?: RosterAdmin | undefined
  known(): KnownPeer[]
  /** Every known daemon, missing ones first. */
  members(): Member[]
  /** Disconnects the peer, and forgets it and its addresses. `fleet`: every member does. Throws UNKNOWN_PEER. */
  forget(peer: PeerId, options?: { fleet?: boolean }): void
  allowList(): AllowView
  /** On disk when it resolves. Throws BAD_ARGUMENT, ALLOW_LIST_NOT_IN_FORCE. */
  changeAllowList(change: AllowChange): Promise<AllowView & HungUp>
  networkKey(): NetworkKeyView
  /** Reads the key file again and uses its secrets. If it throws BAD_KEY_FILE, nothing has changed. */
  reloadNetworkKey(): NetworkKeyView & HungUp
}
