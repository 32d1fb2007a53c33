/** The members of the fleet: the address book, the allow list, the network key. */
import * as z from 'zod'
import { flag } from '../../api/fields.ts'
import { ALLOWED_PEERS_MAX, PEER_ID_LENGTH_MAX, peerId, AllowEdit } from '../../api/requests.ts'
import type { App } from '../schemas/openapi.ts'
import { jsonOrErrorResponse, componentRef } from '../schemas/responses.ts'
import type { ControlContext } from '../server/context.ts'
import { reserveBody } from '../server/request-body.ts'
import { leafNodeRoutes } from './leaves.ts'
import { rosterRoutes } from './roster.ts'

/** Room for a whole list to add, and one to remove. */
const CHANGE_BYTES_MAX = 2 * ALLOWED_PEERS_MAX * PEER_ID_LENGTH_MAX

export function membershipRoutes(app: App, context: ControlContext): void {
  addressBookRoutes(app, context)
  allowListRoutes(app, context)
  networkKeyRoutes(app, context)
  rosterRoutes(app, context)
  leafNodeRoutes(app, context)
}

function addressBookRoutes(app: App, context: ControlContext): void {
  const { daemon } = context

  app.get(
    '/v1/members',
    {
      schema: {
        summary: 'Every known daemon of the fleet, missing ones first',
        response: jsonOrErrorResponse('members', componentRef('Members')),
      },
    },
    (request) => {
      const view = context.mapScopedStatusFor(request)
      if (view !== undefined) return Promise.resolve(view.members())
      const roster = daemon.membership.roster?.summary()
      return Promise.resolve({ members: daemon.membership.members(), ...(roster && { roster }) })
    },
  )

  app.get(
    '/v1/peers/known',
    {
      schema: {
        summary: 'The peers in the address book, connected or not',
        response: jsonOrErrorResponse('address book', componentRef('AddressBook')),
      },
    },
    () => Promise.resolve({ peers: daemon.membership.known() }),
  )

  app.delete(
    '/v1/peers/:peer',
    {
      schema: {
        summary: 'Forgets a peer and its addresses, and disconnects it',
        params: z.object({ peer: peerId }),
        querystring: z.object({ fleet: flag.describe('every member forgets it').exactOptional() }),
        response: jsonOrErrorResponse('forgotten', componentRef('Forgotten')),
      },
    },
    (request) => {
      daemon.membership.forget(request.params.peer, { fleet: request.query.fleet === true })
      return Promise.resolve({ peer: request.params.peer })
    },
  )

  app.delete(
    '/v1/members/unknown',
    {
      schema: {
        summary: 'Says that the other members of a restored backup will not return',
        response: jsonOrErrorResponse('whether any were expected', () =>
          z.strictObject({ changed: z.boolean() }),
        ),
      },
    },
    () => Promise.resolve({ changed: daemon.membership.forgetUnknown() }),
  )

  app.post(
    '/v1/leave',
    {
      schema: {
        summary: 'Drains, and tells the fleet that this daemon leaves. It stops after the answer',
        response: jsonOrErrorResponse('result of the drain', componentRef('Drained')),
      },
    },
    () => daemon.leave(),
  )
}

function allowListRoutes(app: App, context: ControlContext): void {
  const { daemon } = context
  app.get(
    '/v1/allow',
    {
      schema: {
        summary: 'The allow list of this daemon',
        response: jsonOrErrorResponse('allow list', componentRef('AllowList')),
      },
    },
    () => Promise.resolve(daemon.membership.allowList()),
  )

  app.post(
    '/v1/allow',
    {
      bodyLimit: CHANGE_BYTES_MAX,
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, CHANGE_BYTES_MAX)),
      schema: {
        summary:
          'Adds peers to the allow list and removes others, atomically; disconnects peers that are not on it',
        body: AllowEdit,
        response: jsonOrErrorResponse('changed', componentRef('AllowListChanged')),
      },
    },
    (request) => daemon.membership.changeAllowList(request.body),
  )

  app.delete(
    '/v1/allow',
    {
      schema: {
        summary: 'Removes the allow list: every peer with a secret of the key may connect',
        response: jsonOrErrorResponse('changed', componentRef('AllowListChanged')),
      },
    },
    () => daemon.membership.changeAllowList({ off: true }),
  )
}

function networkKeyRoutes(app: App, { daemon }: ControlContext): void {
  app.get(
    '/v1/network-key',
    {
      schema: {
        summary: 'Which secrets this daemon and its peers accept, by their public labels',
        response: jsonOrErrorResponse('network key', componentRef('NetworkKey')),
      },
    },
    () => Promise.resolve(daemon.membership.networkKey()),
  )

  app.post(
    '/v1/network-key/reload',
    {
      schema: {
        summary: 'Reads the key file again and uses its secrets',
        response: jsonOrErrorResponse('reloaded', componentRef('NetworkKeyReloaded')),
      },
    },
    () => Promise.resolve(daemon.membership.reloadNetworkKey()),
  )
}
