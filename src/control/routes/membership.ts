/** The members of the fleet: the address book, the allow list, the network key. */
import type { FastifyInstance } from 'fastify'
import type { AllowChange } from '../../api/membership.ts'
import type { ControlContext } from '../server/context.ts'
import { reserveBody } from '../server/reserved-body.ts'
import { ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'
import { rosterRoutes } from './roster.ts'

/** Longer than any peer id, characters. */
const PEER_ID_LENGTH_MAX = 128
/** The largest number of peers in an allow list. */
const PEERS_MAX = 4096
/** Room for a whole list to add, and one to remove. */
const CHANGE_BYTES_MAX = 2 * PEERS_MAX * PEER_ID_LENGTH_MAX

const peer = { type: 'string', minLength: 1, maxLength: PEER_ID_LENGTH_MAX } as const
const peers = { type: 'array', items: peer, maxItems: PEERS_MAX } as const

export function membershipRoutes(app: FastifyInstance, context: ControlContext): void {
  addressBookRoutes(app, context)
  allowRoutes(app, context)
  networkKeyRoutes(app, context)
  rosterRoutes(app, context)
}

function addressBookRoutes(app: FastifyInstance, { daemon }: ControlContext): void {
  app.get(
    '/v1/members',
    {
      schema: {
        summary: 'Every known daemon of the fleet, missing ones first',
        response: { 200: { description: 'members', ...ref('Members') }, ...ERRORS },
      },
    },
    () => {
      const roster = daemon.membership.roster?.summary()
      return Promise.resolve({ members: daemon.membership.members(), ...(roster && { roster }) })
    },
  )

  app.get(
    '/v1/peers/known',
    {
      schema: {
        summary: 'The peers in the address book, connected or not',
        response: { 200: { description: 'address book', ...ref('AddressBook') }, ...ERRORS },
      },
    },
    () => Promise.resolve({ peers: daemon.membership.known() }),
  )

  app.delete<{ Params: { peer: string }; Querystring: { fleet?: boolean } }>(
    '/v1/peers/:peer',
    {
      schema: {
        summary: 'Forgets a peer and its addresses, and disconnects it',
        params: { type: 'object', properties: { peer }, required: ['peer'] },
        querystring: {
          type: 'object',
          properties: { fleet: { type: 'boolean', description: 'every member forgets it' } },
        },
        response: { 200: { description: 'forgotten', ...ref('Forgotten') }, ...ERRORS },
      },
    },
    (request) => {
      daemon.membership.forget(request.params.peer, { fleet: request.query.fleet === true })
      return Promise.resolve({ peer: request.params.peer })
    },
  )

  app.post(
    '/v1/leave',
    {
      schema: {
        summary: 'Drains, and tells the fleet that this daemon leaves. It stops after the answer',
        response: { 200: { description: 'result of the drain', ...ref('Drained') }, ...ERRORS },
      },
    },
    () => daemon.leave(),
  )
}

function allowRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context
  app.get(
    '/v1/allow',
    {
      schema: {
        summary: 'The allow list of this daemon',
        response: { 200: { description: 'allow list', ...ref('AllowList') }, ...ERRORS },
      },
    },
    () => Promise.resolve(daemon.membership.allowList()),
  )

  app.post<{ Body: AllowChange }>(
    '/v1/allow',
    {
      bodyLimit: CHANGE_BYTES_MAX,
      onRequest: (request, reply, done) =>
        done(reserveBody(context, request, reply, CHANGE_BYTES_MAX)),
      schema: {
        summary:
          'Adds peers to the allow list and removes others, in one step; disconnects peers that are not on it',
        body: {
          type: 'object',
          properties: {
            add: peers,
            addLinked: { const: true },
            remove: peers,
            force: { const: true },
          },
          additionalProperties: false,
        },
        response: { 200: { description: 'changed', ...ref('AllowListChanged') }, ...ERRORS },
      },
    },
    (request) => daemon.membership.changeAllowList(request.body),
  )

  app.delete(
    '/v1/allow',
    {
      schema: {
        summary: 'Removes the allow list: every peer with a secret of the key may connect',
        response: { 200: { description: 'changed', ...ref('AllowListChanged') }, ...ERRORS },
      },
    },
    () => daemon.membership.changeAllowList({ off: true }),
  )
}

function networkKeyRoutes(app: FastifyInstance, { daemon }: ControlContext): void {
  app.get(
    '/v1/network-key',
    {
      schema: {
        summary: 'Which secrets this daemon and its peers accept, by their public labels',
        response: { 200: { description: 'network key', ...ref('NetworkKey') }, ...ERRORS },
      },
    },
    () => Promise.resolve(daemon.membership.networkKey()),
  )

  app.post(
    '/v1/network-key/reload',
    {
      schema: {
        summary: 'Reads the key file again and uses its secrets',
        response: { 200: { description: 'reloaded', ...ref('NetworkKeyReloaded') }, ...ERRORS },
      },
    },
    () => Promise.resolve(daemon.membership.reloadNetworkKey()),
  )
}
