/** What is fuzzed: every decoder, together with the code that uses its result. A target throws only if there is a bug. */
import { createHash } from 'node:crypto'
import { Change } from '../../../src/core/map/change.ts'
import { applyKeyState } from '../../../src/core/anti-entropy/apply-key-state.ts'
import { decodeKeyState } from '../../../src/core/anti-entropy/key-state.ts'
import type { RemovalChecks } from '../../../src/core/anti-entropy/apply-key-state.ts'
import { unpackSingleValueKeys } from '../../../src/core/anti-entropy/pull/single-value-keys.ts'
import { Responder } from '../../../src/core/anti-entropy/responder.ts'
import { compareDigests, decodeDigest, makeDigest } from '../../../src/core/anti-entropy/digest.ts'
import { PullInitiator } from '../../../src/core/anti-entropy/pull/pull-initiator.ts'
import { processRangeResponse } from '../../../src/core/anti-entropy/ranges/range-reconciliation.ts'
import { decodeRangeSummaries } from '../../../src/core/anti-entropy/ranges/range-codec.ts'
import { Loader } from '../../../src/core/map/records/loader.ts'
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { Replica } from '../../../src/core/map/replica.ts'
import { decodeItem } from '../../../src/core/items/item.ts'
import { decodeActors, decodeDots, decodeRanges } from '../../../src/core/dots/codec.ts'
import { decodeGossip } from '../../../src/core/gossip/codec.ts'
import { decodeLinkMessage } from '../../../src/core/wire/link.ts'
import type { LinkMessage, LinkType } from '../../../src/core/wire/link.ts'
import type { KeyState as WireKeyState } from '../../../src/core/wire/messages.ts'
import { applyDelta } from '../../../src/core/map/delta.ts'
import { MemberList } from '../../../src/core/members/member-list.ts'
import {
  emptyMemberFields,
  decodeRecord as decodeMember,
  makeRecord,
  shortId,
} from '../../../src/core/members/record.ts'
import { ZodError } from 'zod'
import { parseImportedKey } from '../../../src/control/format/import-json.ts'
import { parseObject } from '../../../src/control/format/json.ts'
import { LineSplitter } from '../../../src/control/format/lines.ts'
import { queryParamBytes } from '../../../src/control/format/percent.ts'
import { decodeObservedDots, encodeToken } from '../../../src/daemon/data/token.ts'
import { HearsayError } from '../../../src/errors.ts'
import { addressWithoutPeerId, isPeerId, isDialable } from '../../../src/net/address/addresses.ts'
import { encodeFrame, FrameAssembler, splitFrames } from '../../../src/net/link/frames.ts'
import { decodeExchangeMessage } from '../../../src/net/discovery/peer-exchange.ts'
import { hash } from '../../harness/fleet.ts'
import { listOptions } from '../../harness/member-lists.ts'
import type { Seeded } from '../../harness/seeded.ts'
import { mutateBytes, mutateProtobuf, mutateText } from './mutate.ts'
import { readerTarget } from './reader-target.ts'
import { rosterTargets } from './roster-targets.ts'
import { gossipSample, linkSamples, recordSamples } from './samples.ts'
import { decodeChannelMessage, encodeChannelMessage } from '../../../src/net/channels/messages.ts'
import type { ChannelMessage } from '../../../src/net/channels/messages.ts'
import { parseMutationJson } from '../../../src/control/format/request-lines.ts'

export interface Target {
  name: string
  /** Valid inputs. */
  samples: Uint8Array[]
  mutate(input: Uint8Array, other: Uint8Array, random: Seeded): Uint8Array
  /** Whether the input was accepted. */
  run(input: Uint8Array): boolean
}

const KEY = 'key'
const TYPE_BYTES = 1
const MONO = 1000
/** Format and checksum. */
const TOKEN_SEAL_BYTES = 5

const LINE_BYTES_MAX = 64

/** Removes everything that it is told to remove. */
const BELIEVER: RemovalChecks = {
  isDead: () => true,
  checkMassDeletionGuard: () => 'heard',
  isPeerCatchingUp: false,
  mayHavePurged: () => false,
}

/** From the name of a tour. */
const TOUR_BYTES = 8

export function fuzzTargets(): Target[] {
  const links = [...linkSamples()].map(([type, samples]) => linkTarget(type, samples))
  return [
    ...links,
    readerTarget(),
    gossipTarget(),
    memberTarget(),
    itemTarget(),
    recordTarget(),
    ...textTargets(),
    ...tokenTargets(),
    frameTarget(),
    channelTarget(),
    peerExchangeTarget(),
    linesTarget(),
    queryTarget(),
    ...rosterTargets(),
  ]
}

