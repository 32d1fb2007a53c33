/**
 * Last-resort addresses for a daemon whose address book no longer leads to its fleet, as after a long partition: those
 * in the tickets that it joined with, and those that members have published in the *roster*, the fleet's signed
 * membership list. The dial loop tries a few of them in each round.
 */
import type { AddressBook } from '../address/address-book.ts'
import { isLoopback, isDialable } from '../address/addresses.ts'
import { shuffled } from '../policy/neighbourhood.ts'
import type { RosterPort } from '../roster-port.ts'
import type { PeerId } from '../transport.ts'

/** A daemon without a link tries this many addresses of members in one round, because a roster may have thousands. */
const MEMBER_ADDRESSES_MAX = 4

export interface FallbackHost {
  self: PeerId
  roster: Pick<RosterPort, 'addressesFromJoinTickets' | 'memberAddresses'>
  book: AddressBook
  /** Where this daemon listens. */
  addresses(): string[]
  /** Whether the dial loop uses the entry of this peer in the book. */
  isDialled(peer: PeerId): boolean
  /** Whether the member list shows the peer as reachable, or as having left. */
  isAccountedFor(peer: PeerId): boolean
  isOwn(address: string): boolean
}

/**
 * Returns the addresses for one round. Those from tickets have no peer id, so the roster decides whether to admit the
 * peer that answers.
 */
export function fallbackAddresses(host: FallbackHost, isAlone: boolean): string[] {
  const { self, roster, book } = host
  const entries = [...book.entries()].filter(
    ({ peer, addresses }) => addresses.length > 0 && host.isDialled(peer),
  )
  const inBook = new Set(entries.flatMap(({ addresses }) => addresses))
  const known = new Set([self, ...entries.map(({ peer }) => peer)])
  const own = host.addresses()
  const isLocal = own.length > 0 && own.every(isLoopback)
  const ofTickets = roster
    .addressesFromJoinTickets()
    .filter((one) => !inBook.has(one) && !host.isOwn(one))
  const ofMembers = roster
    .memberAddresses()
    .filter(({ peer }) => !known.has(peer) && !host.isAccountedFor(peer))
    .flatMap(({ peer, addresses }) =>
      addresses
        .filter((address) => isDialable(address) && (isLocal || !isLoopback(address)))
        .map((address) => `${address}/p2p/${peer}`),
    )
  const some = (all: string[], most: number): string[] =>
    shuffled(all, Math.random).slice(0, isAlone ? most : 1)
  return [...some(ofTickets, Infinity), ...some(ofMembers, MEMBER_ADDRESSES_MAX)]
}
