/** Whether a replica still waits for changes that its peers have listed. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'

import { CatchUpTracker } from '../../../../src/core/peers/catch-up.ts'
import { CausalContext } from '../../../../src/core/dots/context.ts'
import { Peer } from '../../../../src/core/peers/peer.ts'
import type { Digest } from '../../../../src/core/anti-entropy/digest.ts'
import type { Responder } from '../../../../src/core/anti-entropy/responder.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const ACTOR = 'a'.repeat(16)
const LINKED_AT = 1_000
const MINUTE_MS = 60_000

const hash = (bytes: Uint8Array): Uint8Array => createHash('md5').update(bytes).digest()

function start(id = 'them'): {
  peers: Map<string, Peer>
  peer: Peer
  catchUp: CatchUpTracker
  context: CausalContext
} {
  const peer = new Peer(id, {} as Responder, {
    linkedAt: LINKED_AT,
    nextDigestAt: 0,
    helloDeadlineAt: 0,
  })
  const peers = new Map([[id, peer]])
  return {
    peers,
    peer,
    catchUp: new CatchUpTracker(peers),
    context: new CausalContext(hash),
  }
}

describe('core: the catch-up phase of a replica', () => {
  it('lasts until a peer has listed the missing changes and all of them have arrived', () => {
    const { peer, catchUp, context } = start()
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), true)
    peer.recordMissingDots(new Map([[ACTOR, [1, 2]]]), context, { mono: LINKED_AT })
    context.add(ACTOR, [1, 1])
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), true)
    context.add(ACTOR, [2, 2])
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), false)
  })

  it('resumes when the digests differ, until the peer has listed what it has', () => {
    const { peer, catchUp, context } = start()
    peer.recordMissingDots(new Map(), context, { mono: LINKED_AT })
    const comparison = {
      contextsEqual: false,
      fingerprintsEqual: false,
      settledEqual: true,
      behind: 0,
    }
    peer.planSessionFromDigest({} as Digest, comparison, { wall: 0, mono: LINKED_AT }, SIZES.fill)
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), true)
    peer.recordMissingDots(new Map(), context, { mono: LINKED_AT })
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), false)
  })

  it('does not end between two pulls of one session', () => {
    const sizes = { ...SIZES, actorsInline: 0, actorsPerPull: 1 }
    const fleet = new SimCluster({ seed: 1, nodes: 2, sizes })
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    a.pullsInParts = true
    fleet.startAll()
    fleet.partition(a, b)
    for (let run = 0; run < 4; run++) {
      fleet.write(a, [{ op: 'put', key: binary('key') }])
      fleet.pass(4_000)
      fleet.crash(a)
      fleet.restart(a)
    }
    const lacks = (): boolean => !b.live.replica.context.includes(a.live.replica.context)
    assert.ok(lacks())
    let looks = 0
    fleet.observers.push({
      after: (node) => {
        if (node !== b || !lacks()) return
        looks++
        assert.ok(b.live.links.isCatchingUp(), 'it says that it has all, and more is to come')
      },
    })
    fleet.connect(a, b)
    assert.ok(fleet.until(() => !lacks(), 20_000))
    assert.ok(looks > 4)
  })

  it('continues after a peer disconnects, until the missing changes arrive', () => {
    const { peers, peer, catchUp, context } = start()
    peer.recordMissingDots(new Map([[ACTOR, [1, 2]]]), context, { mono: LINKED_AT })
    peers.delete(peer.id)
    catchUp.onPeerDisconnected(peer, context)
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), true)
    context.add(ACTOR, [1, 2])
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), false)
  })

  it('continues after a hundred peers disconnect, until the missing changes arrive', () => {
    const { peers, catchUp, context } = start()
    peers.clear()
    for (let index = 0; index < 100; index++) {
      const { peer } = start(`peer${index}`)
      peer.recordMissingDots(new Map([[ACTOR, [1, 2]]]), context, { mono: LINKED_AT })
      catchUp.onPeerDisconnected(peer, context)
    }
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), true)
    context.add(ACTOR, [1, 2])
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), false)
  })

  it('ends when a peer that was lost before it listed everything has returned with nothing new', () => {
    const { peers, peer, catchUp, context } = start()
    peer.recordMissingDots(new Map(), context, { mono: LINKED_AT, isPart: true })
    catchUp.onPeerDisconnected(peer, context)
    const { peer: returned } = start()
    peers.set(returned.id, returned)
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), true)
    returned.recordMissingDots(new Map(), context, { mono: LINKED_AT })
    assert.equal(catchUp.isCatchingUp(context, LINKED_AT), false)
  })

  it('ends after a timeout if a peer never answers or a missing change never arrives', () => {
    const { peers, peer, catchUp, context } = start()
    const later = LINKED_AT + 3 * MINUTE_MS
    assert.equal(catchUp.isCatchingUp(context, later), false)
    peer.recordMissingDots(new Map([[ACTOR, [1, 2]]]), context, { mono: LINKED_AT })
    assert.equal(catchUp.isCatchingUp(context, later), false)
    peers.delete(peer.id)
    catchUp.onPeerDisconnected(peer, context)
    assert.equal(catchUp.isCatchingUp(context, later), false)
  })

  it('does not happen without peers', () => {
    const { catchUp, context } = { ...start(), catchUp: new CatchUpTracker(new Map()) }
    assert.equal(catchUp.isCatchingUp(context, 0), false)
  })
})
