/** A peer's deletes are tiny on the wire, but a commit holds their keys. So a small daemon takes several commits. */
import { ACTOR_BYTES } from '../../../../src/core/dots/dot.ts'
import assert from 'node:assert/strict'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { SimCluster } from '../../../harness/fleet.ts'

const KEY_BYTES = 1_000
const KEYS = Array.from({ length: 600 }, (_, i) => `${i}`.padEnd(KEY_BYTES, 'k'))
const DELETES = KEYS.map((key): LocalMutation => ({ op: 'delete', key }))
const HEAP_SHARE_BYTES = 100 * KEY_BYTES
const MINUTE_MS = 60_000

/** Two nodes with all keys. The second has little heap, and twice `pullBytes` of staging memory. */
class Pair extends SimCluster {
  readonly large = this.nodes[0]!
  readonly small = this.nodes[1]!
  /** The most keys that one commit of the small node has removed. */
  removedMax = 0

  constructor(pullBytes: number) {
    const sizes = { ...SIZES, atomic: { items: 10_000, bytes: pullBytes } }
    super({ seed: 1, nodes: 2, trace: false, sizes })
    this.startAll()
    this.pass(3_000)
    for (const key of KEYS) this.write(this.large, [{ op: 'put', key, value: new Uint8Array(1) }])
    assert.ok(this.until(() => this.small.live.replica.size === KEYS.length, MINUTE_MS))
    const { replica } = this.small.live
    replica.memory.heapShareBytes = HEAP_SHARE_BYTES
    replica.beforeChange = ({ removed }) => {
      this.removedMax = Math.max(this.removedMax, removed.size)
    }
  }

  assertDeletedInSmallCommits(): void {
    const { small } = this
    const isDone = (): boolean =>
      small.live.replica.size === 0 && small.live.status(this.now(small)).order.state === 'kept'
    assert.ok(this.until(isDone, MINUTE_MS))
    assert.ok(this.removedMax <= KEYS.length / 4, `${this.removedMax} keys in one commit`)
  }

  get gossipDropped(): number {
    return this.small.live.counters()['gossipDropped'] ?? 0
  }
}

describe("a peer's deletes on a daemon with a small heap", () => {
  it('end a commit when it is full, and the other gossip follows in the next', () => {
    const pair = new Pair(10_000_000)
    const { large, small } = pair
    const payloads = Array.from({ length: KEYS.length / 20 }, (_, i) => {
      const deltas = KEYS.slice(20 * i, 20 * i + 20).map((key, at) => ({
        dot: { actor: large.live.actor!, counter: KEYS.length + 20 * i + at + 1 },
        supersedes: small.live.replica.siblings(key),
        announcedBytes: 0,
      }))
      return { type: 'gossip', author: large.id, deltas, bytes: 200 } as const
    })
    for (const payload of payloads) pair.dispatch(small, payload)
    assert.ok(pair.until(() => small.live.replica.size === 0, 500))
    assert.ok(pair.removedMax <= KEYS.length / 4, `${pair.removedMax} keys in one commit`)
    assert.equal(pair.gossipDropped, 0)
  })

  it('come by pull if one write has too many for a commit', () => {
    const pair = new Pair(200_000)
    pair.write(pair.large, DELETES)
    pair.assertDeletedInSmallCommits()
  })

  it("do not take another writer's small write with them when they are dropped", () => {
    const pair = new Pair(200_000)
    const { large, small } = pair
    const gossip = (writer: string, keys: string[]): void => {
      const deltas = keys.map((key, at) => ({
        dot: { actor: writer.repeat(ACTOR_BYTES), counter: at + 1 },
        write: { first: 1, last: keys.length },
        supersedes: small.live.replica.siblings(key),
        announcedBytes: 0,
      }))
      pair.dispatch(small, { type: 'gossip', author: large.id, deltas, bytes: 200 })
    }
    const droppedBefore = pair.gossipDropped
    // The others share the commit after this one.
    gossip('a', KEYS.slice(0, 2))
    gossip('b', KEYS.slice(4, 204))
    gossip('c', KEYS.slice(2, 4))
    pair.pass(50)
    assert.equal(small.live.replica.size, KEYS.length - 4)
    assert.equal(pair.gossipDropped - droppedBefore, 200)
  })

  it('take several commits of a pull', () => {
    const pair = new Pair(200_000)
    pair.faults.gossipLoss = 1
    for (const mutation of DELETES) pair.write(pair.large, [mutation])
    pair.assertDeletedInSmallCommits()
  })

  it('are dropped beyond a share of the heap while they wait for a commit, and pulled', () => {
    const pair = new Pair(10_000_000)
    pair.small.live.replica.memory.heapShareBytes = 1_000
    for (const mutation of DELETES) pair.write(pair.large, [mutation])
    assert.ok(pair.until(() => pair.small.live.replica.size === 0, MINUTE_MS))
    assert.ok(pair.gossipDropped > 0)
  })
})
