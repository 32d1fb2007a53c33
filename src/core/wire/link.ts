/**
 * Messages on a link: one type byte, then a protobuf message (`messages.proto`).
 *
 * | type           | from      | meaning                                                          |
 * |----------------|-----------|------------------------------------------------------------------|
 * | hello          | both      | the handshake: protocol versions, map id, nonce of this process  |
 * | refused        | both      | closes the link, with the reason                                 |
 * | neighbours     | both      | the sender's linked peers; sent after each change                |
 * | digestAsk      | initiator | a digest; both sides derive their time cutoffs from its clock    |
 * | digestAnswer   | responder | the responder's digest for that clock                            |
 * | pullRequest    | initiator | its context, or its bucket hashes if it has hundreds of actors   |
 * | pullBuckets    | responder | the response to bucket hashes: the buckets that differ           |
 * | pullOpen       | responder | starts the pull: its context, for each actor that differs        |
 * | chunk          | responder | a batch of dots that the initiator lacks, with their items       |
 * | credit         | initiator | flow control: acknowledges this many bytes of chunks             |
 * | pullEnd        | responder | all chunks are sent                                              |
 * | sessionEnd     | both      | ends a session early: busy, or aborted                           |
 * | rangesAsk      | initiator | fingerprints of ranges of stored items                           |
 * | rangesAnswer   | responder | the ranges that differ, split or listed                          |
 * | resolve        | initiator | its dots for the keys that may differ                            |
 * | resolved       | responder | per key: the items to add, and the dots that are removed         |
 * | convergeAsk    | both      | asks whether the receiver has all that the sender has now        |
 * | convergeAnswer | both      | the result, or what is missing (`peer-convergence-check.ts`)     |
 * | coverAsk       | both      | requests an acknowledgement once these dots are on disk          |
 * | coverAnswer    | both      | the acknowledgement (`write-confirmations.ts`)                   |
 * | sessionAsk     | both      | asks to be told when the receiver includes a session's position  |
 * | sessionAnswer  | both      | it does (`session-waits.ts`)                                     |
 * | tourAsk        | both      | starts a fleet-wide check (`fleet-convergence-check.ts`)         |
 * | tourSpread     | both      | asks the receiver to catch up, and to pass the request on        |
 * | tourReport     | both      | the progress or the result of the fleet-wide check               |
 * | tourWant       | both      | asks for a share in a check (`shared-fleet-checks.ts`)           |
 * | tourTaken      | both      | acknowledges that request                                        |
 * | tourOutcome    | both      | the result of the shared check                                   |
 * | stopping       | both      | the sender is draining, or has drained (`drain.ts`)              |
 * | memberDigest   | both      | after hello: hashes of the member list (`member-gossip.ts`)      |
 * | memberUpdates  | both      | member records that differ, or have changed                      |
 * | roundAsk       | both      | asks the receiver to join a GC round (`expiry/gc/round.ts`)      |
 * | roundReport    | both      | the participants, and their clocks                               |
 * | gcLedger       | both      | what absent members can know (`expiry/gc/ledger-keeper.ts`)      |
 * | roundHistory   | both      | up to which time GC may have run without some member's consent   |
 *
 * An unknown type is ignored, because it comes from a later release. A known type that cannot be
 * decoded is a protocol violation.
 */
import type { Codec } from 'protons-runtime'
import { reader, writer } from 'protons-runtime'
import * as messages from './messages.ts'

export type LinkBodies = { [T in LinkType]: BodyOf<(typeof TYPES)[T]['codec']> }
type BodyOf<C> = C extends Codec<infer Body> ? Body : never
export type LinkType = keyof typeof TYPES
export type LinkMessage = { [T in LinkType]: { type: T; body: LinkBodies[T] } }[LinkType]

/** The maximum number of entries in a repeated field. Real messages have a few thousand at most. */
const ENTRIES_MAX = 65_536
/** Twice the records of pulls that a replica keeps. */
const KEY_CONTEXTS_MAX = 1024

