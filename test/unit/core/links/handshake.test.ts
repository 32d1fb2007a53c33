/** Waiting for the hello of a linked peer: `hearsay connect` responds only then. */
import assert from 'node:assert/strict'
import type { CoreEffect } from '../../../../src/core/contract/events.ts'
import { SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

describe('waiting for the hello of a peer', () => {
  function pair(): {
    fleet: SimCluster
    a: SimNode
    b: SimNode
    answerTo: (id: number) => unknown
  } {
    const answers = new Map<number, CoreEffect>()
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) if (effect.type === 'greeted') answers.set(effect.id, effect)
      },
    })
    fleet.startAll()
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const answerTo = (id: number): unknown => {
      const answer = answers.get(id)
      return answer?.type === 'greeted' ? answer.isLinked : undefined
    }
    return { fleet, a, b, answerTo }
  }
  const greet = (fleet: SimCluster, node: SimNode, peer: SimNode): number =>
    fleet.ask(node, (id) => ({ type: 'greet', id, peer: peer.id }))

  it('succeeds when the hello arrives, or immediately if it already has', () => {
    const { fleet, a, b, answerTo } = pair()
    assert.ok(fleet.until(() => a.live.links.peers.has(b.id), 60_000))
    const first = greet(fleet, a, b)
    assert.equal(answerTo(first), undefined)
    assert.ok(fleet.until(() => answerTo(first) !== undefined, 60_000))
    assert.equal(answerTo(first), true)
    assert.notEqual(a.live.links.peers.get(b.id)?.hello, undefined)
    assert.equal(answerTo(greet(fleet, a, b)), true)
  })

  it('fails when the link drops, or immediately without a link', () => {
    const { fleet, a, b, answerTo } = pair()
    assert.ok(fleet.until(() => a.live.links.peers.has(b.id), 60_000))
    const waiting = greet(fleet, a, b)
    fleet.dispatch(a, { type: 'linkDown', peer: b.id })
    assert.equal(answerTo(waiting), false)
    assert.equal(answerTo(greet(fleet, a, b)), false)
  })
})
