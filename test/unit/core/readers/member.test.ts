/** How a member serves its readers, and how it is protected from them (L5). */
import assert from 'node:assert/strict'
import { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import type { CoreEffect, CoreEvent } from '../../../../src/core/contract/events.ts'
import { decodeLinkMessage, encodeLinkMessage } from '../../../../src/core/wire/link.ts'
import type { LinkBodies, LinkType } from '../../../../src/core/wire/link.ts'
import { MAP } from '../../../harness/sim-shell.ts'
import { MINUTE_MS, Shops } from './shops.ts'

const NONE = new Uint8Array(0)
const HELLO = { versionMin: 2, versionMax: 2, map: MAP, nonce: new Uint8Array(8), name: 'shop' }
const PULL = {
  session: 1,
  fresh: true,
  isPaused: false,
  summary: NONE,
  buckets: NONE,
  context: [],
  skipped: [],
  subBuckets: [],
}

/** A member with links that the test speaks on. The rest of the fleet stands still. */
class Member {
  readonly fleet = new Shops({ nodes: 1, sizes: { ...SIZES, chunkBytes: 200 } })
  readonly engine = this.fleet.hub.live
  #passedMs = 0

  constructor(keys: number) {
    this.fleet.fill(keys)
    this.fleet.move(this.fleet.shop, undefined)
    this.fleet.pass(MINUTE_MS)
  }

  handle(event: CoreEvent, afterMs = 0): CoreEffect[] {
    const { wall, mono } = this.fleet.now(this.fleet.hub)
    const ms = (this.#passedMs += afterMs)
    return this.engine.handle(event, { wall: wall + ms, mono: mono + ms })
  }

  link(peer: string, role: 'reader' | 'member' = 'reader'): void {
    this.handle({ type: 'linkUp', peer, role })
    this.say(peer, 'hello', HELLO)
  }

  say<T extends LinkType>(peer: string, type: T, body: LinkBodies[T]): CoreEffect[] {
    return this.handle({ type: 'message', peer, bytes: encodeLinkMessage(type, body) })
  }

  /** What it sends in so many ticks. */
  ticks(count: number, apartMs = 1): string[] {
    return Array.from({ length: count }).flatMap(() => sent(this.handle({ type: 'tick' }, apartMs)))
  }
}

function sent(effects: readonly CoreEffect[]): string[] {
  return effects.flatMap((effect) => {
    const message = effect.type === 'send' && decodeLinkMessage(effect.bytes)
    return typeof message === 'object' && 'peer' in effect ? `${message.type} ${effect.peer}` : []
  })
}

describe('a member that serves read-only replicas (readers)', () => {
  it('gossips to readers even without peers, and lists them separately from peers', () => {
    const fleet = new Shops({ nodes: 1 })
    fleet.run(fleet.hub, 'SET k v')
    assert.equal(fleet.read(fleet.shop, 'k'), 'v')
    assert.equal(fleet.hub.live.peers(fleet.now(fleet.hub)).size, 0)
    assert.equal(fleet.roster.lists.of(fleet.hub).size, 1)
    fleet.faults.gossipLoss = 1
    fleet.run(fleet.hub, 'SET a v', 'SET b v')
    assert.ok(fleet.until(() => fleet.hub.live.readers()[0]!.dotsBehind === 2, MINUTE_MS))
    assert.equal(fleet.hub.live.readers()[0]!.name, fleet.shop.id)
  })

  it('tells a reader to pull after gossip to that reader was dropped', () => {
    const fleet = new Shops({ nodes: 1 })
    fleet.faults.gossipLoss = 1
    fleet.run(fleet.hub, 'SET k v')
    fleet.dispatch(fleet.hub, { type: 'gossipSkipped', peer: fleet.shop.id })
    fleet.pass(100)
    assert.equal(fleet.read(fleet.shop, 'k'), 'v')
  })

  it('does not wait for readers in garbage collection, and counts none as a replica', () => {
    const fleet = new Shops({ nodes: 1, readers: 2 })
    const { hub } = fleet
    fleet.run(hub, 'SET k v PX 1000')
    const target = { dots: [hub.live.replica.watermarks.lastDot!], gone: [] }
    const confirm = { type: 'confirm', target, peers: 1, withinMs: 500 } as const
    assert.deepEqual(fleet.answer(hub, confirm).peers, [])
    fleet.move(fleet.shop, undefined)
    fleet.dispatch(hub, { type: 'last', isLast: true })
    assert.equal(hub.live.garbage(fleet.now(hub).wall + 2_000).waitsFor.length, 0)
    const drain = { type: 'drain', withinMs: 500, leaves: false } as const
    assert.equal(fleet.answer(hub, drain).result.outcome, 'no-peer')
  })

  it('reports which readers are behind or unresponsive', () => {
    const fleet = new Shops({ nodes: 1, readers: 3 })
    const [, full, stopped] = fleet.readers
    full!.live.replica.memory.set({ writes: 1, peers: 1 })
    fleet.faults.gossipLoss = 1
    fleet.run(fleet.hub, 'SET k v')
    fleet.stop(stopped!)
    const { result } = fleet.answer(fleet.hub, { type: 'readersConverged', withinMs: 3_000 })
    assert.equal(result.converged, false)
    assert.deepEqual(
      result.readers.map(({ standing, lacking }) => [standing, lacking]),
      [
        ['has-all', 0],
        ['behind', 1],
        ['no-answer', undefined],
      ],
    )
  })

  it('keeps running, and disconnects any reader that reports a duplicate identity, sends garbage, or sends no hello', () => {
    const member = new Member(0)
    member.link('a')
    member.link('b')
    member.handle({ type: 'linkUp', peer: 'c', role: 'reader' })
    const effects = [
      ...member.say('a', 'refused', { code: 'DUPLICATE_IDENTITY', message: '', retryMs: 0 }),
      ...member.handle({ type: 'message', peer: 'b', bytes: Uint8Array.of(5, 255) }),
    ]
    for (let second = 0; second < 40; second++)
      effects.push(...member.handle({ type: 'tick' }, 500))
    const ends = effects.map((one) => `${one.type} ${'peer' in one ? one.peer : ''}`)
    assert.deepEqual(ends, ['disconnect a', 'disconnect b', 'disconnect c'])
  })

  it('serves the pulls of peers first, and those of readers round-robin', () => {
    const member = new Member(100)
    for (const peer of ['a', 'b']) {
      member.link(peer)
      member.say(peer, 'pullRequest', PULL)
    }
    assert.deepEqual(member.ticks(4), ['chunk a', 'chunk b', 'chunk a', 'chunk b'])
    member.link('peer', 'member')
    member.say('peer', 'pullRequest', PULL)
    const chunks = member.ticks(4).filter((one) => one.startsWith('chunk'))
    assert.deepEqual(new Set(chunks), new Set(['chunk peer']))
  })

  it('rate-limits a reader that floods it with pulls, and answers others immediately', () => {
    const member = new Member(100)
    for (const peer of ['flood', 'calm']) member.link(peer)
    const answers = Array.from({ length: 200 }).flatMap(() => [
      ...sent(member.say('flood', 'pullRequest', PULL)),
      ...member.ticks(1),
    ])
    assert.ok(answers.filter((one) => one === 'pullOpen flood').length <= 5)
    assert.ok(sent(member.say('calm', 'pullRequest', PULL)).includes('pullOpen calm'))
  })

  it('aborts the longest-running pull to admit a new reader when too many are pulling', () => {
    const member = new Member(300)
    const ask = (peer: string): string[] => {
      member.link(peer)
      return sent(member.say(peer, 'pullRequest', PULL))
    }
    const answers = Array.from({ length: 100 }, (_, at) => ask(`r${at}`)).flat()
    assert.ok(answers.includes('sessionEnd r99'))
    member.ticks(22, 500)
    assert.deepEqual(ask('late').slice(0, 2), ['sessionEnd r0', 'pullOpen late'])
  })

  it('does no per-reader work for 1,000 idle readers on a tick or a commit', () => {
    const member = new Member(3)
    for (let at = 0; at < 1_000; at++) {
      member.link(`r${at}`)
      member.say(`r${at}`, 'pullRequest', PULL)
    }
    member.ticks(2_000, 20)
    const touched = new Set<string>()
    const before = Object.getOwnPropertyDescriptors(Responder.prototype)
    const spied: (keyof Responder)[] = [
      'onCommitted',
      'isReadyToSend',
      'expiresAt',
      'hasSessionTimedOut',
    ]
    for (const name of spied) {
      const get = (): unknown => touched.add(name) && (() => undefined)
      Object.defineProperty(Responder.prototype, name, { get, configurable: true })
    }
    try {
      member.handle({ type: 'write', id: 1, mutations: [{ op: 'delete', key: 'k1' }] })
      member.handle({ type: 'committed' })
      member.ticks(3, 1_000)
      member.engine.deadline()
    } finally {
      Object.defineProperties(Responder.prototype, before)
    }
    assert.deepEqual([member.engine.readerCount, [...touched]], [1_000, []])
  })
})
