/** The addresses at which other daemons reach this one. It announces them, and puts them in join tickets. */
import type { DaemonConfig } from '../../config/config.ts'
import { USUAL_PORT } from '../../config/roster-settings.ts'
import { HearsayError } from '../../errors.ts'
import { parseToMultiaddr } from '../../net/address/address-text.ts'
import { addressWithoutPeerId, isDialable, isLoopback } from '../../net/address/addresses.ts'
import { ADDRESS_LENGTH_MAX, ADDRESSES_MAX } from '../records/limits.ts'

/** Returns loopback addresses only if the daemon has no others, because no other machine can dial them. */
export function dialableAddresses(advertised: readonly string[]): string[] {
  const all = advertised.map(addressWithoutPeerId)
  const useful = all.every(isLoopback) ? all : all.filter((address) => !isLoopback(address))
  return useful.filter(({ length }) => length <= ADDRESS_LENGTH_MAX).slice(0, ADDRESSES_MAX)
}

/**
 * The addresses for a ticket that any member may redeem. The inviter has up to half of the room. Then follow the first
 * address of each other member, the second of each, and so on.
 * The roster does not say who has the admin key, and a member may get it during the life of the ticket.
 */
export function addressesOfRedeemers(
  own: string[],
  others: readonly (readonly string[])[],
): string[] {
  const lists = [own, ...others.map((addresses) => addresses.filter(isDialable))]
  const byRank = Array.from({ length: ADDRESSES_MAX }, (_, rank) =>
    lists.flatMap((addresses) => addresses[rank] ?? []),
  )
  const first = own.slice(0, ADDRESSES_MAX / 2)
  const isUseful = (address: string): boolean => own.every(isLoopback) || !isLoopback(address)
  return [...new Set([...first, ...byRank.flat()])]
    .filter((address) => isUseful(address) && address.length <= ADDRESS_LENGTH_MAX)
    .slice(0, ADDRESSES_MAX)
}

export function isLoopbackOnly({ listen, announce }: DaemonConfig): boolean {
  return [...listen, ...announce].every(isLoopback)
}

/** The given addresses, or else the usual ones. Throws BAD_ARGUMENT, BAD_ADDRESS. */
export function chooseTicketAddresses(given: readonly string[], usual: string[]): string[] {
  const addresses = given.length > 0 ? given.map(parseToMultiaddr).map(addressWithoutPeerId) : usual
  if (addresses.length === 0) {
    const message =
      'this daemon does not listen, so nobody could redeem its ticket: invite on a machine that others can reach'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  if (
    addresses.length > ADDRESSES_MAX ||
    addresses.some(({ length }) => length > ADDRESS_LENGTH_MAX)
  ) {
    const message = `a ticket has at most ${ADDRESSES_MAX} addresses of ${ADDRESS_LENGTH_MAX} characters`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return addresses
}

/**
 * The command line with a `--listen` on all interfaces. An earlier `--listen` is dropped because it may name the same
 * port, and `--join` because a ticket is a secret.
 */
export function withPublicListenFlag(commandLine: readonly string[]): string[] {
  const isDropped = (at: number): boolean =>
    /^--(listen|join)(=|$)/.test(commandLine[at] ?? '') ||
    /^--(listen|join)$/.test(commandLine[at - 1] ?? '')
  return [...commandLine.filter((_, at) => !isDropped(at)), '--listen', `0.0.0.0:${USUAL_PORT}`]
}
