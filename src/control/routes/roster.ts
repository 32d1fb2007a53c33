/** The roster: who may connect. */
import type { FastifyInstance } from 'fastify'
import { HearsayError } from '../../errors.ts'
import type { InviteRequest, RemoveRequest, RosterAdmin } from '../../api/roster.ts'
import { CONFIRM_MS } from '../../roster/limits.ts'
import type { ControlContext } from '../server/context.ts'
import { count, flag, listOf, ms, object, optional, ref, text } from '../schemas/schema-objects.ts'
import { ERRORS } from '../schemas/schemas.ts'

const BODY_BYTES_MAX = 4096

const noRoster = (): HearsayError =>
  new HearsayError(
    'NO_ROSTER',
    'this daemon has no roster: "hearsay fleet init" makes one, and "hearsayd --join" joins one',
  )

function answer(description: string, name: string) {
  return { 200: { description, ...ref(name) }, ...ERRORS }
}

export function rosterRoutes(app: FastifyInstance, { daemon }: ControlContext): void {
  const admin = (): RosterAdmin => {
    if (daemon.membership.roster === undefined) throw noRoster()
    return daemon.membership.roster
  }

  app.get(
    '/v1/roster',
    {
      schema: {
        summary: 'Who is a member, invited or removed, and who has not confirmed a removal',
        response: answer('the roster', 'Roster'),
      },
    },
    () => {
      const view = admin().view()
      return view === undefined ? Promise.reject(noRoster()) : Promise.resolve(view)
    },
  )

  app.post<{ Body: { newKey?: boolean } }>(
    '/v1/roster',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes an admin key, and a roster of the known members',
        body: object({ newKey: optional(flag) }),
        response: answer('made', 'RosterMade'),
      },
    },
    (request) => admin().init(request.body),
  )

  app.post<{ Body: InviteRequest }>(
    '/v1/roster/tickets',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes a ticket with which a daemon can join',
        body: object<InviteRequest>({
          name: text,
          uses: optional(count),
          ttlMs: optional(ms),
          addresses: optional(listOf(text)),
        }),
        response: answer('the ticket', 'Invited'),
      },
    },
    (request) => admin().invite(request.body),
  )

  app.post<{ Body: RemoveRequest }>(
    '/v1/roster/removals',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Removes a member for ever, or revokes a ticket, and waits for the receipts',
        body: object<RemoveRequest>({
          member: text,
          timeoutMs: optional({ ...ms, maximum: CONFIRM_MS.most }),
        }),
        response: answer('removed', 'MemberRemoved'),
      },
    },
    (request) => admin().remove(request.body),
  )
}
