/**
 * The protocol by which a new daemon joins with a *ticket*, a secret that a member (the *inviter*) has issued. The
 * *redeemer* is the one member that may accept the ticket now (F6 one-redeemer). The protocol is registered with libp2p
 * as a connection encrypter, but never yields a connection, so no muxer and no stream exist on it.
 *
 * 1. The new daemon names its ticket by the public id. The inviter says whether it knows the ticket.
 * 2. Both run Noise with the ticket's secret as prologue (`net/admission/admission.ts` explains why that is a proof).
 * 3. The inviter sends a refusal, or the network key file and the admin public key. A leaf, which holds only some maps,
 *    gets a key file without secrets. Then both exchange rosters (`exchange.ts`), compressed if both offer that. The
 *    exchange resumes where an earlier attempt broke off (`partial-roster.ts`).
 * 4. Every device that shares a ticket knows its secret, and could pose as the inviter. So the new daemon accepts the
 *    answer only if the roster belongs to the ticket's admin key or to one that has replaced it, names the other side
 *    as a redeemer, and lists the new daemon.
 */
import { noise } from '@chainsafe/libp2p-noise'
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { ConnectionEncrypter, MessageStream, PrivateKey } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { createLibp2p } from 'libp2p'
import * as z from 'zod'
import { HearsayError } from '../../errors.ts'
import type { ErrorCode } from '../../errors.ts'
import { classifyDialError, errorMessagesOf } from '../../net/connect/connect-errors.ts'
import { dialAny } from '../../net/connect/happy-eyeballs.ts'
import type { PeerId } from '../../net/transport.ts'
import { rawTransport } from '../../net/libp2p/raw-transport.ts'
import { webSockets } from '../../net/websocket/transport.ts'
import type { WebSocketTls } from '../../net/websocket/settings.ts'
import { StreamChannel } from './channel.ts'
import { exchangeRoster } from './exchange.ts'
import { MESSAGE_MS } from '../records/limits.ts'
import type { PartialRoster } from '../files/partial-roster.ts'
import { TicketId } from '../records/records.ts'
import { Roster } from '../records/roster.ts'
import { keyFromText, keyToText, parseJson } from '../records/signed.ts'
import type { Ticket } from '../tickets/ticket.ts'
import type { JoinRequest } from '../tickets/tickets.ts'

export const JOIN_PROTOCOL = '/hearsay/join/1'

/** The size limit of each of the two unencrypted messages before the handshake. */
const PLAIN_BYTES_MAX = 256
const CONNECT_MS = 10_000
/** The errors of `Inviter.redeem` that another attempt would meet again. */
const FINAL_CODES: readonly ErrorCode[] = ['TICKET_REFUSED', 'BAD_ARGUMENT']

const Request = z.object({
  ticket: TicketId,
  /** The daemon offers a compressed exchange. Only releases that are refused omit this. */
  compresses: z.boolean().optional(),
})
const Known = z.object({ isKnown: z.boolean() })
const Answer = z.union([
  /** `isTransient` says that the fault is the inviter's, so the ticket may work later. */
  z.object({ refusal: z.string().max(1024), isTransient: z.boolean().optional() }),
  z.object({
    keyFile: z.string().max(4096),
    admin: z.hex().length(64),
    compresses: z.boolean().optional(),
  }),
])

/** Throws PROTOCOL_VIOLATION. */
export function decodeRequest(bytes: Uint8Array): z.infer<typeof Request> {
  return parseJson(Request, bytes, 'request to join')
}

export interface Welcome {
  keyFile: string
  roster: Roster
}

export interface Joined extends Welcome {
  /** The member that has answered: the inviter, or a member that has replaced it as the redeemer. */
  redeemer: PeerId
}

/** A failed join that may succeed later, with the same ticket. */
export class TransientJoinError extends HearsayError {}

export interface Inviter {
  secretOf(ticket: string): Promise<string | undefined> | string | undefined
  /** Resolves when the new member or leaf is on disk. The peer is shown the message of a `HearsayError`. */
  redeem(request: JoinRequest): Promise<Welcome>
}