/** A record goes into a member list, which then finds out who is reachable. */
function memberTarget(): Target {
  const links = ['a', 'b'].map((peer) => shortId(peer, hash))
  const samples = [
    {
      ...emptyMemberFields('a'),
      name: 'a',
      release: '0.3.0',
      secrets: ['s'],
      links,
      leaves: links,
    },
    { ...emptyMemberFields('b'), version: 2 ** 40, isGone: true, replacedBy: 'a' },
  ].map((fields) => makeRecord(fields, hash).bytes)
  const now = { wall: 0, mono: MONO }
  return {
    name: 'member',
    samples,
    mutate: (input, other, random) => mutateProtobuf(0, input, other, random),
    run: (input) => {
      const record = decodeMember(input, hash)
      if (record === undefined) return false
      const list = new MemberList(listOptions('b'), [], now)
      list.merge(record, { knownMs: 0, silentMs: 0 }, now)
      list.settle({ synced: [record.peer], listless: new Map() }, now)
      return true
    },
  }
}

function linkTarget(type: LinkType, samples: Uint8Array[]): Target {
  const use = new LinkUse()
  return {
    name: type,
    samples,
    mutate: (input, other, random) => mutateProtobuf(TYPE_BYTES, input, other, random),
    run: (input) => {
      const message = decodeLinkMessage(input)
      return typeof message !== 'string' && use.use(message)
    },
  }
}

const FRESH = { fresh: true, isPaused: false }

