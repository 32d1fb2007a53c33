/** The member's side of a join: it checks a device's ticket, and adds the device to the roster (F6 one-redeemer). */
import { describeOutdated, UPGRADE_STEP } from '../api/releases.ts'
import { formatLeafKey, formatNetworkKey, readKeyFile } from '../config/key-file.ts'
import { HearsayError } from '../errors.ts'
import type { Log } from '../log.ts'
import type { RosterFleet } from './host.ts'
import type { Inviter, Welcome } from './protocol/join-protocol.ts'
import type { RosterMaintainer } from './roster-maintainer.ts'
import { assertNotSuspended } from './files/standing.ts'
import { redeemTicket, secretToRedeem } from './tickets/tickets.ts'
import type { JoinRequest } from './tickets/tickets.ts'

interface InviterParts {
  /** The path of the network key file. A daemon answers tickets only while it has this file and a roster. */
  networkKeyFile: string | undefined
  runExclusiveChange<T>(task: () => Promise<T>): Promise<T>
  /** Returns undefined until the roster has started. The transport begins to listen a moment earlier. */
  fleet(): RosterFleet | undefined
  /** Called when a device's ticket was refused. The device may not have proved that it knows the secret. */
  onRefused(ticket: string, reason?: string): void
  log: Log
}

export function createInviter(maintainer: RosterMaintainer, parts: InviterParts): Inviter {
  const { log } = parts

  async function enroll(request: JoinRequest): Promise<Welcome> {
    if (request.isOutdated === true) {
      const message = `the joining machine ${describeOutdated()}, and the ticket stays unused. ${UPGRADE_STEP}`
      throw new HearsayError('UNKNOWN_VERSION', message)
    }
    const { roster } = maintainer.state!
    assertNotSuspended(maintainer.state!, request.ticket)
    const key = readKeyFile(parts.networkKeyFile!)
    const host = {
      adminKey: () => maintainer.adminKey(),
      createMap: async (name: string) => {
        const fleet = parts.fleet()
        if (fleet === undefined)
          throw new HearsayError('NOT_READY', 'the inviter is starting: try again')
        await fleet.createMap?.(name)
      },
    }
    await redeemTicket(maintainer.state!, maintainer.self, host, request, Date.now())
    const isMember = roster.membershipOf(request.peer) === 'member'
    return { keyFile: isMember ? formatNetworkKey(key) : formatLeafKey(key), roster }
  }

  return {
    /**
     * A removed daemon answers no ticket. It must check `wasRemoved`, because it gets no more records, so its own
     * roster still shows it as a member.
     */
    async secretOf(ticket) {
      const { state, self } = maintainer
      if (state === undefined || state.wasRemoved === true) return undefined
      let reason: string | undefined
      const secret = await secretToRedeem(state, self, maintainer, ticket).catch(
        (error: unknown) => void (reason = (error as Error).message),
      )
      if (secret === undefined) parts.onRefused(ticket, reason)
      return secret
    },

    async redeem(request) {
      const { peer } = request
      try {
        const welcome = await parts.runExclusiveChange(() => enroll(request))
        // The save is a separate task in the queue, so that one write covers all peers that join at the same time.
        await parts.runExclusiveChange(() => maintainer.applyAndSave())
        const { roster } = welcome
        log.info({ peer, [roster.membershipOf(peer)]: roster.nameOf(peer) }, 'ticket redeemed')
        return welcome
      } catch (error) {
        const reason = (error as Error).message
        log.warn({ peer, reason }, 'ticket not redeemed')
        parts.onRefused(request.ticket, reason)
        throw error
      }
    },
  }
}