type SecureOptions = Parameters<ConnectionEncrypter['secureInbound']>[1]
type Side = (connection: MessageStream, options: SecureOptions) => Promise<void>

const createNoiseEncrypter = (secret: string, components: NoiseComponents): ConnectionEncrypter =>
  noise({ prologueBytes: Buffer.from(secret, 'hex') })(components)

function createEncrypter(sides: { inbound?: Side; outbound?: Side }): ConnectionEncrypter {
  const withoutConnection = (side: Side | undefined) => {
    return async (connection: MessageStream, options: SecureOptions): Promise<never> => {
      // A member's encrypter has no outbound side. Its ordinary dials still get here if the peer accepts none of its
      // network secrets, because libp2p tries every encrypter. So the error is that of a failed Noise negotiation.
      if (side === undefined) throw new Error('could not negotiate /noise')
      await side(connection, { ...options, skipStreamMuxerNegotiation: true })
      throw new Error('the ticket was answered')
    }
  }
  return {
    protocol: JOIN_PROTOCOL,
    secureInbound: withoutConnection(sides.inbound),
    secureOutbound: withoutConnection(sides.outbound),
  }
}

export function createJoinEncrypter(
  inviter: Inviter,
  components: NoiseComponents,
): ConnectionEncrypter {
  const inbound: Side = async (connection, options) => {
    const plain = new StreamChannel(connection, options?.signal, PLAIN_BYTES_MAX)
    const { ticket, compresses = false } = decodeRequest(await plain.receive())
    const secret = await inviter.secretOf(ticket)
    plain.send({ isKnown: secret !== undefined })
    if (secret === undefined) return plain.waitForPeerClose()
    plain.detachFromStream()
    const secured = await createNoiseEncrypter(secret, components).secureInbound(
      connection,
      options,
    )
    const peer = secured.remotePeer.toString()
    const channel = new StreamChannel(secured.connection, options?.signal)
    const welcome = await inviter
      .redeem({ ticket, peer, isOutdated: !compresses })
      .catch((error: unknown) => {
        if (!(error instanceof HearsayError)) throw error
        channel.send({ refusal: error.message, isTransient: !FINAL_CODES.includes(error.code) })
      })
    if (welcome !== undefined) {
      const { keyFile, roster } = welcome
      // The handshake's deadline is lifted, because the peer is admitted now and a large roster may take long to send.
      channel.deadline = undefined
      channel.send({ keyFile, admin: keyToText(roster.admin), compresses })
      channel.isCompressed = compresses
      await exchangeRoster(roster, peer, channel)
    }
    await channel.waitForPeerClose()
  }
  return createEncrypter({ inbound })
}

const UNKNOWN_TICKET =
  'the daemon at the address of the ticket does not know it: the ticket belongs to another fleet, to an earlier roster, or to another member'

/** The usual message for a failed handshake blames the network key, but a join uses the ticket's secret. */
const OTHER_SECRET =
  'the handshake failed. The daemon there knows the ticket, but may have another secret for it, as after a change of the admin key. If this repeats, run "hearsay fleet invite NAME --refused TICKET" there with the whole ticket, or ask for a new ticket.'

const NO_REDEEMER =
  'the daemon at the address of the ticket knows its secret, but is not the member that may redeem it'

/** The refusal of a peer that knows the secret of the ticket. */
interface Refused {
  by: PeerId
  error: HearsayError
}

