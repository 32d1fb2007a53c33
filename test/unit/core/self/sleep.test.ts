/**
 * The freshness that a replica reports after a system suspend, which monotonic time does not count.
 */
import assert from 'node:assert/strict'
import type { CoreEffect } from '../../../../src/core/contract/events.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

const HOUR_MS = 3_600_000
const STALE_MS = 60_000

type Freshness = Extract<CoreEffect, { type: 'freshness' }>

describe('a replica after a system suspend', () => {
  let fleet: SimCluster
  let answers: Map<number, Freshness>
  let a: SimNode
  let b: SimNode

  beforeEach(() => {
    fleet = new SimCluster({ seed: 1, nodes: 2 })
    answers = new Map()
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) {
          if (effect.type === 'freshness') answers.set(effect.id, effect)
        }
      },
    })
    fleet.startAll()
    ;[a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.write(a, [{ op: 'put', key: binary('k'), value: new Uint8Array(1) }])
    fleet.pass(30_000)
    assert.equal(stateOf(b), 'complete')
  })

  const stateOf = (node: SimNode): string => node.live.completeness(fleet.now(node)).state

  /** The age of what is known about the peer. `undefined` if nothing is known, `late` if there is no answer yet. */
  function ageAt(node: SimNode): number | undefined | 'late' {
    const id = fleet.ask(node, (one) => ({
      type: 'fresh',
      id: one,
      staleMs: STALE_MS,
      withinMs: 1_000,
    }))
    const answer = answers.get(id)
    return answer === undefined ? 'late' : answer.peers[0]?.ageMs
  }

  function sleep(node: SimNode, ms: number): void {
    fleet.stop(node)
    node.sleeps(fleet.time)
    fleet.pass(ms)
    node.wakes(fleet.time)
  }

  it('counts as synced only up to the time of the suspend, and as stale until it has contacted its peers', () => {
    assert.notEqual(ageAt(b), 'late')
    // Nobody else can tell in the meantime.
    fleet.stop(a)
    sleep(b, 8 * HOUR_MS)
    assert.equal(stateOf(b), 'complete-as-of', 'before any event')
    fleet.resume(b)
    assert.equal(stateOf(b), 'complete-as-of')
    assert.ok([undefined, 'late'].includes(ageAt(b) as 'late' | undefined))
    fleet.resume(a)
    assert.ok(fleet.until(() => stateOf(b) === 'complete', 60_000))
    fleet.pass(30_000)
    assert.ok((ageAt(b) as number) < STALE_MS)
  })

  it('never reports a last-synced time in the future when its clock is set back', () => {
    b.wallAhead = 24 * HOUR_MS
    fleet.pass(30_000)
    fleet.stop(a)
    b.wallAhead = 0
    fleet.pass(30_000)
    const completeness = b.live.completeness(fleet.now(b))
    assert.ok(completeness.state === 'complete-as-of')
    assert.ok(completeness.asOf <= fleet.now(b).wall, new Date(completeness.asOf).toISOString())
  })
})
