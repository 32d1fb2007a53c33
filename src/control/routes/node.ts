/** What a daemon reports about itself, and what it can do with its peers. */
import type { FastifyRequest } from 'fastify'
import * as z from 'zod'
import { text, withNarrowedType } from '../../api/fields.ts'
import type { Status } from '../../api/status.ts'
import { parseToMultiaddr } from '../../net/address/address-text.ts'
import {
  COMPLETENESS_HEADER,
  formatSyncStateHeader,
  buildReplicaStateHeaders,
} from '../format/headers.ts'
import type { App } from '../schemas/openapi.ts'
import {
  jsonOrErrorResponse,
  COMPLETENESS_HEADERS,
  ERRORS,
  jsonResponse,
  componentRef,
} from '../schemas/responses.ts'
import { statusOfMap } from '../server/map-scoped-status.ts'
import type { ControlContext } from '../server/context.ts'
import { mapInPath } from '../server/map-choice.ts'

/** Longer than any multiaddr with the longest DNS name and a peer id, characters. */
const ADDRESS_LENGTH_MAX = 1024

/** The transport checks every text that begins like a multiaddr. */
const toMultiaddr = (address: string): string =>
  address.startsWith('/') ? address : parseToMultiaddr(address)

const peerText = text.min(1).max(ADDRESS_LENGTH_MAX)

const statusProviderFor = (request: FastifyRequest, context: ControlContext) =>
  context.mapScopedStatusFor(request) ?? context.daemon

/** It has the problems of all maps, unless the path names one. */
async function statusOfRequestedMaps(
  request: FastifyRequest,
  context: ControlContext,
): Promise<Status> {
  const { daemon } = context
  const [map, name] = [context.mapOf(request), mapInPath(request)]
  if (name !== undefined) return statusOfMap(daemon, name)
  const status = await map.status()
  return map === daemon ? status : Object.assign(status, { maps: (await daemon.status()).maps })
}

export function nodeRoutes(app: App, context: ControlContext): void {
  const { daemon } = context

  app.get(
    '/v1/ready',
    {
      schema: {
        summary:
          'Whether the map may be used: 200 if complete or complete as of a time, 503 while syncing or removed',
        response: {
          ...jsonOrErrorResponse('ready', componentRef('Readiness')),
          503: jsonResponse('syncing, or removed from the fleet (or an error)', (all) =>
            z.union([all.Readiness, all.ErrorBody]),
          ),
        },
      },
    },
    (request, reply) => {
      const completeness = context.mapOf(request).completeness()
      const wasRemoved = daemon.membership.roster?.wasRemoved === true
      const ready = completeness.state !== 'syncing' && !wasRemoved
      void reply
        .code(ready ? 200 : 503)
        .header(COMPLETENESS_HEADER, formatSyncStateHeader(completeness))
        .send({ ready, completeness, ...(wasRemoved && { wasRemoved }) })
    },
  )

  app.get(
    '/v1/status',
    {
      schema: {
        summary: 'Identity, addresses, peers, keys, context, digest and completeness',
        response: jsonOrErrorResponse('status', componentRef('Status')),
      },
    },
    async (request, reply) => {
      const status = await (context.mapScopedStatusFor(request)?.status() ??
        statusOfRequestedMaps(request, context))
      return reply
        .header(COMPLETENESS_HEADER, formatSyncStateHeader(status.completeness))
        .send(status)
    },
  )

  app.get(
    '/v1/last-hour',
    {
      schema: {
        summary:
          'Replication lag, writes and anti-entropy in the last hour, and since when the fleet has been settled',
        response: jsonOrErrorResponse('a sample every ten seconds', componentRef('LastHour')),
      },
    },
    (request) => Promise.resolve(statusProviderFor(request, context).lastHour()),
  )

  app.get(
    '/v1/id',
    {
      schema: {
        summary: 'The peer id of this daemon, and its addresses',
        response: jsonOrErrorResponse('identity', componentRef('Identity')),
      },
    },
    async () => {
      const { peerId, name, version, addresses, cluster } = await daemon.status()
      return { peerId, name, version, addresses, cluster }
    },
  )

  app.get(
    '/v1/metrics',
    {
      schema: {
        summary: 'Metrics in the text format of Prometheus',
        response: {
          200: {
            description: 'metrics',
            content: { 'text/plain': { schema: text } },
          },
          ...ERRORS,
        },
      },
    },
    async (request, reply) =>
      reply
        .type('text/plain; version=0.0.4; charset=utf-8')
        .send(await statusProviderFor(request, context).metrics()),
  )

  peerRoutes(app, context)
}

function peerRoutes(app: App, context: ControlContext): void {
  const { daemon } = context

  app.get(
    '/v1/peers',
    {
      schema: {
        summary: 'The connected peers',
        response: jsonOrErrorResponse('peers', (all) =>
          z.strictObject({ peers: z.array(all.Peer) }),
        ),
      },
    },
    (request) => Promise.resolve({ peers: statusProviderFor(request, context).peers() }),
  )

  app.post(
    '/v1/peers',
    {
      schema: {
        summary: 'Connects to a peer, and answers when the connection exists',
        body: z.strictObject({ address: peerText }),
        response: jsonOrErrorResponse('linked', () => z.strictObject({ peer: text })),
      },
    },
    (request) => daemon.connect(toMultiaddr(request.body.address)).then((peer) => ({ peer })),
  )

  app.post(
    '/v1/repair',
    {
      schema: {
        summary: 'Runs anti-entropy now, with one peer or with every connected one',
        body: withNarrowedType<{ peer?: string } | null>(
          z.strictObject({ peer: peerText.exactOptional() }).meta({ type: ['object', 'null'] }),
        ),
        response: jsonOrErrorResponse(
          'the result of each session',
          (all) => z.strictObject({ receipts: z.array(all.Receipt) }),
          COMPLETENESS_HEADERS,
        ),
      },
    },
    async (request, reply) => {
      const map = context.mapOf(request)
      const receipts = await map.repair(request.body?.peer)
      return reply.headers(buildReplicaStateHeaders(map)).send({ receipts })
    },
  )
}
