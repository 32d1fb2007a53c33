/** What a daemon reports about itself, and what it can do with its peers. */
import type { FastifyInstance } from 'fastify'
import type { Identity } from '../../api/daemon.ts'
import { readAddress } from '../../net/address/address-text.ts'
import type { ControlContext } from '../server/context.ts'
import { COMPLETENESS_HEADER, completenessHeader } from '../format/headers.ts'
import { COMPLETENESS_HEADERS, ERRORS } from '../schemas/schemas.ts'
import { ref } from '../schemas/schema-objects.ts'

/** Longer than any multiaddr with the longest DNS name and a peer id, characters. */
const ADDRESS_LENGTH_MAX = 1024

/** The transport checks every text that begins like a multiaddr. */
const toMultiaddr = (address: string): string =>
  address.startsWith('/') ? address : readAddress(address)

const body = (properties: Record<string, unknown>, required: string[]): object => ({
  type: 'object',
  properties,
  required,
  additionalProperties: false,
})

export function nodeRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context

  app.get(
    '/v1/ready',
    {
      schema: {
        summary:
          'Whether the map may be used: 200 if complete or complete as of a time, 503 while syncing',
        response: {
          200: { description: 'ready', ...ref('Readiness') },
          503: {
            description: 'syncing (or an error)',
            anyOf: [ref('Readiness'), ref('ErrorBody')],
          },
          ...ERRORS,
        },
      },
    },
    (_request, reply) => {
      const completeness = daemon.completeness()
      const ready = completeness.state !== 'syncing'
      void reply
        .code(ready ? 200 : 503)
        .header(COMPLETENESS_HEADER, completenessHeader(completeness))
        .send({ ready, completeness })
    },
  )

  app.get(
    '/v1/status',
    {
      schema: {
        summary: 'Identity, addresses, peers, keys, context, digest and completeness',
        response: { 200: { description: 'status', ...ref('Status') }, ...ERRORS },
      },
    },
    async (_request, reply) => {
      const status = await daemon.status()
      return reply.header(COMPLETENESS_HEADER, completenessHeader(status.completeness)).send(status)
    },
  )

  app.get(
    '/v1/last-hour',
    {
      schema: {
        summary:
          'Lag, writes and repair in the last hour, and since when the fleet has been settled',
        response: {
          200: { description: 'a sample every ten seconds', ...ref('LastHour') },
          ...ERRORS,
        },
      },
    },
    () => Promise.resolve(daemon.lastHour()),
  )

  app.get(
    '/v1/id',
    {
      schema: {
        summary: 'The peer id of this daemon, and its addresses',
        response: { 200: { description: 'identity', ...ref('Identity') }, ...ERRORS },
      },
    },
    async (): Promise<Identity> => {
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
            content: { 'text/plain': { schema: { type: 'string' } } },
          },
          ...ERRORS,
        },
      },
    },
    async (_request, reply) =>
      reply.type('text/plain; version=0.0.4; charset=utf-8').send(await daemon.metrics()),
  )

  peerRoutes(app, context)
}

function peerRoutes(app: FastifyInstance, { daemon }: ControlContext): void {
  app.get(
    '/v1/peers',
    {
      schema: {
        summary: 'The connected peers',
        response: {
          200: {
            description: 'peers',
            ...body({ peers: { type: 'array', items: ref('Peer') } }, ['peers']),
          },
          ...ERRORS,
        },
      },
    },
    () => Promise.resolve({ peers: daemon.peers() }),
  )

  app.post<{ Body: { address: string } }>(
    '/v1/peers',
    {
      schema: {
        summary: 'Connects to a peer, and answers when the connection exists',
        body: body({ address: { type: 'string', minLength: 1, maxLength: ADDRESS_LENGTH_MAX } }, [
          'address',
        ]),
        response: {
          200: { description: 'linked', ...body({ peer: { type: 'string' } }, ['peer']) },
          ...ERRORS,
        },
      },
    },
    (request) => daemon.connect(toMultiaddr(request.body.address)).then((peer) => ({ peer })),
  )

  app.post<{ Body?: { peer?: string } | null }>(
    '/v1/repair',
    {
      schema: {
        summary: 'Runs one repair now, with one peer or with every connected one',
        body: {
          ...body({ peer: { type: 'string', minLength: 1, maxLength: ADDRESS_LENGTH_MAX } }, []),
          type: ['object', 'null'],
        },
        response: {
          200: {
            description: 'what each repair did',
            headers: COMPLETENESS_HEADERS,
            ...body({ receipts: { type: 'array', items: ref('Receipt') } }, ['receipts']),
          },
          ...ERRORS,
        },
      },
    },
    async (request, reply) => {
      const receipts = await daemon.repair(request.body?.peer)
      return reply
        .header(COMPLETENESS_HEADER, completenessHeader(daemon.completeness()))
        .send({ receipts })
    },
  )
}
