/** The roster: who may connect, which maps there are, and which of them each leaf holds. */
import * as z from 'zod'
import { flag } from '../../api/fields.ts'
import {
  GrantRequest,
  InviteRequest,
  KeyChangeRequest,
  MapRequest,
  RecoveryKeyRequest,
  RemoveRequest,
  ReviewRequest,
} from '../../api/requests.ts'
import type { RosterAdmin } from '../../api/roster.ts'
import { HearsayError, NO_ROSTER_ADVICE } from '../../errors.ts'
import type { App } from '../schemas/openapi.ts'
import { jsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'
import { onlyPermittedMapOf } from '../server/map-choice.ts'
import { OWN_MAP } from '../../api/maps.ts'

const BODY_BYTES_MAX = 4096

/** A change of the admin key has the file of a recovery key and some hundred names. A review may name every lost change. */
const KEY_CHANGE_BYTES_MAX = 256 * 1024

const MapName = MapRequest.pick({ name: true })

export function rosterRoutes(app: App, { daemon }: ControlContext): void {
  const admin = (): RosterAdmin => {
    if (daemon.membership.roster === undefined)
      throw new HearsayError('NO_ROSTER', NO_ROSTER_ADVICE)
    return daemon.membership.roster
  }

  app.get(
    '/v1/roster',
    {
      schema: {
        summary: 'Who is a member, invited or removed, and who has not confirmed a removal',
        response: jsonOrErrorResponse('the roster', componentRef('Roster')),
      },
    },
    () => Promise.resolve(admin().requireView()),
  )

  app.post(
    '/v1/roster',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes an admin key, and a roster of the known members',
        body: z.strictObject({ newKey: flag.exactOptional() }),
        response: jsonOrErrorResponse('made', componentRef('RosterMade')),
      },
    },
    (request) => admin().init(request.body),
  )

  app.get(
    '/v1/roster/copy',
    {
      schema: {
        summary: 'The signed roster, for a backup',
        response: jsonOrErrorResponse('the copy', componentRef('RosterCopy')),
      },
    },
    () => Promise.resolve(admin().copy()),
  )

  app.post(
    '/v1/roster/recovery-key',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Names the key that can replace a lost or stolen admin key. Nothing replaces it',
        body: RecoveryKeyRequest,
        response: jsonOrErrorResponse('the roster', componentRef('Roster')),
      },
    },
    (request) => admin().setRecoveryKey(request.body),
  )

  app.post(
    '/v1/roster/admin-key',
    {
      bodyLimit: KEY_CHANGE_BYTES_MAX,
      schema: {
        summary: 'Replaces the admin key, and the roster with one that every daemon adopts',
        body: KeyChangeRequest,
        response: jsonOrErrorResponse('what it keeps', componentRef('KeyChanged')),
      },
    },
    (request) => admin().changeKey(request.body),
  )

  app.post(
    '/v1/roster/review',
    {
      bodyLimit: KEY_CHANGE_BYTES_MAX,
      schema: {
        summary: 'Signs lost changes again, or dismisses them',
        body: ReviewRequest,
        response: jsonOrErrorResponse('the roster', componentRef('Roster')),
      },
    },
    (request) => admin().review(request.body),
  )

  app.post(
    '/v1/roster/tickets',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes a ticket with which a daemon can join',
        body: InviteRequest,
        response: jsonOrErrorResponse('the ticket', componentRef('Invited')),
      },
    },
    (request) => admin().invite(request.body),
  )

  app.post(
    '/v1/roster/removals',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary:
          'Removes a member or a leaf permanently, or revokes a ticket, and waits for the receipts',
        body: RemoveRequest,
        response: jsonOrErrorResponse('removed', componentRef('MemberRemoved')),
      },
    },
    (request) => admin().remove(request.body),
  )

  app.post(
    '/v1/roster/grants',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Lets leaves read or write a map, or undoes such a grant',
        body: GrantRequest,
        response: jsonOrErrorResponse('signed', componentRef('Granted')),
      },
    },
    (request) => admin().grant(request.body),
  )

  app.post(
    '/v1/roster/maps',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Creates a named map, or raises the size of one, or of all that a pattern matches',
        body: MapRequest,
        response: jsonOrErrorResponse('signed', componentRef('MapChanged')),
      },
    },
    (request) => admin().createMap(request.body),
  )

  app.post(
    '/v1/roster/drops',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Deletes a named map on every daemon. Its name is never used again',
        body: MapName,
        response: jsonOrErrorResponse('signed', componentRef('MapChanged')),
      },
    },
    (request) => admin().dropMap(request.body.name),
  )

  app.post(
    '/v1/roster/resyncs',
    {
      bodyLimit: BODY_BYTES_MAX,
      schema: {
        summary: 'Makes each reader of a map drop, once, what its member lacks',
        body: MapName,
        response: jsonOrErrorResponse('signed', componentRef('MapChanged')),
      },
    },
    (request) => admin().resyncMap(request.body.name),
  )

  app.get(
    '/v1/maps',
    {
      schema: {
        summary: 'The maps that this daemon holds',
        response: jsonOrErrorResponse('the maps', componentRef('Maps')),
      },
    },
    (request) => {
      const only = onlyPermittedMapOf(request)
      const name = only === OWN_MAP ? daemon.maps.own() : only
      const isShown = (map: string): boolean => only === undefined || map === name
      const maps = daemon.maps.list().filter((map) => isShown(map.name))
      return Promise.resolve({ maps, unopened: daemon.maps.unopened().filter(isShown) })
    },
  )
}