async function sendJoinRequest(
  ticket: Ticket,
  components: NoiseComponents,
  connection: MessageStream,
  options: SecureOptions,
  partial: PartialRoster | undefined,
): Promise<Joined | Refused> {
  const plain = new StreamChannel(connection, options?.signal, PLAIN_BYTES_MAX)
  // The previous release reads `adopts`.
  plain.send({ ticket: ticket.id, adopts: true, compresses: true })
  // This answer is unauthenticated, so it fails only this dial, and the other addresses are still tried.
  if (!parseJson(Known, await plain.receive(), 'answer').isKnown) throw new Error(UNKNOWN_TICKET)
  plain.detachFromStream()
  const signal = AbortSignal.timeout(MESSAGE_MS)
  const secured = await createNoiseEncrypter(ticket.secret, components).secureOutbound(connection, {
    ...options,
    signal,
  })
  const peer = secured.remotePeer.toString()
  const channel = new StreamChannel(secured.connection, options?.signal)
  const answer = parseJson(Answer, await channel.receive(), 'answer')
  if ('refusal' in answer) {
    const ErrorClass = answer.isTransient === true ? TransientJoinError : HearsayError
    return { by: peer, error: new ErrorClass('TICKET_REFUSED', answer.refusal) }
  }
  channel.isCompressed = answer.compresses === true
  const roster = (await partial?.open(answer.admin)) ?? new Roster(keyFromText(answer.admin))
  await exchangeRoster(roster, peer, {
    send: (message) => channel.send(message),
    receive: async () => {
      await partial?.save(roster)
      return channel.receive()
    },
  })
  const { lineage } = roster
  if (lineage.admin !== answer.admin || !lineage.hasKey(ticket.admin))
    throw new Error(UNKNOWN_TICKET)
  await lineage.verify()
  const isListed = roster.membershipOf(components.peerId.toString()) === (ticket.role ?? 'member')
  if (!isListed || !roster.isOrWasRedeemer(peer, ticket.id)) throw new Error(NO_REDEEMER)
  return { keyFile: answer.keyFile, roster, redeemer: peer }
}

/** Throws TICKET_REFUSED, CONNECT_FAILED. */
export async function requestJoin(
  ticket: Ticket,
  privateKey: PrivateKey,
  { readCa }: WebSocketTls = {},
  signal?: AbortSignal,
  partial?: PartialRoster,
): Promise<Joined> {
  let answered!: { resolve: (joined: Joined) => void; reject: (error: unknown) => void }
  const answer = new Promise<Joined>((resolve, reject) => (answered = { resolve, reject }))
  let refusal: HearsayError | undefined
  const asking = (components: NoiseComponents): ConnectionEncrypter =>
    createEncrypter({
      outbound: async (connection, options) => {
        const result = await sendJoinRequest(ticket, components, connection, options, partial)
        if (!('error' in result)) return answered.resolve(result)
        refusal = result.error
        // A refusal carries no proof of membership, so only a refusal by the ticket's inviter ends the other dials.
        if (result.by === ticket.peer) answered.reject(refusal)
      },
    })
  const dialOpts = { noDelay: true, timeout: CONNECT_MS }
  const node = await createLibp2p({
    privateKey,
    transports: [
      tcp({ dialOpts, outboundSocketInactivityTimeout: MESSAGE_MS }),
      await webSockets({ readCa, connectTimeoutMs: CONNECT_MS, silenceMs: MESSAGE_MS }),
    ],
    connectionEncrypters: [asking],
    services: { rawTransport },
  })
  const ended = new AbortController()
  const until = AbortSignal.any([ended.signal, ...(signal ? [signal] : [])])
  const dialled = dialAny(node.services.rawTransport.dial, ticket.addresses, until).catch(
    (error: unknown) => answered.reject(refusal ?? joinFailedError(ticket, error)),
  )
  try {
    return await answer
  } finally {
    ended.abort()
    await dialled
    await node.stop()
  }
}

/**
 * The error for a join that no redeemer has answered. It is transient, because a member that is being restored from a
 * backup may learn of the ticket later.
 */
function joinFailedError({ addresses }: Ticket, error: unknown): TransientJoinError {
  const all = errorMessagesOf(error).join()
  if (all.includes(NO_REDEEMER)) return new TransientJoinError('TICKET_REFUSED', NO_REDEEMER)
  if (all.includes(UNKNOWN_TICKET) || all.includes(`negotiate ${JOIN_PROTOCOL}`)) {
    return new TransientJoinError('TICKET_REFUSED', UNKNOWN_TICKET)
  }
  const { reason, kind } = classifyDialError(error)
  return new TransientJoinError(
    'CONNECT_FAILED',
    `only the daemon that made the ticket, or its successor, can redeem it, and it cannot be reached at ${addresses.join(', ')}: ` +
      (kind === 'network-key' ? OTHER_SECRET : reason),
    { cause: error },
  )
}