/** A replica with the items of a sample store, both as the asker and as the answerer. */
class LinkUse {
  readonly #replica = sampleReplica()
  #violations = 0
  readonly #answerer = new Responder({
    replica: this.#replica,
    peerHash: '',
    sizes: SIZES,
    windowBytes: 1 << 20,
    timeoutMs: 30_000,
    mono: () => MONO,
    send: () => 1,
    recentDots: () => new Map(),
    mayPull: () => true,
    isMetered: false,
    isBeingSentToNeighbour: () => false,
    isFullySynced: () => true,
    onPullOpened: () => undefined,
    violation: () => this.#violations++,
  })

  use(message: LinkMessage): boolean {
    switch (message.type) {
      case 'digestAsk':
      case 'digestAnswer':
        return this.#digest(message.body)
      case 'pullBuckets': {
        const pull = new PullInitiator(message.body.session, FRESH, this.#replica, SIZES)
        return pull.buildBucketRequest(message.body, new Set()) !== 'malformed'
      }
      case 'pullOpen': {
        const pull = new PullInitiator(message.body.session, FRESH, this.#replica, SIZES)
        return pull.readResponderContext(message.body) !== 'malformed'
      }
      case 'chunk':
        return this.#chunk(message.body)
      case 'resolved':
        return this.#keyStates(message.body.actors, message.body.keys)
      case 'rangesAnswer': {
        const claims = decodeRangeSummaries(message.body)
        if (claims === undefined) return false
        const found = { keys: new Set<string>(), dots: [], partial: false }
        processRangeResponse(this.#replica, claims, found, () => true, SIZES, 1)
        return true
      }
      case 'pullRequest':
      case 'credit':
      case 'rangesAsk':
      case 'resolve': {
        const before = this.#violations
        this.#answerer.handleMessage(message)
        while (this.#answerer.isReadyToSend) this.#answerer.sendChunk()
        this.#answerer.dropTimedOutPull()
        return this.#violations === before
      }
      case 'tourAsk':
        return message.body.tour.length === TOUR_BYTES
      case 'coverAsk': {
        const actors = decodeActors(message.body.actors)
        if (actors === undefined) return false
        const { dots, gone } = message.body
        return decodeDots(dots, actors) !== undefined && decodeDots(gone, actors) !== undefined
      }
      case 'convergeAsk':
      case 'convergeAnswer':
      case 'coverAnswer':
      case 'sessionAsk':
      case 'sessionAnswer':
      case 'tourSpread':
      case 'tourReport':
      case 'tourWant':
      case 'tourTaken':
      case 'tourOutcome':
      case 'hello':
      case 'refused':
      case 'neighbours':
      case 'pullEnd':
      case 'sessionEnd':
      case 'stopping':
      case 'memberDigest':
      case 'memberUpdates':
      case 'roundAsk':
      case 'roundReport':
      case 'gcLedger':
      case 'roundHistory':
        break
    }
    return true
  }

  #digest(wire: Parameters<typeof decodeDigest>[0]): boolean {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return false
    const self = { writer: undefined, complete: true }
    compareDigests(theirs, makeDigest(this.#replica, self, theirs.clock, MONO))
    return true
  }

  #chunk(wire: Extract<LinkMessage, { type: 'chunk' }>['body']): boolean {
    const actors = decodeActors(wire.actors)
    const ranges = actors && decodeRanges(wire.ranges, actors)
    const lone = actors && unpackSingleValueKeys(wire, actors, hash)
    if (ranges === undefined || lone === undefined) return false
    if (!this.#keyStates(wire.actors, wire.keys)) return false
    const change = new Change(this.#replica)
    for (const state of lone) applyKeyState(change, state, BELIEVER)
    for (const { actor, from, to } of ranges) change.markSeen(actor, from, to)
    return true
  }

  #keyStates(wireActors: readonly Uint8Array[], keys: readonly WireKeyState[]): boolean {
    const actors = decodeActors(wireActors)
    if (actors === undefined) return false
    const change = new Change(this.#replica)
    for (const key of keys) {
      const state = decodeKeyState(key, actors, hash)
      if (state === undefined) return false
      applyKeyState(change, state, BELIEVER)
    }
    return true
  }
}

function sampleReplica(): Replica {
  const loader = new Loader(hash)
  loader.add(recordSamples())
  return loader.finish().replica
}

function gossipTarget(): Target {
  const replica = new Replica(hash)
  return {
    name: 'gossip',
    samples: [gossipSample()],
    mutate: (input, other, random) => mutateProtobuf(0, input, other, random),
    run: (input) => {
      const deltas = decodeGossip(input, hash)
      const change = new Change(replica)
      for (const delta of deltas ?? []) applyDelta(change, delta)
      return deltas !== undefined
    },
  }
}

function itemTarget(): Target {
  const samples = [...sampleReplica().fromDot('', 0)].map((item) => item.envelope)
  return {
    name: 'item',
    samples,
    mutate: (input, other, random) => mutateProtobuf(0, input, other, random),
    run: (input) => decodeItem(input, hash)?.value() !== undefined,
  }
}

/** A record: one byte for the length of its key, then the key, then the value. */
function recordTarget(): Target {
  const samples = recordSamples().map(({ key, value }) =>
    Buffer.concat([Uint8Array.of(key.length), key, value]),
  )
  return {
    name: 'record',
    samples,
    mutate: mutateBytes,
    run: (input) => {
      const keyEnd = 1 + (input[0] ?? 0)
      const loader = new Loader(hash)
      loader.add([{ key: input.subarray(1, keyEnd), value: input.subarray(keyEnd) }])
      return loader.finish().damage.every((what) => !what.includes('cannot be read'))
    },
  }
}

function textTargets(): Target[] {
  const dot = { actor: 'ab'.repeat(16), counter: 3 }
  const sibling = { value: 'v', kind: 'register', time: { ms: 1, tick: 0 }, dot, writer: 'w' }
  const entry = { key: 'k', token: 't', siblings: [sibling, { ...sibling, expiresAt: 2e12 }] }
  const lines: [name: string, samples: object[], read: (text: string) => unknown][] = [
    [
      'mutation line',
      [
        { op: 'put', key: 'k', value: 'v', expiresAt: 2e12, token: 't' },
        { op: 'delete', keyBase64: '/wA=' },
      ],
      parseMutationJson,
    ],
    [
      'import line',
      [entry, { key: 'k', valueBase64: '/wA=' }],
      (text) => parseImportedKey(parseObject(text)),
    ],
  ]
  return lines.map(([name, samples, read]) => ({
    name,
    samples: samples.map((sample) => Buffer.from(JSON.stringify(sample))),
    mutate: mutateText,
    run: (input) => !refuses(() => read(Buffer.from(input).toString('utf8'))),
  }))
}

function tokenTargets(): Target[] {
  const dots = [1, 300, 2 ** 40].map((counter) => ({ actor: 'a'.repeat(16), counter }))
  const [made, ...gone] = dots
  const reads = [encodeToken(KEY, dots), encodeToken(KEY, [])]
  const deletes = [
    encodeToken(KEY, dots, { made: made!, gone }),
    encodeToken(KEY, [], { made: made!, gone: [] }),
  ]
  return [
    { name: 'version token', tokens: reads },
    { name: 'version token of a delete', tokens: deletes },
  ].map(({ name, tokens }) => {
    const whole = tokens.map((token) => Buffer.from(token, 'base64url'))
    const format = whole[0]![0]!
    return {
      name,
      samples: whole.map((bytes) => bytes.subarray(TOKEN_SEAL_BYTES)),
      mutate: mutateBytes,
      run: (input: Uint8Array) => !refuses(() => decodeObservedDots(KEY, sealed(format, input))),
    }
  })
}

/** The inputs are the contents of a token. Without a valid checksum, the code behind the check would never be reached. */
function sealed(format: number, payload: Uint8Array): string {
  const checksum = createHash('sha256').update(`${KEY}\0`).update(payload).digest().subarray(0, 4)
  return Buffer.concat([Uint8Array.of(format), checksum, payload]).toString('base64url')
}

/** Frames as they come from a stream. The code that splits them throws its own errors if a length is wrong. */
function frameTarget(): Target {
  const pieces = [new Uint8Array(0), new Uint8Array(5).fill(7), new Uint8Array(300).fill(9)]
  const frames = pieces.map((piece) => encodeFrame('bulk', true, piece).subarray())
  return {
    name: 'frames',
    samples: [
      ...frames,
      Buffer.concat([...frames, encodeFrame('control', true, frames[1]!).subarray()]),
    ],
    mutate: mutateBytes,
    run: (input) => {
      const assembler = new FrameAssembler()
      try {
        for (const frame of splitFrames([input])) assembler.push(frame)
        return true
      } catch (error) {
        if (error instanceof HearsayError || SPLITTING_ERRORS.has((error as Error).name))
          return false
        throw error
      }
    },
  }
}

/** What a leaf and a member send in their frames. */
function channelTarget(): Target {
  const bytes = new Uint8Array(20).fill(7)
  const messages: ChannelMessage[] = [
    { kind: 'offer', channel: 300, role: 'writer', map: 'pump-7' },
    { kind: 'accept', channel: 1 },
    { kind: 'close', channel: 1 },
    { kind: 'message', channel: 1, bytes },
    { kind: 'gossip', channel: 1, id: bytes.subarray(0, 8), author: 'author', bytes },
    { kind: 'roster', channel: 0, bytes },
    { kind: 'status', channel: 0, impairment: 'behind', isDuplicate: true },
    { kind: 'report', channel: 0, bytes },
    { kind: 'run', channel: 0, id: bytes.subarray(0, 8), upMs: 2 ** 40 },
  ]
  return {
    name: 'channels',
    samples: messages.map(encodeChannelMessage),
    mutate: mutateBytes,
    run: (input) => !refuses(() => decodeChannelMessage(input)),
  }
}

const SPLITTING_ERRORS = new Set([
  'InvalidDataLengthError',
  'InvalidDataLengthLengthError',
  'UnexpectedEOFError',
])

/** What peers report about others, with their addresses. */
function peerExchangeTarget(): Target {
  const peer = '12D3KooWGRwaHWPNdunu89DZG3r7c2CvHS1qHfqBQ1kbJY9EykZQ'
  const addresses = [`/ip4/192.0.2.1/tcp/7400/p2p/${peer}`, '/dns4/host.example/tcp/7400']
  const exchangeSchedule = [
    { links: 0, accepts: [], peers: [] },
    { links: 3, accepts: ['e96ed4c29821abf5'], leaving: true, peers: [{ peer, addresses }] },
  ]
  return {
    name: 'peer exchange',
    samples: exchangeSchedule.map((telling) => Buffer.from(JSON.stringify(telling))),
    mutate: mutateText,
    run: (input) => {
      try {
        for (const told of decodeExchangeMessage(input).peers) {
          isPeerId(told.peer)
          told.addresses.filter(isDialable).map(addressWithoutPeerId)
        }
        return true
      } catch (error) {
        if (error instanceof SyntaxError || error instanceof ZodError) return false
        throw error
      }
    },
  }
}

/** The code that splits request bodies into lines, with the input in two parts. */
function linesTarget(): Target {
  const text = '{"op":"delete","key":"k"}\n\n{"op":"put"}\r\n'
  return {
    name: 'lines',
    samples: [text, `${text}é`, 'x'.repeat(LINE_BYTES_MAX)].map((one) => Buffer.from(one)),
    mutate: mutateBytes,
    run: (input) => {
      const splitter = new LineSplitter(LINE_BYTES_MAX)
      const bytes = Buffer.from(input)
      const lines = [
        ...splitter.push(bytes.subarray(0, bytes.length >> 1)),
        ...splitter.push(bytes.subarray(bytes.length >> 1)),
        ...splitter.end(),
      ]
      const held = Math.max(
        splitter.bufferedBytes,
        ...lines.map((line) => Buffer.byteLength(line.text)),
      )
      if (held > LINE_BYTES_MAX) throw new Error(`${held} bytes held of a line`)
      return lines.every(({ fault }) => fault === undefined)
    },
  }
}

function queryTarget(): Target {
  const urls = ['/v1/list?prefix=a%2Fb%00+c&limit=5', '/v1/list', '/v1/list?%70refix=%ff&&=&prefix']
  return {
    name: 'query',
    samples: urls.map((url) => Buffer.from(url)),
    mutate: mutateText,
    run: (input) =>
      !refuses(() => queryParamBytes(Buffer.from(input).toString('latin1'), 'prefix')),
  }
}

/** A refusal is one of our errors. Any other error is a bug. */
function refuses(read: () => unknown): boolean {
  try {
    read()
    return false
  } catch (error) {
    if (error instanceof HearsayError) return true
    throw error
  }
}
