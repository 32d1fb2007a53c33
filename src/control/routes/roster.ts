/** The roster: who may connect. */
import * as z from 'zod'
import { flag } from '../../api/fields.ts'
import { InviteRequest, RemoveRequest } from '../../api/requests.ts'
import type { RosterAdmin } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import type { App } from '../schemas/openapi.ts'
import { answer, named } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'

const BODY_BYTES_MAX = 4096

const noRoster = (): HearsayError =>
  new HearsayError(
    'NO_ROSTER',
    'this daemon has no roster: "hearsay fleet init" makes one, and "hearsayd --join" joins one',
  )

export function rosterRoutes(app: App, { daemon }: ControlContext): void {
  const admin = (): RosterAdmin => {
    if (daemon.membership.roster === undefined) throw noRoster()
    return daemon.membership.roster
  }

  app.get(
    '/v1/roster',
    {
      schema: {
        summary: 'Who is a member, invited or removed, and who has not confirmed a removal',
        response: answer('the roster', named('Roster')),
      },
    },
    () => {
      const view = admin().view()
      return view === undefined ? Promise.reject(noRoster()) : Promise.resolve(view)
    },
  )

  app.post(
    '/v1/roster',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes an admin key, and a roster of the known members',
        body: z.strictObject({ newKey: flag.exactOptional() }),
        response: answer('made', named('RosterMade')),
      },
    },
    (request) => admin().init(request.body),
  )

  app.post(
    '/v1/roster/tickets',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes a ticket with which a daemon can join',
        body: InviteRequest,
        response: answer('the ticket', named('Invited')),
      },
    },
    (request) => admin().invite(request.body),
  )

  app.post(
    '/v1/roster/removals',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Removes a member permanently, or revokes a ticket, and waits for the receipts',
        body: RemoveRequest,
        response: answer('removed', named('MemberRemoved')),
      },
    },
    (request) => admin().remove(request.body),
  )
}