const TYPES = {
  hello: { byte: 1, codec: messages.Hello.codec() },
  refused: { byte: 2, codec: messages.Refused.codec() },
  digestAsk: { byte: 3, codec: messages.Digest.codec() },
  digestAnswer: { byte: 4, codec: messages.Digest.codec() },
  pullRequest: { byte: 5, codec: messages.PullRequest.codec() },
  pullBuckets: { byte: 6, codec: messages.PullBuckets.codec() },
  pullOpen: { byte: 7, codec: messages.PullOpen.codec() },
  chunk: { byte: 8, codec: messages.Chunk.codec() },
  credit: { byte: 9, codec: messages.Credit.codec() },
  pullEnd: { byte: 10, codec: messages.PullEnd.codec() },
  sessionEnd: { byte: 11, codec: messages.SessionEnd.codec() },
  rangesAsk: { byte: 12, codec: messages.Ranges.codec() },
  rangesAnswer: { byte: 13, codec: messages.Ranges.codec() },
  resolve: { byte: 14, codec: messages.Resolve.codec() },
  resolved: { byte: 15, codec: messages.Resolved.codec() },
  neighbours: { byte: 16, codec: messages.Neighbours.codec() },
  convergeAsk: { byte: 17, codec: messages.ConvergeAsk.codec() },
  convergeAnswer: { byte: 18, codec: messages.ConvergeAnswer.codec() },
  coverAsk: { byte: 19, codec: messages.CoverAsk.codec() },
  coverAnswer: { byte: 20, codec: messages.CoverAnswer.codec() },
  tourAsk: { byte: 21, codec: messages.TourAsk.codec() },
  tourSpread: { byte: 22, codec: messages.TourSpread.codec() },
  tourReport: { byte: 23, codec: messages.TourReport.codec() },
  stopping: { byte: 24, codec: messages.Stopping.codec() },
  memberDigest: { byte: 25, codec: messages.MemberDigest.codec() },
  memberUpdates: { byte: 26, codec: messages.MemberUpdates.codec() },
  roundAsk: { byte: 27, codec: messages.RoundAsk.codec() },
  roundReport: { byte: 28, codec: messages.RoundReport.codec() },
  // 29 must not be used again.
  roundHistory: { byte: 30, codec: messages.RoundHistory.codec() },
  tourWant: { byte: 31, codec: messages.TourWant.codec() },
  tourTaken: { byte: 32, codec: messages.TourTaken.codec() },
  tourOutcome: { byte: 33, codec: messages.TourOutcome.codec() },
  sessionAsk: { byte: 34, codec: messages.SessionAsk.codec() },
  sessionAnswer: { byte: 35, codec: messages.SessionAnswer.codec() },
  gcLedger: { byte: 40, codec: messages.GcLedger.codec() },
}
const CODECS: { [T in LinkType]: { byte: number; codec: Codec<LinkBodies[T]> } } = TYPES

const TYPE_OF_BYTE = new Map(
  (Object.keys(CODECS) as LinkType[]).map((type) => [CODECS[type].byte, type]),
)

const DECODE_LIMITS: object = {
  actors: ENTRIES_MAX,
  context: ENTRIES_MAX,
  ids: ENTRIES_MAX,
  items: ENTRIES_MAX,
  keys: ENTRIES_MAX,
  ranges: ENTRIES_MAX,
  members: ENTRIES_MAX,
  laggards: ENTRIES_MAX,
  updates: ENTRIES_MAX,
  subBuckets: ENTRIES_MAX,
  subHashes: ENTRIES_MAX,
  participants: ENTRIES_MAX,
  horizons: ENTRIES_MAX,
  marks: ENTRIES_MAX,
  keys$: { items: ENTRIES_MAX },
  keyContexts: KEY_CONTEXTS_MAX,
  keyContexts$: { seen: ENTRIES_MAX, witnesses: ENTRIES_MAX },
}

export function encodeLinkMessage<T extends LinkType>(type: T, body: LinkBodies[T]): Uint8Array {
  const { byte, codec } = CODECS[type]
  const w = writer()
  w.uint32(byte)
  codec.encode(body, w, { lengthDelimited: false })
  return w.finish()
}

export function decodeLinkMessage(bytes: Uint8Array): LinkMessage | 'unknown' | 'malformed' {
  try {
    const r = reader(bytes)
    const type = TYPE_OF_BYTE.get(r.uint32())
    if (type === undefined) return 'unknown'
    const body = (CODECS[type].codec as Codec<unknown>).decode(r, undefined, {
      limits: DECODE_LIMITS,
    })
    return { type, body } as LinkMessage
  } catch {
    return 'malformed'
  }
}

type InitiatorMessage = Extract<LinkMessage, { body: { session: number } }>

/** The message types that a responder sends in anti-entropy. */
const FOR_INITIATOR: ReadonlySet<LinkType> = new Set<LinkType>([
  'digestAnswer',
  'pullBuckets',
  'pullOpen',
  'chunk',
  'pullEnd',
  'rangesAnswer',
  'resolved',
])

/** Whether a message is addressed to the initiator of its session. */
export function isForInitiator(message: LinkMessage): message is InitiatorMessage {
  if (message.type === 'sessionEnd') return !message.body.fromAsker
  return FOR_INITIATOR.has(message.type)
}
