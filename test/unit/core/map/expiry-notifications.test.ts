/** Watchers are notified when a value expires, even if the clock was wrong in the meantime. */
import assert from 'node:assert/strict'
import { binary, SimCluster, START_WALL_MS } from '../../../harness/fleet.ts'

const HOUR_MS = 3_600_000

describe('expiry notifications', () => {
  it('fire when a clock correction revives a value, and again when the value really expires', () => {
    const fleet = new SimCluster({ seed: 1, nodes: 1 })
    const [node] = fleet.nodes
    const told: { key: string; at: number }[] = []
    fleet.observers.push({
      after: (_node, event, effects) => {
        if (event.type === 'committed') return
        for (const effect of effects) {
          if (effect.type !== 'changed') continue
          for (const key of effect.keys) told.push({ key, at: fleet.time })
        }
      },
    })
    fleet.startAll()
    const keys = ['a', 'b'].map(binary)
    const expiries = [HOUR_MS / 2, 2 * HOUR_MS]
    const value = new Uint8Array(1)
    fleet.write(
      node!,
      keys.map((key, i) => ({
        op: 'put' as const,
        key,
        value,
        expiry: START_WALL_MS + expiries[i]!,
      })),
    )
    fleet.pass(60_000)
    assert.equal(told.length, 0)
    node!.wallAhead = HOUR_MS
    fleet.pass(60_000)
    assert.deepEqual(
      told.splice(0).map(({ key }) => key),
      [keys[0]],
    )
    node!.wallAhead = 0
    fleet.pass(60_000)
    assert.deepEqual(
      told.splice(0).map(({ key }) => key),
      [keys[0]],
      'it is there again',
    )
    fleet.pass(3 * HOUR_MS)
    assert.deepEqual(
      told.map(({ key }) => key),
      keys,
    )
    for (const [i, { at }] of told.entries()) assert.ok(Math.abs(at - expiries[i]!) < 1_000)
  })
})
