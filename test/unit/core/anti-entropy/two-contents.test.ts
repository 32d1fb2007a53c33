/** When one dot has two different contents, all replicas keep the same one (R14). */
import assert from 'node:assert/strict'
import type { Delta } from '../../../../src/core/map/delta.ts'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { stateOf } from '../../../harness/fleet-text.ts'
import { A, agree, fleetOf, item } from '../../../harness/wary-fleet.ts'

/** Gossip gives a node the first dot of a writer, with this key. */
function receive(fleet: SimCluster, node: SimNode, key: string): void {
  const dot = { actor: A, counter: 1 }
  const delta = { dot, item: item(1, binary(key)), supersedes: [], announcedBytes: 0 }
  fleet.dispatch(node, { type: 'gossip', author: 'node9', deltas: [delta], bytes: 100 })
  fleet.pass(50)
}

describe('two different writes with the same dot (R14)', () => {
  function delta(value: number, key: string): Delta {
    const one = item(1, binary(key), value)
    return { dot: { actor: A, counter: 1 }, item: one, supersedes: [], announcedBytes: 0 }
  }

  /** Each half of the fleet gets one of the two contents. */
  function settle(keys: [string, string]): {
    fleet: SimCluster
    contents: string[]
    twins: number
  } {
    const fleet = fleetOf(4)
    const contents: string[] = []
    let twins = 0
    fleet.observers.push({
      after: (_node, _event, effects) => {
        twins += effects.filter((effect) => effect.type === 'twin').length
      },
    })
    fleet.startAll()
    for (const [i, node] of fleet.nodes.entries()) {
      const half = i % 2
      const deltas = [delta(half, keys[half]!)]
      fleet.dispatch(node, { type: 'gossip', author: 'node9', deltas, bytes: 100 })
    }
    assert.ok(agree(fleet, 12), fleet.nodes.map(stateOf).join('\n\n'))
    for (const node of fleet.nodes) {
      const items = [...node.live.replica.fromDot('', 0)]
      contents.push(items.map((one) => `${one.key}=${one.value().join()}`).join(' '))
    }
    return { fleet, contents, twins }
  }

  it('converge on one of them, and the losing write is reported', () => {
    const { contents, twins } = settle(['key', 'key'])
    assert.match(contents[0]!, /^key=[01]$/)
    assert.equal(new Set(contents).size, 1)
    assert.equal(twins, 2)
  })

  it('converge even if they are for different keys', () => {
    const { contents, twins } = settle(['one', 'other'])
    assert.match(contents[0]!, /^(one=0|other=1)$/)
    assert.equal(new Set(contents).size, 1)
    assert.equal(twins, 2)
  })
})

describe('a write that wins a dot conflict, while its key has a concurrent write (R14)', () => {
  it('may be removed as well, but only after both contents were reported', () => {
    const outcomes = new Set<string | undefined>()
    for (let seed = 1; seed <= 30; seed++) {
      const fleet = new SimCluster({ seed, nodes: 2, faults: { linkDelay: [1, 200] } })
      const [a, b] = fleet.nodes as [SimNode, SimNode]
      const reported = new Set<string>()
      fleet.observers.push({
        after: (_node, _event, effects) => {
          for (const one of effects)
            if (one.type === 'twin') reported.add(one.kept.key).add(one.lost.key)
        },
      })
      fleet.startAll()
      fleet.pass(3_000)
      fleet.partition(a, b)
      receive(fleet, a, 'one')
      receive(fleet, b, 'other')
      fleet.write(b, [{ op: 'put', key: binary('one'), value: Uint8Array.of(9) }])
      fleet.pass(50)
      fleet.heal()
      assert.ok(agree(fleet, 30))
      assert.deepEqual([...reported].sort(), ['one', 'other'])
      outcomes.add(a.live.replica.held(A, 1)?.key)
    }
    assert.deepEqual(outcomes, new Set(['one', undefined]))
  })
})

describe('a write whose dot a replica has removed under another key (R14)', () => {
  it('is kept and reported, also if that replica has restarted since', () => {
    const fleet = fleetOf(2, 1000)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const codes: unknown[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) if (effect.type === 'log') codes.push(effect.fields['code'])
      },
    })
    fleet.startAll()
    fleet.pass(3_000)
    fleet.partition(a, b)
    receive(fleet, a, 'one')
    receive(fleet, b, 'other')
    // The pull of this write removes the older value of its key at the other replica.
    fleet.write(b, [{ op: 'put', key: binary('one'), value: Uint8Array.of(9) }])
    fleet.pass(50)
    fleet.connect(a, b)
    assert.ok(fleet.until(() => a.live.replica.held(A, 1) === undefined, 60_000))
    fleet.crash(a)
    fleet.start(a)
    assert.ok(agree(fleet, 30))
    for (const node of fleet.nodes) assert.equal(node.live.replica.held(A, 1)?.key, 'other')
    assert.ok(codes.includes('DOT_CONFLICT'))
  })
})

describe('a write that loses a dot conflict', () => {
  it('is reported once and does not spread, even if its key has a concurrent write (R14)', () => {
    const fleet = fleetOf(2, 1000)
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    const lost: string[] = []
    fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) if (effect.type === 'twin') lost.push(effect.lost.key)
      },
    })
    fleet.startAll()
    fleet.partition(a, b)
    receive(fleet, a, 'one')
    receive(fleet, b, 'other')
    // The complete list of this key has nothing of the other.
    fleet.write(a, [{ op: 'put', key: binary('other'), value: Uint8Array.of(9) }])
    fleet.pass(50)
    fleet.connect(a, b)
    assert.ok(agree(fleet, 12), fleet.nodes.map(stateOf).join('\n\n'))
    assert.deepEqual(lost, ['other'])
    for (const node of fleet.nodes) assert.equal(node.live.replica.held(A, 1)?.key, 'one')
  })
})
