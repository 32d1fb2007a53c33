/**
 * Addresses for a daemon whose address book has lost its fleet, as after a long partition: those of its tickets, and those
 * in the receipts of the roster. The dial loop tries a few of them in each round.
 */
import type { AddressBook } from '../address/address-book.ts'
import { isLoopback, isDialable } from '../address/addresses.ts'
import { shuffled } from '../policy/neighbourhood.ts'
import type { RosterPort } from '../roster-port.ts'
import type { PeerId } from '../transport.ts'

/** Addresses of members in one round of a daemon without a link. A roster may have thousands. */
const MEMBER_ADDRESSES_MAX = 4

export interface FallbackHost {
  self: PeerId
  roster: Pick<RosterPort, 'addressesFromJoinTickets' | 'memberAddresses'>
  book: AddressBook
  /** Where this daemon listens. */
  addresses(): string[]
  /** Whether the dial loop uses the entry of this peer in the book. */
  isDialled(peer: PeerId): boolean
  /** Whether the member list reaches it, or knows that it has left. */
  isAccountedFor(peer: PeerId): boolean
  isOwn(address: string): boolean
}

/** An address of a ticket names no peer: the roster decides about whoever answers there. */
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
