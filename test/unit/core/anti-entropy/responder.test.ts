/** The responder's side of a pull that is first narrowed to buckets of actors. */
import assert from 'node:assert/strict'
import { toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { bucketOf } from '../../../../src/core/dots/context.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import { PullInitiator } from '../../../../src/core/anti-entropy/pull/pull-initiator.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { decodeActors, decodeRanges } from '../../../../src/core/dots/codec.ts'
import type { LinkBodies, LinkType } from '../../../../src/core/wire/link.ts'
import type { PullRequest } from '../../../../src/core/wire/messages.ts'
import { hash, SETTINGS } from '../../../harness/fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { Change } from '../../../../src/core/map/change.ts'

/** More than a request names one by one. */
const ACTORS = 300
const { sessionTimeout: timeoutMs } = SETTINGS.repair

type Sent = { [T in LinkType]: { type: T; body: LinkBodies[T] } }[LinkType]

class Side {
  mono = 0
  readonly sent: Sent[] = []
  readonly replica = new Replica(hash)
  readonly answerer = new Responder({
    replica: this.replica,
    peerHash: '',
    sizes: SIZES,
    windowBytes: 1_000_000,
    timeoutMs,
    mono: () => this.mono,
    send: (type, body) => {
      this.sent.push({ type, body } as Sent)
      return 100
    },
    recentDots: () => new Map(),
    mayPull: () => true,
    isMetered: false,
    isBeingSentToNeighbour: () => false,
    isFullySynced: () => true,
    onPullOpened: () => undefined,
    violation: (what) => assert.fail(what),
  })

  /** What is sent as the answer to a request. */
  answer(body: PullRequest): Sent[] {
    this.sent.length = 0
    this.answerer.handleMessage({ type: 'pullRequest', body })
    while (this.answerer.isReadyToSend) this.answerer.sendChunk()
    return [...this.sent]
  }

  /** One item replaces another, as in a commit. */
  replace(old: Item, item: Item): void {
    const change = new Change(this.replica)
    change.remove(old)
    change.add(item)
    change.apply()
    this.answerer.onCommitted(change)
  }
}

function item(actor: string, counter: number): Item {
  const value = new Uint8Array(1)
  return makeRegister({ actor, counter, key: 'key', value, ms: counter, tick: 0, expiry: 0 }, hash)
}

/**
 * The initiator does not have the first mutation of one writer. Another writer, whose bucket is equal, is about to replace its
 * value.
 */
function begun(): {
  side: Side
  ask: PullInitiator
  differing: LinkBodies['pullBuckets']
  first: Item
  second: Item
} {
  const side = new Side()
  const random = new Seeded(1, 'answerer')
  const initiator = new Replica(hash)
  const { context } = initiator
  const actors = Array.from({ length: ACTORS }, () => toBinaryString(random.bytes(16)))
  for (const actor of actors) {
    context.add(actor, [1, 1])
    side.replica.context.add(actor, [1, 1])
  }
  const [one] = actors
  const other = actors.find((actor) => bucketOf(actor) !== bucketOf(one!))
  const [first, second] = [item(one!, 2), item(other!, 2)]
  side.replica.insert(first)
  side.replica.context.add(one!, [2, 2])
  const ask = new PullInitiator(7, { fresh: true, isPaused: false }, initiator, SIZES)
  const [answer] = side.answer(ask.buildFirstRequest(context))
  assert.ok(answer?.type === 'pullBuckets')
  return { side, ask, differing: answer.body, first, second }
}

describe('core: in an anti-entropy pull,', () => {
  it('an overwrite between hash comparison and fetch does not look like a delete (R5, seed 5024499)', () => {
    const { side, ask, differing, first, second } = begun()
    side.replace(first, second)
    const request = ask.buildBucketRequest(differing, new Set())
    assert.ok(typeof request === 'object')
    // So it is in the later parts of a pull.
    delete request.order
    for (const message of side.answer(request)) {
      if (message.type !== 'chunk') continue
      const told = decodeRanges(message.body.ranges, decodeActors(message.body.actors)!)
      assert.deepEqual(told, [])
    }
    assert.equal(side.sent.at(-1)?.type, 'pullEnd')
  })

  it('a dot that arrives dead between hash comparison and fetch is not reported (R3)', () => {
    const { side, ask, differing, first, second } = begun()
    const change = new Change(side.replica)
    change.markSeen(first.actor, 3)
    change.add(second)
    change.apply()
    side.answerer.onCommitted(change)
    const request = ask.buildBucketRequest(differing, new Set())
    assert.ok(typeof request === 'object')
    delete request.order
    const told = side
      .answer(request)
      .flatMap(({ type, body }) =>
        type === 'chunk' ? decodeRanges(body.ranges, decodeActors(body.actors)!) : [],
      )
    assert.deepEqual(told, [{ actor: first.actor, from: 2, to: 2 }])
  })

  it('a fetch that arrives after the session timeout is rejected with BUSY', () => {
    const { side, ask, differing, first, second } = begun()
    side.mono = timeoutMs + 1
    side.replace(first, second)
    const request = ask.buildBucketRequest(differing, new Set())
    assert.ok(typeof request === 'object')
    const [only] = side.answer(request)
    assert.ok(only?.type === 'sessionEnd')
    assert.equal(only.body.code, 'BUSY')
  })
})

/** Two replicas that have seen the first write of each of `shared` actors, and a pull between them. */
class PagedPull {
  readonly side = new Side()
  readonly initiator = new Replica(hash)
  readonly actors: string[]
  readonly #random = new Seeded(1, 'pages')

  constructor(shared: number) {
    this.actors = this.addActors(shared, this.initiator, this.side.replica)
  }

  addActors(count: number, ...replicas: Replica[]): string[] {
    const actors = Array.from({ length: count }, () => toBinaryString(this.#random.bytes(16)))
    for (const { context } of replicas) for (const actor of actors) context.add(actor, [1, 1])
    return actors.sort()
  }

  /** Exchanges pages until the pull begins. */
  open(betweenPages = (): void => undefined) {
    const pull = new PullInitiator(7, { fresh: true, isPaused: false }, this.initiator, SIZES)
    const [differing] = this.side.answer(pull.buildFirstRequest(this.initiator.context))
    assert.ok(differing?.type === 'pullBuckets')
    const pulled = new Set<number>()
    let request = pull.buildBucketRequest(differing.body, pulled)
    for (let pages = 1; ; pages++) {
      assert.ok(typeof request === 'object' && request.context.length <= SIZES.actorsPerPull)
      const [answer, ...chunks] = this.side.answer(request)
      assert.ok(answer?.type === 'pullOpen')
      const context = pull.readResponderContext(answer.body)
      assert.notEqual(context, 'malformed')
      if (typeof context === 'object') return { pull, pages, context, answer: answer.body, chunks }
      assert.deepEqual(chunks, [])
      betweenPages()
      request = pull.buildNextPage(pulled)
    }
  }
}

describe('core: a pull whose differing buckets have more actors than a page', () => {
  it('is one atomic pull with watermarks (O4)', () => {
    const world = new PagedPull(10_000)
    const ahead = world.addActors(1_000, world.side.replica)
    const { pull, pages, context, answer } = world.open()
    assert.ok(pages > 2)
    assert.deepEqual([...context.keys()].sort(), ahead)
    assert.equal(pull.hasMoreBuckets, false)
    assert.equal(answer.order?.isAtomic, true)
  })

  it('is served from the context of its last page (R2)', () => {
    const world = new PagedPull(10_000)
    const { context: mine } = world.side.replica
    const ahead = world.addActors(1_000, world.side.replica)
    // These are in the first page. The responder overtakes in one, and draws level in the other.
    const [overtaken, levelled] = world.actors as [string, string]
    world.initiator.context.add(levelled, [2, 2])
    const { context } = world.open(() => {
      for (const actor of [overtaken, levelled, ahead[0]!]) mine.add(actor, [2, 2])
    })
    const expected = new Map([...ahead, overtaken].map((actor) => [actor, mine.get(actor)]))
    assert.deepEqual(context, expected)
  })

  it('has several parts if the pages would take more memory than the responder allows', () => {
    const world = new PagedPull(0)
    world.addActors(80_000, world.initiator)
    const { pull, pages, answer } = world.open()
    assert.ok(pages > 16)
    assert.equal(pull.hasMoreBuckets, true)
    assert.equal(answer.order, undefined)
  })

  it('brings no watermarks if those of an unverified responder would not fit into a message', () => {
    const listed = [10_000, 30_000].map((actors) => {
      const world = new PagedPull(300)
      world.addActors(actors, world.side.replica)
      const change = new Change(world.initiator)
      change.watermarks.markWriteOrderKnown(new Map())
      change.apply()
      assert.equal(world.side.replica.watermarks.state.isVerified, false)
      const { context, answer } = world.open()
      assert.equal(context.size, actors)
      return answer.order?.marks.length
    })
    assert.deepEqual(listed, [10_000, undefined])
  })
})
